// The entry point for Node.js: TCP, TLS and Unix sockets.
import { X509Certificate, createHash, randomBytes } from "node:crypto";
import { closeSync, openSync, readFileSync } from "node:fs";
import net from "node:net";
import tls from "node:tls";
import { Client } from "./client.js";
import { onEnd } from "./ending.js";
import { Code, RailgunError, usage } from "./errors.js";
import type { Platform } from "./link.js";
import { type Login, parseLogin } from "./login.js";
import type { ConnectOptions } from "./session.js";
import { drainOnSigterm } from "./sigterm.js";
import { watchExceptions } from "./thrown.js";

export * from "./index.js";

/**
 * Connects to one of the nodes. `server` is "host:port[,host:port...]", a connection string
 * ("railgun://..."), or "file:PATH" of a file with one. Default: the environment variable
 * RAILGUN_SERVER, else this machine. The hosts are tried in a random order, unless the list or the
 * connection string has the option `order=listed`, as in "a,b?order=listed".
 */
export async function connect(server?: string, options: ConnectOptions = {}): Promise<Client> {
  const text = server ?? (process.env.RAILGUN_SERVER || "127.0.0.1:7470");
  if (typeof text !== "string") throw usage("connect takes the server as a string, then options");
  return Client.connect({
    login: () => parseLogin(text.startsWith("file:") ? readLoginFile(text.slice(5)) : text.trim()),
    dial,
    drainOnSigterm,
    onEnd,
    watchExceptions,
    soon: (task) => void setImmediate(task),
    random: () => randomBytes(8).readBigUInt64LE(),
  }, options);
}

function readLoginFile(path: string): string {
  let text;
  try {
    text = readFileSync(path, "utf8");
  } catch (error) {
    throw new RailgunError(Code.IO, `cannot read ${path}: ${(error as Error).message}`);
  }
  // Node.js reads invalid bytes as U+FFFD. NULs give away UTF-16 without a byte order mark.
  const badLine = text.split("\n").findIndex((line) => /[\0\uFFFD]/.test(line)) + 1;
  if (badLine !== 0) {
    const remedy = "convert it with `iconv -f UTF-16 -t UTF-8` (or -f WINDOWS-1252)";
    throw usage(`${path}, line ${badLine}: not UTF-8: ${remedy}`);
  }
  const line = text.trim(); // also removes a byte order mark
  if (/^railgun:\/\/.*$/.test(line)) return line;
  throw usage(`${path} must have one line: the connection string`);
}

function pinOf(certificate: X509Certificate): string {
  const key = certificate.publicKey.export({ type: "spki", format: "der" });
  const bits = BigInt(`0x${createHash("sha256").update(key).digest("hex")}`) << 4n;
  return bits.toString(32).padStart(52, "0")
    .replace(/./g, (digit) => "abcdefghijklmnopqrstuvwxyz234567"[parseInt(digit, 32)]);
}

function hasPin(socket: tls.TLSSocket, pin: string): boolean {
  const { raw, issuerCertificate } = socket.getPeerCertificate(true);
  if (!raw || !issuerCertificate?.raw) return false;
  const own = new X509Certificate(raw);
  const authority = new X509Certificate(issuerCertificate.raw);
  const isCurrent = ({ validFrom, validTo }: X509Certificate) =>
    Date.parse(validFrom) <= Date.now() && Date.now() <= Date.parse(validTo);
  return pinOf(authority) === pin && own.verify(authority.publicKey) && isCurrent(own)
    && isCurrent(authority) && own.checkHost(`${pin}.railgun.internal`) !== undefined;
}

/** With ca=system, a node may have the certificate of any host in the connection string. */
function distrust(socket: tls.TLSSocket, host: string, { ca, addresses }: Login) {
  if (ca !== "system") return hasPin(socket, ca!) ? undefined : "it does not have the pin in ca=";
  if (!socket.authorized) return String(socket.authorizationError);
  const certificate = socket.getPeerCertificate();
  const isFor = (name: string) => !tls.checkServerIdentity(name, certificate);
  return isFor(host) || addresses.some((it) => isFor(it.host)) ? undefined : "wrong host";
}

const SOCKET_PATH_MAX = 107;
const O_PATH = 0o10000000;

/** A path that is too long for a socket address is reached through /proc. */
function connectToPath(path: string): net.Socket {
  if (Buffer.byteLength(path) <= SOCKET_PATH_MAX) return net.connect(path);
  try {
    const file = openSync(path, O_PATH);
    return net.connect(`/proc/self/fd/${file}`).once("close", () => closeSync(file));
  } catch (error) {
    return new net.Socket().destroy(error as Error);
  }
}

const dial: Platform["dial"] = ({ host, port }, login, events) => {
  const plain = port === 0 ? connectToPath(host)
    : net.connect({ host, port, noDelay: true, autoSelectFamily: true });
  let socket = plain;
  const fail = (error: NodeJS.ErrnoException) =>
    events.close(new RailgunError(Code.CLOSED, error.message || error.code));
  const verify = (secure: tls.TLSSocket) => {
    let why;
    try {
      why = distrust(secure, host, login);
    } catch {
      why = "it cannot be read";
    }
    if (why === undefined) return events.open();
    events.close(new RailgunError(Code.AUTH_FAILED, `the certificate is refused: ${why}`));
  };
  // Node.js gives the socket a new handle for each address of a name. So `unref` and TLS must wait
  // until it is connected.
  plain.unref().on("error", fail).once("connect", () => {
    plain.unref();
    if (login.ca !== undefined) {
      const name = net.isIP(host) || port === 0 ? undefined : host;
      const secure = tls.connect({
        socket: plain, minVersion: "TLSv1.3", ALPNProtocols: ["rgp/1"],
        servername: login.ca === "system" ? name : `${login.ca}.railgun.internal`,
        rejectUnauthorized: false, checkServerIdentity: () => undefined, // `distrust` decides
      }, () => verify(secure));
      socket = secure.unref().on("error", fail);
    }
    socket.on("drain", events.drain)
      .on("data", (it) => events.data(new Uint8Array(it.buffer, it.byteOffset, it.length)))
      .on("close", () => events.close(new RailgunError(Code.CLOSED, "the server has closed")));
    if (socket === plain) events.open();
  });
  return {
    write: (bytes) => socket.write(bytes),
    backlog: () => socket.writableLength,
    close(reset) {
      if (reset && port !== 0 && !login.ca && plain.readyState === "open") plain.resetAndDestroy();
      socket.destroy();
      plain.destroy();
    },
  };
};
