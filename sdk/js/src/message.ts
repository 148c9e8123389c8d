// A record as a consumer gets it.
import type { Consumer } from "./consumer.js";
import { checkOptions } from "./errors.js";
import type { OffsetRange } from "./generated/wire.js";
import { type AbortName, LazySignal } from "./lazy_signal.js";
import { StoredRecord } from "./records.js";

export interface NackOptions {
  /** Deliver it again after this time, of at most 7 days. Default: the group's back-off. */
  delayMs?: number;
  /** Make it a dead letter instead. */
  reject?: boolean;
  /** This is not a failure. */
  uncounted?: boolean;
  /** For people; kept with a dead letter. */
  reason?: string;
}

export class Message extends StoredRecord {
  /** The number of this delivery, from 1, and how many earlier ones have failed. */
  attempt = 1;
  failed = 0;
  /** In exclusive groups: pass it to systems that must reject a former owner. */
  readonly epoch: bigint | undefined;
  /** @internal "lost": the server has taken it back. */
  state: "held" | "committing" | "acked" | "nacked" | "lost" = "held";
  /** @internal What its channel calls its offset. In a topic, that includes the partition. */
  position = 0n;
  /** @internal */
  readonly channel: number;
  readonly #consumer: Consumer;
  #signal: LazySignal | undefined;

  /** @internal */
  constructor(consumer: Consumer, channel: number, epoch: bigint | undefined) {
    super();
    this.#consumer = consumer;
    this.channel = channel;
    this.epoch = epoch;
  }

  /** @internal */
  get consumer(): Consumer {
    return this.#consumer;
  }

  /**
   * Aborts when the job has taken too long, or the group has taken the message back. Pass it to
   * `fetch` and the like, so that the job does not go on beside its next attempt.
   */
  get signal(): AbortSignal {
    return (this.#signal ??= new LazySignal()).signal;
  }

  /** @internal */
  abort(name: AbortName, text: string): void {
    (this.#signal ??= new LazySignal()).abort(name, text);
  }

  /** @internal Has the signal caused this exception? */
  isAbortedWith(error: unknown): boolean {
    return this.#signal?.hasCaused(error) ?? false;
  }

  /** It is done. This is sent in the background; if it is lost, the message comes again. */
  ack(): void;
  /** Resolves when the acknowledgement is durable. Then the message never comes again. */
  ack(options: { sync: true }): Promise<void>;
  ack(options?: { sync: true }): Promise<void> | void {
    if (options !== undefined) checkOptions(options, { sync: 1 });
    return options?.sync ? this.#consumer.confirm(this) : this.#consumer.hand.ack(this);
  }

  /** Resolves when the nack is durable. After BAD_CONFIG you keep the message. */
  nack(options: NackOptions & { sync: true }): Promise<void>;
  /** Gives it back. Only the first `ack` or `nack` of a message counts. */
  nack(options?: NackOptions): void;
  nack(options: NackOptions & { sync?: true } = {}): Promise<void> | void {
    const consumer = this.#consumer;
    checkOptions(options, { delayMs: 1, reject: 1, uncounted: 1, reason: 1, sync: 1 });
    return options.sync ? consumer.confirm(this, options) : consumer.nack(this, options);
  }
}

export const byOffset = (a: Message, b: Message) => Number(a.position - b.position);

export const positionOf = (partition: number, offset: bigint) =>
  (BigInt(partition) << 40n) + offset;

export function addOffset(ranges: Required<OffsetRange>[], offset: bigint): void {
  const range = ranges.at(-1);
  if (range && range.last + 1n === offset) range.last = offset;
  else ranges.push({ first: offset, last: offset });
}

/** The parts of `range` before `first` and after `last`. */
export function outside(range: Required<OffsetRange>, first: bigint, last: bigint) {
  return [
    { first: range.first, last: range.last < first ? range.last : first - 1n },
    { first: range.first > last ? range.first : last + 1n, last: range.last },
  ].filter((part) => part.first <= part.last);
}

export function rangesOf(messages: Message[]): Required<OffsetRange>[] {
  const ranges: Required<OffsetRange>[] = [];
  for (const message of messages) addOffset(ranges, message.position);
  return ranges;
}
