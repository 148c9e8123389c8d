// The messages that a program has taken from a consumer, and their acks and nacks. Must never
// report on a message that the server has taken back: it may belong to another consumer by now.
import type { Clock } from "./clock.js";
import { usage } from "./errors.js";
import type * as wire from "./generated/wire.js";
import { Held } from "./held.js";
import { type Message, type NackOptions, addOffset, outside, rangesOf } from "./message.js";

interface Owner {
  isStrict(): boolean;
  /** Calls `takeReports`, if they can be sent. */
  flush: () => void;
}

export const RANGES_IN_FRAME = 1024;
const DELAY_MS_MAX = 7 * 86_400_000;
export const ALL = 1n << 64n;

export class Hand {
  readonly held = new Held();
  /** Strict order: a nack is sent, and its "rewound" has not come yet. */
  isRewinding = false;
  /** Where a lost in-memory group continues; 0 in other groups. */
  resume = 0n;
  /** The acknowledged ranges above that, by their first offset. */
  readonly #above = new Map<bigint, bigint>();
  /** The latest acknowledgements that were sent. They may be lost with the server. */
  #done: Required<wire.OffsetRange>[] = [];
  /** Not sent yet. */
  #acks: Required<wire.OffsetRange>[] = [];
  #nacks: (wire.Nack & { range: Required<wire.OffsetRange> })[] = [];

  constructor(
    private readonly clock: Clock, private readonly owner: Owner,
    private readonly isTransactional: boolean,
  ) {}

  get hasReports(): boolean {
    return this.#acks.length + this.#nacks.length > 0;
  }

  /** Strict order: the queued messages are about to be taken back. */
  get holdsBack(): boolean {
    return this.isRewinding || (this.#nacks.length > 0 && this.owner.isStrict());
  }

  /** The messages that the program has held since this time, or longer. */
  takenUntil(time: number): Message[] {
    return this.held.list(time).filter(({ state }) => state === "held");
  }

  settle(message: Message, state: "acked" | "nacked" | "lost"): void {
    this.held.settle(message, state);
    if (state === "lost") message.abort("AbortError", "the group has taken the message back");
  }

  ack(message: Message): void {
    if (message.state !== "held") return;
    if (this.owner.isStrict() && !this.isTransactional) {
      for (let earlier; (earlier = this.held.first) && earlier !== message;) {
        this.settle(earlier, "acked");
        addOffset(this.#acks, earlier.offset);
      }
    }
    if (this.#acks.length === 0 || this.owner.isStrict()) this.clock.later(this.owner.flush);
    this.settle(message, "acked");
    addOffset(this.#acks, message.offset);
  }

  nack(message: Message, options: NackOptions): void {
    const { delayMs, reject, uncounted, reason } = options;
    if (delayMs !== undefined && !(delayMs >= 0 && delayMs <= DELAY_MS_MAX)) {
      throw usage("delayMs must be a number, from 0 to 7 days");
    }
    if (message.state !== "held") return;
    this.nackAll([message], {
      delayMs: delayMs && Math.ceil(delayMs), reject: Boolean(reject), noCount: Boolean(uncounted),
      reason: reason && String(reason).slice(0, 256).replaceAll("\0", " "),
    });
  }

  /** Nacks it, and returns what the caller must send for that. */
  takeNack(message: Message, options: NackOptions): wire.Nack[] {
    const before = this.#nacks.length;
    this.nack(message, options);
    return this.#nacks.splice(before, RANGES_IN_FRAME);
  }

  /** `messages` are sorted. */
  nackAll(messages: Message[], nack: wire.Nack): void {
    const own = messages.filter(({ state }) => state === "held" || state === "committing");
    if (own.length === 0) return;
    const { offset } = own[0];
    for (const message of own) this.settle(message, "nacked");
    for (const range of rangesOf(own)) this.#nacks.push({ ...nack, range });
    if (this.owner.isStrict()) {
      // To acknowledge a later one would include this one. Name them, in case this nack is refused.
      const later = this.held.list().filter((it) => it.offset > offset && it.state === "held");
      for (const each of later) this.settle(each, "lost");
      this.giveBack(later);
    }
    this.clock.later(this.owner.flush);
  }

  giveBack(messages: Message[], unseen?: true): void {
    for (const range of rangesOf(messages)) {
      this.#nacks.push({ range, delayMs: 0, noCount: true, unseen });
    }
  }

  takeReports(): wire.Ack[] {
    const reports: wire.Ack[] = [];
    if (this.resume) for (const { first, last } of this.#acks) this.#noteAcked(first, last);
    for (const range of this.#acks) this.#done.push(range);
    if (this.#done.length > RANGES_IN_FRAME) this.#done = this.#done.slice(-RANGES_IN_FRAME / 2);
    while (this.#acks.length > 0) reports.push({ ranges: this.#acks.splice(0, RANGES_IN_FRAME) });
    this.isRewinding ||= this.owner.isStrict() && this.#nacks.length > 0;
    while (this.#nacks.length > 0) reports.push({ nacks: this.#nacks.splice(0, RANGES_IN_FRAME) });
    return reports;
  }

  forget(isLost: (message: Message) => boolean): void {
    for (const message of this.held.list()) if (isLost(message)) this.settle(message, "lost");
  }

  /** What is not sent yet would now settle the next delivery. */
  takenBack(first: bigint, last: bigint): void {
    this.forget(({ offset }) => offset >= first && offset <= last);
    this.#done = this.#done.flatMap((range) => outside(range, first, last));
    this.#acks = this.#acks.flatMap((range) => outside(range, first, last));
    this.#nacks = this.#nacks.flatMap((nack) =>
      outside(nack.range, first, last).map((range) => ({ ...nack, range })));
  }

  /** The acknowledgements that were sent still count. */
  loseAll(): void {
    const done = this.#done;
    this.takenBack(0n, ALL);
    this.#done = done;
    this.isRewinding = false;
  }

  /** What the consumer says when it returns to its member: see logd/consumers/away.h. */
  claim() {
    const unsent = [...this.#acks, ...this.#nacks.map(({ range }) => range)];
    return { held: [...rangesOf(this.held.list()), ...unsent], done: this.#done };
  }

  forgetDone(): void {
    this.#done = [];
  }

  #noteAcked(first: bigint, last: bigint): void {
    this.#above.set(first, last);
    for (let end; (end = this.#above.get(this.resume));) {
      this.#above.delete(this.resume);
      this.resume = end + 1n;
    }
    if (this.#above.size > RANGES_IN_FRAME) this.#above.delete(this.#above.keys().next().value!);
  }
}
