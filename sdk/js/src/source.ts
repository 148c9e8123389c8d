/// <reference lib="esnext.disposable" preserve="true" />
// What readers, consumers and subscriptions share: a queue from which the program takes items.
import { checkOptions, ignore, onAbort, usage } from "./errors.js";
import type { Abortable, Session } from "./session.js";

export interface NextOptions extends Abortable {
  /** Default: no limit. */
  timeoutMs?: number;
}

/** Await it to get the object, or use it in `for await` at once. */
export type Opening<T extends AsyncIterable<unknown>> = Promise<T>
  & (T extends AsyncIterable<infer Item> ? AsyncIterable<Item> : never);

export function opening<T extends AsyncIterable<unknown>>(open: () => Promise<T>): Opening<T> {
  const opened = (async () => open())();
  return Object.assign(opened, {
    [Symbol.asyncIterator](): AsyncIterator<unknown> {
      let inner: AsyncIterator<unknown> | undefined;
      const get = async () => inner ??= (await opened)[Symbol.asyncIterator]();
      return {
        next: () => inner ? inner.next() : get().then((iterator) => iterator.next()),
        return: async () => (await get()).return!(),
      };
    },
  }) as unknown as Opening<T>;
}

export abstract class Source<T> implements AsyncIterable<T>, AsyncDisposable {
  /** @internal */
  protected readonly session: Session;
  /** @internal Set when nothing more comes. `next` then throws the error, if there is one. */
  protected end: { error?: unknown } | undefined;
  /** @internal The items before `head` are taken. */
  protected queue: T[] = [];
  #head = 0;
  readonly #waiters = new Set<() => void>();
  #closing: Promise<void> | undefined;
  #stopListening = ignore;

  /** @internal */
  constructor(session: Session) {
    this.session = session;
  }

  /** @internal The next item, if one may be taken now. */
  protected abstract poll(): T | Promise<T> | undefined;
  /** @internal Tells the server. Never fails. */
  protected abstract release(): Promise<void>;

  /** @internal Opens it. From now on, the signal ends it. */
  async start(signal: AbortSignal | undefined, open: () => Promise<void>): Promise<this> {
    signal?.throwIfAborted();
    this.session.checkOpen();
    this.session.parts.add(this);
    this.#stopListening = onAbort(signal, () => this.abort(signal?.reason));
    try {
      await open();
      signal?.throwIfAborted();
      return this;
    } catch (error) {
      void this.close();
      throw error;
    }
  }

  /** @internal */
  protected abort(error: unknown): void {
    if (this.queued > 0) this.end = undefined; // these are dropped, so it is no normal end
    this.finish({ error });
    void this.close();
  }

  /** @internal The program has seen the end, so it need not close this object. */
  protected exhausted(): void {
    void this.close();
  }

  /** @internal */
  protected get queued(): number {
    return this.queue.length - this.#head;
  }

  /** @internal Items may be on their way, so `next` waits at least until then. */
  protected get expectsUntil(): number {
    return 0;
  }

  /** @internal */
  protected shift(): T | undefined {
    if (this.#head === this.queue.length) return undefined;
    const item = this.queue[this.#head];
    this.queue[this.#head++] = undefined as T;
    if (this.#head >= 1024 && this.#head * 2 >= this.queue.length) this.queue = this.takeAll();
    return item;
  }

  /** @internal */
  protected takeAll(): T[] {
    const rest = this.queue.slice(this.#head);
    this.queue = [];
    this.#head = 0;
    return rest;
  }

  /** @internal Lets those who wait look again. */
  protected changed(): void {
    for (const waiter of this.#waiters) waiter();
  }

  /** @internal */
  protected finish(end: { error?: unknown }): void {
    this.end ??= end;
    this.changed();
  }

  /** @internal */
  isBusy(): boolean {
    return this.#waiters.size > 0;
  }

  /** The next item; `undefined` at the end, or if none has come within `timeoutMs`. */
  async next(options?: NextOptions): Promise<T | undefined> {
    if (options != null) checkOptions(options, { timeoutMs: 1, signal: 1 });
    const { timeoutMs = Infinity, signal } = options ?? {};
    if (!(timeoutMs >= 0)) throw usage("timeoutMs must be a number, and not negative");
    const until = timeoutMs < Infinity ? performance.now() + timeoutMs : timeoutMs;
    const breath = this.session.clock.breath();
    if (breath) await breath;
    for (;;) {
      signal?.throwIfAborted();
      const item = this.poll();
      if (item !== undefined) {
        this.session.clock.beginSlice(); // also after a wait
        return item;
      }
      if (this.end) this.exhausted();
      if (this.end && "error" in this.end) throw this.end.error;
      const leftMs = Math.max(until, this.expectsUntil) - performance.now();
      if (this.end || leftMs <= 0) return undefined;
      await this.change(leftMs, signal);
    }
  }

  /** @internal Waits for `changed`. */
  protected change(waitMs: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        this.#waiters.delete(wake);
        clearTimeout(timer);
        stopListening();
        resolve();
      };
      const timer = waitMs < Infinity ? setTimeout(wake, Math.min(waitMs, 1e9)) : undefined;
      const stopListening = onAbort(signal, wake);
      this.#waiters.add(wake);
      this.session.clock.wake();
    });
  }

  /** Leaving the loop by `break`, `return` or an exception closes this object. */
  [Symbol.asyncIterator](): AsyncIterator<T, undefined> {
    const done = { done: true, value: undefined } as const;
    const result = (value: T | undefined) => value === undefined ? done : { value };
    const fail = (error: unknown) => this.close().then(() => Promise.reject(error));
    return {
      next: () => this.next().then(result, fail),
      return: () => this.close().then(() => done),
    };
  }

  /** Loops end. May be called more than once, and never fails. */
  close(): Promise<void> {
    return this.#closing ??= (async () => {
      this.#stopListening();
      this.finish({});
      await this.release();
      this.takeAll();
      this.session.parts.delete(this);
    })();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
