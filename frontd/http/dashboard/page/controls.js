// The buttons of a group or push: pause, seek and others, in one stream or a whole Kafka topic.
import { get, post } from "./api.js";
import { ask, askByName, plan, warnings } from "./dialog.js";
import { button, note } from "./dom.js";
import * as format from "./format.js";
import { opener, positionInput } from "./inputs.js";
import { askEach, preview, reach } from "./partitions.js";
import { deleteGroup } from "./removal.js";
import { subjectOf } from "./scope.js";
import { change } from "./settings.js";

/**
 * The group's row in the list, which has more than its description.
 * @param {Scope} scope @returns {Promise<GroupItem | undefined>}
 */
export async function groupItem({ names, partition, signal }) {
  const query = { prefix: names[3], limit: 1, parts: String(partition === undefined) };
  const [item] = await get(names.slice(0, 3), query, signal);
  return item?.group === names[3] ? item : undefined;
}

/**
 * Does the group take changes? On a copy, only the groups of this site do.
 * @param {Scope} scope @param {Group} info
 */
export function isOpen({ lock }, { spec, ephemeral }) {
  return Boolean(ephemeral) || lock === "" || (lock === "copy" && !spec?.copied);
}

/**
 * Post to the group in each partition that has it.
 * @param {Scope} scope @param {string[]} path @param {import("./address.js").Query} query
 * @param {string} [except] the state of partitions that are left alone
 */
export async function postEach(scope, path, query = {}, except = undefined) {
  if (!scope.isWhole) return [await post([...scope.path, ...path], query)];
  const parts = (await groupItem(scope))?.by_partition;
  if (!parts) throw new Error("The group no longer exists");
  const answers = await askEach(
    parts.filter(({ state }) => !["no position", "unavailable", except].includes(state ?? "")),
    ({ partition }) =>
      post(["streams", scope.streams[partition], ...scope.names.slice(2), ...path], query));
  const left = parts.filter(({ state }) => state === "unavailable").map((part) => part.partition);
  if (left.length > 0) {
    throw new Error(`Unavailable partitions: ${left.join(", ")}. Only the others are changed. ` +
      "Try again later");
  }
  return answers;
}

/**
 * Kafka's members stop by giving up their partitions, and later go on at their commits.
 * @param {Scope} scope @param {Group} info
 */
async function pause(scope, info) {
  const isKafka = info.members.some((member) => member.kafka_partitions !== undefined);
  await post([...scope.path, "pause"]);
  return `The group is paused.${isKafka ? " Its Kafka members are asked to stop." : ""}`;
}

/** @param {Scope} scope */
function seek(scope) {
  const { isWhole } = scope;
  const name = subjectOf(scope);
  const path = [...scope.path, "seek"];
  const to = isWhole ? positionInput("Go on at", "End of each partition", "", false)
    : positionInput("Go on at", "End of the stream", "offset");
  const effect = note("Messages before this position count as acknowledged, also those that " +
    "nobody has processed. All others are delivered again.");
  ask(`Seek ${name}`, "Seek", [...warnings(reach(scope)), ...to.fields, effect,
    isWhole && note("To go to an offset, open its partition.")], async () => {
    const query = { to: to.value(), all_partitions: String(isWhole) };
    const { effects, partitions, needs_allow_data_loss } = await preview("POST", path, query);
    const act = async () => {
      const { floor = 0 } =
        await post(path, { ...query, allow_data_loss: String(needs_allow_data_loss) });
      return isWhole ? `The group has a new position in ${format.plural(partitions, "partition")}.`
        : `The group goes on at offset ${floor + 1}.`;
    };
    return needs_allow_data_loss
      ? askByName(`Seek ${name}?`, "Seek", name, [plan(...effects)], act) : act();
  });
}

/**
 * @param {Scope} scope @param {Group} info of one partition
 * @param {(string | null | undefined)[]} states in each partition that has the group
 */
export function controls(scope, info, states) {
  const { may, isWhole } = scope;
  const name = subjectOf(scope);
  /** @param {string} verb @param {string} effect */
  const toggle = (verb, effect) => button(`${verb}…`, () =>
    ask(`${verb} ${name}?`, verb, [...warnings(reach(scope)), note(effect)], async () => {
      if (verb === "Pause") return pause(scope, info);
      await post([...scope.path, "resume"]);
      return "The group is resumed.";
    }));
  const retry = () => ask(`Retry ${name} now?`, "Retry", [...warnings(reach(scope)),
    plan("The push posts again at once, and does not wait for the end of its back-off.")],
  async () => {
    await postEach(scope, ["resume"], {}, "paused");
    return "The push tries again.";
  });
  const accept = () => ask("Accept the loss?", "Accept", [...warnings(reach(scope)), plan(
    `The receiver never gets ${format.plural(info.push_lost ?? 0, "record")}.`,
    "The push goes on, and health no longer reports this loss.")], async () => {
    await post([...scope.path, "resume"], { accept_loss: "true" });
    return "The loss is accepted.";
  }, "danger");
  return !isOpen(scope, info) ? [] : [
    may.manage && states.some((state) => state !== "paused") && toggle("Pause",
      "Its members get no messages until it is resumed. They can still acknowledge."),
    may.manage && states.includes("paused") && toggle("Resume", "Its members get messages again."),
    may.manage && button("Seek…", () => seek(scope)),
    may.ensure && !info.ephemeral && opener("Change…", () => change(scope)),
    may.manage && !info.ephemeral && opener("Delete…", () => deleteGroup(scope, info)),
    may.manage && states.includes("failing") && button("Retry now…", retry, "primary"),
    may.manage && !isWhole && Boolean(info.push_lost) && button("Accept the loss…", accept),
  ];
}
