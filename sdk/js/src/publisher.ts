// Collects records into batches and sends them, for each stream in order, as far as the server's
// window allows. Repeats a batch only if the stream stores it once. Gives each record one result.
import { type Data, Writer, encodeFrame } from "./codec.js";
import { Code, RailgunError, errorOf, positive, usage } from "./errors.js";
import type * as wire from "./generated/wire.js";
import type { Link } from "./link.js";
import {
  type NewRecord, type RecordOptions, checkBatchSize, checkStreamId, encodeRecord, idOf,
} from "./records.js";
import type { Part, Session } from "./session.js";

/** Conditions of a publish. If one does not hold, nothing is stored. */
export interface Conditions {
  /** One of these. Otherwise the error is WRONG_OFFSET, with `details.nextOffset`. */
  expect?: { nextOffset: bigint | number } | { lastId: Data } | "noRecords" | "someRecords"
    | { keyOffset: bigint | number };
  /** Must equal the stream's fence, else FENCED. */
  fence?: Data;
  /** The name must still belong to this stream, else STREAM_CHANGED. */
  streamId?: Uint8Array | string;
}

export interface Published {
  /** Of the first record, or of its original if it is a duplicate. */
  offset: bigint;
  /** The highest offset of the records. After an append, that is the key's offset. */
  lastOffset: bigint;
  /** In a Kafka topic, that of the records' keys; otherwise 0. */
  partition: number;
  /** How many records were stored now. The others are duplicates. */
  count: number;
  /** The stream had all these message IDs, so nothing was stored now. */
  isDuplicate: boolean;
  timeUs: number;
}

const BATCH_BYTES = 128 << 10;
const BATCH_RECORDS = 1024;
/** With so many batches of a stream in flight, the next one grows until it is full. */
const SENT_FREELY = 2;
/** `room` waits while a stream has so many bytes unconfirmed. */
const WINDOW_BYTES = 4 << 20;
/** About the memory that a record takes besides its bytes. */
const RECORD_OVERHEAD = 200;
/** More than the fields of a Publish need, but for its name and conditions. */
const HEAD_BYTES = 128;
/** Far more than valid conditions need. */
const HEAD_BYTES_MAX = 1 << 16;
/** A cluster knows the number of a publish for an hour. Rely on it for half of that. */
const NUMBERS_MS = 1800000;
/**
 * The server checks message IDs before these, so they also tell about an earlier copy. DUPLICATE_ID
 * does not: the original may be that copy.
 */
const AFTER_IDS: number[] = [Code.WRONG_OFFSET, Code.DEDUP_FULL, Code.DUPLICATE_MISMATCH];

/** A condition that does not hold, or a known ID, is an answer that the program has asked for. */
const ANSWERS: number[] = [
  Code.WRONG_OFFSET, Code.DUPLICATE, Code.DUPLICATE_ID, Code.DUPLICATE_MISMATCH,
];

/** The result of an atomic batch. Its exceptions are duplicates. */
function publishedOf(ok: wire.PublishOk): Published {
  const { baseOffset = 0n, count = 0, partition = 0, exceptions = [] } = ok;
  const first = exceptions.find(({ record }) => !record);
  const lastOffset = exceptions.reduce((highest, { offset = 0n }) =>
    offset > highest ? offset : highest, count > 0 ? baseOffset + BigInt(count - 1) : 0n);
  return {
    offset: first?.offset ?? baseOffset, lastOffset, partition, count, isDuplicate: count === 0,
    timeUs: first?.tsUs ?? ok.tsUs ?? 0,
  };
}

class Batch {
  readonly records = new Writer();
  count = 0;
  withId = 0;
  isFull = false;
  /** For each record, its promise's `resolve` and `reject`; or one pair if the batch is atomic. */
  readonly settlers: ((value: never) => void)[] = [];
  head: wire.Publish = { atomic: false };
  headBytes = HEAD_BYTES;
  /** When it was first sent with its number. */
  numberedAt = -Infinity;
  /** It was sent before, and may be stored. */
  isUnsure = false;

  /** With `streamId`, message IDs allow a repeat: no other stream can get the batch then. */
  constructor(readonly number: number, readonly deadline: number, readonly streamId?: Uint8Array) {}

  /** What the program is told if the last try has failed with this error. */
  failure(error: RailgunError): RailgunError {
    // A key can become absent again, so a copy that is still on its way may be stored later.
    const isFinal = AFTER_IDS.includes(error.code) && Number(this.head.expect?.keyOffset) !== 0;
    return !this.isUnsure || error.outcomeUnknown || isFinal ? error
      : new RailgunError(Code.TIMEOUT, `the connection was lost; then: ${error.cause}`);
  }
}

/** The batches of one stream that have no result yet. */
class Lane {
  /** Not sent; in order. */
  readonly queue: Batch[] = [];
  readonly sent = new Set<Batch>();
  sentBytes = 0;
  bytes = 0;
  /** While the stream stores batches, those that wait behind them are not late. */
  deadline = 0;
  readonly waiters = new Set<() => boolean>();

  constructor(readonly stream: string) {}

  get oldest(): number {
    const [first] = this.sent;
    return Math.min(first?.number ?? Infinity, this.queue[0]?.number ?? Infinity);
  }
}

function wireExpect(expect: Conditions["expect"]): wire.Expect | undefined {
  if (expect === undefined) return undefined;
  if (expect === "noRecords") return { noStream: true };
  if (expect === "someRecords") return { streamExists: true };
  if (Object.values(expect ?? {}).filter((value) => value != null).length === 1) {
    return expect as wire.Expect;
  }
  throw usage(
    'expect must be { nextOffset }, { lastId }, { keyOffset }, "noRecords" or "someRecords"');
}

export class Publisher implements Part {
  readonly #lanes = new Map<string, Lane>();
  readonly #producer: bigint;
  readonly #bufferBytes: number;
  #lastNumber = 0;
  /** They wait for the batches up to `last`, in this order. */
  readonly #followers: { last: number; done: (failure?: RailgunError) => void }[] = [];

  constructor(private readonly session: Session) {
    this.#producer = session.platform.random();
    this.#bufferBytes = positive("bufferBytes", session.options.bufferBytes, 256 << 20);
    session.parts.add(this);
    session.senders.add(this.pump);
  }

  #lane(stream: string): Lane {
    this.session.checkOpen();
    let lane = this.#lanes.get(stream);
    if (!lane) this.#lanes.set(stream, lane = new Lane(stream));
    if (lane.bytes >= this.#bufferBytes) {
      throw new RailgunError(Code.AGAIN, `the records for ${stream} that wait exceed bufferBytes`);
    }
    return lane;
  }

  #newBatch(streamId: Uint8Array | undefined): Batch {
    const { clock, timeoutMs } = this.session;
    return new Batch(++this.#lastNumber, clock.deadline(timeoutMs), streamId);
  }

  #add(batch: Batch, payload: Data, options: RecordOptions | undefined): void {
    encodeRecord(this.session.hello, batch.records, payload, options);
    batch.count++;
    if (options && idOf(options) != null) batch.withId++;
  }

  /** `streamId` is that of the stream when it was ensured. */
  publish(
    stream: string, streamId: Uint8Array | undefined, payload: Data, options?: RecordOptions,
  ): Promise<bigint> {
    return new Promise<bigint>((resolve, reject) => {
      const lane = this.#lane(stream);
      const { hello } = this.session;
      const limit = Math.min(BATCH_BYTES, (hello.batchMax || Infinity) / 4,
        (this.session.link?.rate ?? Infinity) / 4);
      let batch = lane.queue.at(-1);
      let before = batch?.records.size ?? 0;
      if (batch && !batch.isFull) this.#add(batch, payload, options);
      if (!batch || batch.isFull || batch.records.size > 2 * limit) {
        if (batch && !batch.isFull) { // a large record gets a batch of its own
          batch.records.size = before;
          batch.count--;
          batch.withId -= Number(options != null && idOf(options) != null);
          batch.isFull = true;
        }
        this.#add(batch = this.#newBatch(streamId), payload, options);
        before = 0;
        lane.queue.push(batch);
        this.session.clock.later(this.pump);
      }
      batch.settlers.push(resolve, reject);
      lane.bytes += batch.records.size - before + RECORD_OVERHEAD;
      if (batch.records.size >= limit
        || batch.count >= Math.min(BATCH_RECORDS, hello.batchRecordsMax || Infinity)) {
        batch.isFull = true;
        this.#pumpLane(lane);
      }
    });
  }

  publishBatch(
    stream: string, streamId: Uint8Array | undefined, records: NewRecord[], conditions: Conditions,
  ): Promise<Published> {
    return new Promise((resolve, reject) => {
      const lane = this.#lane(stream);
      const batch = this.#newBatch(streamId);
      if (records.length === 0) throw usage("a batch needs at least one record");
      for (const record of records) {
        this.#add(batch, record.payload, record);
        checkBatchSize(this.session.hello, batch.records);
      }
      const { expect, fence } = conditions;
      batch.head = {
        expect: wireExpect(expect), fence: fence as Uint8Array,
        streamId: checkStreamId(conditions.streamId),
      };
      // This also checks the conditions.
      batch.headBytes += encodeFrame(new Writer(), { publish: batch.head }, HEAD_BYTES_MAX);
      batch.head = structuredClone(batch.head); // the program may change its objects
      batch.isFull = true;
      batch.settlers.push(resolve, reject);
      if (lane.queue.length > 0) lane.queue[lane.queue.length - 1].isFull = true;
      lane.queue.push(batch);
      lane.bytes += batch.records.size + batch.count * RECORD_OVERHEAD;
      this.session.clock.later(this.pump);
    });
  }

  readonly pump = (): void => {
    for (const lane of this.#lanes.values()) {
      this.#pumpLane(lane);
      for (const isOver of lane.waiters) if (isOver()) lane.waiters.delete(isOver);
      if (lane.bytes === 0) this.#lanes.delete(lane.stream);
    }
  };

  #pumpLane(lane: Lane): void {
    const { link, clock } = this.session;
    for (let batch; (batch = lane.queue.at(0));) {
      const size = batch.records.size + batch.headBytes + lane.stream.length;
      const deadline = Math.max(batch.deadline, lane.deadline);
      let error: RailgunError | undefined;
      if (clock.now >= deadline) {
        error = this.session.notSent();
      } else if (!link) {
        return;
      } else if (size > Math.min(link.frameMax, link.hello.publishWindow || Infinity)) {
        error = new RailgunError(Code.TOO_LARGE, "the batch is larger than the server's frames");
      } else if (batch.isUnsure && !this.#mayRepeat(batch, link)) {
        error = new RailgunError(Code.TIMEOUT, "this node could store it a second time");
      } else if (!link.fitsWindow(size) || (!batch.isFull && lane.sent.size >= SENT_FREELY)
        // A stream that does not answer leaves a part of the window to the others.
        || (lane.sent.size > 0 && lane.sentBytes / 3 + link.unanswered >= link.window)
        || lane.sent.size >= 4096) {
        return;
      }
      lane.queue.shift();
      if (error) this.#finish(lane, batch, error);
      else this.#send(lane, batch, link!, size, deadline);
    }
  }

  #isKnownByNumber(batch: Batch, link: Link): boolean {
    return link.hello.takesNumbers === true && Date.now() - batch.numberedAt < NUMBERS_MS;
  }

  #mayRepeat(batch: Batch, link: Link): boolean {
    return this.#isKnownByNumber(batch, link)
      || (batch.withId === batch.count && batch.streamId !== undefined);
  }

  #send(lane: Lane, batch: Batch, link: Link, size: number, deadline: number): void {
    const publish: wire.Publish = { stream: lane.stream, wholeTopic: true, ...batch.head };
    batch.isFull = true;
    lane.sent.add(batch);
    lane.sentBytes += size;
    if (link.hello.takesNumbers) {
      publish.producer = this.#producer;
      publish.number = batch.number;
      publish.oldest = lane.oldest;
      if (!batch.isUnsure) batch.numberedAt = Date.now();
    }
    if (batch.isUnsure) publish.again = true;
    if (batch.isUnsure && !this.#isKnownByNumber(batch, link)) {
      publish.streamId ??= batch.streamId;
      publish.needsDedup = true;
    }
    publish.batch = batch.records.view();
    link.ask({ publish }, deadline, (answer) => {
      lane.sent.delete(batch);
      lane.sentBytes -= size;
      if (link.error && this.#mayRepeat(batch, link)) {
        batch.isUnsure = true;
        const later = lane.queue.findIndex((other) => other.number > batch.number);
        lane.queue.splice(later < 0 ? lane.queue.length : later, 0, batch);
      } else {
        this.#finish(lane, batch, answer instanceof RailgunError ? answer : answer.publishOk);
      }
      this.session.clock.later(this.pump);
    }, size);
  }

  #finish(lane: Lane, batch: Batch, ok: wire.PublishOk | RailgunError | undefined): void {
    const settlers = batch.settlers as ((value: unknown) => void)[];
    lane.bytes -= batch.records.size + batch.count * RECORD_OVERHEAD;
    if (!ok || ok instanceof RailgunError
      || (ok.count ?? 0) + (ok.exceptions?.length ?? 0) !== batch.count) {
      const error = ok instanceof RailgunError ? batch.failure(ok)
        : new RailgunError(Code.TIMEOUT, "the server's answer does not fit the publish");
      for (let i = 1; i < settlers.length; i += 2) settlers[i](error);
      return this.#tellFollowers(batch, ANSWERS.includes(error.code) ? undefined : error);
    }
    const refusal = ok.exceptions?.find(({ code }) => !ANSWERS.includes(code!));
    this.#tellFollowers(batch, refusal && errorOf(refusal));
    lane.deadline = this.session.clock.deadline(this.session.timeoutMs);
    if (batch.head.atomic !== false) return settlers[0](publishedOf(ok));
    const exceptions = new Map(ok.exceptions?.map((result) => [result.record ?? 0, result]));
    let offset = ok.baseOffset ?? 0n;
    const { offsets } = ok; // if the records have gone to several partitions
    for (let i = 0, stored = 0; i < batch.count; i++) {
      const exception = exceptions.get(i);
      if (!exception) settlers[2 * i](offsets ? BigInt(offsets[stored++]) : offset++);
      else if (exception.code === Code.DUPLICATE) settlers[2 * i](exception.offset);
      else settlers[2 * i + 1](batch.failure(errorOf({ ...exception, record: undefined })));
    }
  }

  /** The number of the oldest batch without a result; Infinity: there is none. */
  get oldest(): number {
    let oldest = Infinity;
    for (const lane of this.#lanes.values()) oldest = Math.min(oldest, lane.oldest);
    return oldest;
  }

  /** Calls `done` when the publishes that are open now are stored, or as soon as one has failed. */
  follow(done: (failure?: RailgunError) => void): void {
    if (this.oldest === Infinity) done();
    else this.#followers.push({ last: this.#lastNumber, done });
  }

  #tellFollowers(batch: Batch, failure: RailgunError | undefined): void {
    const followers = this.#followers;
    const firstFrom = (number: number) => {
      const first = followers.findIndex(({ last }) => last >= number);
      return first < 0 ? followers.length : first;
    };
    const failed = failure ? followers.splice(firstFrom(batch.number)) : [];
    for (const { done } of followers.splice(0, firstFrom(this.oldest))) done();
    for (const { done } of failed) done(failure);
  }

  #until(lane: Lane, isOver: () => boolean): Promise<void> {
    this.session.clock.later(this.pump);
    return new Promise((resolve) => lane.waiters.add(() => isOver() && (resolve(), true)));
  }

  /** A promise if the publisher should wait before it adds more. */
  room(stream: string): Promise<void> | undefined {
    const lane = this.#lanes.get(stream);
    const limit = Math.min(WINDOW_BYTES, this.#bufferBytes);
    return lane && lane.bytes >= limit ? this.#until(lane, () => lane.bytes <= limit / 2)
      : this.session.clock.breath();
  }

  /** Without a stream: all streams. */
  async flush(stream?: string): Promise<void> {
    const last = this.#lastNumber;
    const lanes = stream ? [this.#lanes.get(stream)] : [...this.#lanes.values()];
    await Promise.all(lanes.map(async (it) => it && this.#until(it, () => it.oldest > last)));
  }

  get hasUnsent(): boolean {
    return this.isBusy();
  }

  isBusy(): boolean {
    return this.#lanes.size > 0;
  }

  streams(): Iterable<string> {
    return this.#lanes.keys();
  }

  close(): Promise<void> {
    return this.flush();
  }
}
