/// <reference lib="esnext.disposable" preserve="true" />
// Nodes for tests, in Node.js. Wraps `adminctl up --temporary`, which also does the cleaning.
import { execFile, spawn } from "node:child_process";
import type { Socket } from "node:net";
import { createInterface } from "node:readline";

export interface StartOptions {
  /** The program. Default: the environment variable RAILGUN_ADMINCTL, else that of the PATH. */
  adminctl?: string;
  /** More options for `adminctl up`. */
  args?: string[];
}

/** Each is "127.0.0.1:PORT", and stays the same after a restart. */
export interface Addresses {
  readonly address: string;
  readonly kafka: string;
  readonly nats: string;
  readonly amqp: string;
  /** With "amqp://", the login and the vhost. */
  readonly amqpUrl: string;
  /** With "http://". */
  readonly http: string;
}

export interface Member extends Addresses {
  /** As adminctl shows it; the first is 1. */
  readonly number: number;
  readonly dir: string;
  /** Runs a command on this node, and returns its output. */
  adminctl(...words: string[]): Promise<string>;
  /** Ends all its processes with SIGKILL. Its data stay. */
  kill(): Promise<void>;
  /** Starts it again. If a majority of the nodes runs then, waits until they serve. */
  start(): Promise<void>;
}

export interface Temporary {
  /** Ends the nodes, and deletes their data. The end of this process does so, too. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

export interface TestNode extends Member, Temporary {}

/** The plain addresses list all nodes, with commas. The rest uses a node that runs. */
export interface TestCluster extends Addresses, Temporary {
  readonly nodes: Member[];
  adminctl(...words: string[]): Promise<string>;
}

interface Started extends Addresses {
  nodes: (Addresses & { node: number; dir: string })[];
}

function run(program: string, words: string[]): Promise<string> {
  const variables = Object.entries(process.env).filter(([name]) => !name.startsWith("RAILGUN_"));
  const options = { env: Object.fromEntries(variables), maxBuffer: Infinity };
  return new Promise((resolve, reject) => {
    execFile(program, words, options, (error, output) => {
      if (error) reject(new Error(error.message, { cause: error }));
      else resolve(output);
    }).stdin?.end();
  });
}

/** The running command answers each line of input with one line. */
function launch(program: string, args: string[]) {
  const child = spawn(program, ["up", "--temporary", ...args]);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const ended = new Promise<void>((resolve) => child.once("close", () => resolve()));
  let reason = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => (reason += text));
  child.stdin.on("error", () => undefined); // then there is no answer
  child.on("error", ({ message }) => {
    reason = `${message}: install Railgun, or set RAILGUN_ADMINCTL to its adminctl`;
  });

  // Only a call that waits keeps Node.js running.
  const handles = [child, child.stdout as Socket, child.stderr as Socket];
  let waiting = 0;
  async function wait<T>(promise: Promise<T>): Promise<T> {
    if (waiting++ === 0) handles.forEach((it) => it.ref());
    try {
      return await promise;
    } finally {
      if (--waiting === 0) handles.forEach((it) => it.unref());
    }
  }
  const ask = async (line: string): Promise<string> => {
    child.stdin.write(line);
    const answer = await wait(Promise.race([lines.next(), ended]));
    if (answer && !answer.done) return answer.value;
    await wait(ended);
    throw new Error(reason.trim() || "adminctl has ended");
  };
  const close = (): Promise<void> => {
    child.kill();
    return wait(ended);
  };
  return { ask, close };
}

async function start(count: number, { adminctl, args = [] }: StartOptions): Promise<TestCluster> {
  const program = adminctl ?? (process.env.RAILGUN_ADMINCTL || "adminctl");
  const { ask, close } = launch(program, ["--nodes", String(count), ...args]);
  const started = JSON.parse(await ask("")) as Started;
  const killed = new Set<number>();
  const nodes = started.nodes.map(({ node, ...fields }): Member => ({
    ...fields,
    number: node,
    amqpUrl: fields.amqp ? `amqp://guest:guest@${fields.amqp}/%2F` : "",
    adminctl: (...words) => run(program, ["--dir", fields.dir, ...words]),
    kill: () => ask(`kill ${node}\n`).then(() => void killed.add(node)),
    start: () => ask(`start ${node}\n`).then(() => void killed.delete(node)),
  }));
  const running = () => nodes.find((it) => !killed.has(it.number)) ?? nodes[0];
  const { address, kafka, nats, amqp } = started;
  return {
    address, kafka, nats, amqp, nodes, close,
    get amqpUrl() {
      return running().amqpUrl;
    },
    get http() {
      return running().http;
    },
    adminctl: (...words) => running().adminctl(...words),
    [Symbol.asyncDispose]: close,
  };
}

/** Starts a single node, and waits until it serves. */
export async function startNode(options: StartOptions = {}): Promise<TestNode> {
  const single = await start(1, options);
  const close = () => single.close();
  return { ...single.nodes[0], close, [Symbol.asyncDispose]: close };
}

/** Starts three nodes, and waits until any of them may be killed. */
export function startCluster(options: StartOptions = {}): Promise<TestCluster> {
  return start(3, options);
}
