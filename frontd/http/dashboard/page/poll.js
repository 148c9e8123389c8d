// Keeps a part of a view up to date, and says so when it is not.
import { Refusal } from "./api.js";
import { h, textOf } from "./dom.js";
import { clock } from "./format.js";

const PERIOD_MS = 2000;
const LATE_MS = 4000;

/**
 * Call `load` again and again while the tab is visible. `report` gets "" after a success, and
 * otherwise what is wrong. A slow `load` is called less often. A denied one is not called again,
 * because each denial is written to the audit log.
 * @param {AbortSignal} signal @param {() => Promise<void>} load
 * @param {(problem: string) => void} report
 */
export async function poll(signal, load, report) {
  let wake = () => {};
  let hasFailed = false;
  let isOutdated = false; // something was changed after the last load began
  addEventListener("refresh", () => {
    isOutdated = true;
    wake();
  }, { signal });
  document.addEventListener("visibilitychange", () => wake(), { signal });
  while (!signal.aborted) {
    isOutdated = false;
    const began = performance.now();
    const late = setTimeout(() => hasFailed || report("The answer is late"), LATE_MS);
    let pause = PERIOD_MS;
    try {
      await load();
      hasFailed = false;
      report("");
      pause = Math.min(10000, Math.max(pause, 3 * (performance.now() - began)));
    } catch (error) {
      hasFailed = true;
      report(textOf(error));
      if (error instanceof Refusal && error.status === 403) return;
    } finally {
      clearTimeout(late);
    }
    if (isOutdated) continue;
    do {
      await new Promise((done) => {
        wake = () => done(undefined);
        setTimeout(done, pause);
      });
    } while (document.hidden && !signal.aborted);
  }
}

/**
 * A frame around `content`. While there is a problem, it names it, and the content is pale.
 * @param {import("./dom.js").Child[]} content
 */
export function frame(...content) {
  const notice = h("p", { class: "notice", role: "status" });
  const element = h("div", { class: "frame loading" }, notice,
    h("div", { class: "content" }, ...content));
  /** @param {string} problem @param {number} loadedAt 0: never */
  const report = (problem, loadedAt) => {
    const age = loadedAt ? ` This is the state of ${clock(loadedAt)}.` : "";
    const text = problem && `${problem}.${age}`;
    if (notice.textContent !== text) notice.textContent = text;
    element.className = `frame ${!problem ? "" : loadedAt ? "stale" : "failed"}`;
  };
  return { element, report };
}

/**
 * A frame whose content `load` keeps up to date.
 * @param {AbortSignal} signal @param {() => Promise<void>} load
 * @param {import("./dom.js").Child[]} content
 */
export function live(signal, load, ...content) {
  const { element, report } = frame(...content);
  let loadedAt = 0;
  poll(signal, load, (problem) => {
    if (!problem) loadedAt = Date.now();
    report(problem, loadedAt);
  });
  return element;
}
