// Creates and changes streams, groups and pushes. The node checks the settings, and the user sees
// the plan, before anything is changed.
import { go } from "./address.js";
import { get, Refusal, send } from "./api.js";
import { ask, askByName, plan, tell, textInput, warnings } from "./dialog.js";
import { badge, field, h, note, select } from "./dom.js";
import * as format from "./format.js";
import { pairsOf } from "./inputs.js";
import { askEach, changeEach, describeEach, ifCompacted, reach } from "./partitions.js";
import { only, streamsOf } from "./scope.js";

/**
 * The path of a setting, its label, and its choices or an example.
 * @typedef {[string, string, string | string[]]} Setting
 */

/** @type {Setting[]} */
const OF_GROUPS = [
  ["filter", "Only keys that match", "eu.*.paid"],
  ["backoff_ms", "Waits between attempts", "1s,5s,30s"],
  ["rate", "Deliveries at most", "no limit, or 10/s"],
  ["dlq.stream", "Stream for dead letters", "none"],
  ["dlq.max_failed", "Failures before a dead letter", "20"],
  ["description", "Description", ""],
];
/** @type {Record<string, Setting[]>} */
const SETTINGS = {
  stream: [
    ["retention", "Retention", ["limits", "acked", "interest"]],
    ["table", "Table of keys and values", ["false", "true"]],
    ["timers", "Timers and schedules", ["false", "true"]],
    ["replicas", "Replicas", "chosen by the cluster"],
    ["max_age_ms", "Remove records older than", "no limit, or 7d"],
    ["max_bytes", "Keep at most this size", "no limit, or 10G"],
    ["max_records", "Keep at most so many records", "no limit"],
    ["description", "Description", ""],
  ],
  group: [
    ["mode", "Mode", ["shared", "exclusive", "keyed"]],
    ["priorities", "Priorities", "none, strict, or 1,3,9"],
    ["ack_wait_ms", "Time to acknowledge", "no limit, or 30s"],
    ["max_in_flight", "Messages in flight at most", "10000"],
    ...OF_GROUPS,
  ],
  push: [
    ["push.url", "URL", "https://shop.example/orders"],
    ["push.format", "Format", ["batch", "single"]],
    ...OF_GROUPS,
  ],
};
/** @type {Setting} */
const START = ["start.at", "Start at", ["first", "latest"]];
/** @type {Record<string, [string, string]>} */
const EFFECTS = {
  shrinks_data: ["down", "may remove data"], locked: ["paused", "locked: it stays"],
  migrates: ["paused", "moves data"],
};

/**
 * A stored value as it would be typed. Nothing is rounded.
 * @param {string} path @param {unknown} value
 */
function typed(path, value) {
  /** @type {[number, string][]} */
  const units = path.endsWith("_ms")
    ? [[86400e3, "d"], [3600e3, "h"], [60e3, "m"], [1e3, "s"], [1, "ms"]]
    : path.endsWith("bytes") ? [[2 ** 30, "GiB"], [2 ** 20, "MiB"], [1, "B"]] : [];
  if (!value || units.length === 0) return String(value || "");
  return String(value).split(",").map(Number).map((number) => {
    const [size, name] = units.find(([size]) => number > 0 && number % size === 0) ?? [1, ""];
    return `${number / size}${name}`;
  }).join(",");
}

/**
 * The inputs for settings. `wanted` gives those that the user has changed.
 * @param {Setting[]} settings @param {Settings} spec
 */
function inputsFor(settings, spec) {
  const stored = Object.fromEntries(format.paths(spec));
  /** @type {Settings} each of these inputs stands for two settings */
  const joined = {
    rate: stored.rate && `${stored.rate}/${typed("rate_per_ms", stored.rate_per_ms) || "s"}`,
    priorities: stored.priorities && (stored.weights || "strict"),
  };
  const inputs = settings.map(([name, label, hint]) => {
    const value = typed(name, joined[name] ?? stored[name]);
    const input = Array.isArray(hint) ? select(hint.map((one) => [one, one]), value)
      : textInput({ value, placeholder: hint, required: name === "push.url" });
    input.name = name;
    return { name, input, before: input.value, element: field(label, input) };
  });
  const url = inputs.find(({ name }) => name === "push.url")?.input;
  const headers = h("textarea", { name: "headers", rows: 2, spellcheck: "false",
    placeholder: "Authorization: Bearer …" });
  const others = h("textarea", { name: "others", rows: 2, spellcheck: "false",
    placeholder: "name=value" });
  const wanted = () => {
    /** @type {Settings} */
    const body = Object.fromEntries(pairsOf(others.value).map(({ name, value }) => [name, value]));
    for (const { name, input, before } of inputs) {
      if (input.value === before) continue;
      // Without "_ms", the node refuses a limit that lacks its unit.
      body[name.replace(/_ms$/, "")] =
        input.value.trim() || (typeof stored[name] === "number" ? "0" : "");
    }
    // As in HTTP, a colon may end the name. The value often has "=".
    const secret = pairsOf(headers.value.replace(/^([^=:\n]*):/gm, "$1="))
      .map(({ name, value }) => [name, value.trim()]);
    if (secret.length > 0) body.push = { headers: Object.fromEntries(secret) };
    if (url && Object.keys(body).some((name) => name.startsWith("push"))) {
      body["push.url"] = url.value.trim();
    }
    return body;
  };
  const elements = [h("div", { class: "fields" }, ...inputs.map(({ element }) => element)),
    url && field("New secret headers, one a line", headers),
    field("Other settings, one a line", others)];
  return { elements, wanted };
}

/** @param {string[]} names @param {import("./address.js").Query} query @param {Settings} body */
function ensure(names, query, body) {
  return send("PUT", names, query, { body: JSON.stringify(body) });
}

/**
 * A group or push on a Kafka topic is created in each partition that lacks it.
 * @param {string} kind @param {string[]} names @param {Settings} body
 * @param {Scope} [one] the partition to which it is limited
 */
async function planCreation(kind, names, body, one) {
  const name = names.at(-1);
  const taken = new Error(`${name} exists already. Choose another name, or open it to change it`);
  const streams = kind === "stream" || one ? [names[1]] : await streamsOf(names[1]);
  const parts = (await askEach(streams, async (stream) => {
    const part = { names: ["streams", stream, ...names.slice(2)] };
    // NOT_FOUND says that the name is free, and that the settings are valid.
    return ensure(part.names, { mode: "check" }, body).then(() => [], (error) => {
      if (!(error instanceof Refusal && [404, 409, 410].includes(error.status))) throw error;
      return error.status === 409 ? [] : [part];
    });
  })).flat();
  if (parts.length === 0) throw taken;
  const effects = plan(
    `The ${kind} ${name} is created${kind === "stream" ? "" : ` on the stream ${names[1]}`}.`,
    streams.length > 1 &&
      `That is a Kafka topic: this is for ${parts.length} of its ${streams.length} partitions.`,
    one && reach(one),
    ...format.paths(body).map(([path, value]) =>
      `${path}: ${/^push\.(headers|secret)/.test(path) ? "(secret)" : value}`),
    "All other settings have their defaults.",
    Boolean(body["dlq.stream"]) && `The stream ${body["dlq.stream"]} is created if it is missing.`,
    kind === "push" && "Records are posted to the URL at once.");
  return ask(`Create the ${kind} ${name}?`, "Create", [effects], async () => {
    /** @type {string | undefined} */
    let secret; // the node makes the first, and all partitions share it
    await changeEach(parts, async (part) => {
      const answer = await ensure(part.names, { mode: "create-only" },
        secret ? { ...body, "push.secret": secret } : body);
      if (answer.result !== "created") throw taken;
      secret ??= answer.secret;
    }).finally(() => secret &&
      tell("The secret of the push", h("pre", { class: "secret", tabindex: 0 }, secret),
        note("The receiver verifies requests with it. Copy it now: it is not shown again.")));
    go(names, only(one?.partition));
    return `The ${kind} is created.`;
  });
}

/** @param {"stream" | "group" | "push"} kind @param {Scope} [scope] of a group or push */
export function create(kind, scope) {
  const name = textInput({ name: "name", required: true });
  const on =
    textInput({ name: "stream", required: true, value: scope?.names[1], readonly: Boolean(scope) });
  const isStream = kind === "stream";
  const { elements, wanted } = inputsFor([...SETTINGS[kind], ...(isStream ? [] : [START])], {});
  const head = h("div", { class: "fields" }, field("Name", name), !isStream && field("Stream", on));
  ask(`New ${kind}`, "Show the plan", [head, ...elements], async () => {
    const path = isStream ? [name.value.trim()] : [on.value.trim(), "groups", name.value.trim()];
    return planCreation(kind, ["streams", ...path], wanted(), scope?.isWhole ? undefined : scope);
  });
}

/** @param {Difference} difference */
function differenceItem({ path, current, wanted, class: effect }) {
  /** @param {string} value */
  const show = (value) => (value === "0" && format.ZERO[path]) ||
    (/^[0-9,]+$/.test(value) && typed(path, value)) || value || "none";
  return h("span", {}, `${path}: ${show(current)} → ${show(wanted)} `,
    effect in EFFECTS && badge(...EFFECTS[effect]));
}

/**
 * The change of one stream, group or push. `version` is its next one.
 * @typedef {{names: string[], version: number, body: Settings}} Change
 */

/**
 * @param {Change} change @param {import("./address.js").Query} query
 * @returns {Promise<Difference[]>}
 */
async function apply({ names, version, body }, query) {
  const { result, differences = [] } = await ensure(names, { version, ...query }, body);
  if (result === "stale_version") throw new Error("Somebody has changed it since. Begin again");
  return differences;
}

/**
 * The same change for each partition.
 * @param {Change} own @param {Scope} scope @returns {Promise<Change[]>}
 */
async function forPartitions(own, scope) {
  // These belong to one stream.
  const body = own.names.length > 2 ? own.body
    : { ...own.body, labels: undefined, subjects: undefined, partitions: undefined };
  return (await describeEach(scope)).map(({ names, version }) =>
    (names[1] === own.names[1] ? own : { names, version: version + 1, body }));
}

/** @param {Change[]} changes @param {boolean} loses may they remove data? */
async function applyAll(changes, loses) {
  await changeEach(changes, async (one) => {
    await get(one.names); // if it was deleted since, the change would create it
    await apply(one, { allow_data_loss: String(loses) });
  });
  return "The settings are changed.";
}

/**
 * The partitions of a topic have the same settings. Those of a group may differ.
 * @param {Change} own @param {Scope} scope
 */
async function planChange(own, scope) {
  const { topic } = scope;
  const name = own.names[own.names.length - 1];
  const isStream = own.names.length === 2;
  const isSplit = topic !== undefined && (isStream || scope.isWhole);
  const all = isSplit ? await forPartitions(own, { ...scope, streams: topic.streams }) : [own];
  const checks = await askEach(all,
    (one) => apply(one, { mode: "check", allow_data_loss: "true" }));
  const changes = all.filter((_, i) => checks[i].some((one) => one.class !== "locked"));
  const differences = [...new Map(checks.flat().map((one) => [JSON.stringify(one), one])).values()];
  if (changes.length === 0) {
    throw new Error(differences.length > 0 ? "These settings are locked" : "Nothing would change");
  }
  const loses = differences.some((one) => one.class === "shrinks_data");
  const compacted = loses && isStream && await ifCompacted(scope);
  const effects = [...warnings(!isSplit && reach(scope), compacted), plan(
    isSplit && `This changes ${changes.length} of the ${topic.streams.length} partitions of the ` +
      `Kafka topic ${topic.name}.`,
    ...differences.map(differenceItem),
    `${isSplit ? "Each gets its next version" : `The version becomes ${own.version}`}. ` +
      "To change the settings, a program needs a higher one.")];
  const act = () => applyAll(changes, loses);
  return loses ? askByName(`Change ${name}?`, "Change", name, effects, act)
    : ask(`Change ${name}?`, "Change", effects, act);
}

/** @param {Scope} scope of a stream, group or push */
export async function change(scope) {
  const isStream = scope.names[3] === undefined;
  const [{ names, version, spec = {}, push_state }] =
    await describeEach(isStream ? { ...scope, streams: [scope.names[1]] } : scope);
  const kind = isStream ? "stream" : push_state ? "push" : "group";
  const { elements, wanted } = inputsFor(SETTINGS[kind], spec);
  ask(`Settings of ${names.at(-1)}`, "Show the plan", elements,
    async () => planChange({ names, version: version + 1, body: wanted() }, scope));
}
