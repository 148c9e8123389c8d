// The time and the timers of one client. Only the ticker keeps a Node.js process alive, and only
// while the client has work.

export const TICK_MS = 100;
const SLICE_MS = 5;

type Timer = ReturnType<typeof setTimeout>;

export class Clock {
  /**
   * Milliseconds, for deadlines. It almost stands still while the program blocks the event loop:
   * answers that wait in the socket meanwhile are not late.
   */
  now = 0;
  #real = performance.now();
  #sliceBegan = 0;
  readonly #soon: (task: () => void) => void;
  readonly #ticker: Timer;
  readonly #sleepers = new Map<Timer, () => void>();
  readonly #tasks = new Set<() => void>();
  #stopped = false;

  /** `tick` returns whether there is work for which the process must stay. */
  constructor(soon: (task: () => void) => void, tick: () => boolean) {
    this.#soon = soon;
    this.#ticker = setInterval(() => {
      const real = performance.now();
      this.now += Math.min(real - this.#real, 3 * TICK_MS);
      this.#real = real;
      if (!tick() && this.#tasks.size === 0) this.#ticker.unref?.();
    }, TICK_MS);
  }

  deadline(ms: number): number {
    return this.now + ms + TICK_MS;
  }

  /** Call this when work begins. */
  wake(): void {
    this.#ticker.ref?.();
  }

  /** Runs the task once, when the program has finished what it is doing now. */
  later(task: () => void): void {
    if (this.#tasks.size === 0) {
      this.wake();
      this.#soon(this.#runTasks);
    }
    this.#tasks.add(task);
  }

  readonly #runTasks = (): void => {
    for (const task of this.#tasks) { // also those that are added meanwhile
      this.#tasks.delete(task);
      task();
    }
  };

  /**
   * A loop that only awaits what is ready never lets the event loop run, so nothing is sent or
   * received. Such loops await this: every few milliseconds it is a promise.
   */
  breath(): Promise<void> | undefined {
    this.beginSlice();
    if (performance.now() - this.#sliceBegan <= SLICE_MS) return undefined;
    // Twice, because the first may come before timers, sockets and signals have had their turn.
    return new Promise((resolve) => this.#soon(() => this.#soon(resolve)));
  }

  /** From now on, the program's time counts for `breath`. */
  beginSlice(): void {
    if (this.#sliceBegan !== 0) return;
    this.#sliceBegan = performance.now();
    this.later(this.#endSlice);
  }

  readonly #endSlice = (): void => {
    this.#sliceBegan = 0;
  };

  /** Waits before try number `attempt` + 1. */
  backOff(attempt: number, maxMs: number): Promise<void> {
    return this.sleep(Math.min(20 * 2 ** attempt, maxMs) * (0.5 + Math.random() / 2));
  }

  /** Does not keep the process alive. Ends early when the clock is stopped. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.#stopped) return resolve();
      const timer = setTimeout(() => {
        this.#sleepers.delete(timer);
        resolve();
      }, ms);
      timer.unref?.();
      this.#sleepers.set(timer, resolve);
    });
  }

  stop(): void {
    this.#stopped = true;
    clearInterval(this.#ticker);
    for (const [timer, resolve] of this.#sleepers) {
      clearTimeout(timer);
      resolve();
    }
    this.#sleepers.clear();
  }
}
