// Purges streams, and deletes streams, groups and pushes. The user first sees what would be lost:
// the node makes that plan, as it does for adminctl.
import { go } from "./address.js";
import { get, post, request, send } from "./api.js";
import { ask, askByName, plan, warnings } from "./dialog.js";
import { field, h, select } from "./dom.js";
import * as format from "./format.js";
import { preview, reach } from "./partitions.js";
import { nameOf, only, subjectOf } from "./scope.js";

/**
 * The offset at which the newest records begin.
 * @param {Scope} scope @param {Stream} info @param {number} count
 */
async function startOfLast({ path }, { next_offset, removed }, count) {
  if (!removed || count === 0) return next_offset - count;
  const { headers } = await request([...path, "records"], { from: -count, limit: "0" });
  return Number(headers.get("Railgun-Next-Offset"));
}

/**
 * One stream is purged up to an offset, so that records which arrive after the plan stay.
 * @param {Scope} scope @param {number} keep @param {number} [before]
 */
async function planPurge(scope, keep, before) {
  /** @type {Stream} */
  const info = await get(scope.path);
  const query = { stream_id: info.stream_id, ...scope.isWhole
    ? { keep: String(keep), all_partitions: "true" }
    : { before: Math.max(1, Math.min(before ?? await startOfLast(scope, info, keep),
      info.next_offset)) } };
  const path = [...scope.path, "purge"];
  const { records, effects } = await preview("POST", path, query);
  if (records === 0) throw new Error("No record would be removed");
  const content = [...warnings(reach(scope)), plan(...effects)];
  return askByName(`Purge ${nameOf(scope)}?`, "Purge", nameOf(scope), content, async () => {
    const { purged = 0 } = await post(path, query);
    return `${format.plural(purged, "record")} removed.`;
  });
}

/** @param {Scope} scope */
export function purge(scope) {
  /** @type {[string, string][]} */
  const some = scope.isWhole ? [["keep", "All but the newest of each partition"]]
    : [["keep", "All but the newest"], ["before", "Those before an offset"]];
  const which = select([["all", "All records"], ...some], "all");
  const number = h("input", { type: "number", min: 1, required: true });
  const numberField = field("", number);
  const choose = () => {
    numberField.hidden = number.disabled = which.value === "all";
    numberField.children[0].textContent = which.value === "keep" ? "Records to keep" : "Offset";
  };
  which.onchange = choose;
  choose();
  const content = [...warnings(reach(scope)), field("Remove", which), numberField];
  ask(`Purge ${nameOf(scope)}`, "Show the plan", content, () =>
    planPurge(scope, which.value === "keep" ? number.valueAsNumber : 0,
      which.value === "before" ? number.valueAsNumber : undefined));
}

/** @param {Scope} scope */
export async function deleteStream(scope) {
  const { path, isWhole, item: { stream_id, copy_of, amqp } } = scope;
  const [kind, name] = [isWhole ? "topic" : amqp?.type ? "queue" : "stream", nameOf(scope)];
  const query = { stream_id, all_partitions: String(isWhole) };
  const { effects, partitions } = await preview("DELETE", path, query);
  const content = [...warnings(reach(scope)), plan(...effects)];
  askByName(`Delete the ${kind} ${name}?`, "Delete", name, content, async () => {
    if ((await preview("DELETE", path, query)).partitions !== partitions) {
      throw new Error("The topic has other partitions now. Begin again");
    }
    if (copy_of && (await get(path)).spec.copy_of !== copy_of) {
      throw new Error("It was promoted since. Begin again");
    }
    await send("DELETE", path, query);
    go(["streams"]);
    return `The ${kind} is deleted.`;
  });
}

/** @param {Scope} scope of a group or push @param {Group} info */
export async function deleteGroup(scope, info) {
  const { names, path, isWhole, partition } = scope;
  const query = { all_partitions: String(isWhole) };
  const { effects, needs_allow_data_loss } = await preview("DELETE", path, query);
  const isQueue = Boolean(info.spec?.queue);
  const kind = isQueue ? "queue" : info.push_state ? "push" : "group";
  const name = subjectOf(scope);
  const content = [...warnings(reach(scope)), plan(...effects)];
  askByName(`Delete the ${kind} ${name}?`, "Delete", name, content, async () => {
    await send("DELETE", path, { ...query, allow_data_loss: String(needs_allow_data_loss) });
    go(names.slice(0, isQueue ? 1 : 2), only(partition));
    return `The ${kind} is deleted.`;
  });
}
