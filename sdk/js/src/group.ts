// What a program says when it joins a group, and the events that it gets.
import { usage } from "./errors.js";
import type * as wire from "./generated/wire.js";
import type { Start } from "./records.js";
import type { Abortable } from "./session.js";

/**
 * - shared: the messages are divided among the members.
 * - exclusive: one member is active. An ack includes all earlier messages, and a nack brings back
 *   all later ones.
 * - relaxed: one member is active, and each message is acknowledged by itself.
 * - keyed: like shared, but a message comes only when the earlier ones with its key are done.
 */
export type GroupMode = "shared" | "exclusive" | "relaxed" | "keyed";

export function wireMode(mode: GroupMode | undefined): wire.GroupSpec {
  if (mode != null && !["shared", "exclusive", "relaxed", "keyed"].includes(mode)) {
    throw usage("mode must be one of: shared, exclusive, relaxed, keyed");
  }
  if (mode === "exclusive") return { mode, order: "strict" };
  return mode === "relaxed" ? { mode: "exclusive", order: mode } : { mode };
}

/** "strict": the highest first. Or the shares of the priorities from 0 on, such as [1, 3, 9]. */
export type Priorities = "strict" | number[] | boolean;

export function wirePriorities(priorities: Priorities | undefined): wire.GroupSpec {
  if (Array.isArray(priorities)) return { priorities: true, weights: priorities };
  if (priorities === "strict") return { priorities: true };
  if (priorities === undefined || typeof priorities === "boolean") return { priorities };
  throw usage('priorities must be "strict", or weights such as [1, 3, 9]');
}

export interface ConsumerEvent {
  /**
   * "up": it is attached. "down": it is not, and its messages come again.
   * The others: docs/reference/protocol.md.
   */
  type: "up" | "down" | Exclude<wire.GroupEvent["type"], undefined>;
  range?: wire.OffsetRange;
  /** Of `range`, if the consumer has a whole Kafka topic. */
  partition?: number;
  epoch?: bigint;
  detail?: string;
}

export interface ConsumeOptions extends Abortable {
  /** It is created if it does not exist. Without a name, the group exists only in memory. */
  group?: string;
  /** Of a new group. If an existing group has another mode or filter, the error is DIFFERS. */
  mode?: GroupMode;
  filter?: string;
  /** Where a new group begins. With `streamId`, an offset also moves a group that exists. */
  start?: Start;
  /**
   * For a program that saves its position: the consumer's `streamId` that it saved, too. If the
   * name belongs to another stream now, the error is STREAM_CHANGED. With an offset in `start`, the
   * consumer misses nothing from that offset on: a group that has passed the offset moves back, and
   * a group without other members also moves forward. OUT_OF_RANGE: the stream lacks that offset.
   */
  streamId?: Uint8Array | string;
  /** @deprecated `mode` and `filter` are always checked. */
  strict?: true;
  /** If `start` is before the first record. Default: the error OUT_OF_RANGE. */
  onGap?: "error" | "first" | "latest";
  /** The name of this consumer, for people. */
  name?: string;
  /**
   * How many messages are delivered ahead. Default: about a second of work; exclusive: 4,096. With
   * priorities or a rate, only those that the program asks for, except in strict order.
   */
  prefetch?: number;
  /** Default: 8 MiB; with `prefetch` or `onDemand`, 4 MiB. */
  prefetchBytes?: number;
  /** In an exclusive group, the member with the highest one becomes active next. */
  priority?: number;
  /** Keep a new group only in memory, until 5 s after its last member has left. */
  ephemeral?: boolean;
  /** Allows `commit`. Then an ack never includes earlier messages. */
  transactional?: boolean;
  /** Nothing is delivered ahead: it gets messages only by `pull` or `run`. */
  onDemand?: boolean;
  /**
   * A message that you have not settled after this time is nacked, and you get the event
   * "deadline". Under `run`, it works like `timeoutMs`. Default: no limit.
   */
  maxWorkMs?: number;
  onEvent?: (event: ConsumerEvent) => void;
}
