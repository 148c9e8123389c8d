// Encodes and decodes protobuf, by the tables that generate.js writes. Never trusts a length.
import { Code, RailgunError, malformed, usage } from "./errors.js";
import { type Frame, tables } from "./generated/wire.js";

/** The kind is a scalar's, the name of a message, or the words of an enum. */
type Field = [number: number, name: string, kind: string | Record<number, string>, list: boolean];
export type Tables = Record<string, Field[]>;
type Fields = Record<string, unknown>;

/** Strings are sent as UTF-8. */
export type Data = string | ArrayBuffer | ArrayBufferView;

export const EMPTY = new Uint8Array(0);
const VARINT = 0, FIXED64 = 1, BYTES = 2, FIXED32 = 5;
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

export const textOf = (bytes: Uint8Array): string => decoder.decode(bytes);
/** The bytes that a 32-bit number takes. */
export const uintSize = (value: number): number => Math.ceil((32 - Math.clz32(value | 1)) / 7);
/** Unlike `instanceof`, this also holds in the sandbox of a test runner. */
const isArrayBuffer = (value: unknown): value is ArrayBuffer =>
  (value as ArrayBuffer | undefined)?.[Symbol.toStringTag] === "ArrayBuffer";

/** Returns a view of the bytes, or a string's UTF-8. `what` names the value in the error. */
export function bytesOf(value: unknown, what: string): Uint8Array {
  if (value instanceof Uint8Array) return value;
  if (typeof value === "string") return encoder.encode(value);
  if (isArrayBuffer(value)) return new Uint8Array(value);
  if (!ArrayBuffer.isView(value)) throw usage(`${what} must be a string or bytes`);
  return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
}

export function isEmpty(data: Data | null): boolean {
  return typeof data === "string" ? data === "" : data === null || data.byteLength === 0;
}

/** The fewest bytes that the data takes, without encoding it; 0 for other values. */
export const leastSize = (data: unknown): number =>
  typeof data === "string" ? data.length : (data as ArrayBuffer | undefined)?.byteLength ?? 0;

const largerThanFrame = (size: number, max: number) =>
  new RailgunError(Code.TOO_LARGE, `${size} bytes: the server takes ${max}`);

export class Writer {
  bytes = new Uint8Array(64);
  size = 0;
  /** While a frame is written: `data` copies nothing that would make the frame larger. */
  frame: { start: number; max: number } | undefined;

  view(): Uint8Array {
    return this.bytes.subarray(0, this.size);
  }

  reserve(more: number): void {
    if (this.size + more <= this.bytes.length) return;
    const larger = new Uint8Array(Math.max(this.size + more, this.bytes.length * 4));
    larger.set(this.view());
    this.bytes = larger;
  }

  uint(value: number): void {
    this.reserve(10);
    for (; value > 127; value = Math.floor(value / 128)) this.bytes[this.size++] = value | 128;
    this.bytes[this.size++] = value;
  }

  big(value: bigint): void {
    this.reserve(10);
    for (; value > 127n; value >>= 7n) this.bytes[this.size++] = Number(value & 127n) | 128;
    this.bytes[this.size++] = Number(value);
  }

  /** Begins a field whose length is not known yet. Give the result to `end`. */
  begin(number: number): number {
    this.uint(number * 8 + BYTES);
    return ++this.size;
  }

  end(start: number): void {
    const length = this.size - start;
    const more = uintSize(length) - 1;
    this.reserve(10);
    if (more > 0) this.bytes.copyWithin(start + more, start, this.size);
    this.size = start - 1;
    this.uint(length);
    this.size += length;
  }

  data(number: number, value: unknown, what: string): void {
    if (this.frame) {
      const size = this.size - this.frame.start + leastSize(value);
      if (size > this.frame.max) throw largerThanFrame(size, this.frame.max);
    }
    if (typeof value === "string") return this.#text(number, value);
    const bytes = bytesOf(value, what);
    this.uint(number * 8 + BYTES);
    this.uint(bytes.length);
    this.reserve(bytes.length);
    this.bytes.set(bytes, this.size);
    this.size += bytes.length;
  }

  #text(number: number, text: string): void {
    const start = this.begin(number);
    this.reserve(text.length * 3);
    this.size += encoder.encodeInto(text, this.bytes.subarray(start)).written;
    this.end(start);
  }
}

export class Reader {
  constructor(readonly bytes: Uint8Array, public at = 0, readonly end = bytes.length) {}

  /** Exact up to 2^53. */
  uint(): number {
    let value = 0;
    for (let factor = 1; this.at < this.end && factor < 2 ** 70; factor *= 128) {
      const byte = this.bytes[this.at++];
      value += (byte & 127) * factor;
      if (byte < 128) return value;
    }
    throw malformed("a number in a frame has no end");
  }

  big(): bigint {
    const start = this.at;
    const near = this.uint();
    if (near <= Number.MAX_SAFE_INTEGER) return BigInt(near);
    let value = 0n;
    for (let i = this.at - 1; i >= start; i--) value = value << 7n | BigInt(this.bytes[i] & 127);
    return BigInt.asUintN(64, value);
  }

  /** Moves past `size` bytes, and returns where they begin. */
  pass(size: number): number {
    if (size > this.end - this.at) throw malformed("a field is longer than its frame");
    return (this.at += size) - size;
  }

  data(): Uint8Array {
    return this.bytes.subarray(this.pass(this.uint()), this.at);
  }

  inner(): Reader {
    return new Reader(this.bytes, this.pass(this.uint()), this.at);
  }

  skip(type: number): void {
    if (type === VARINT) this.uint();
    else if (type === BYTES) this.pass(this.uint());
    else if (type === FIXED64 || type === FIXED32) this.pass(type === FIXED64 ? 8 : 4);
    else throw malformed("a field has an unknown type");
  }
}

const layouts = new Map(Object.entries(tables).map(([name, fields]) => [name, {
  byName: new Map(fields.map((field) => [field[1], field])),
  byNumber: new Map(fields.map((field) => [field[0], field])),
}]));

function wireType(kind: Field[2]): number {
  if (kind === "fixed" || kind === "bigfixed") return FIXED64;
  return typeof kind !== "string" || kind === "uint" || kind === "big" || kind === "bool"
    ? VARINT : BYTES;
}

function wholeNumber(name: string, value: unknown): number | bigint {
  const isWhole = typeof value === "bigint" || Number.isSafeInteger(value);
  const number = value as number | bigint;
  if (isWhole && number >= 0 && number < 2 ** 64) return number;
  throw usage(`${name} must be a whole number, and not negative`);
}

function encodeValue(out: Writer, [number, name, kind]: Field, value: unknown): void {
  if (kind === "string" && (typeof value !== "string" || value.includes("\0"))) {
    throw usage(`${name} must be a string without NUL`);
  }
  if (kind === "string" || kind === "bytes") return out.data(number, value, name);
  const type = wireType(kind);
  if (type === BYTES) {
    if (typeof value !== "object" || value === null) throw usage(`${name} must be an object`);
    const start = out.begin(number);
    encode(out, kind as string, value);
    return out.end(start);
  }
  out.uint(number * 8 + type);
  if (typeof kind !== "string") {
    const found = Object.entries(kind).find(([, word]) => word === value);
    if (!found) throw usage(`${name} must be one of: ${Object.values(kind).join(", ")}`);
    out.uint(Number(found[0]));
  } else if (kind === "bool") {
    if (typeof value !== "boolean") throw usage(`${name} must be true or false`);
    out.uint(Number(value));
  } else if (type === FIXED64) {
    out.reserve(8);
    new DataView(out.bytes.buffer).setBigUint64(out.size, BigInt(wholeNumber(name, value)), true);
    out.size += 8;
  } else {
    const whole = wholeNumber(name, value);
    if (typeof whole === "number") out.uint(whole);
    else out.big(whole);
  }
}

/** Writes the fields in the order of the object's keys. Refuses keys that the message lacks. */
export function encode(out: Writer, type: string, message: object): void {
  const fields = layouts.get(type)!.byName;
  for (const name of Object.keys(message)) {
    const value = (message as Fields)[name];
    const field = fields.get(name);
    if (value === undefined) continue;
    if (!field) throw usage(`"${name}" is not one of: ${[...fields.keys()].join(", ")}`);
    if (!field[3]) encodeValue(out, field, value);
    else if (!Array.isArray(value)) throw usage(`${name} must be an array`);
    else for (const item of value) encodeValue(out, field, item);
  }
}

function decodeValue(from: Reader, kind: Field[2]): unknown {
  if (typeof kind !== "string") return kind[from.uint()];
  switch (kind) {
    case "uint": return from.uint();
    case "big": return from.big();
    case "bool": return from.uint() !== 0;
    case "bytes": return from.data();
    case "string": return textOf(from.data());
    case "fixed": case "bigfixed": {
      const view = new DataView(from.bytes.buffer, from.bytes.byteOffset + from.pass(8), 8);
      return kind === "fixed" ? Number(view.getBigUint64(0, true)) : view.getBigUint64(0, true);
    }
    default: return decode(from.inner(), kind);
  }
}

const zeros: Fields = { uint: 0, fixed: 0, big: 0n, bool: false, string: "", bytes: EMPTY };

/** Byte fields are views of the input. */
export function decode(from: Reader, type: string): object {
  const fields = layouts.get(type)!.byNumber;
  const message: Fields = {};
  if (type.endsWith("Info")) {
    for (const [, name, kind, list] of fields.values()) {
      message[name] = list ? [] : zeros[kind as string] ?? {};
    }
  }
  while (from.at < from.end) {
    const tag = from.uint();
    const field = fields.get(Math.floor(tag / 8));
    if (!field) {
      from.skip(tag % 8);
      continue;
    }
    const [, name, kind, isList] = field;
    const list = isList ? (message[name] ??= []) as unknown[] : undefined;
    if (tag % 8 === wireType(kind)) {
      const value = decodeValue(from, kind);
      if (list) list.push(value);
      else message[name] = value;
    } else if (list && tag % 8 === BYTES) {
      for (const packed = from.inner(); packed.at < packed.end;) {
        list.push(decodeValue(packed, kind));
      }
    } else {
      throw malformed(`${type}.${name} has the wrong type`);
    }
  }
  return message;
}

/** Appends a frame with its length, and returns its size. After an error, `out` is as before. */
export function encodeFrame(out: Writer, frame: Frame, frameMax = Infinity): number {
  const start = out.size;
  try {
    out.reserve(4);
    out.size += 4;
    out.frame = { start: out.size, max: frameMax };
    encode(out, "Frame", frame);
    const size = out.size - start - 4;
    if (size > frameMax) throw largerThanFrame(size, frameMax);
    for (let i = 0; i < 4; i++) out.bytes[start + i] = size >>> 8 * i;
    return size + 4;
  } catch (error) {
    out.size = start;
    throw error;
  } finally {
    out.frame = undefined;
  }
}

/** Cuts the bytes of a connection into frames. */
export class FrameReader {
  frameMax = 1 << 20;
  #parts: Uint8Array[] = [];
  #size = 0;
  #needed = 4;

  *read(chunk: Uint8Array): Generator<[frame: Frame, size: number]> {
    this.#parts.push(chunk);
    this.#size += chunk.length;
    if (this.#size < this.#needed) return;
    let bytes = chunk;
    if (this.#parts.length > 1) {
      bytes = new Uint8Array(this.#size);
      this.#parts.reduce((at, part) => (bytes.set(part, at), at + part.length), 0);
    }
    let at = 0;
    for (this.#needed = 4; bytes.length - at >= 4; this.#needed = 4) {
      const size = bytes[at] + (bytes[at + 1] << 8) + (bytes[at + 2] << 16)
        + bytes[at + 3] * 2 ** 24;
      if (size === 0 || size > this.frameMax) {
        throw malformed(`a frame of ${size} bytes: is this the client port of Railgun?`);
      }
      this.#needed += size;
      if (bytes.length - at < this.#needed) break;
      yield [decode(new Reader(bytes, at + 4, at += this.#needed), "Frame"), size];
    }
    this.#size = bytes.length - at;
    this.#parts = this.#size > 0 ? [bytes.subarray(at)] : [];
  }
}
