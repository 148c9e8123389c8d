// How long a drain waits. Without a limit, it must never give up on a program that still works.
import type * as wire from "./generated/wire.js";

/** The default of `drainTimeoutMs`. With it, only the time counts in which the program is idle. */
const DRAIN_MS = 30000;
/** Finished jobs wait about so long for a node that was stopped. */
const AWAY_MS = 600000;

export function drainLimitMs({ drainTimeoutMs }: wire.GroupSpec): number {
  return drainTimeoutMs && drainTimeoutMs !== DRAIN_MS ? drainTimeoutMs : Infinity;
}

export class Patience {
  readonly #until: number;
  #workedAt = performance.now();
  /** When the program last had work or a server. */
  #activeAt = performance.now();

  /** `held`: how many messages the program has. */
  constructor(limitMs: number, private held: number) {
    this.#until = performance.now() + limitMs;
  }

  get leftMs(): number {
    return (this.#until < Infinity ? this.#until : this.#workedAt + DRAIN_MS) - performance.now();
  }

  /** What is left of the limit, as the server takes it. */
  get serverMs(): number {
    return Math.min(Math.max(Math.ceil(this.#until - performance.now()), 1), 2 ** 32 - 1);
  }

  note(seen: { isWorking: boolean; isAway: boolean; held: number }): void {
    const now = performance.now();
    const hasWorked = seen.isWorking || seen.held !== this.held;
    if (hasWorked || !seen.isAway) this.#activeAt = now;
    if (hasWorked || (seen.isAway && now < this.#activeAt + AWAY_MS)) this.#workedAt = now;
    this.held = seen.held;
  }
}
