// Drains a node before a stop, and lets it lead again. The cluster decides whether it may.
import { post, Refusal } from "./api.js";
import { status } from "./cluster.js";
import { ask, plan, tell } from "./dialog.js";
import { h, note } from "./dom.js";
import * as format from "./format.js";

const AGAIN_MS = 500;
const PHRASE_MAJORITY_NEEDED = "would have no majority, because"; // as in common/base/causes.h

/**
 * How many streams a node leads, as in `adminctl cluster status`. A stream with one replica does
 * not count on a drained node, because no other node can take it over.
 * @param {ClusterNode} node
 */
export function leadsOf({ node, drained, state }) {
  if (status.problem) return undefined;
  const { streams = 0, alone = 0 } = status.value?.leads?.find((one) => one.node === node) ?? {};
  return streams + (state === "up" && !drained ? alone : 0);
}

/**
 * Ask again while the cluster says that replicas are still catching up.
 * @param {number} node @param {boolean} force @param {HTMLElement} progress
 * @param {AbortSignal} closed @returns {Promise<Drained>}
 */
async function drainWhenReady(node, force, progress, closed) {
  for (;;) {
    /** @type {Drained} */
    const answer = await post(["nodes", String(node), "drain"], { force: String(force) });
    progress.textContent = answer.waiting ? `Waiting: ${answer.waiting}` : "";
    if (!answer.waiting) return answer;
    await new Promise((done) => setTimeout(done, AGAIN_MS));
    closed.throwIfAborted();
  }
}

/** @param {ClusterNode} node */
export function drain({ node }) {
  const progress = h("p", { class: "notice", role: "status" });
  const force = h("input", { type: "checkbox", name: "force" });
  const offer = h("label", { hidden: true }, force,
    " Drain it anyway. Streams or the catalogue then have no majority when it stops.");
  const effects = plan("Other nodes take over the streams that it leads.",
    "It leads nothing until it is undrained, also after a restart. It keeps its replicas.");
  ask(`Drain node ${node}?`, "Drain", [effects, progress, offer], async (closed) => {
    const { needed_by = [], needed_by_count = 0 } =
      await drainWhenReady(node, force.checked, progress, closed).catch((error) => {
        const isNeeded = error instanceof Refusal && error.detail.includes(PHRASE_MAJORITY_NEEDED);
        if (!isNeeded) throw error;
        offer.hidden = false;
        throw new Error(`Refused: ${error.detail}. First start or undrain the other node`);
      });
    if (needed_by_count > 0) {
      await tell(`Node ${node} is still needed`, note(`While it is stopped, too few replicas of ` +
        `${format.plural(needed_by_count, "stream")} are up, so nobody can use:`),
      plan(...needed_by, needed_by_count > needed_by.length && "…"));
    }
    return `Node ${node} is drained. Stop it when it leads no stream, and not the catalogue.`;
  });
}

/** @param {ClusterNode} node */
export function undrain({ node, removing }) {
  ask(`Undrain node ${node}?`, "Undrain", [plan(
    "It leads its share of the streams again when it has been up for half a minute.",
    removing && "Its removal is cancelled.")], async () => {
    await post(["nodes", String(node), "undrain"]);
    return `Node ${node} may lead again.`;
  });
}
