// Parses addresses and connection strings. Must never quote a connection string: it may have a
// token.
import { Code, RailgunError, checkName, usage } from "./errors.js";

/** Port 0: `host` is the path of a Unix socket. */
export interface Address {
  host: string;
  port: number;
  /** What comes before /v1 in the URL of a proxy. */
  path?: string;
}

export interface Login {
  addresses: Address[];
  token?: string;
  /** The pin of the cluster's authority, or "system". Absent: no encryption. */
  ca?: string;
  namespace?: string;
  /** "listed": try the addresses in their order. Absent: in a random order. */
  order?: "listed";
}

const IN_ORDER = "order=listed";

export function addressText({ host, port }: Address): string {
  return port === 0 ? `unix:${host}` : `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

export function parseAddress(text: string): Address | undefined {
  const found = /^\[([\w:.%-]+)\](?::(\d+))?$/.exec(text)
    ?? /^(?!\d+$)([\w.-]+)(?::(\d+))?$/.exec(text)
    ?? /^([\da-f]*:[\da-f]*:[\da-f:.]*(?:%[\w.-]+)?)$/i.exec(text);
  const port = Number(found?.[2] ?? 7470);
  return found && port >= 1 && port <= 65535 ? { host: found[1], port } : undefined;
}

function parseAddresses(text: string): Address[] {
  if (/^unix:./.test(text)) return [{ host: text.slice(5), port: 0 }];
  return text.split(",").map((item) => {
    const address = parseAddress(item.trim());
    if (address) return address;
    throw usage("the server is neither host:port[,host:port...] nor a connection string");
  });
}

function parseList(text: string): Login {
  if (!text.endsWith(`?${IN_ORDER}`)) return { addresses: parseAddresses(text) };
  return { addresses: parseAddresses(text.slice(0, text.lastIndexOf("?"))), order: "listed" };
}

export function parseLogin(text: string): Login {
  const invalid = (why: string) => usage(`the connection string is not valid: ${why}`);
  if (text.length > 16384) throw invalid("it is too long");
  if (!text.startsWith("railgun://")) return parseList(text);
  if (/[^!-~]|%/.test(text)) throw invalid("it has a space or another character that needs none");
  const found = /^railgun:\/\/(?:([^@/?]+)@)?([^@/?]+)\/?(?:\?(.*))?$/.exec(text);
  if (!found) throw invalid("its form is railgun://TOKEN@HOST:PORT/?ca=PIN");
  const login: Login = { token: found[1], addresses: parseAddresses(found[2]) };
  for (const option of found[3] ? found[3].replace(/&$/, "").split("&") : []) {
    if (/^ca=(system|[a-z2-7]{52})$/.test(option)) login.ca = option.slice(3);
    else if (option.startsWith("ca=")) throw invalid("ca= is 52 letters and digits, or system");
    else if (option === IN_ORDER) login.order = "listed";
    else if (/^namespace=/.test(option)) login.namespace = checkName("namespace", option.slice(10));
    else throw invalid(`its options are ca=, namespace= and ${IN_ORDER}`);
  }
  return login;
}

/** The addresses in the order to try them. A random order spreads clients over the nodes. */
export function orderOf({ addresses, order }: Login): Address[] {
  if (order === "listed") return addresses;
  return addresses.map((address) => ({ address, rank: Math.random() }))
    .sort((a, b) => a.rank - b.rank).map(({ address }) => address);
}

export function isLoopback(host: string): boolean {
  return /^(localhost|::1|(::ffff:)?127\.\d+\.\d+\.\d+)$/i.test(host);
}

export function checkTokenIsSafe(login: Login, { host, port }: Address): void {
  if (login.token !== undefined && login.ca === undefined && port !== 0 && !isLoopback(host)) {
    throw new RailgunError(Code.AUTH_FAILED,
      "a token is not sent unencrypted to another machine: use the connection string with ca=");
  }
}
