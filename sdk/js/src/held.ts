// The messages that a program has taken and not settled, in the order of taking. With a Map for
// this, consuming takes much longer.
import type { Message } from "./message.js";

const SETTLED_MAX = 64;
const isOpen = ({ state }: Message) => state === "held" || state === "committing";

export class Held {
  size = 0;
  /** It also has some settled messages, but none at `head`. */
  #entries: { message: Message; takenAt: number }[] = [];
  #head = 0;

  get first(): Message | undefined {
    return this.#entries[this.#head]?.message;
  }

  /** Those that were taken at this time, or before. */
  list(until = Infinity): Message[] {
    const messages = [];
    for (const { message, takenAt } of this.#entries) {
      if (takenAt > until) break;
      if (isOpen(message)) messages.push(message);
    }
    return messages;
  }

  /** It may have been settled before. */
  add(message: Message, takenAt: number): void {
    if (!isOpen(message)) this.#dropSettled();
    message.state = "held";
    this.#entries.push({ message, takenAt });
    this.size++;
  }

  settle(message: Message, state: "acked" | "nacked" | "lost"): void {
    const entries = this.#entries;
    if (isOpen(message)) this.size--;
    message.state = state;
    while (this.#head < entries.length && !isOpen(entries[this.#head].message)) this.#head++;
    if (this.size === 0 || entries.length > 2 * this.size + SETTLED_MAX) this.#dropSettled();
  }

  #dropSettled(): void {
    if (this.size > 0) this.#entries = this.#entries.filter(({ message }) => isOpen(message));
    else while (this.#entries.length > 0) this.#entries.pop(); // it keeps its memory
    this.#head = 0;
  }
}
