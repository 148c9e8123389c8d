// Ends the channel of a consumer that was closed with messages in hand. JavaScript does not tell
// `close` whether an exception is on its way, so the consumer drains for a moment. The messages
// count as after a crash only if the process ends with a failure meanwhile.
import { ignore } from "./errors.js";
import type { Link, Platform } from "./link.js";

const VERDICT_MS = 1000;

const waiting = new Set<() => Promise<void>>();

/** Resolves when the server has ended the channel. Does not keep the process alive. */
export function farewell(
  onEnd: NonNullable<Platform["onEnd"]>, link: Link, channel: number,
): Promise<void> {
  // If the program blocks its event loop, the server ends the drain.
  link.send({ channel, cancel: { drain: true, drainMs: 5 * VERDICT_MS } });
  return new Promise((resolve) => {
    const leave = (countFailed = false) => new Promise<void>((left) => {
      waiting.delete(leave);
      stopListening();
      clearTimeout(verdict);
      const done = () => (clearTimeout(limit), left(), resolve());
      const limit = setTimeout(done, link.error ? 0 : VERDICT_MS);
      link.ask({ channel, cancel: { countFailed } }, Infinity, done);
      link.flush();
    });
    const stopListening = onEnd((hasFailed) => void leave(hasFailed));
    const verdict = setTimeout(() => void leave(), VERDICT_MS).unref();
    waiting.add(leave);
  });
}

/** The program goes on, so it has not failed: the messages of closed consumers go back now. */
export function endFarewells(): Promise<void> {
  return Promise.all([...waiting].map((leave) => leave())).then(ignore);
}
