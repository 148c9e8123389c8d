// Load shedding: decides which requests of a subscription are not worth beginning. An overloaded
// responder that began the oldest requests would finish each of them just too late.

/** A request needs this multiple of the usual time, because handlers vary. */
const MARGIN = 4;
/** The weight of the newest sample in the moving average. */
const WEIGHT = 1 / 8;

export class Shedder {
  /** The usual time from taking a request to replying. */
  #usualMs: number | undefined;

  readonly replied = (afterMs: number): void => {
    this.#usualMs ??= afterMs;
    this.#usualMs += (afterMs - this.#usualMs) * WEIGHT;
  };

  /** Should a request give way to the messages that wait behind it? */
  isTooLate(leftMs: number, timeoutMs = 0): boolean {
    return leftMs < Math.min(MARGIN * (this.#usualMs ?? 0), timeoutMs / 2);
  }
}
