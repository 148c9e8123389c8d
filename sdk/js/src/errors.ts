// The one error class of the library, and the checks of arguments that all parts share.
import { Code, errors } from "./generated/codes.js";
import type * as wire from "./generated/wire.js";

export { Code };

const remedies: Record<number, string | undefined> = {
  [Code.AGAIN]: "await what is under way before you add more; `publishAll` does that by itself",
  [Code.AUTH_FAILED]: "check the token and ca= of the connection string",
  [Code.CLOSED]: "check that a node runs at this address (`adminctl status`), and try again",
  [Code.USAGE]: "correct the call",
};

export class RailgunError extends Error {
  override readonly name = "RailgunError";
  /** Such as 412. `Code` has all of them, and `adminctl explain 412` explains one. */
  readonly code: number;
  /** Such as "WRONG_OFFSET". */
  readonly codeName: keyof typeof Code | "UNKNOWN";
  /** What exactly has happened. */
  override readonly cause: string;
  /** What to do about it. */
  readonly remedy: string;
  /** More facts from the server, such as `nextOffset` with WRONG_OFFSET. */
  readonly details: wire.Error;

  constructor(code: number, cause?: string, details: wire.Error = {}, advice?: string) {
    const [name, , meaning, usual] = errors[code] ?? ["UNKNOWN", "", `error ${code}`, ""];
    const why = cause || details.text || meaning;
    const remedy = code === Code.CLOSED && why.endsWith(" is closed") ? "open a new one"
      : advice ?? remedies[code] ?? (usual || `see \`adminctl explain ${code}\``);
    super(`${name}: ${why} (${remedy})`);
    this.code = code;
    this.codeName = name as RailgunError["codeName"];
    this.cause = why;
    this.remedy = remedy;
    this.details = details;
  }

  /** The call may have taken effect. Repeat it only if that is safe. */
  get outcomeUnknown(): boolean {
    return errors[this.code]?.[1] === "UNSURE";
  }

  /** The call had no effect, and may succeed later. */
  get temporary(): boolean {
    const kind = errors[this.code]?.[1] ?? (this.code >= 400 && this.code < 500 ? "" : "RETRY");
    return kind === "RETRY" || this.code === Code.AGAIN || this.code === Code.CLOSED;
  }
}

export function errorOf(error: wire.Error): RailgunError {
  const causes = (error.diff ?? []).map((d) => `${d.path}: is ${d.current}, wanted ${d.wanted}`);
  if (error.detail) causes.unshift(error.detail);
  if (error.code === Code.OUT_OF_RANGE && error.nextOffset && causes.length === 0) {
    causes.push(`the first offset is ${error.firstOffset}, the next one ${error.nextOffset}`);
  }
  return new RailgunError(error.code || Code.INTERNAL, causes.join("; "), error,
    error.keyOffset === undefined ? undefined : "get the key, then decide again");
}

export const usage = (cause: string) => new RailgunError(Code.USAGE, cause);
/** For a request with a field that the server would ignore. */
export const tooOld = (what: string) =>
  new RailgunError(Code.UNSUPPORTED, `the server is too old to ${what}`, {}, "upgrade the server");
export const malformed = (cause: string) => new RailgunError(Code.PROTOCOL, cause);

export function checkName(what: string, name: string): string {
  if (typeof name !== "string") throw usage(`the ${what} must be a string`);
  if (name.length <= 255 && /^[\w-]+(\.[\w-]+){0,15}$/.test(name)) return name;
  throw new RailgunError(Code.BAD_REQUEST, `${what} ${JSON.stringify(name.slice(0, 80))}: a name `
    + "has up to 255 of the characters A-Z a-z 0-9 _ -, in up to 16 words between dots");
}

/** What a received message has of its own. It passes on its key and ID, also if it is spread. */
const OF_MESSAGES = new Set([
  "payload", "keyBytes", "rawHeaders", "offset", "partition", "position", "timeUs", "idBytes",
  "eventMs", "isNull", "priority", "ofTable", "size", "attempt", "failed", "epoch", "state",
  "channel", "topic",
]);

/** A misspelt option would be ignored: `groupId` would read without a group's position. */
export function checkOptions<T>(
  options: T, names: Record<Exclude<keyof T, "rawHeaders">, 1>, what = "option",
): void {
  const isObject = typeof options === "object" && options !== null;
  if (!isObject) throw usage(`the options must be an object with: ${listOf(names)}`);
  for (const name of Object.keys(options)) {
    if (Object.hasOwn(names, name) || (OF_MESSAGES.has(name) && "rawHeaders" in options)) continue;
    throw usage(`the ${what} "${name}" is not one of: ${listOf(names)}`);
  }
}

/** For calls whose only option is `signal`. Returns that. */
export function onlySignal(options: { signal?: AbortSignal } = {}): AbortSignal | undefined {
  checkOptions(options, { signal: 1 });
  return options.signal;
}

const listOf = (names: object) => Object.keys(names).join(", ");

/** A string and bytes are iterable, too, but not meant so. */
export function checkList<T>(records: T): T {
  if (typeof records === "object" && records !== null && !ArrayBuffer.isView(records)
    && (Symbol.iterator in records || Symbol.asyncIterator in records)) return records;
  throw usage("records and offsets must be in an array or another iterable");
}

export function checkHandler(handler: unknown): void {
  if (typeof handler !== "function") throw usage("the handler must be a function");
}

/** The text of an exception. */
export function reasonOf(thrown: unknown): string | undefined {
  try {
    const { message } = Object(thrown) as { message?: unknown };
    if (message && typeof message === "string") return message;
    if (thrown instanceof AggregateError) return thrown.errors.map(reasonOf).join("; ");
    const text = String(thrown);
    return text === "[object Object]" ? JSON.stringify(thrown) : text;
  } catch {
    return undefined; // it has no text
  }
}

/** A number of milliseconds, or a count. */
export function positive(what: string, value: number | undefined, otherwise: number): number {
  if (value === undefined) return otherwise;
  if (typeof value === "number" && value >= 1 && value < 2 ** 31) return Math.ceil(value);
  throw usage(`${what} must be a number from 1 to 2147483647`);
}

/** Calls a listener of the program. If it throws, the library's state is not harmed. */
export function notify<T>(listener: ((event: T) => void) | undefined, event: T): void {
  if (listener) queueMicrotask(() => listener(event));
}

/** Calls `listener` if the signal aborts. Returns the function that stops listening. */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (!signal) return ignore;
  let listeners = abortListeners.get(signal);
  if (!listeners) { // one for each signal: Node.js warns about more than ten
    const all = new Set<() => void>();
    abortListeners.set(signal, listeners = all);
    signal.addEventListener("abort", () => all.forEach((each) => each()), { once: true });
  }
  listeners.add(listener);
  return () => listeners.delete(listener);
}
const abortListeners = new WeakMap<AbortSignal, Set<() => void>>();

/** Stops waiting when the signal aborts. The work itself goes on. */
export function abortable<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return !signal ? work : new Promise((resolve, reject) => {
    if (signal.aborted) reject(signal.reason);
    void work.then(resolve, reject).finally(onAbort(signal, () => reject(signal.reason)));
  });
}

export function ignore(): void {}
