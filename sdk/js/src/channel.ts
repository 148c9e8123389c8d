// Attaches a consumer or subscription, and attaches it again after each interruption, unless the
// server has refused it for good.
import { Writer, encodeFrame } from "./codec.js";
import { Code, RailgunError, errorOf } from "./errors.js";
import type { Cancel, Frame } from "./generated/wire.js";
import type { Link } from "./link.js";
import { Source } from "./source.js";

export abstract class Channel<T> extends Source<T> {
  /** @internal The connection, while the channel is attached. */
  protected link: Link | undefined;
  /** @internal 0 unless it is attached or attaching. */
  protected number = 0;
  /** @internal */
  protected wasAttached = false;
  /** @internal It grants credit as messages leave its queue. */
  protected grantsCredit = true;
  /** @internal It attaches again although its loops have ended. */
  protected outlastsEnd = false;
  #attaching: Link | undefined;
  #failures = 0;
  #isPausing = false;
  #refusal: RailgunError | undefined;
  #opening: { deadline: number; resolve(): void; reject(error: unknown): void } | undefined;
  #usedMessages = 0;
  #usedBytes = 0;

  /** @internal The credit. */
  protected abstract readonly prefetch: { messages: number; bytes: number };
  /** @internal */
  protected abstract request(): Frame;
  /** @internal May throw, to refuse the answer. */
  protected abstract attached(answer: Frame, link: Link): void;
  /** @internal */
  protected abstract received(frame: Frame, size: number): void;
  /** @internal It was attached until now. */
  protected abstract detached(error: RailgunError, cancel?: Cancel): void;

  /** @internal */
  open(): Promise<void> {
    return new Promise((resolve, reject) => {
      encodeFrame(new Writer(), this.request(), 1 << 16); // checks the options
      const deadline = this.session.clock.deadline(this.session.timeoutMs);
      this.#opening = { deadline, resolve, reject };
      this.session.clock.wake();
      this.pump();
    });
  }

  /** @internal */
  override isBusy(): boolean {
    return super.isBusy() || this.#opening !== undefined;
  }

  /** @internal */
  protected override finish(end: { error?: unknown }): void {
    super.finish(end);
    this.#opening?.reject(end.error ?? new RailgunError(Code.CLOSED, "the client is closed"));
    this.#opening = undefined;
    if (this.#attaching && !this.outlastsEnd) {
      this.#attaching.send({ channel: this.number, cancel: {} });
      this.#detach(new RailgunError(Code.CLOSED));
    }
  }

  /** @internal */
  pump(): void {
    const { link, clock, channels } = this.session;
    if (this.#opening && clock.now >= this.#opening.deadline) {
      const late = link ? new RailgunError(Code.TIMEOUT) : this.session.notSent();
      this.finish({ error: this.#refusal ?? late });
    }
    if (!link || this.number !== 0 || (this.end && !this.outlastsEnd) || this.#isPausing) return;
    const channel = this.number = ++this.session.lastChannel;
    this.#attaching = link;
    this.#usedMessages = this.#usedBytes = 0;
    channels.set(channel, (frame, size) => {
      clock.later(this.#pumpAfterInput);
      const end = frame.error ?? frame.cancel;
      if (!end) return this.received(frame, size);
      this.#refused(errorOf({ code: end.code || Code.CLOSED, detail: end.detail }), frame.cancel);
    });
    link.ask({ channel, ...this.request() }, clock.deadline(this.session.timeoutMs), (answer) => {
      if (this.number !== channel) return;
      clock.later(this.#pumpAfterInput);
      try {
        if (answer instanceof RailgunError) throw answer;
        this.attached(answer, link);
      } catch (error) {
        // The server may have attached it, or may still do so.
        if (error !== answer || (error as RailgunError).outcomeUnknown) {
          link.send({ channel, cancel: {} });
        }
        return this.#refused(error as RailgunError);
      }
      this.link = link;
      this.wasAttached = true;
      this.#failures = 0;
      this.#opening?.resolve();
      this.#opening = this.#attaching = undefined;
      this.use(0, 0);
    });
  }

  readonly #pumpAfterInput = (): void => this.pump();

  #detach(error: RailgunError, cancel?: Cancel): void {
    const wasUp = this.link !== undefined;
    this.link?.expectSilence(this, 0);
    this.session.channels.delete(this.number);
    this.number = 0;
    this.link = this.#attaching = undefined;
    if (wasUp) this.detached(error, cancel);
  }

  #refused(error: RailgunError, cancel?: Cancel): void {
    this.#detach(error, cancel);
    // STALE_DELIVERY: a keyed group has taken messages back.
    if (error.code !== Code.CLOSED
      && (error.temporary || error.outcomeUnknown || error.code === Code.STALE_DELIVERY)) {
      this.#refusal = error;
      this.#isPausing = true;
      void this.session.clock.backOff(this.#failures++, 2000).then(() => {
        this.#isPausing = false;
        this.pump();
      });
    } else {
      this.outlastsEnd = false;
      this.finish({ error });
    }
  }

  /** @internal */
  lost(error: RailgunError): void {
    this.#detach(error);
    this.#failures = 0;
  }

  /** @internal Messages have left the queue. Grants their credit again when half is used. */
  protected use(messages: number, bytes: number): void {
    this.#usedMessages += messages;
    this.#usedBytes += bytes;
    const { link, prefetch } = this;
    if (this.#usedMessages * 2 < prefetch.messages && this.#usedBytes * 2 < prefetch.bytes) return;
    if (!link || this.end || !this.grantsCredit) return;
    const credit = { messages: this.#usedMessages, bytes: this.#usedBytes };
    link.send({ channel: this.number, credit });
    this.#usedMessages = this.#usedBytes = 0;
  }

  /** @internal Forgets the channel without telling the server. The caller must end it there. */
  protected letGo(): void {
    this.#detach(new RailgunError(Code.GOING_AWAY));
  }

  /** @internal Resolves when the channel is closed. */
  protected cancel(cancel: Cancel, waitMs = 0): Promise<void> {
    const { link, number: channel, session } = this;
    return new Promise((resolve) => {
      if (!link) return resolve();
      link.ask({ channel, cancel }, session.clock.deadline(session.timeoutMs + waitMs), () => {
        if (this.number === channel) this.#detach(new RailgunError(Code.GOING_AWAY), cancel);
        resolve();
      });
    });
  }
}
