// Tells the consumers of a Node.js process whether it ends in order. Must never keep alive a
// process that Ctrl-C would have ended, or act for a program that handles the signal itself.

/** 0, and what programs return after SIGHUP, SIGINT and SIGTERM. */
const ORDERLY_CODES = [0, 129, 130, 143];
/** A process may have several copies of this library. All use the first one's listeners. */
const SHARED = Symbol.for("railgun.ending");

const listeners = new Set<(hasFailed: boolean) => void>();

function onExit(code: number): void {
  for (const listener of listeners) listener(!ORDERLY_CODES.includes(Number(code)));
}

/** It is called first, and only once: so it sees all other listeners, and they never see it. */
function onSigint(): void {
  process.removeListener("SIGINT", onSigint);
  if (process.listenerCount("SIGINT") > 0) return;
  onExit(0);
  process.kill(process.pid, "SIGINT");
  process.exit(130); // the first process of a container ignores the signal
}

function listen(listener: (hasFailed: boolean) => void): () => void {
  if (listeners.add(listener).size === 1) process.on("exit", onExit);
  if (listeners.size === 1) process.prependListener("SIGINT", onSigint);
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return;
    process.removeListener("exit", onExit).removeListener("SIGINT", onSigint);
  };
}

/** `listener` cannot await anything. Returns the function that stops listening. */
export const onEnd: typeof listen = (listener) =>
  ((process as { [SHARED]?: typeof listen })[SHARED] ??= listen)(listener);
