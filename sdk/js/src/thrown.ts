// Notices the exceptions of a Node.js process. The language does not tell an iterator whether its
// loop is left by `break` or by an exception, but V8's inspector reports each exception. That slows
// the process down, so use it only for a message that was given back again and again.
import type { Session } from "node:inspector";

const watchers = new Set<{ text?: string }>();
let session: Session | undefined;

function note(thrown: { description?: string; value?: unknown } = {}): void {
  const text = (thrown.description ?? String(thrown.value)).split("\n")[0];
  for (const watcher of watchers) {
    // An exception from an earlier turn of the event loop was caught, and the program went on.
    if (watcher.text === undefined) setImmediate(() => delete watcher.text);
    watcher.text = text;
  }
}

function connect(opened: Session): Session {
  opened.connect();
  opened.on("Debugger.paused", ({ params: { reason, data } }) => {
    if (reason === "exception" || reason === "promiseRejection") note(data);
    opened.post("Debugger.resume");
  });
  opened.post("Debugger.enable");
  opened.post("Debugger.setPauseOnExceptions", { state: "all" });
  return opened;
}

/**
 * Resolves to the function that ends the watch. That function returns the text of the last
 * exception in this turn of the event loop, if there was one.
 */
export async function watchExceptions(): Promise<() => string | undefined> {
  try {
    const inspector = await import("node:inspector");
    if (inspector.url()) return () => undefined; // it would skip the breakpoints of a person
    session ??= connect(new inspector.Session());
  } catch {
    return () => undefined; // this build or its permissions have no inspector
  }
  const watcher: { text?: string } = {};
  watchers.add(watcher);
  return () => {
    if (watchers.delete(watcher) && watchers.size === 0) {
      session?.disconnect();
      session = undefined;
    }
    return watcher.text;
  };
}
