// A consumer's credit: how many messages may be ahead of the program, granted or queued. By default
// that is about a second of work; the rules are those of client/consume/pace.h. Must never leave a
// program that asks without credit.

export interface Amount {
  messages: number;
  bytes: number;
}

export const WINDOW_MAX = 8192;
/** Nobody else could get the messages of an exclusive group. */
const EXCLUSIVE_WINDOW = 4096;
const SPELL_MS = 1000;
const RATE_AHEAD_MS = 20;
const GROWTH_MAX = 16;
/** So long, a program waits for messages that only the window has held up. */
const ROUND_TRIP_MS = 100;

export class Window {
  /** Until then, an empty queue does not show that the group has no messages. */
  expectsUntil = 0;
  #adapts: boolean;
  #size: number;
  #sizeMax = WINDOW_MAX;
  #ahead = 0;
  #aheadBytes = 0;
  /** The server may have had more messages than credit. */
  #wasFull = false;
  /** The program has found nothing when it last asked. */
  #isHungry = false;
  /** Measures the pace. It is dry if the program has found nothing, with messages in hand. */
  #spell: { began: number; takes: number; isDry: boolean } | undefined;

  /** Without a size, it adapts. `send` returns false if no credit may be granted now. */
  constructor(
    size: number | undefined, private readonly bytes: number,
    private readonly send: (credit: Amount) => boolean,
    private readonly now = () => performance.now(),
  ) {
    this.#adapts = size === undefined;
    this.#size = size ?? 0;
  }

  get adapts(): boolean {
    return this.#adapts;
  }

  /** Returns the credit of a new channel. */
  open(): Amount {
    this.#ahead = this.#adapts ? 1 : this.#size;
    this.#aheadBytes = this.bytes;
    return { messages: this.#ahead, bytes: this.bytes };
  }

  /** All credit has ended, and the queue is empty. */
  ended(): void {
    this.#ahead = this.#aheadBytes = 0;
    this.#wasFull = this.#adapts;
  }

  /**
   * Messages that wait here would escape priorities and a rate: fetch only what can begin. A high
   * rate needs some ahead, or the round trips would limit it.
   */
  spare(isSparing: boolean, perMs: number): void {
    const ahead = isSparing ? Math.floor(perMs * RATE_AHEAD_MS) : WINDOW_MAX;
    this.#sizeMax = Math.min(ahead, WINDOW_MAX);
    if (this.#adapts) this.#resize(this.#size);
  }

  becomeExclusive(): void {
    if (!this.#adapts) return;
    this.#adapts = false;
    this.#spell = undefined;
    // All at once, because in strict order a member holds no more than its largest credit.
    if (this.#sizeMax === WINDOW_MAX) this.#grant(this.#size = EXCLUSIVE_WINDOW, WINDOW_MAX);
  }

  delivered(queued: number): void {
    this.#wasFull ||= this.#adapts && queued >= this.#ahead;
  }

  /** Messages have left the queue. */
  left(messages: number, bytes: number): void {
    this.#ahead = Math.max(this.#ahead - messages, 0);
    this.#aheadBytes -= bytes;
    this.#topUp(this.#size);
  }

  taken(bytes: number): void {
    if (this.#adapts) (this.#spell ??= { began: this.now(), takes: 0, isDry: false }).takes++;
    this.#isHungry = false;
    this.left(1, bytes);
  }

  /** The program could begin `wanted` messages, and the queue is empty. */
  missed(wanted: number, hasInHand: boolean): void {
    const spell = this.#spell;
    if (spell?.takes && hasInHand) {
      spell.isDry = true;
      this.#resize(Math.max(this.#size, 2 * spell.takes));
    } else if (spell?.takes) {
      const pace = spell.takes * SPELL_MS / Math.max(this.now() - spell.began, 0.001);
      this.#resize(Math.min(pace, Math.max(this.#size, GROWTH_MAX * spell.takes)));
    }
    if (!hasInHand) this.#spell = undefined;
    if (this.#wasFull) this.expectsUntil = this.now() + ROUND_TRIP_MS;
    this.#wasFull = false;
    this.#isHungry = true;
    this.#topUp(Math.max(this.#size, wanted));
  }

  /** Call it often. Returns whether the queued messages should go back to the group. */
  isTooFull(queued: number, hasInHand: boolean): boolean {
    const now = this.now();
    if (!this.#spell || now - this.#spell.began < SPELL_MS) return false;
    const { began, takes, isDry } = this.#spell;
    // A handler that blocks the event loop makes a spell longer.
    const pace = takes / Math.floor((now - began) / SPELL_MS);
    if (takes > 0) this.#resize(isDry ? 2 * pace : takes === 1 ? 0 : pace);
    this.#spell = { began: now, takes: 0, isDry: false };
    // A program that looks only now and then must find what it has asked for.
    if (this.#isHungry || (takes === 0 && !hasInHand)) return false;
    return queued > (takes > 0 ? 2 * this.#size : 0);
  }

  #resize(size: number): void {
    this.#size = Math.min(Math.floor(size), this.#sizeMax);
  }

  #topUp(size: number): void {
    const isHalfUsed = this.#ahead * 2 <= size || this.#aheadBytes * 2 <= this.bytes;
    if (isHalfUsed && size > 0) this.#grant(size, size);
  }

  #grant(count: number, aheadMax: number): void {
    const messages = Math.max(Math.min(count, aheadMax - this.#ahead), 0);
    if (!this.send({ messages, bytes: this.bytes - this.#aheadBytes })) return;
    this.#ahead += messages;
    this.#aheadBytes = this.bytes;
  }
}
