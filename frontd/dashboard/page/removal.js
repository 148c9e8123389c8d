// Purges streams, and deletes streams, groups and pushes. The user first sees what would be lost.
import { go } from "./address.js";
import { get, ignore, LISTED_MAX, post, request, send } from "./api.js";
import { ask, askByName, plan, warnings } from "./dialog.js";
import { field, h, select } from "./dom.js";
import * as format from "./format.js";
import { askEach, changeEach, describeEach, ifCompacted, reach } from "./partitions.js";
import { only, streamsOf } from "./scope.js";

const NAMED_MAX = 10; // groups in a plan

/** @param {string[]} sentences one for each group */
function firstOf(sentences) {
  const others = sentences.length - NAMED_MAX;
  return [...sentences.slice(0, NAMED_MAX), others > 0 && `And ${format.count(others)} more.`];
}

/** @template T @param {T[]} parts @param {(part: T) => number} value */
function total(parts, value) {
  return parts.reduce((sum, part) => sum + value(part), 0);
}

/** @param {Scope} scope @returns {Promise<GroupItem[]>} */
function groupsOf({ names, isWhole }) {
  return get(["streams", names[1], "groups"], { sums: String(isWhole), limit: LISTED_MAX });
}

/** @param {Scope} scope @returns {string} what the user must type */
function nameOf({ names, topic, isWhole }) {
  return topic && isWhole ? topic.name : names[1];
}

/**
 * The offset at which the newest records begin.
 * @param {Stream} info @param {number} count
 */
async function startOfLast({ name, next_offset, removed }, count) {
  if (!removed || count === 0) return next_offset - count;
  const { headers } = await request(["streams", name, "records"], { from: -count, limit: "0" });
  return Number(headers.get("Railgun-Next-Offset"));
}

/** @param {Scope} scope @param {(info: Stream) => Promise<number>} firstKept */
async function planPurge(scope, firstKept) {
  const [infos, groups] = await Promise.all([describeEach(scope), groupsOf(scope)]);
  const all = await askEach(infos, async (info) => {
    const before = Math.max(info.first_offset, Math.min(await firstKept(info), info.next_offset));
    const most = info.removed ? info.records : Infinity; // some of the offsets have no record
    return { ...info, before, count: Math.min(before - info.first_offset, most),
      kept: Math.min(info.next_offset - before, most) };
  });
  const parts = all.filter((part) => part.count > 0);
  if (parts.length === 0) throw new Error("No record would be removed");
  const upTo = all.some((part) => part.removed) ? "up to " : "";
  const [count, kept] = [total(all, (part) => part.count), total(all, (part) => part.kept)];
  const losses = groups.flatMap(({ group, lag }) => {
    const lost = Math.min(count, (lag ?? Infinity) - (upTo || scope.isWhole ? 0 : kept));
    return lost > 0 ? [`The group ${group} misses up to ${format.plural(lost, "record")}.`] : [];
  });
  const where = scope.isWhole ? `, from ${format.plural(parts.length, "partition")}`
    : `: offset ${format.offsets({ first: parts[0].first_offset, last: parts[0].before - 1 })}`;
  const content = [...warnings(reach(scope), await ifCompacted(scope)), plan(
    `This removes ${upTo}${format.plural(count, "record")} for good${where}.`,
    `It keeps ${upTo}${format.plural(kept, "record")}, and all that arrive from now on.`,
    scope.item.has_timers && "Its timers stay, and will publish new records.",
    ...firstOf(losses))];
  return askByName(`Purge ${nameOf(scope)}?`, "Purge", nameOf(scope), content, async () => {
    const answers = await changeEach(parts, ({ names, before, stream_id }) =>
      post([...names, "purge"], { before, stream_id }));
    return `${format.plural(total(answers, ({ purged = 0 }) => purged), "record")} removed.`;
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
    planPurge(scope, async (info) => which.value === "before" ? number.valueAsNumber
      : startOfLast(info, which.value === "keep" ? number.valueAsNumber : 0)));
}

/** @param {Scope} scope */
export async function deleteStream(scope) {
  const [parts, groups] = await Promise.all([describeEach(scope), groupsOf(scope)]);
  const [kind, name] = [scope.isWhole ? "topic" : "stream", nameOf(scope)];
  const grace = Math.min(...parts.map(({ spec }) => Number(spec.delete_grace_ms)));
  const effects = plan(
    `This deletes ${format.plural(total(parts, (part) => part.records), "record")} ` +
      `(${format.bytes(total(parts, (part) => part.bytes))}).`,
    scope.item.has_timers && "Its timers and schedules are deleted, too.",
    scope.lock === "copy" && "If the mirror still finds it at its source, it is copied anew.",
    `Publishers and consumers of the ${kind} get errors.`,
    ...firstOf(groups.map(({ group, lag, members, push_url }) =>
      `The ${push_url ? "push" : "group"} ${group} is deleted. Its lag: ${format.count(lag)}; ` +
      `members: ${format.count(members)}.`)),
    grace > 0 ? `For ${format.duration(grace)}, adminctl stream undelete brings it back.`
      : "This cannot be undone.");
  const content = [...warnings(reach(scope), scope.topic && !scope.isWhole &&
    "The topic will be broken. To delete all of it, open the topic.", await ifCompacted(scope)),
  effects];
  askByName(`Delete the ${kind} ${name}?`, "Delete", name, content, async () => {
    if (scope.partition === undefined &&
        (await streamsOf(scope.names[1])).length !== scope.streams.length) {
      throw new Error("The topic has more partitions now. Begin again");
    }
    await changeEach(parts, async ({ names, stream_id, spec }) => {
      /** @type {Stream | undefined} */
      const now = await get(names).catch(ignore(404, 410));
      if (now === undefined) return;
      if (now.stream_id !== stream_id) {
        throw new Error("Another stream has this name now. Begin again");
      }
      if (now.spec.copy_of !== spec.copy_of) throw new Error("It was promoted since. Begin again");
      await send("DELETE", names);
    });
    go(["streams"]);
    return `The ${kind} is deleted.`;
  });
}

/** @param {Scope} scope of a group or push */
export async function deleteGroup(scope) {
  const { names, isWhole, partition } = scope;
  const parts = await describeEach(scope);
  const kind = parts[0].push_state ? "push" : "group";
  const dead = total(parts, (part) => part.dead);
  const members = Math.max(...parts.map((part) => part.members.length));
  const effects = plan(
    (isWhole ? `Its positions in ${format.plural(parts.length, "partition")} are lost: there it`
      : `Its position is lost: it is done up to offset ${parts[0].floor}, and`) +
      ` has not acknowledged ${format.plural(total(parts, (part) => part.lag), "record")}.`,
    kind === "push" ? "Nothing more is posted, and its secret is lost."
      : `It has ${format.plural(members, "member")}.`,
    dead > 0 && `${format.plural(dead, "dead letter")} can no longer be replayed.`,
    "If the stream keeps records until they are acknowledged, it no longer waits for this one.",
    "This cannot be undone.");
  const content = [...warnings(reach(scope)), effects];
  askByName(`Delete the ${kind} ${names[3]}?`, "Delete", names[3], content, async () => {
    await changeEach(parts, (part) => send("DELETE", part.names).catch(ignore(404)));
    go(names.slice(0, 2), only(partition));
    return `The ${kind} is deleted.`;
  });
}
