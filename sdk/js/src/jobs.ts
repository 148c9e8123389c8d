// Runs the handler of one call of `run`, for a consumer or a subscription. Owns its places: must
// never take a message without a free place, or let a handler that has taken too long keep a place.
import { TICK_MS } from "./clock.js";
import { checkHandler, checkOptions, ignore, positive } from "./errors.js";

export interface RunOptions {
  /** How many calls of the handler may be under way. Default: 1. */
  concurrency?: number;
  /**
   * A call that takes longer has failed: the message's `signal` aborts, and the next message gets
   * its place. Default: no limit.
   */
  timeoutMs?: number;
}

interface Owner<T> {
  /** The name of the jobs in stack traces: see idle.ts. */
  jobName?: string;
  next(): Promise<T | undefined>;
  /** Asked right before the handler, because other code may have run since `next`. */
  mayBegin(message: T): boolean;
  /** Another place is free while `next` is under way. */
  freed?(): void;
  /** These two are also called for a handler that ends after `overdue`. */
  succeeded(message: T): void;
  failed(message: T, error: unknown): void;
  overdue(message: T): void;
}

export const TOO_LONG = "the handler took too long";

/** Checks the arguments of `run`, and fills in the defaults. */
export function checkRun(handler: unknown, options: RunOptions): Required<RunOptions> {
  checkHandler(handler);
  checkOptions(options, { concurrency: 1, timeoutMs: 1 });
  return {
    concurrency: positive("concurrency", options.concurrency, 1),
    timeoutMs: positive("timeoutMs", options.timeoutMs, Infinity),
  };
}

/** Returns the function that stops the timer. */
function startTimer(limitMs: number, expired: () => void): () => void {
  const due = performance.now() + limitMs;
  let timer = setTimeout(() => {
    // If another job has blocked the event loop, this one could not end in time.
    const lateMs = performance.now() - due;
    if (lateMs > TICK_MS) timer = setTimeout(expired, Math.min(lateMs, limitMs));
    else expired();
  }, limitMs);
  return () => clearTimeout(timer);
}

export class Jobs<T> {
  running = 0;
  #isAbandoned = false;
  #wake: (() => void) | undefined;

  constructor(
    private readonly owner: Owner<T>, private readonly handler: (message: T) => unknown,
    private readonly places: number, private readonly limitMs: number,
  ) {
    if (owner.jobName) Object.defineProperty(this.#job, "name", { value: owner.jobName });
  }

  get free(): number {
    return this.places - this.running;
  }

  /** Ends when there are no more messages, and all places are free. */
  async run(): Promise<void> {
    try {
      for (let message; !this.#isAbandoned && (message = await this.owner.next());) {
        if (this.owner.mayBegin(message)) void this.#job(message);
        if (this.free === 0) await this.#change();
      }
    } finally {
      while (this.running > 0 && !this.#isAbandoned) await this.#change();
    }
  }

  /** `run` no longer waits for the handlers. */
  abandon(): void {
    this.#isAbandoned = true;
    this.#wake?.();
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#wake = resolve);
  }

  #freePlace(): void {
    this.running--;
    if (this.#wake) this.#wake();
    else this.owner.freed?.();
    this.#wake = undefined;
  }

  readonly #job = async (message: T): Promise<void> => {
    const { handler, limitMs, owner } = this;
    let isLate = false;
    const stopTimer = limitMs === Infinity ? ignore : startTimer(limitMs, () => {
      isLate = true;
      owner.overdue(message);
      this.#freePlace();
    });
    this.running++;
    try {
      const result = handler(message);
      if (result !== undefined) await (result as PromiseLike<unknown>);
      owner.succeeded(message);
    } catch (error) {
      owner.failed(message, error);
    }
    stopTimer();
    if (!isLate) this.#freePlace();
  };
}
