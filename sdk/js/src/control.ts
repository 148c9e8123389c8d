// Requests that steer a group from outside: its position, pauses, and its dead letters.
import { checkList, checkName, checkOptions, onlySignal, positive, usage } from "./errors.js";
import type * as wire from "./generated/wire.js";
import { type Start, checkStreamId, wireStart } from "./records.js";
import type { Abortable, Session } from "./session.js";

/** Single offsets, and ranges that include both ends. */
export type Offsets = (bigint | number | { first: bigint | number; last: bigint | number })[];

export interface SeekOptions extends Abortable {
  /** If you seek to a saved offset: the stream's ID that you saved with it. */
  streamId?: Uint8Array | string;
  /** If the position is before the first record. Default: the error OUT_OF_RANGE. */
  onGap?: "error" | "first" | "latest";
  /** Without it, a whole Kafka topic is refused. */
  allPartitions?: boolean;
  /** Allows a seek after which a queue drops records that nobody has processed. */
  allowDataLoss?: boolean;
}

export interface ReleaseOptions extends Abortable {
  /** Only these offsets, with both ends. */
  range?: { first: bigint | number; last: bigint | number };
  /** Only the messages of this member: `groupInfo` has the members' numbers. */
  member?: bigint | number;
}

export interface DeadLetterOptions extends Abortable {
  /** Only higher offsets. */
  after?: bigint | number;
  /** Default: all. */
  limit?: number;
}

/** A message that a group has given up. */
export interface DeadLetter {
  /** In the group's stream. */
  offset: bigint;
  /** The stream that has the copy; "": that stream was deleted. */
  dlqStream: string;
  /** Of the copy; 0: the copy is not stored yet. */
  dlqOffset: bigint;
  /** "MAX_FAILED", "DISTANCE", "MAX_AGE" or "REJECTED". */
  reason: string;
  /** The numbers of deliveries, and of those that have failed. */
  attempts: number;
  failed: number;
  /** The reason of the last nack. */
  lastError: string;
}

const PAGE_LETTERS = 1000;

export const scopeOf = (allPartitions?: boolean) => allPartitions ? "scope_all" : "scope_topic";

/** The codec takes a number for a bigint, and checks it. */
export const wireRanges = (offsets: Offsets) => [...checkList(offsets)]
  .map((it) => typeof it === "object" ? it : { first: it, last: it }) as wire.OffsetRange[];

export class GroupControl {
  readonly #names: { stream: string; group: string };

  constructor(private readonly session: Session, stream: string, group: string) {
    this.#names = { stream, group: checkName("group", group) };
  }

  send(request: wire.GroupControl, signal: AbortSignal | undefined): Promise<wire.GroupControlOk> {
    const groupControl: wire.GroupControl = { ...this.#names, scope: scopeOf(), ...request };
    return this.session.call({ groupControl }, "groupControlOk", { signal, once: true });
  }

  async seek(to: Start, options: SeekOptions): Promise<bigint> {
    checkOptions(options, { streamId: 1, onGap: 1, allPartitions: 1, allowDataLoss: 1, signal: 1 });
    if (to === undefined) throw usage("a seek needs a position");
    const { streamId, onGap, allPartitions, allowDataLoss, signal } = options;
    const { floor = 0n } = await this.send({
      op: "seek", to: wireStart(to), streamId: checkStreamId(streamId), onGap, allowDataLoss,
      scope: scopeOf(allPartitions),
    }, signal);
    return floor;
  }

  async release(options: ReleaseOptions): Promise<number> {
    checkOptions(options, { range: 1, member: 1, signal: 1 });
    const { range, member, signal } = options;
    const request = { op: "release", range, member } as wire.GroupControl;
    return (await this.send(request, signal)).released ?? 0;
  }

  async listDeadLetters(options: DeadLetterOptions): Promise<DeadLetter[]> {
    checkOptions(options, { after: 1, limit: 1, signal: 1 });
    const limit = positive("limit", options.limit, Infinity);
    const letters: DeadLetter[] = [];
    for (let more = true; more && letters.length < limit;) {
      const deadLetters = {
        ...this.#names, op: "list", after: letters.at(-1)?.offset ?? options.after,
        limit: Math.min(limit - letters.length, PAGE_LETTERS),
      } as wire.DeadLetters;
      const ok = await this.session.call({ deadLetters }, "deadLettersOk", options);
      const absent = {
        offset: 0n, dlqStream: ok.dlqStream ?? "", dlqOffset: 0n, reason: "", attempts: 0,
        failed: 0, lastError: "",
      };
      for (const item of ok.items ?? []) letters.push({ ...absent, ...item });
      more = Boolean(ok.more && ok.items?.length);
    }
    return letters;
  }

  async changeDeadLetters(
    op: "replay" | "drop", offsets: Offsets | "all", options: Abortable | undefined,
  ): Promise<wire.DeadLettersOk> {
    const signal = onlySignal(options);
    const which = offsets === "all" ? { all: true } : { ranges: wireRanges(offsets) };
    if (which.ranges?.length === 0) return {};
    const deadLetters = { ...this.#names, op, ...which };
    return this.session.call({ deadLetters }, "deadLettersOk", { signal, once: true });
  }
}
