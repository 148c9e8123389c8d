// A real node, a proxy that can fail, a scripted server, and programs in processes of their own.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import process from "node:process";
import { createInterface } from "node:readline";
import { FrameReader, Writer, encodeFrame } from "../dist/codec.js";
import { connect } from "../dist/node.js";

/** @typedef {import("node:test").TestContext} Test */
/** @typedef {import("../dist/generated/wire.js").Frame} Frame */

const SMALL = {
  RAILGUN_LOGD_JOURNAL_FILE_SIZE: "16M", RAILGUN_LOGD_JOURNAL_RESERVE: "1M",
  RAILGUN_RAFTD_JOURNAL_FILE_BYTES: "1M", RAILGUN_RAFTD_JOURNAL_RESERVE: "1M",
};

/** Runs a node until this process ends. RAILGUN_BIN is the folder of the programs. */
export function startNode() {
  const folder = mkdtempSync(`${tmpdir()}/railgun-js.`);
  const program = `${process.env.RAILGUN_BIN ?? "../../build/debug/bin"}/adminctl`;
  const env = { ...process.env, ...SMALL, RAILGUN_SERVER: undefined };
  /** @param {string[]} words */
  const adminctl = (...words) => execFileSync(program,
    ["--dir", folder, "--timeout", "60s", ...words], { env, encoding: "utf8" }).trim();
  process.once("SIGTERM", () => process.exit(1)).once("SIGINT", () => process.exit(1));
  process.once("exit", () => {
    adminctl("down");
    rmSync(folder, { recursive: true });
  });
  adminctl("up", "--detach", "--port", "0");
  const port = Number(readFileSync(`${folder}/run/frontd-0.port`, "ascii"));
  return { folder, port, address: `127.0.0.1:${port}`, adminctl };
}

/**
 * A client that is closed after the test.
 * @param {Test} t
 * @param {string} server
 * @param {import("../dist/node.js").ConnectOptions} [options]
 */
export async function clientFor(t, server, options) {
  const client = await connect(server, { timeoutMs: 60000, connectTimeoutMs: 60000, ...options });
  t.after(() => client.close());
  return client;
}

/**
 * @param {Test} t
 * @param {(socket: net.Socket) => void} serve
 */
export async function listen(t, serve) {
  /** @type {Set<net.Socket>} */
  const sockets = new Set();
  const server = net.createServer({ noDelay: true }, (socket) => {
    sockets.add(socket.on("error", () => {}).on("close", () => sockets.delete(socket)));
    serve(socket);
  });
  const cut = () => sockets.forEach((socket) => socket.destroy());
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => (server.close(), cut()));
  return { address: `127.0.0.1:${/** @type {net.AddressInfo} */ (server.address()).port}`, cut };
}

/**
 * @param {Test} t
 * @param {number} port
 */
export async function proxyTo(t, port) {
  const faults = { refuses: false, dropsAnswers: false, refused: 0 };
  /** @type {Uint8Array[]} */
  const sent = [];
  /** The frames that clients have sent. */
  const requests = () => [...new FrameReader().read(Buffer.concat(sent))].map(([frame]) => frame);
  return Object.assign(faults, { requests }, await listen(t, (socket) => {
    if (faults.refuses) return faults.refused++, socket.destroy();
    const node = net.connect({ port, host: "127.0.0.1", noDelay: true }).on("error", () => {});
    node.on("data", (bytes) => faults.dropsAnswers || socket.write(bytes));
    node.on("close", () => socket.destroy());
    socket.on("close", () => node.destroy()).on("data", (it) => sent.push(it)).pipe(node);
  }));
}

/** @param {Frame} frame */
export function bytesOf(frame) {
  const out = new Writer();
  encodeFrame(out, frame);
  return out.view();
}

/**
 * Answers Hello, Ping and Cancel, and gives all other frames to `script`.
 * @param {Test} t
 * @param {() => Frame["helloOk"]} hello
 * @param {(frame: Frame, send: (frame: Frame) => void, socket: net.Socket) => void} script
 */
export function scriptedServer(t, hello, script) {
  return listen(t, (socket) => {
    const reader = new FrameReader();
    /** @param {Frame} frame */
    const send = (frame) => void socket.write(bytesOf(frame));
    socket.on("data", (bytes) => {
      for (const [frame] of reader.read(bytes)) {
        const { corr, channel } = frame;
        if (frame.hello) send({ corr, helloOk: { takesJobs: true, ...hello() } });
        else if (frame.ping) send({ corr, pong: {} });
        else if (frame.cancel) send({ corr, channel, cancelOk: {} });
        else script(frame, send, socket);
      }
    });
  });
}

/**
 * Runs a program in which `client` is connected.
 * @param {Test} t
 * @param {string} server
 * @param {string} code
 * @param {string[]} flags
 */
export function program(t, server, code, ...flags) {
  const start = `import { connect } from "${new URL("../dist/node.js", import.meta.url)}";
    const client = await connect(undefined, { timeoutMs: 60000, connectTimeoutMs: 60000 });`;
  const child = spawn(process.execPath, [...flags, "--input-type=module", "-e", start + code],
    { env: { PATH: process.env.PATH, RAILGUN_SERVER: server } });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  let errors = "";
  child.stderr.on("data", (text) => errors += text);
  const ended = once(child, "close").then(([code, signal]) => ({ status: code ?? signal, errors }));
  t.after(() => child.kill("SIGKILL"));
  return {
    child, ended,
    line: async () => (await lines.next()).value,
    succeeds: async () => assert.deepEqual(await ended, { status: 0, errors: "" }),
  };
}

/** @param {() => unknown} condition */
export async function until(condition) {
  const deadline = Date.now() + 60000;
  while (!await condition()) {
    assert.ok(Date.now() < deadline, `waited in vain for ${condition}`);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

/**
 * Returns a function that gives whole numbers below its argument, the same ones for each seed.
 * @param {number} seed
 */
export function randomFrom(seed) {
  return (/** @type {number} */ below) => {
    seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0;
    return Math.floor(seed / 2 ** 32 * below);
  };
}

/**
 * Takes so many items from a reader, a consumer or a subscription.
 * @template T
 * @param {{next(): Promise<T | undefined>}} source
 * @param {number} count
 */
export async function take(source, count) {
  const items = [];
  while (items.length < count) items.push(/** @type {T} */ (await source.next()));
  return items;
}

/**
 * @template T
 * @param {AsyncIterable<T>} source
 */
export async function all(source) {
  const items = [];
  for await (const item of source) items.push(item);
  return items;
}

/** @param {{offset: bigint}[]} records */
export const offsetsOf = (records) => records.map(({ offset }) => Number(offset));

/**
 * Blocks the event loop, without using the processor.
 * @param {number} ms
 */
export const block = (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
