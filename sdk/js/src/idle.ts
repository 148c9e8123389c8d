// Tells a drain whether the program still works, or only waits for the end. A handler or loop body
// that awaits the drain itself must never count as working: the two would wait for each other.
import type { Message } from "./message.js";

const JOB = "railgunJob";
/** Promise.all or the like. What comes after it also awaits other work. */
const FORK = "fork";

/**
 * The functions that await the caller, the nearest first. Call it after an `await`. Only V8 (as in
 * Node.js and Chromium) can tell; elsewhere the list is empty.
 */
export function awaiters(): string[] {
  const swap = (name: string, value: unknown) => {
    const before: unknown = Reflect.get(Error, name);
    Reflect.set(Error, name, value);
    return () => Reflect.set(Error, name, before);
  };
  const undo = [
    swap("prepareStackTrace", (_: Error, sites: unknown) => sites), swap("stackTraceLimit", 64),
  ];
  const sites: unknown = new Error().stack;
  for (const each of undo) each();
  if (!Array.isArray(sites)) return [];
  return (sites as NodeJS.CallSite[]).filter((site) => site.isAsync?.()).map((site) => {
    if (site.getPromiseIndex?.() != null) return FORK;
    if (site.getFunctionName()?.startsWith(JOB)) return site.getFunctionName()!;
    return [site.getFileName(), site.getEnclosingLineNumber?.(), site.getEnclosingColumnNumber?.()]
      .join(":");
  });
}

let consumers = 0;

export class Activity {
  /** The name that the jobs of this consumer have in stack traces. */
  readonly jobName = `${JOB}${++consumers}`;
  /** What the program took last, without a handler. It has not asked for more since. */
  current: Message | undefined;
  /** The messages go to a `for await` loop. */
  isLoop = false;
  /** Who awaits each open call of `drain`. */
  readonly drains = new Map<object, string[]>();
  /** The functions that awaited the first message. */
  #takers: string[] | undefined;

  /** The program must get the result in place of `taking`. */
  watch<T>(taking: Promise<T>): Promise<T> {
    return this.#takers ? taking : this.#findTakers(taking);
  }

  async #findTakers<T>(taking: Promise<T>): Promise<T> {
    const taken = await taking;
    const all = awaiters();
    this.#takers = this.isLoop && all.includes(FORK) ? all.slice(0, all.indexOf(FORK))
      : all.filter((it) => it !== FORK);
    return taken;
  }

  /** How many jobs only await a drain. They cannot settle their messages before it ends. */
  get waitingJobs(): number {
    return [...this.drains.values()]
      .filter((it) => it.find((name) => name === FORK || name === this.jobName) === this.jobName)
      .length;
  }

  isWorking(handlers: number): boolean {
    const drains = [...this.drains.values()], takers = this.#takers ?? [];
    if (handlers > drains.filter((it) => it.includes(this.jobName)).length) return true;
    const isInBody = this.isLoop ? this.current !== undefined : this.current?.state === "held";
    return isInBody && takers.length > 0 && !drains.flat().some((it) => takers.includes(it));
  }
}
