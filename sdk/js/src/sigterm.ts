// Lets the workers of a Node.js process finish their jobs on SIGTERM. Must never act for a program
// that handles the signal itself, or keep one alive that the signal would have ended.

/** After the jobs, the program has so long to end by itself. */
const CLEAN_UP_MS = 5000;
/** Signals within this time count as one: npm passes on what the whole group has got. */
const TOGETHER_MS = 500;
/** A process may have several copies of this library. All use the first one's listener. */
const SHARED = Symbol.for("railgun.sigterm");

const drains = new Set<() => Promise<unknown>>();
let drained: Promise<unknown> | undefined;

function ignoreRepeat(): void {
  // without a listener, the signal would end the process
}

function end(): never {
  process.removeListener("SIGTERM", ignoreRepeat);
  process.kill(process.pid, "SIGTERM");
  process.exit(143); // the first process of a container ignores the signal
}

/** It is called first, and only once: so it sees all other listeners, and they never see it. */
function listener(): void {
  const isAlone = process.listenerCount("SIGTERM") === 1;
  if (isAlone) process.on("SIGTERM", ignoreRepeat);
  process.removeListener("SIGTERM", listener);
  if (!isAlone) return;
  setTimeout(() => process.removeListener("SIGTERM", ignoreRepeat), TOGETHER_MS).unref();
  drained = Promise.allSettled([...drains].map((drain) => drain()))
    .then(() => setTimeout(end, CLEAN_UP_MS).unref());
}

async function guard(work: () => Promise<void>, drain: () => Promise<unknown>): Promise<void> {
  if (drained) return Promise.allSettled([drained, drain()]).then(end); // a loop around `run`
  if (drains.add(drain).size === 1) process.prependListener("SIGTERM", listener);
  try {
    await work();
  } finally {
    drains.delete(drain);
    if (drains.size === 0) process.removeListener("SIGTERM", listener);
    await Promise.resolve(drained); // the program may go on to close what other workers need
  }
}

/** Does the work. On SIGTERM, `drain` must end it, and resolve when its jobs are done. */
export const drainOnSigterm: typeof guard = (work, drain) =>
  ((process as { [SHARED]?: typeof guard })[SHARED] ??= guard)(work, drain);
