// Reads a stream in pages, without a group. Stays with the stream that it has read first.
import { type Data, isEmpty } from "./codec.js";
import { Code, RailgunError, usage } from "./errors.js";
import type * as wire from "./generated/wire.js";
import {
  type Start, StoredRecord, checkStreamId, decodeBatch, supersedes, wireStart,
} from "./records.js";
import type { Abortable, Session } from "./session.js";
import { Source } from "./source.js";

export interface ReadOptions extends Abortable {
  /** Default: "first". */
  start?: Start;
  /** Wait for new records. Otherwise reading ends where the stream has ended when it began. */
  follow?: boolean;
  /** Matchers of keys, with commas between them: "eu.*.paid,us.#". */
  filter?: string;
  /** Only records with exactly this key. */
  key?: Data;
  /** Only the newest record of each key. */
  lastPerKey?: boolean;
  /** If you continue at a saved offset: the `streamId` that you saved with it. */
  streamId?: Uint8Array | string;
}

const WAIT_MS = 1000;

export async function readPage(session: Session, read: wire.Read, signal?: AbortSignal) {
  // The server would take it for any key.
  if (read.key !== undefined && isEmpty(read.key)) throw usage("the key is empty");
  const page = await session.call({ read: { ...read, wholeTopic: true } }, "readOk",
    { signal, waitMs: read.waitMs });
  return { ...page, records: decodeBatch(page, () => new StoredRecord()) };
}

/**
 * If the stream is replaced by another with its name, the reader fails with STREAM_CHANGED. After
 * CORRUPT, `next` continues behind the damaged records, unless it reads a whole Kafka topic; after
 * other errors it tries again.
 * A watcher that may have missed a deletion fails with OUT_OF_RANGE: read all keys again.
 */
export class Reader extends Source<StoredRecord> {
  readonly #read: wire.Read;
  readonly #follows: boolean;
  readonly #startOffset: bigint;
  readonly #closed = new AbortController();
  /** The offset before which it ends. */
  #stopAt: bigint | undefined;
  #isAtEnd = false;
  #wasAtEnd = false;
  #isFetching = false;
  /** For each partition: deletions below this offset do not concern the reader. */
  readonly #watchesFrom: (bigint | undefined)[] = [];
  #hasMissed = false;
  #failure: { error: unknown } | undefined;

  /** @internal */
  constructor(session: Session, stream: string, options: ReadOptions) {
    super(session);
    const { filter, key, lastPerKey } = options, streamId = checkStreamId(options.streamId);
    const start = wireStart(options.start);
    this.#read =
      { stream, start, filter, key: key as Uint8Array, lastPerKey, streamId, takesSkips: true };
    this.#follows = Boolean(options.follow);
    this.#startOffset = start?.at === "offset" ? BigInt(start.offset ?? 0) : 0n;
  }

  /** The ID of the stream. A name may be given to another stream, an ID never. */
  get streamId(): Uint8Array | undefined {
    return this.#read.streamId;
  }

  /**
   * Reads until it has been at the stream's end once. Resolves to the newest record of each key,
   * without deleted keys. A loop then gets the changes.
   */
  async catchUp(): Promise<StoredRecord[]> {
    const newest = new Map<string | undefined, StoredRecord>();
    while (!this.#wasAtEnd || this.queued > 0) {
      const record = this.poll();
      const key = record?.keyBytes?.join();
      if (!record && this.end) break;
      if (!record) await this.change(Infinity);
      else if (supersedes(record, newest.get(key))) newest.set(key, record);
    }
    this.#closed.signal.throwIfAborted(); // a part of the keys must not look like all
    return [...newest.values()].filter((record) => !record.isNull);
  }

  /** @internal */
  async open(): Promise<void> {
    await this.#fetch().catch((error: unknown) => {
      if (!this.#passDamage(error)) throw error;
      this.#failure = { error };
    });
  }

  #passDamage(error: unknown): boolean {
    const details = error instanceof RailgunError && error.code === Code.CORRUPT && error.details;
    if (!details || !details.range?.last || this.#read.cursor?.length) return false;
    this.#read.start = { at: "offset", offset: details.range.last + 1n };
    this.#read.streamId ??= details.streamId;
    return true;
  }

  /** A reader that begins at an offset continues the work of an earlier one. */
  #noteDeletions({ endOffset = 0n, forgottenBelow = 0n, partition = 0 }: wire.ReadOk): void {
    const from = this.#watchesFrom[partition] ||= this.#startOffset > 1n ? this.#startOffset
      : endOffset;
    this.#hasMissed ||= this.#read.lastPerKey === true && forgottenBelow > from;
  }

  /** A reader that only lists the keys ends before it fails. */
  #checkDeletions(): void {
    if (this.#hasMissed && this.#wasAtEnd) {
      throw new RailgunError(Code.OUT_OF_RANGE,
        "the watcher may have missed a deletion, whose tombstone is gone: read all keys again");
    }
  }

  async #fetch(): Promise<void> {
    this.#checkDeletions();
    const waitMs = this.#isAtEnd ? WAIT_MS : undefined;
    const page = await readPage(this.session, { ...this.#read, waitMs }, this.#closed.signal);
    this.#noteDeletions(page);
    this.#checkDeletions();
    if (page.cursor) return this.#takeOfTopic(page.records, page);
    const { nextOffset = 0n, endOffset = 0n } = page;
    this.#read.start = { at: "offset", offset: nextOffset };
    this.#read.streamId ??= page.streamId?.slice();
    this.#isAtEnd = nextOffset >= endOffset;
    this.#wasAtEnd ||= this.#isAtEnd;
    if (this.#wasAtEnd) this.#read.cursor = new Uint8Array(); // go on if it becomes a topic
    // With lastPerKey, a key that changes meanwhile is only found behind the first end.
    if (!this.#follows && (this.#stopAt === undefined || this.#read.lastPerKey)) {
      this.#stopAt = endOffset;
    }
    if (this.end) return;
    const stopAt = this.#stopAt;
    for (const record of page.records) {
      if (stopAt === undefined || record.offset < stopAt) this.queue.push(record);
    }
    if (stopAt !== undefined && nextOffset >= stopAt) this.finish({});
  }

  /** The server's cursor has the offsets of all partitions. */
  #takeOfTopic(records: StoredRecord[], { cursor, atEnd = false }: wire.ReadOk): void {
    Object.assign(this.#read, { cursor: cursor?.slice(), start: undefined });
    this.#isAtEnd = atEnd;
    this.#wasAtEnd ||= atEnd;
    if (this.end) return;
    for (const record of records) this.queue.push(record);
    if (atEnd && !this.#follows) this.finish({});
  }

  async #fetchMore(): Promise<void> {
    this.#isFetching = true;
    try {
      await this.#fetch();
    } catch (error) {
      const isPause = error instanceof RailgunError && (error.temporary || error.outcomeUnknown)
        && error.code !== Code.CORRUPT && error.code !== Code.TIER_UNAVAILABLE;
      this.#passDamage(error);
      if (isPause) await this.session.clock.sleep(100);
      else if (!this.end) this.#failure = { error };
    }
    this.#isFetching = false;
    this.changed();
  }

  /** @internal */
  protected poll(): StoredRecord | undefined {
    const failure = this.#failure;
    if (failure && this.queued === 0) {
      this.#failure = undefined;
      throw failure.error;
    }
    if (!this.end && !failure && !this.#isFetching && this.queued === 0) void this.#fetchMore();
    return this.shift();
  }

  /** @internal */
  protected async release(): Promise<void> {
    this.#failure = undefined;
    this.takeAll();
    this.#closed.abort(this.end?.error ?? new RailgunError(Code.CLOSED, "the reader is closed"));
  }
}
