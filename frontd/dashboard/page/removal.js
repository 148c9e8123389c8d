// Purges streams, and deletes streams, groups and pushes. The user first sees what would be lost.
import { go } from "./address.js";
import { get, LISTED_MAX, post, request, send } from "./api.js";
import { ask, askByName, plan, warnings } from "./dialog.js";
import { field, h, select } from "./dom.js";
import * as format from "./format.js";
import { ifCompacted, topicOf } from "./partitions.js";

const NAMED_MAX = 10; // groups in a plan

/** @param {string[]} sentences one for each group */
function firstOf(sentences) {
  const others = sentences.length - NAMED_MAX;
  return [...sentences.slice(0, NAMED_MAX), others > 0 && `And ${format.count(others)} more.`];
}

/** @param {string[]} names @returns {Promise<[Stream, GroupItem[]]>} */
function streamWithGroups(names) {
  return Promise.all([get(names), get([...names, "groups"], { limit: LISTED_MAX })]);
}

/** @param {Stream} info @param {string} effect on a Kafka topic with several partitions */
async function kafkaWarnings(info, effect) {
  const topic = await topicOf(info);
  const { name, streams } = topic;
  return warnings(streams.length > 1 &&
    `This stream is only partition ${streams.indexOf(info.name)} of the Kafka topic ${name}, ` +
      `which has ${format.plural(streams.length, "partition")}. ${effect}`, ifCompacted(topic));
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

/** @param {string[]} names @param {(info: Stream) => Promise<number>} firstKept */
async function planPurge(names, firstKept) {
  const [info, groups] = await streamWithGroups(names);
  const before = Math.min(await firstKept(info), info.next_offset);
  const upTo = info.removed ? "up to " : ""; // some of the offsets have no record
  const count = Math.min(before - info.first_offset, info.removed ? info.records : Infinity);
  const kept = Math.min(info.next_offset - before, info.removed ? info.records : Infinity);
  if (count <= 0) throw new Error("No record would be removed");
  const losses = groups.flatMap(({ group, lag }) => {
    const lost = Math.min(count, (lag ?? Infinity) - (info.removed ? 0 : kept));
    return lost > 0 ? [`The group ${group} misses up to ${format.plural(lost, "record")}.`] : [];
  });
  const effects = plan(
    `This removes ${upTo}${format.plural(count, "record")} for good: offset ` +
      `${format.offsets({ first: info.first_offset, last: before - 1 })}.`,
    `It keeps ${upTo}${format.plural(kept, "record")}, and all that arrive from now on.`,
    ...firstOf(losses));
  const content = [...await kafkaWarnings(info, "The others keep their records."), effects];
  return askByName(`Purge ${info.name}?`, "Purge", info.name, content, async () => {
    const { purged = 0 } = await post([...names, "purge"], { before, stream_id: info.stream_id });
    return `${format.plural(purged, "record")} removed.`;
  });
}

/** @param {string[]} names of a stream */
export function purge(names) {
  const which = select([["all", "All records"], ["keep", "All but the newest"],
    ["before", "Those before an offset"]], "all");
  const number = h("input", { type: "number", min: 1, required: true });
  const numberField = field("", number);
  const choose = () => {
    numberField.hidden = number.disabled = which.value === "all";
    numberField.children[0].textContent = which.value === "keep" ? "Records to keep" : "Offset";
  };
  which.onchange = choose;
  choose();
  ask(`Purge ${names[1]}`, "Show the plan", [field("Remove", which), numberField], () =>
    planPurge(names, async (info) => which.value === "before" ? number.valueAsNumber
      : startOfLast(info, which.value === "keep" ? number.valueAsNumber : 0)));
}

/** @param {string[]} names */
export async function deleteStream(names) {
  const [info, groups] = await streamWithGroups(names);
  const grace = Number(info.spec.delete_grace_ms);
  const effects = plan(
    `This deletes ${format.plural(info.records, "record")} (${format.bytes(info.bytes)}).`,
    "Publishers and consumers of the stream get errors.",
    ...firstOf(groups.map(({ group, lag, members, push_url }) =>
      `The ${push_url ? "push" : "group"} ${group} is deleted. Its lag: ${format.count(lag)}; ` +
      `members: ${format.count(members)}.`)),
    grace > 0 ? `For ${format.duration(grace)}, adminctl stream undelete brings it back.`
      : "This cannot be undone.");
  const content = [...await kafkaWarnings(info, "The other streams stay, but the topic will be " +
    "broken. To delete the whole topic, use a Kafka client."), effects];
  askByName(`Delete the stream ${info.name}?`, "Delete", info.name, content, async () => {
    if ((await get(names)).stream_id !== info.stream_id) {
      throw new Error("Another stream has this name now. Begin again");
    }
    await send("DELETE", names);
    go(["streams"]);
    return "The stream is deleted.";
  });
}

/** @param {string[]} names of a group or push */
export async function deleteGroup(names) {
  /** @type {Group} */
  const info = await get(names);
  const kind = info.push_state ? "push" : "group";
  const effects = plan(
    `Its position is lost: it is done up to offset ${info.floor}, and has not acknowledged ` +
      `${format.plural(info.lag, "record")}.`,
    info.push_state ? "Nothing more is posted, and its secret is lost."
      : `It has ${format.plural(info.members.length, "member")}.`,
    info.dead > 0 && `${format.plural(info.dead, "dead letter")} can no longer be replayed.`,
    "If the stream keeps records until they are acknowledged, it no longer waits for this one.",
    "This cannot be undone.");
  askByName(`Delete the ${kind} ${names[3]}?`, "Delete", names[3], [effects], async () => {
    await send("DELETE", names);
    go(names.slice(0, 2));
    return `The ${kind} is deleted.`;
  });
}
