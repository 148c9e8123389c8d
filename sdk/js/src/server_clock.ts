// Relates one server's steady clock to `performance.now()`, for the deadlines of requests. Unlike
// clock.ts, it also counts the time in which the program is blocked or stopped.

const CHECK_EVERY_MS = 1000;
const RENEW_AFTER_MS = 30_000; // clocks drift, and a busy connection has no heartbeats

export class ServerClock {
  /** The own clock minus the server's. Undefined: the server has not told its time. */
  #offset: number | undefined;
  #checkedAt = -Infinity;
  #observedAt = 0;

  /** `ping` asks the server for its time. */
  constructor(private readonly ping: () => void) {}

  /** Corrects the offset: the server's clock has shown `clockMs` between `sentAt` and now. */
  observe(clockMs: number | undefined, sentAt = -Infinity): void {
    if (clockMs === undefined) return;
    this.#observedAt = performance.now();
    const atLeast = Math.max(this.#offset ?? Infinity, sentAt - clockMs);
    this.#offset = Math.min(atLeast, performance.now() - clockMs);
  }

  /** The time until the server's clock shows `dueMs`. Infinity: there is no deadline. */
  leftMs(dueMs: number | undefined): number {
    if (dueMs === undefined || this.#offset === undefined) return Infinity;
    const now = performance.now();
    if (now > this.#observedAt + RENEW_AFTER_MS) this.check();
    return Math.max(dueMs + this.#offset - now, 0);
  }

  /** Asks for the time, at most once a second. A wrong offset could make all requests expire. */
  check(): void {
    if (performance.now() < this.#checkedAt + CHECK_EVERY_MS) return;
    this.#checkedAt = performance.now();
    this.ping();
  }
}
