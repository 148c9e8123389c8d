// The entry point for browsers: WebSocket.
import { Client } from "./client.js";
import { Code, RailgunError, usage } from "./errors.js";
import type { Platform } from "./link.js";
import { type Login, addressText, parseLogin } from "./login.js";
import type { ConnectOptions } from "./session.js";

export * from "./index.js";

/**
 * Connects to one of the nodes. `server` is a URL ("https://host:7470"),
 * "host:port[,host:port...]" or a connection string ("railgun://..."). Default: the page's site.
 * The hosts are tried in a random order, unless `server` has the option `order=listed`.
 * With `ca=` it is encrypted, but the browser decides whether it trusts the certificate.
 */
export async function connect(server?: string, options: ConnectOptions = {}): Promise<Client> {
  const text = server ?? location.origin;
  if (typeof text !== "string") throw usage("connect takes the server as a string, then options");
  return Client.connect({
    login: () => /^(http|ws)s?:\/\//.test(text) ? loginOfUrl(text) : parseLogin(text.trim()),
    dial,
    soon,
    random: () => crypto.getRandomValues(new BigUint64Array(1))[0],
  }, options);
}

function loginOfUrl(text: string): Login {
  let url;
  try {
    url = new URL(text);
  } catch {
    throw usage("the server's URL is not valid");
  }
  if (url.username || url.search) throw usage("token and namespace are options, not in the URL");
  const isSecure = url.protocol === "https:" || url.protocol === "wss:";
  const host = url.hostname.replace(/[[\]]/g, "");
  const port = Number(url.port || (isSecure ? 443 : 80));
  const path = url.pathname.replace(/(\/v1\/socket)?\/?$/, "");
  return { addresses: [{ host, port, path }], ca: isSecure ? "system" : undefined };
}

const tasks: (() => void)[] = [];
let wakeUp: MessageChannel | undefined;

/** Unlike a timer, this is not delayed, not even in a hidden page. */
function soon(task: () => void): void {
  wakeUp ??= new MessageChannel();
  wakeUp.port1.onmessage = () => {
    const next = tasks.shift();
    if (tasks.length === 0) wakeUp!.port1.onmessage = null;
    next?.();
  };
  tasks.push(task);
  wakeUp.port2.postMessage(undefined);
}

async function getTicket(base: string, { token, namespace }: Login, signal: AbortSignal) {
  const answer = await fetch(`http${base}/tickets${namespace ? `?namespace=${namespace}` : ""}`,
    { method: "POST", headers: { Authorization: `Bearer ${token}` }, signal });
  const body = await answer.json() as { ticket?: string; code?: number; detail?: string };
  if (body.ticket) return body.ticket;
  throw new RailgunError(body.code ?? Code.CLOSED, body.detail);
}

const dial: Platform["dial"] = (address, login, events) => {
  const base = `${login.ca ? "s" : ""}://${addressText(address)}${address.path ?? ""}/v1`;
  const closed = new AbortController();
  let socket: WebSocket | undefined;
  const fail = (error?: unknown) => events.close(error instanceof RailgunError ? error
    : new RailgunError(Code.CLOSED, "no connection: the node is down, its certificate is not "
      + "trusted, or this site is not in its http.origins"));
  const open = (ticket?: string) => {
    if (closed.signal.aborted) return;
    const query = ticket ? `?ticket=${encodeURIComponent(ticket)}` : "";
    const own = socket = new WebSocket(`ws${base}/socket${query}`, "railgun");
    own.binaryType = "arraybuffer";
    own.onmessage = ({ data }) => events.data(new Uint8Array(data as ArrayBuffer));
    // A load balancer may have chosen a node that does not know the ticket. Hello has the token.
    own.onclose = () => ticket ? open() : fail();
    own.onopen = () => {
      own.onclose = () => events.close(new RailgunError(Code.CLOSED, "the server has closed"));
      events.open();
    };
  };
  Promise.resolve(login.token && getTicket(base, login, closed.signal)).then(open).catch(fail);
  return {
    write: (bytes) => socket?.send(bytes as Uint8Array<ArrayBuffer>),
    backlog: () => socket?.bufferedAmount ?? 0,
    close() {
      closed.abort();
      socket?.close();
    },
  };
};
