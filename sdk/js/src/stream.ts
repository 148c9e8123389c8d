// All that a program does with one stream.
import { type IfOffset, recordsOfAppend } from "./append.js";
import { type Data, isEmpty } from "./codec.js";
import { Consumer } from "./consumer.js";
import {
  type DeadLetter, type DeadLetterOptions, GroupControl, type Offsets, type ReleaseOptions,
  type SeekOptions, scopeOf, wireRanges,
} from "./control.js";
import {
  Code, RailgunError, abortable, checkList, checkName, checkOptions, onlySignal, positive, usage,
} from "./errors.js";
import { endFarewells } from "./farewell.js";
import type * as wire from "./generated/wire.js";
import {
  type ConsumeOptions, type GroupMode, type Priorities, wireMode, wirePriorities,
} from "./group.js";
import type { Conditions, Published, Publisher } from "./publisher.js";
import { type ReadOptions, Reader, readPage } from "./reader.js";
import {
  Content, type NewRecord, RECORD_FIELDS, type RecordOptions, type Start, type StoredRecord,
  checkPayload, checkPriority, checkStreamId, newRecord, supersedes, wireStart,
} from "./records.js";
import type { Abortable, Session } from "./session.js";
import { type Opening, opening } from "./source.js";
import {
  type NewTimer, type ScheduleOptions, type Timer, cancelTimer, getTimer, listTimers, setTimer,
  setTimers,
} from "./timers.js";

const RUN_WAITS = "a run is still to be stored"; // CAUSE_RUN_WAITS of the server

export interface PublishOptions extends RecordOptions, Conditions, Abortable {}

export interface AppendOptions extends IfOffset, Omit<Conditions, "expect">, Abortable {}

/** The call resolves to a `Published`, which says whether the records were duplicates. */
export interface Detailed {
  detailed: true;
}

export interface HistoryOptions extends Pick<ReadOptions, "streamId" | "signal"> {
  /** Only so many of the newest records. Default: all. */
  last?: number;
}

export interface PutOptions extends Pick<RecordOptions, "id" | "headers">, Abortable {
  /**
   * The key's newest record must have this offset; 0: the key must have no value. Otherwise the
   * error is WRONG_OFFSET, with `details.keyOffset`.
   */
  ifOffset?: bigint | number;
  /** In a table: the value expires, and displaces the key's history at once. 0: never. */
  ttlMs?: number;
}

/** Give one of `offsets`, `key` and `filter`. */
export interface RemoveOptions extends Abortable {
  offsets?: Offsets;
  key?: Data;
  filter?: string;
  /** With a key or filter: only records below this offset. */
  before?: bigint | number;
  /** With a key or filter: so many of the newest matches stay. */
  keep?: number;
}

export interface EraseOptions extends Pick<RemoveOptions, "offsets" | "key" | "filter" | "signal"> {
  /** Resolve when the bytes are gone. Rejects with TIMEOUT if that is overdue. */
  wait?: boolean;
}

/** A field that is left out keeps its stored value. */
export interface EnsureOptions extends Abortable {
  /** With `allowDataLoss`, a whole Kafka topic needs this, too. */
  allPartitions?: boolean;
  /** Raise it to change what exists. A lower one is ignored. Else other values fail. */
  version?: number;
  /** Default: "update". "check" changes nothing; "warn" only reports a forbidden change. */
  ensure?: wire.Ensure["mode"];
  /** Allows lower limits that remove records. */
  allowDataLoss?: boolean;
}

export interface StreamSpec extends EnsureOptions, wire.StreamSpec {}

export interface GroupSpec
  extends EnsureOptions, Omit<wire.GroupSpec, "mode" | "order" | "start" | "priorities"> {
  priorities?: Priorities;
  mode?: GroupMode;
  start?: Start;
}

/** For calls that destroy something. */
export interface DeleteOptions extends Abortable {
  /** Without it, a whole Kafka topic is refused. */
  allPartitions?: boolean;
}

/** Give one of `before` and `keep`. */
export interface PurgeOptions extends DeleteOptions {
  /** The records from this offset on stay. */
  before?: bigint | number;
  /** So many of the newest records stay; 0: none. */
  keep?: number;
  /** Also forget the records' message IDs, so that the records can be published again. */
  forgetIds?: boolean;
  /** The name must still belong to this stream, else STREAM_CHANGED. */
  streamId?: Uint8Array | string;
}

/** `what` makes the request from the fields that are not `EnsureOptions`. */
export async function ensure<T extends EnsureOptions>(
  session: Session, spec: T, what: (fields: Omit<T, keyof EnsureOptions>) => wire.Ensure,
): Promise<wire.EnsureOk> {
  const { signal, version, ensure: mode, allowDataLoss, allPartitions, ...fields } = spec;
  const request = { ...what(fields), version, mode, allowDataLoss };
  if (request.kind !== "exchange") request.scope = scopeOf(allPartitions);
  return await session.call({ ensure: request }, "ensureOk", { signal });
}

/** A message that is given as the options passes on its key, ID and headers, but not its signal. */
const signalOf = (options?: Abortable) => options instanceof Content ? undefined : options?.signal;

/** The server would take 0 for no limit. */
function checkBefore(before: bigint | number | undefined): void {
  if (before !== undefined && before < 1) throw usage("before is an offset, from 1");
}

const BATCH_OPTIONS = { expect: 1, fence: 1, streamId: 1, signal: 1 } as const;
const PUBLISH_OPTIONS = { ...RECORD_FIELDS, ...BATCH_OPTIONS } as const;
const SINGLE_OPTIONS = { ...PUBLISH_OPTIONS, detailed: 1 } as const;

/** The name of a Kafka topic means all its partitions. */
export class Stream {
  readonly name: string;
  /** What `ensureStream` has found or done. */
  readonly ensured: wire.EnsureOk | undefined;
  readonly #session: Session;
  readonly #publisher: Publisher;

  /** @internal */
  constructor(session: Session, publisher: Publisher, name: string, ensured?: wire.EnsureOk) {
    this.name = checkName("stream", name);
    this.ensured = ensured;
    this.#session = session;
    this.#publisher = publisher;
  }

  /** One partition of a Kafka topic, for calls that need offsets. */
  partition(number: number): Stream {
    if (!Number.isInteger(number) || number < 0) throw usage("a partition is a number from 0");
    return new Stream(this.#session, this.#publisher, `${this.name}._p${number}`);
  }

  /**
   * Resolves to the record's offset, or that of its original, when it is durable. The data
   * is copied at once. Records are stored in the order of the calls, and sent in batches. If you do
   * not await each call, await `ready` between them. With `detailed`, the record is sent by itself.
   *
   * After a lost connection, a cluster gets it again and stores it once. So does a single node if
   * the records have IDs, and this object is from `ensureStream`.
   */
  publish(data: Data, options: PublishOptions & Detailed): Promise<Published>;
  publish(data: Data, options?: PublishOptions): Promise<bigint>;
  publish(data: Data, options?: PublishOptions & Partial<Detailed>): Promise<Published | bigint> {
    try {
      if (options != null) checkOptions(options, SINGLE_OPTIONS);
      checkPriority(options);
      checkPayload(data, options);
    } catch (error) {
      return Promise.reject(error);
    }
    return options?.detailed ? this.#publishAlone(data, options) : this.#publish(data, options);
  }

  #publish(data: Data, options: PublishOptions | undefined): Promise<bigint> {
    const signal = signalOf(options);
    if (options) {
      const { expect, fence, streamId } = options;
      if (signal?.aborted) return Promise.reject(signal.reason);
      if (expect !== undefined || fence !== undefined || streamId !== undefined) {
        return this.#publishAlone(data, options).then((it) => it.offset);
      }
    }
    return abortable(this.#publisher.publish(this.name, this.ensured?.streamId, data, options),
      signal);
  }

  #publishAlone(data: Data, options: PublishOptions): Promise<Published> {
    return this.#publishBatch([{ ...options, payload: data }], options);
  }

  /**
   * Stores all records, at contiguous offsets, or none. At most 65,536 records and 4 MiB. A
   * condition belongs in the `options`, and holds for the whole batch.
   */
  async publishBatch(
    records: Iterable<Data | NewRecord>, options: Conditions & Abortable = {},
  ): Promise<Published> {
    checkOptions(options, BATCH_OPTIONS);
    const list = Array.from(checkList(records), (item) => newRecord(item, RECORD_FIELDS));
    return this.#publishBatch(list, options);
  }

  #publishBatch(list: NewRecord[], options: Conditions & Abortable): Promise<Published> {
    if (options.signal?.aborted) return Promise.reject(options.signal.reason);
    return abortable(this.#publisher.publishBatch(this.name, this.ensured?.streamId, list, options),
      options.signal);
  }

  /**
   * Stores all records under one key, or none, if that key is still at `ifOffset`. Resolves to the
   * last record's offset, which is the `ifOffset` of the next append.
   */
  append(
    key: Data, records: Iterable<Data | NewRecord>, options: AppendOptions & Detailed,
  ): Promise<Published>;
  append(key: Data, records: Iterable<Data | NewRecord>, options: AppendOptions): Promise<bigint>;
  async append(
    key: Data, records: Iterable<Data | NewRecord>, options: AppendOptions & Partial<Detailed>,
  ): Promise<Published | bigint> {
    checkOptions(options, { ifOffset: 1, fence: 1, streamId: 1, detailed: 1, signal: 1 });
    const list = recordsOfAppend(key, records, options);
    const { ifOffset: keyOffset, detailed, ...others } = options;
    const published = await this.#awaitKeys(
      () => this.#publishBatch(list, { ...others, expect: { keyOffset } }));
    return detailed ? published : published.lastOffset;
  }

  /**
   * Publishes any number of records in bounded memory, and resolves to their number. It stops at
   * the first failure; some later records may be stored by then.
   */
  async publishAll(
    records: Iterable<Data | NewRecord> | AsyncIterable<Data | NewRecord>, options: Abortable = {},
  ): Promise<number> {
    const signal = onlySignal(options);
    let count = 0;
    let failure: { error: unknown } | undefined;
    const fail = (error: unknown) => failure ??= { error };
    for await (const item of checkList(records)) {
      signal?.throwIfAborted();
      if (failure) break;
      const record = newRecord(item, PUBLISH_OPTIONS);
      this.#publish(record.payload, record).catch(fail);
      count++;
      const room = this.#publisher.room(this.name);
      if (room) await abortable(room, signal);
    }
    await abortable(this.#publisher.flush(this.name), signal);
    if (failure) throw failure.error;
    return count;
  }

  /** Resolves when little of what was published is unconfirmed, which is usually at once. */
  async ready(): Promise<void> {
    return this.#publisher.room(this.name);
  }

  /**
   * Publishes the record later, to a stream with `timers`. Resolves when that is durable. After an
   * error with `outcomeUnknown`, a call with the same `id` does not set the timer again.
   */
  schedule(data: Data, options: ScheduleOptions): Promise<Timer> {
    return setTimer(this.#session, this.name, data, options);
  }

  /** Like `schedule`, for any number of timers. After an error, some of them may be set. */
  async scheduleAll(timers: Iterable<NewTimer>, options?: Abortable): Promise<Timer[]> {
    return setTimers(this.#session, this.name, checkList(timers), onlySignal(options));
  }

  /**
   * Cancels a timer or a schedule. NOT_FOUND: it has fired, or was never set.
   * `runOnItsWay`: an earlier run is still to be stored.
   */
  async cancel(name: string, options?: Abortable): Promise<{ runOnItsWay: boolean }> {
    return cancelTimer(this.#session, this.name, name, onlySignal(options));
  }

  /**
   * Cancels the timer if it waits, and removes the records whose key is its name. So a job with
   * that key is not delivered even if it is due, but one that has begun goes on. Resolves to the
   * number of records. NOT_FOUND: there was neither a timer nor a record. Needs the right `manage`.
   */
  async revoke(name: string, options: Abortable = {}): Promise<number> {
    let missing: RailgunError | undefined;
    let runOnItsWay: boolean, removed = 0;
    try {
      ({ runOnItsWay } = await this.cancel(name, options));
    } catch (error) {
      if (!(error instanceof RailgunError) || error.code !== Code.NOT_FOUND) throw error;
      missing = error;
      runOnItsWay = error.cause.includes(RUN_WAITS);
    }
    for (const partition of await this.partitions(options)) {
      removed += await this.#remove(partition, { ...options, key: name });
    }
    if (runOnItsWay) {
      throw new RailgunError(Code.TIMEOUT, `the timer will not fire again, but ${RUN_WAITS}: `
        + "revoke it again when the stream has room");
    }
    if (missing && removed === 0) throw missing;
    return removed;
  }

  /** A timer that waits, with its record; or the error NOT_FOUND. */
  async timer(name: string, options?: Abortable): Promise<Timer> {
    return getTimer(this.#session, this.name, name, onlySignal(options));
  }

  /** The timers and schedules that wait: all, or at most `limit`. */
  async timers(options: Abortable & { limit?: number } = {}): Promise<Timer[]> {
    checkOptions(options, { limit: 1, signal: 1 });
    const limit = positive("limit", options.limit, Infinity);
    return listTimers(this.#session, this.name, limit, options.signal);
  }

  /** Reads records in order, without a group. */
  read(options: ReadOptions = {}): Opening<Reader> {
    return opening(() => {
      checkOptions(options,
        { start: 1, follow: 1, filter: 1, key: 1, lastPerKey: 1, streamId: 1, signal: 1 });
      const reader = new Reader(this.#session, this.name, options);
      return reader.start(options.signal, () => reader.open());
    });
  }

  /** The newest record with this key. In a table, a deleted key has none. */
  async get(key: Data, options?: Abortable): Promise<StoredRecord | undefined> {
    const signal = onlySignal(options);
    if (key === undefined) throw usage("the key must be a string or bytes");
    // One record always comes. The server reserves room for `maxBytes`.
    const read: wire.Read =
      { stream: this.name, key: key as Uint8Array, lastPerKey: true, maxBytes: 1 };
    for (;;) {
      const { records, nextOffset = 0n, endOffset = 0n, streamId, table } =
        await readPage(this.#session, read, signal);
      if (table && records.at(-1)?.isNull) return undefined;
      if (records.length > 0 || nextOffset >= endOffset) return records.at(-1);
      Object.assign(read, { start: wireStart(nextOffset), streamId });
    }
  }

  /** The records with this key, newest first. Tombstones are included. */
  async history(key: Data, options: HistoryOptions = {}): Promise<StoredRecord[]> {
    checkOptions(options, { last: 1, streamId: 1, signal: 1 });
    if (key === undefined) throw usage("the key must be a string or bytes");
    const { streamId, signal } = options, last = positive("last", options.last, Infinity);
    // An older server would count `last` among the records of all keys.
    const start = last < Infinity && this.#session.link?.hello.takesAppends ? { last } : "first";
    const records: StoredRecord[] = [];
    for await (const record of this.read({ key, start, streamId, signal })) records.push(record);
    // If a Kafka topic has got more partitions, the key may have records in two of them.
    return records.reverse().sort((a, b) => b.timeUs - a.timeUs).slice(0, last);
  }

  /** Sets the value of a key. Resolves to its offset when it is durable. */
  async put(key: Data, value: Data, options: PutOptions = {}): Promise<bigint> {
    checkOptions(options, { ifOffset: 1, ttlMs: 1, id: 1, headers: 1, signal: 1 });
    return this.#put(key, value, options, false);
  }

  /** Like `put`, but publishes a tombstone: a record with `isNull`. */
  async deleteKey(
    key: Data, options: Pick<PutOptions, "ifOffset" | "signal"> = {},
  ): Promise<bigint> {
    checkOptions(options, { ifOffset: 1, signal: 1 });
    return this.#put(key, "", options, true);
  }

  async #put(key: Data, value: Data, options: PutOptions, isNull: boolean): Promise<bigint> {
    if (isEmpty(key ?? null)) throw usage("the key is empty");
    const { ifOffset, ttlMs, id, headers } = options, signal = signalOf(options);
    const expect = ifOffset === undefined ? undefined : { keyOffset: ifOffset };
    const record = { key, id, headers, isNull, ttlMs, replaces: Boolean(ttlMs), expect, signal };
    // Without a condition, a repeat could undo a later put.
    const publish = () => this.#publish(value, record);
    return expect ? this.#awaitKeys(publish) : publish();
  }

  /** Repeats a publish with a condition on a key while a new leader is still reading the keys. */
  async #awaitKeys<T>(publish: () => Promise<T>): Promise<T> {
    const until = performance.now() + this.#session.timeoutMs;
    for (;;) {
      try {
        return await publish();
      } catch (error) {
        const mayRepeat = error instanceof RailgunError && error.code === Code.OVERLOADED;
        if (!mayRepeat || performance.now() >= until) throw error;
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
    }
  }

  /** The keys that have a value. */
  async keys(options: Pick<ReadOptions, "filter" | "signal"> = {}): Promise<string[]> {
    checkOptions(options, { filter: 1, signal: 1 });
    const newest = new Map<string, Pick<StoredRecord, "partition" | "timeUs" | "isNull">>();
    for await (const record of this.read({ ...options, lastPerKey: true })) {
      const { key = "", partition, timeUs, isNull } = record;
      if (supersedes(record, newest.get(key))) newest.set(key, { partition, timeUs, isNull });
    }
    return [...newest].filter(([, { isNull }]) => !isNull).map(([key]) => key);
  }

  /**
   * Gets the newest record of each key, and then the changes. A deletion has `isNull`. The reader's
   * `catchUp` gives the initial state.
   */
  watch(options: Omit<ReadOptions, "follow" | "lastPerKey"> = {}): Opening<Reader> {
    return opening(() => {
      checkOptions(options, { start: 1, filter: 1, key: 1, streamId: 1, signal: 1 });
      return this.read({ ...options, lastPerKey: true, follow: true });
    });
  }

  /** Removes records, and resolves to their number. To destroy their bytes, use `erase`. */
  remove(options: RemoveOptions): Promise<number> {
    return this.#remove(this.name, options);
  }

  async #remove(stream: string, options: RemoveOptions): Promise<number> {
    checkOptions(options, { offsets: 1, key: 1, filter: 1, before: 1, keep: 1, signal: 1 });
    const { offsets, key, filter, before, keep, signal } = options;
    checkBefore(before);
    const ranges = offsets && wireRanges(offsets);
    const remove = { stream, ranges, key, filter, before, keep } as wire.Remove;
    let removed = 0;
    do {
      const ok = await this.#session.call({ remove }, "removeOk", { signal, once: true });
      removed += ok.removed ?? 0;
      remove.resume = ok.resume;
    } while (remove.resume);
    return removed;
  }

  /**
   * Removes records with their dead letters and timers, and resolves to their number. The cluster
   * then destroys their bytes. Give one of `offsets`, `key` and `filter`.
   */
  async erase(options: EraseOptions): Promise<number> {
    checkOptions(options, { offsets: 1, key: 1, filter: 1, wait: 1, signal: 1 });
    const { offsets, key, filter, wait, signal } = options;
    const ranges = offsets === undefined ? undefined : wireRanges(offsets);
    if ([ranges, key, filter].filter((each) => each !== undefined).length !== 1
      || ranges?.length === 0) {
      throw usage("give one of offsets, key and filter");
    }
    const keys = key === undefined ? undefined : [key];
    const erase = { stream: this.name, ranges, keys, filter, hurries: wait } as wire.Erase;
    let removed = 0;
    for (;;) {
      const ok = await this.#session.call({ erase }, "eraseOk", { signal, once: true });
      removed += ok.removed ?? 0;
      erase.resume = ok.resume;
      if (ok.resume) continue;
      if (wait) await this.#awaitErasure(ok.erasure ?? 0, signal);
      return removed;
    }
  }

  async #awaitErasure(number: number, signal: AbortSignal | undefined): Promise<void> {
    for (;;) {
      const { newest = 0, done = 0, dueUs = 0, left } =
        await this.#session.call({ erasures: { stream: this.name } }, "erasuresOk", { signal });
      if (done >= number) return;
      if (newest < number) {
        throw new RailgunError(Code.TIMEOUT, "the catalogue has lost this erasure: repeat it");
      }
      if (left?.length && Date.now() * 1000 > dueUs) {
        throw new RailgunError(Code.TIMEOUT, "the erasure is overdue: see adminctl erasure status");
      }
      await this.#session.pause(500);
    }
  }

  /**
   * Removes the oldest records for good, and resolves to their number. Offsets continue. Groups
   * skip what they had not acknowledged.
   */
  async purge(options: PurgeOptions): Promise<number> {
    checkOptions(options,
      { before: 1, keep: 1, forgetIds: 1, streamId: 1, allPartitions: 1, signal: 1 });
    const { before, keep, forgetIds, streamId, allPartitions, signal } = options;
    if ((before === undefined) === (keep === undefined)) {
      throw usage("give one of before and keep; `keep: 0` removes all records");
    }
    checkBefore(before);
    const purge: wire.Purge = {
      stream: this.name, before: before as bigint, keep, forgetIds,
      streamId: checkStreamId(streamId), scope: scopeOf(allPartitions),
    };
    return (await this.#session.call({ purge }, "purgeOk", { signal, once: true })).purged ?? 0;
  }

  /** Joins a group. Messages that are not acknowledged come again. */
  consume(options: ConsumeOptions = {}): Opening<Consumer> {
    return opening(async () => {
      checkOptions(options, {
        group: 1, mode: 1, filter: 1, start: 1, strict: 1, onGap: 1, name: 1, prefetch: 1,
        prefetchBytes: 1, priority: 1, ephemeral: 1, transactional: 1, onDemand: 1, onEvent: 1,
        maxWorkMs: 1, streamId: 1, signal: 1,
      });
      const consumer = new Consumer(this.#session, this.#publisher, this.name, options);
      await endFarewells();
      return consumer.start(options.signal, () => consumer.open());
    });
  }

  /** Of a whole Kafka topic, it has sums, and the offsets are 0. So has `groupInfo`. */
  async info(options: Abortable = {}): Promise<wire.StreamInfo> {
    const signal = onlySignal(options);
    const describe = { kind: "stream", name: this.name, scope: scopeOf() } as const;
    return (await this.#session.call({ describe }, "describeOk", { signal })).stream!;
  }

  /** The names of a Kafka topic's streams, by partition. Any other stream gives its own name. */
  async partitions(options: Abortable = {}): Promise<string[]> {
    const { name } = this;
    const signal = onlySignal(options);
    const describe = { kind: "stream", name, onlySettings: true, partitions: true } as const;
    const info = (await this.#session.call({ describe }, "describeOk", { signal })).stream!;
    return info.partitionStreams;
  }

  /** The stream can be undeleted for a while, unless `now` is set. */
  async delete(options: DeleteOptions & { now?: boolean } = {}): Promise<void> {
    if (typeof options !== "object" || "byteLength" in options || "key" in options) {
      throw usage("`delete` deletes the whole stream; for a key, use `deleteKey`");
    }
    checkOptions(options, { now: 1, allPartitions: 1, signal: 1 });
    const { now, signal } = options, scope = scopeOf(options.allPartitions);
    await this.#session.call({ delete: { kind: "stream", name: this.name, now, scope } },
      "deleteOk", { signal, once: true });
  }

  /** Creates the group, or changes it if the version is higher. */
  async ensureGroup(group: string, spec: GroupSpec = {}): Promise<wire.EnsureOk> {
    return ensure(this.#session, spec, ({ mode, start, priorities, ...fields }) => ({
      kind: "group", name: this.name, group: checkName("group", group),
      groupSpec: {
        ...fields, ...wireMode(mode), ...wirePriorities(priorities), start: wireStart(start),
      },
    }));
  }

  async groupInfo(group: string, options: Abortable = {}): Promise<wire.GroupInfo> {
    const signal = onlySignal(options);
    const describe = { kind: "group", name: this.name, group, scope: scopeOf() } as const;
    return (await this.#session.call({ describe }, "describeOk", { signal })).group!;
  }

  /**
   * Keeps a reader's position in a group: all up to `floor` counts as acknowledged. Creates the
   * group, and needs only the right to consume. Refused while the group has consumers.
   */
  async setFloor(
    group: string, floor: bigint | number,
    options: Pick<SeekOptions, "streamId" | "signal"> & { note?: Data } = {},
  ): Promise<void> {
    checkOptions(options, { note: 1, streamId: 1, signal: 1 });
    const { note, streamId, signal } = options;
    if (floor == null) throw usage("the floor must be an offset");
    await this.#control(group).send({
      op: "set_floor", floor: floor as bigint, note: note as Uint8Array,
      streamId: checkStreamId(streamId),
    }, signal);
  }

  #control(group: string): GroupControl {
    return new GroupControl(this.#session, this.name, group);
  }

  /**
   * Moves the group: all before `to` counts as acknowledged, and all else is delivered (again).
   * Members lose the messages that they hold, and acknowledgements of these are refused. Resolves
   * to the last offset that counts as acknowledged.
   */
  async seekGroup(group: string, to: Start, options: SeekOptions = {}): Promise<bigint> {
    return this.#control(group).seek(to, options);
  }

  /** Stops deliveries; acknowledgements still count. Resolves to false if it was paused already. */
  async pauseGroup(group: string, options?: Abortable): Promise<boolean> {
    return (await this.#control(group).send({ op: "pause" }, onlySignal(options))).changed ?? false;
  }

  /** Ends a pause, also that of the breaker. Resolves to false if the group was not paused. */
  async resumeGroup(group: string, options?: Abortable): Promise<boolean> {
    const { changed } = await this.#control(group).send({ op: "resume" }, onlySignal(options));
    return changed ?? false;
  }

  /**
   * Delivers the messages that members hold, or that are delayed, again at once. That is no
   * failure. Resolves to their number.
   */
  async releaseGroup(group: string, options: ReleaseOptions = {}): Promise<number> {
    return this.#control(group).release(options);
  }

  /** The messages that the group has given up, by offset, without replayed and dropped ones. */
  async deadLetters(group: string, options: DeadLetterOptions = {}): Promise<DeadLetter[]> {
    return this.#control(group).listDeadLetters(options);
  }

  /**
   * Delivers dead letters to the group again. `expired` counts those that are left out, because
   * both the record and its copy are gone.
   */
  async replayDeadLetters(
    group: string, offsets: Offsets | "all", options?: Abortable,
  ): Promise<{ replayed: number; expired: number }> {
    const ok = await this.#control(group).changeDeadLetters("replay", offsets, options);
    return { replayed: ok.changed ?? 0, expired: ok.expired ?? 0 };
  }

  /** Forgets dead letters, and resolves to their number. Their copies stay in their stream. */
  async dropDeadLetters(
    group: string, offsets: Offsets | "all", options?: Abortable,
  ): Promise<number> {
    return (await this.#control(group).changeDeadLetters("drop", offsets, options)).changed ?? 0;
  }

  /**
   * Deletes the group and its position. A queue that would drop records that nobody has processed
   * needs `allowDataLoss`.
   */
  async deleteGroup(
    group: string, options: DeleteOptions & { allowDataLoss?: boolean } = {},
  ): Promise<void> {
    checkOptions(options, { allPartitions: 1, allowDataLoss: 1, signal: 1 });
    const { allPartitions, allowDataLoss, signal } = options;
    await this.#session.call({ delete: {
      kind: "group", name: this.name, group, scope: scopeOf(allPartitions), allowDataLoss,
    } }, "deleteOk", { signal, once: true });
  }
}
