// The messages that a program has taken from a consumer, and their acks and nacks. Must never
// report on a message that the server has taken back: it may belong to another consumer by now.
import type { Clock } from "./clock.js";
import { usage } from "./errors.js";
import type * as wire from "./generated/wire.js";
import { Held } from "./held.js";
import {
  type Message, type NackOptions, addOffset, outside, positionOf, rangesOf,
} from "./message.js";
import type { Publisher } from "./publisher.js";

interface Owner {
  publisher: Publisher;
  isStrict(): boolean;
  /** Calls `takeReports`, if they can be sent. */
  flush: () => void;
}

export const RANGES_IN_FRAME = 1024;
const DELAY_MS_MAX = 7 * 86_400_000;
/** After a failed publish, a message comes again so much later. */
const FAILED_PUBLISH_DELAY_MS = 1000;
export const ALL = 1n << 64n;

export class Hand {
  readonly held = new Held();
  /** Its consumer has all partitions of a topic. */
  isTopic = false;
  /** Strict order: the partitions for which a nack is sent, and "rewound" has not come yet. */
  readonly rewinding = new Set<number>();
  /** The offset in each partition where a lost in-memory group continues; none in other groups. */
  readonly resumes: bigint[] = [];
  /** The number of acknowledgements that wait for earlier publishes. */
  #waiting = 0;
  /** The acknowledged ranges above these, by their first position. */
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

  get isRewinding(): boolean {
    return this.rewinding.size > 0;
  }

  #partitionOf(position: bigint): number {
    return this.isTopic ? Number(position >> 40n) : 0;
  }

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

  /** It waits for the client's open publishes, because they may be the results of this job. */
  ack(message: Message): void {
    if (message.state !== "held") return;
    if (!this.mustWait) return this.#ackNow(message);
    message.state = "committing";
    this.#waiting++;
    this.owner.publisher.follow((failure) => {
      this.#waiting--;
      if (message.state !== "committing") return;
      if (!failure) return this.#ackNow(message);
      // No failure is counted, because the publish may belong to another job.
      this.nackAll(this.#coveredBy(message), { delayMs: FAILED_PUBLISH_DELAY_MS, noCount: true });
    });
  }

  /** In strict order, an ack also covers the earlier messages that no other ack covers. */
  #coveredBy(message: Message): Message[] {
    if (!this.owner.isStrict() || this.isTransactional) return [message];
    let covered: Message[] = [];
    for (const earlier of this.held.list()) {
      if (earlier === message) break;
      if (earlier.partition !== message.partition) continue;
      if (earlier.state === "held") covered.push(earlier);
      else covered = [];
    }
    return [...covered, message];
  }

  get mustWait(): boolean {
    return this.owner.publisher.oldest !== Infinity;
  }

  /** Resolves when this message's acknowledgement waits no more; by default, when none does. */
  async awaitPublishes(message?: Message): Promise<void> {
    while (this.#waiting > 0 && (!message || message.state === "committing")) {
      await new Promise((resolve) => this.owner.publisher.follow(resolve));
    }
  }

  #ackNow(message: Message): void {
    if (this.owner.isStrict() && !this.isTransactional && this.held.first !== message) {
      for (const earlier of this.held.list()) {
        if (earlier === message) break;
        if (earlier.partition !== message.partition) continue;
        this.settle(earlier, "acked");
        addOffset(this.#acks, earlier.position);
      }
    }
    if (this.#acks.length === 0 || this.owner.isStrict()) this.clock.later(this.owner.flush);
    this.settle(message, "acked");
    addOffset(this.#acks, message.position);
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
    for (const message of own) this.settle(message, "nacked");
    for (const range of rangesOf(own)) this.#nacks.push({ ...nack, range });
    if (this.owner.isStrict()) {
      // To acknowledge a later one would include this one. Name them, in case this nack is refused.
      const lowest = new Map([...own].reverse().map((it) => [it.partition, it.offset]));
      const later = this.held.list()
        .filter((it) => it.offset > (lowest.get(it.partition) ?? ALL) && it.state === "held");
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
    if (this.resumes.length > 0) for (const range of this.#acks) this.#noteAcked(range);
    for (const range of this.#acks) this.#done.push(range);
    if (this.#done.length > RANGES_IN_FRAME) this.#done = this.#done.slice(-RANGES_IN_FRAME / 2);
    while (this.#acks.length > 0) reports.push({ ranges: this.#acks.splice(0, RANGES_IN_FRAME) });
    for (const { range } of this.owner.isStrict() ? this.#nacks : []) {
      this.rewinding.add(this.#partitionOf(range.first));
    }
    while (this.#nacks.length > 0) reports.push({ nacks: this.#nacks.splice(0, RANGES_IN_FRAME) });
    return reports;
  }

  forget(isLost: (message: Message) => boolean): void {
    for (const message of this.held.list()) if (isLost(message)) this.settle(message, "lost");
  }

  /** What is not sent yet would now settle the next delivery. */
  takenBack(first: bigint, last: bigint): void {
    this.forget(({ position }) => position >= first && position <= last);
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
    this.rewinding.clear();
  }

  /** What the consumer says when it returns to its member: see logd/consumers/away.h. */
  claim() {
    const unsent = [...this.#acks, ...this.#nacks.map(({ range }) => range)];
    return { held: [...rangesOf(this.held.list()), ...unsent], done: this.#done };
  }

  forgetDone(): void {
    this.#done = [];
  }

  /** In an in-memory group, all of the partition up to this offset is acknowledged. */
  resumeAfter(partition: number, offset: bigint): void {
    while (this.resumes.length <= partition) this.resumes.push(1n);
    if (offset >= this.resumes[partition]) this.resumes[partition] = offset + 1n;
  }

  #noteAcked({ first, last }: Required<wire.OffsetRange>): void {
    const partition = this.#partitionOf(first), base = positionOf(partition, 0n);
    this.#above.set(first, last);
    this.resumeAfter(partition, 0n);
    for (let end; (end = this.#above.get(base + this.resumes[partition]));) {
      this.#above.delete(base + this.resumes[partition]);
      this.resumeAfter(partition, end - base);
    }
    if (this.#above.size > RANGES_IN_FRAME) this.#above.delete(this.#above.keys().next().value!);
  }
}
