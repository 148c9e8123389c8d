// Keeps a suspect apart from the work of the other consumers of this process, so that a crash shows
// which message has caused it. The rules are those of client/consume/turn.h.
import type { Message } from "./message.js";

export interface Worker {
  isAtWork(): boolean;
  /** Each message goes to a handler of `run`, so the program never collects a batch. */
  hasHandlers(): boolean;
  /** It may ask again. */
  wake(): void;
  /** Other work takes the turn away, so a crash must not count for this worker. */
  displaced(): void;
}

/** A program that has not asked for so long does not wait any more. */
const ASK_MS = 500;
const turns = new Set<Turn>();
/** Without suspects, the owner still waits for the work of the others. */
let trial: { owner: Turn; suspects: Message[]; aloneUntil: number; ends: number } | undefined;

function endTrialIfDone(): void {
  const isNeeded = trial?.suspects.length === 0 ? performance.now() < trial.aloneUntil
    : trial?.suspects.some(({ state }) => state === "held" || state === "committing");
  if (!isNeeded) trial = undefined;
}

export class Turn {
  #waitsUntil: number | undefined;
  #isRefused = false;
  /** There has been another consumer, which may just have failed and closed. */
  #hasCompany = false;

  constructor(private readonly worker: Worker) {}

  join(): void {
    const [oldest] = turns.add(this);
    if (oldest !== this) oldest.#hasCompany = this.#hasCompany = true;
  }

  leave(): void {
    turns.delete(this);
    if (trial?.owner === this) trial = undefined;
  }

  get isAmongOthers(): boolean {
    return this.#hasCompany && trial?.owner !== this;
  }

  /** Call it often. */
  tick(): void {
    if (this.#isRefused) this.worker.wake();
    this.#isRefused = false;
  }

  /** May the program begin this message? `isolateMs` 0: it is no suspect. */
  allows(message: Message, isolateMs: number): boolean {
    this.#isRefused = (trial !== undefined || isolateMs > 0) && !this.#ask(message, isolateMs);
    return !this.#isRefused;
  }

  #ask(message: Message, isolateMs: number): boolean {
    const now = performance.now();
    endTrialIfDone();
    if (trial && trial.owner !== this) {
      if (now < (isolateMs ? trial.ends : trial.aloneUntil)) return false;
      if (!isolateMs && !trial.owner.worker.hasHandlers()) return true; // a batch needs longer
      trial.owner.worker.displaced();
      trial = undefined;
    }
    if (!isolateMs) return true;
    if (!trial?.suspects.length) {
      this.#waitsUntil ??= now + isolateMs;
      if (now < this.#waitsUntil && [...turns].some((it) => it !== this && it.worker.isAtWork())) {
        trial = { owner: this, suspects: [], aloneUntil: now + ASK_MS, ends: Infinity };
        return false;
      }
      this.#waitsUntil = undefined;
      trial = { owner: this, suspects: [], aloneUntil: now + isolateMs, ends: now + 2 * isolateMs };
    }
    trial.suspects.push(message);
    return true;
  }
}
