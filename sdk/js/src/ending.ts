// Finds out why a Node.js program closes. Must never change how the process reacts to an event: so
// it listens only while the program does, and is gone when the program's listeners are called.
import type { EventEmitter } from "node:events";
import type { Ending } from "./link.js";

const EVENTS = new Map<unknown, Ending>([
  ["uncaughtException", "error"], ["unhandledRejection", "error"], ["SIGTERM", "stop"],
  ["SIGINT", "stop"], ["SIGHUP", "stop"], ["SIGQUIT", "stop"], ["SIGUSR2", "stop"],
  ["SIGBREAK", "stop"],
]);
/** A program may go on after an event. Then that is no longer the reason after this time. */
const LASTS_MS = { error: 10000, stop: 600000 };
/** Marks the listeners of all copies of this library. */
const OURS = Symbol.for("railgun.ending");

const emitter: EventEmitter = process;
const listeners = new Map<string, () => void>();
const until = { error: 0, stop: 0 };
let isWatching = false;

function follow(event: string, isWanted = emitter.listeners(event).some((it) => !(OURS in it))) {
  const reason = EVENTS.get(event)!;
  const known = listeners.get(event);
  if (known && !isWanted) {
    listeners.delete(event);
    emitter.removeListener(event, known);
  } else if (!known && isWanted) {
    const listener = Object.assign(() => {
      until[reason] = performance.now() + LASTS_MS[reason];
      follow(event, false);
      setImmediate(() => follow(event)).unref();
    }, { [OURS]: true });
    listeners.set(event, listener);
    emitter.prependListener(event, listener);
  }
}

function watch(): void {
  isWatching = true;
  for (const event of EVENTS.keys()) follow(event as string);
  emitter.on("newListener", (event: string, listener: object) => {
    if (EVENTS.has(event) && !(OURS in listener)) follow(event, true);
  }).on("removeListener", (event: string, listener: object) => {
    if (listeners.get(event) === listener) listeners.delete(event);
    else if (listeners.has(event)) follow(event);
  });
}

/** The first call begins to watch. */
export function ending(): Ending | undefined {
  if (!isWatching) watch();
  if (performance.now() < until.stop) return "stop";
  return performance.now() < until.error ? "error" : undefined;
}
