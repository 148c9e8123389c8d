// The time limits of a consumer's messages: extends the server's (`ackWaitMs`) while the program
// lives, and enforces the program's own (`maxWorkMs`).
import { type Clock, TICK_MS } from "./clock.js";
import type * as wire from "./generated/wire.js";
import type { ConsumerEvent } from "./group.js";
import { type Hand, RANGES_IN_FRAME } from "./hand.js";
import { TOO_LONG } from "./jobs.js";
import { type Message, byOffset, rangesOf } from "./message.js";

interface Owner {
  queued(): Message[];
  send(extend: wire.Extend): void;
  tell(event: ConsumerEvent): void;
}

export class Deadlines {
  #extendedAt = -Infinity;
  /** What the program has taken until then has passed `maxWorkMs` together with others. */
  #batchAt = -Infinity;

  constructor(
    private readonly clock: Clock, private readonly hand: Hand, private readonly owner: Owner,
    readonly workMs: number,
  ) {}

  /** Extends all deadlines, if that was last done so long ago. */
  extendAfter(ms: number): boolean {
    if (performance.now() < this.#extendedAt + ms) return false;
    this.#extendedAt = performance.now();
    const ranges = rangesOf([...this.hand.held.list(), ...this.owner.queued()]);
    while (ranges.length > 0) this.owner.send({ ranges: ranges.splice(0, RANGES_IN_FRAME) });
    return true;
  }

  extendSoon(): void {
    this.#extendedAt = -Infinity;
  }

  /** `messages` are sorted. */
  fail(messages: Message[], isBatch: boolean): void {
    const held = messages.filter(({ state }) => state === "held");
    for (const it of messages) it.abort("TimeoutError", `${TOO_LONG}: offset ${it.offset}`);
    this.hand.nackAll(held, { reason: TOO_LONG, unseen: isBatch });
    for (const range of rangesOf(held)) {
      this.owner.tell({ type: "deadline", range, detail: TOO_LONG });
    }
  }

  /** Returns whether a message has taken too long. */
  failOverdue(): boolean {
    const { clock: { now }, hand } = this;
    const overdue = hand.takenUntil(now - this.workMs - TICK_MS);
    if (overdue.length === 0) return false;
    // If others were held at least half as long, the group must find out which is the cause.
    const halfAt = now - this.workMs / 2;
    if (hand.takenUntil(halfAt).length > 1) this.#batchAt = halfAt;
    this.fail(overdue.sort(byOffset), hand.takenUntil(this.#batchAt).length > 0);
    return true;
  }
}
