// Runs the handler of one call of `Consumer.run`. Owns its places: must never take a message
// without a free one, or let a handler that has taken too long keep one.
import { TICK_MS } from "./clock.js";
import { ignore, reasonOf } from "./errors.js";
import type { Message } from "./message.js";

interface Owner {
  jobName: string;
  next(): Promise<Message | undefined>;
  /** Another place is free while `next` is under way. */
  freed(): void;
  overdue(message: Message): void;
  report(error: unknown): void;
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

export class Jobs {
  running = 0;
  #isAbandoned = false;
  #wake: (() => void) | undefined;

  constructor(
    private readonly owner: Owner, private readonly handler: (message: Message) => unknown,
    private readonly places: number, private readonly limitMs: number,
  ) {
    Object.defineProperty(this.#job, "name", { value: owner.jobName }); // see idle.ts
  }

  get free(): number {
    return this.places - this.running;
  }

  /** Ends when there are no more messages, and all places are free. */
  async run(): Promise<void> {
    try {
      for (let message; !this.#isAbandoned && (message = await this.owner.next());) {
        if (message.state === "held") void this.#job(message);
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
    else this.owner.freed();
    this.#wake = undefined;
  }

  readonly #job = async (message: Message): Promise<void> => {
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
      message.ack();
    } catch (error) {
      message.nack({ reason: reasonOf(error) });
      if (!message.isAbortedWith(error)) owner.report(error);
    }
    stopTimer();
    if (!isLate) this.#freePlace();
  };
}
