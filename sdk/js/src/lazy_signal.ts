// The `signal` of a message. The AbortSignal is created on first use, because it is costly and most
// handlers never ask for it.

export type AbortName = "TimeoutError" | "AbortError";

export class LazySignal {
  #controller: AbortController | undefined;
  #aborted: [text: string, name: AbortName] | undefined;

  get signal(): AbortSignal {
    if (!this.#controller) {
      this.#controller = new AbortController();
      if (this.#aborted) this.#controller.abort(new DOMException(...this.#aborted));
    }
    return this.#controller.signal;
  }

  /** The program's listeners are called later, and never within the library. */
  abort(name: AbortName, text: string): void {
    const why = this.#aborted ??= [text, name];
    if (this.#controller) queueMicrotask(() => this.#controller!.abort(new DOMException(...why)));
  }

  /** Has the signal caused this exception? */
  hasCaused(error: unknown): boolean {
    return this.#aborted !== undefined
      && [error, (error as Error | undefined)?.cause].includes(this.signal.reason);
  }
}
