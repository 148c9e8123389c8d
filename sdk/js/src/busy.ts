// Tells the server what a consumer's program is doing, so that the right message fails after a
// crash: see logd/group/suspects.h.
import type * as wire from "./generated/wire.js";
import { type Message, rangesOf } from "./message.js";

interface Owner {
  /** Each message goes to a handler of `run`, so the program never collects a batch. */
  hasHandlers(): boolean;
  /** Sends earlier acknowledgements first: the next message may wait for them. */
  send(extend: wire.Extend): void;
}

/** Those of all consumers of this process. */
const all = new Set<Busy>();

export class Busy {
  /** What the server knows. */
  #told = { busy: false, inHandler: false };
  /** Messages that must be announced. */
  #watched: WeakSet<Message> | undefined;
  /** There has been another consumer, which may just have failed and closed. */
  #isAmongOthers = false;

  constructor(private readonly owner: Owner) {}

  watch(message: Message): void {
    (this.#watched ??= new WeakSet()).add(message);
  }

  mustAnnounce(message: Message): boolean {
    return this.#watched?.has(message) ?? false;
  }

  /** Nothing is delivered while it is busy. If nothing is at work then, a standby takes over. */
  tell(busy: boolean, atWork?: Message): void {
    this.#told = { busy, inHandler: this.owner.hasHandlers() };
    const ranges = atWork && rangesOf([atWork]);
    this.owner.send({ ...this.#told, ranges, amongOthers: this.#isAmongOthers });
  }

  asks(): void {
    if (this.#told.busy || this.#told.inHandler !== this.owner.hasHandlers()) this.tell(false);
  }

  attached(): void {
    this.#told = { busy: false, inHandler: false };
  }

  /** Call it before the consumer attaches, because its first message may kill the process. */
  join(): void {
    const [oldest] = all.add(this); // only that one can have been alone
    if (oldest === this) return;
    if (!oldest.#isAmongOthers) oldest.owner.send({ amongOthers: true });
    oldest.#isAmongOthers = this.#isAmongOthers = true;
  }

  leave(): void {
    all.delete(this);
  }
}
