// Records as programs give and get them, and their batches. These are coded by hand, for speed.
import {
  type Data, EMPTY, Reader, type Writer, bytesOf, decode, encode, leastSize, textOf,
} from "./codec.js";
import { Code, RailgunError, checkOptions, malformed, usage } from "./errors.js";
import type * as wire from "./generated/wire.js";

/** An object, or pairs of name and value, in which a name may be repeated. */
export type HeadersInput = Record<string, Data | undefined> | Iterable<readonly [string, Data]>;

/** A received record fits here, also if it is spread. It passes on its exact bytes. */
export interface RecordOptions {
  /** For filters, keyed groups and `get`. */
  key?: Data | undefined;
  /** A stream stores only one record with this message ID. At most 128 bytes. */
  id?: Data | undefined;
  headers?: HeadersInput | undefined;
  /** A time of the publisher's own, in milliseconds since 1970. */
  eventMs?: number | undefined;
  /** It has no payload, not even an empty one: give "". */
  isNull?: boolean;
  /** In a table: it expires after this time; 0: never. Not passed on from a received record. */
  ttlMs?: number | undefined;
  /** In a table: it displaces all older records of its key. Not passed on either. */
  replaces?: boolean | undefined;
  /** 0 (the default) to 255. A group with priorities delivers the highest first. */
  priority?: number | undefined;
}

export interface NewRecord extends RecordOptions {
  payload: Data;
}

/** Where to begin: at an offset, at a time, or at the first of the `last` records. */
export type Start = "first" | "latest" | bigint | number | Date | { last: number };

export function wireStart(start: Start | undefined): wire.Start | undefined {
  if (start === undefined) return undefined;
  if (start === "first" || start === "latest") return { at: start };
  if (start instanceof Date) return { at: "timestamp", tsUs: start.getTime() * 1000 };
  // The codec takes a number for a bigint, and checks it.
  if (typeof start === "bigint" || typeof start === "number") {
    return { at: "offset", offset: start as bigint };
  }
  if (start?.last !== undefined) {
    checkOptions(start, { last: 1 });
    return { at: "last_n", offset: start.last as unknown as bigint };
  }
  throw usage('start must be "first", "latest", an offset, a Date or { last: n }');
}

const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;

/** Returns a copy of an ID that the program has saved. The server would ignore an empty ID. */
export function checkStreamId(streamId: Uint8Array | string | undefined): Uint8Array | undefined {
  if (streamId === undefined) return undefined;
  if (typeof streamId === "string" && UUID.test(streamId)) {
    return Uint8Array.from(streamId.match(/\w\w/g) ?? [], (digits) => parseInt(digits, 16));
  }
  const bytes = bytesOf(streamId, "streamId");
  if (bytes.length === 16) return Uint8Array.from(bytes);
  throw usage("streamId must be the 16 bytes of a stream's ID, or their text as a UUID");
}

/** A spread record has only the bytes, so a `key`, `id` or `headers` there is the program's own. */
function givesBytes(options: RecordOptions, name: string): options is StoredRecord {
  return "rawHeaders" in options && !Object.hasOwn(options, name);
}

export const keyOf = (options: RecordOptions): Data | undefined =>
  givesBytes(options, "key") ? options.keyBytes : options.key;
export const idOf = (options: RecordOptions): Data | undefined =>
  givesBytes(options, "id") ? options.idBytes : options.id;

/** Only tables take these fields, so a copy of a received record does not get them. */
export function tableFieldsOf(options: RecordOptions | undefined): wire.Record | undefined {
  if (!options || (options.ttlMs == null && !options.replaces) || options instanceof StoredRecord) {
    return undefined;
  }
  return { ttlMs: options.ttlMs, replaces: options.replaces };
}

/** For each result of `Content.headers`: what it was made from. */
const headerSources = new WeakMap<object, Content["rawHeaders"]>();
const headersAsText = (raw: Content["rawHeaders"]) =>
  Object.fromEntries(raw.map(([name, value]) => [name, textOf(value)]));

export function wireHeaders(options: RecordOptions): wire.Header[] | undefined {
  let headers = givesBytes(options, "headers") ? options.rawHeaders : options.headers;
  if (headers == null || headers === NO_HEADERS) return undefined;
  if (typeof headers !== "object") throw usage("headers must be an object");
  const source = headerSources.get(headers);
  if (source && JSON.stringify(headers) === JSON.stringify(headersAsText(source))) headers = source;
  const pairs = Symbol.iterator in headers ? [...headers] : Object.entries(headers);
  return pairs.map(([name, value]) => {
    if (value === undefined) throw usage(`the header ${name} must be a string or bytes`);
    return { name, value: value as Uint8Array };
  });
}

export const RECORD_FIELDS = {
  payload: 1, key: 1, id: 1, headers: 1, eventMs: 1, isNull: 1, ttlMs: 1, replaces: 1, priority: 1,
} as const;

/** An item of a batch as a record. Refuses what is not among the `fields`, such as a condition. */
export function newRecord(item: Data | NewRecord, fields: Record<keyof NewRecord, 1>): NewRecord {
  if (typeof item !== "object" || item === null || !("payload" in item)) return { payload: item };
  if (!(item instanceof Content)) checkOptions(item, fields, "record's field");
  checkPriority(item);
  return item;
}

function hasPriority(options: RecordOptions | undefined): boolean {
  const priority = options?.priority ?? 0;
  return Number.isInteger(priority) && priority > 0 && priority <= 255;
}

export function checkPriority(options: RecordOptions | undefined): void {
  if (options?.priority && !hasPriority(options)) {
    throw usage("a priority is a number from 0 to 255");
  }
}

/** Refuses a second payload in the options. A received record may pass on its other fields. */
export function checkPayload(data: Data, options: RecordOptions | undefined): void {
  if (options && "payload" in options && options.payload !== data && !("rawHeaders" in options)) {
    throw usage("the payload is the first argument, and no option");
  }
}

const ID_BYTES_MAX = 128;
export const HEADERS_MAX = 32;
export const HEADER_BYTES_MAX = 16384;
const tooLarge = (cause: string) => new RailgunError(Code.TOO_LARGE, cause);

export const recordMaxOf = (hello: wire.HelloOk): number => hello.recordMax || 1 << 20;
export const leastSizeOfHeaders = (headers: wire.Header[] = []): number =>
  headers.reduce((sum, { name, value }) => sum + leastSize(name) + leastSize(value), 0);

function checkRecordSize(hello: wire.HelloOk, size: number): void {
  const max = recordMaxOf(hello);
  if (size > max) throw tooLarge(`a record may have at most ${max} bytes`);
}

/** Call it after each record of an atomic batch, so that the rest is not copied in vain. */
export function checkBatchSize(hello: wire.HelloOk, batch: Writer): void {
  const max = hello.batchMax || Infinity;
  if (batch.size > max) throw tooLarge(`a batch may have at most ${max} bytes`);
}

/**
 * Appends a record to a batch. After an error, the batch is as before. What is certainly too large
 * is refused before it is copied; the server checks the exact limits.
 */
export function encodeRecord(
  hello: wire.HelloOk, out: Writer, payload: Data, options: RecordOptions | undefined,
  more?: wire.Record,
): void {
  const before = out.size;
  const id = options && idOf(options), key = options && keyOf(options);
  const headers = options && wireHeaders(options);
  if (leastSize(id) > ID_BYTES_MAX) {
    throw tooLarge(`the message ID is longer than ${ID_BYTES_MAX} bytes`);
  }
  if (headers && (headers.length > HEADERS_MAX || leastSizeOfHeaders(headers) > HEADER_BYTES_MAX)) {
    throw tooLarge(`a record may have ${HEADERS_MAX} headers, with 16 KiB in all`);
  }
  checkRecordSize(hello, leastSize(payload) + leastSize(key) + leastSize(more?.timer?.key));
  try {
    const start = out.begin(1);
    out.data(1, payload, "the payload (JSON.stringify makes one of an object)");
    if (id != null) out.data(2, id, "the ID");
    if (key != null) out.data(3, key, "the key");
    if (headers) encode(out, "Record", { headers });
    if (options?.eventMs != null) encode(out, "Record", { eventMs: options.eventMs });
    if (hasPriority(options)) encode(out, "Record", { priority: options?.priority });
    if (more) encode(out, "Record", more);
    const forTable = tableFieldsOf(options);
    if (forTable) encode(out, "Record", forTable);
    if (options?.isNull) {
      if (payload === "" || (payload as Uint8Array).byteLength === 0) {
        encode(out, "Record", { isNull: true });
      } else if (!("rawHeaders" in options)) throw usage("a null record has no payload");
    }
    checkRecordSize(hello, out.size - start);
    out.end(start);
  } catch (error) {
    out.size = before;
    throw error;
  }
}

/** What records and the messages of topics have in common. */
export class Content {
  /** A view of the bytes as they were received. Copy it if you keep few of many for long. */
  payload: Uint8Array = EMPTY;
  keyBytes: Uint8Array | undefined;
  /** The headers in their order, with values as bytes. */
  rawHeaders: readonly (readonly [name: string, value: Uint8Array])[] = NO_HEADERS;

  get text(): string {
    return textOf(this.payload);
  }

  json<T = unknown>(): T {
    return JSON.parse(this.text.replace(/^\uFEFF/, "")) as T;
  }

  get key(): string | undefined {
    return this.keyBytes && textOf(this.keyBytes);
  }

  /** The headers as text. If a name is repeated, the last value counts. */
  get headers(): Record<string, string | undefined> {
    const headers = headersAsText(this.rawHeaders);
    if (this.rawHeaders.length > 0) headerSources.set(headers, this.rawHeaders);
    return headers;
  }

  /** For logs: text in place of bytes, and no `bigint`, which `JSON.stringify` refuses. */
  toJSON(): Record<string, unknown> {
    return { key: this.key, headers: this.headers, text: this.text };
  }

  [Symbol.for("nodejs.util.inspect.custom")](): unknown {
    return this.toJSON();
  }
}
const NO_HEADERS = Object.freeze([]);

export const headerPair = ({ name = "", value = EMPTY }: wire.Header) => [name, value] as const;

/** A record of a stream. */
export class StoredRecord extends Content {
  /** In its stream or partition. */
  offset = 0n;
  /** If it was read by the name of a Kafka topic; otherwise 0. */
  partition = 0;
  /** When the server stored it, in microseconds since 1970. */
  timeUs = 0;
  idBytes: Uint8Array | undefined;
  /** The publisher's own time, in milliseconds since 1970. */
  eventMs: number | undefined;
  /** It has no payload, not even an empty one. In a table, it is a tombstone. */
  isNull = false;
  priority = 0;
  /** @internal */
  ofTable: wire.Record | undefined;
  /** @internal Its size in the batch. */
  size = 0;

  get id(): string | undefined {
    return this.idBytes && textOf(this.idBytes);
  }

  /** The time to live that it was given. */
  get ttlMs(): number | undefined {
    return this.ofTable?.ttlMs;
  }

  get replaces(): boolean {
    return this.ofTable?.replaces ?? false;
  }

  get time(): Date {
    return new Date(this.timeUs / 1000);
  }

  override toJSON(): Record<string, unknown> {
    const { offset, partition } = this;
    const place = { offset: Number(offset), ...partition && { partition } };
    return { ...place, time: this.time, id: this.id, ...super.toJSON() };
  }
}

/** If a topic has got more partitions, a key may have records in two of them. */
export function supersedes(
  record: StoredRecord, known: Pick<StoredRecord, "partition" | "timeUs"> | undefined,
): boolean {
  return !known || known.partition === record.partition || known.timeUs <= record.timeUs;
}

function decodeRecord(from: Reader, record: StoredRecord): void {
  let headers: ReturnType<typeof headerPair>[] | undefined;
  while (from.at < from.end) {
    const tag = from.uint();
    if (tag === 0x0a) record.payload = from.data();
    else if (tag === 0x12) record.idBytes = from.data();
    else if (tag === 0x1a) record.keyBytes = from.data();
    else if (tag === 0x22) (headers ??= []).push(headerPair(decode(from.inner(), "Header")));
    else if (tag === 0x30) record.eventMs = from.uint();
    else if (tag === 0x38) record.isNull = from.uint() !== 0;
    else if (tag === 0x40) (record.ofTable ??= {}).replaces = from.uint() !== 0;
    else if (tag === 0x48) (record.ofTable ??= {}).ttlMs = from.uint();
    else if (tag === 0x68) record.priority = Math.min(from.uint(), 255);
    else from.skip(tag % 8);
  }
  if (headers) record.rawHeaders = headers;
}

export function decodeBatch<T extends StoredRecord>(
  page: wire.Deliver | wire.ReadOk, create: () => T,
): T[] {
  const { times = [], skips, partition = 0 } = page;
  const from = new Reader(page.batch ?? EMPTY);
  const records: T[] = [];
  let offset = page.baseOffset ?? 0n;
  let timeUs = 0;
  for (let mark = 0, index = 0; from.at < from.end; index++) {
    const record = create();
    const start = from.at;
    if (from.uint() !== 0x0a) throw malformed("a batch has a field that is no record");
    decodeRecord(from.inner(), record);
    while (mark < times.length && (times[mark].after ?? 0) <= index) {
      timeUs = times[mark++].tsUs ?? 0;
    }
    if (skips) offset += skips[index] ?? 0n;
    record.offset = offset++;
    record.partition = partition;
    record.timeUs = timeUs;
    record.size = from.at - start;
    records.push(record);
  }
  if (records.length !== (page.count ?? 0)) throw malformed("a batch has the wrong count");
  return records;
}
