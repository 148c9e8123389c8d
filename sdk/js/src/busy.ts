// Tells the server what a consumer's program is doing, so that the right message fails after a
// crash: see logd/group/suspects.h.
import type * as wire from "./generated/wire.js";
import { type Message, rangesOf } from "./message.js";
import { Turn, type Worker } from "./turn.js";

interface Owner extends Omit<Worker, "displaced"> {
  /** Sends earlier acknowledgements first: the next message may wait for them. */
  send(extend: wire.Extend): void;
  written(): Promise<void> | undefined;
}

export class Busy {
  readonly turn: Turn;
  /** What the server knows. */
  #told = { busy: false, inHandler: false };
  /** Messages that must be announced, with their `isolateMs`. */
  #watched: WeakMap<Message, number> | undefined;

  constructor(private readonly owner: Owner) {
    this.turn = new Turn({ ...owner, displaced: () => {
      owner.send({ amongOthers: true });
      void owner.written();
    } });
  }

  watch(message: Message, isolateMs: number): void {
    (this.#watched ??= new WeakMap()).set(message, isolateMs);
  }

  allows(message: Message): boolean {
    return this.turn.allows(message, this.#watched?.get(message) ?? 0);
  }

  mustAnnounce(message: Message): boolean {
    return this.#watched?.has(message) ?? false;
  }

  /** Nothing is delivered while it is busy. If nothing is at work then, a standby takes over. */
  tell(busy: boolean, atWork?: Message): void {
    this.#told = { busy, inHandler: this.owner.hasHandlers() };
    const ranges = atWork && rangesOf([atWork]);
    this.owner.send({ ...this.#told, ranges, amongOthers: this.turn.isAmongOthers });
  }

  asks(): void {
    if (this.#told.busy || this.#told.inHandler !== this.owner.hasHandlers()) this.tell(false);
  }

  attached(): void {
    this.#told = { busy: false, inHandler: false };
    this.turn.join();
  }
}
