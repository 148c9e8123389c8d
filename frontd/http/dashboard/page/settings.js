// Creates and changes streams, groups and pushes. The node checks the settings, and the user sees
// the plan, before anything is changed.
import { go } from "./address.js";
import { get, Refusal, send } from "./api.js";
import { ask, askByName, plan, tell, textInput, warnings } from "./dialog.js";
import { badge, field, h, note, select } from "./dom.js";
import * as format from "./format.js";
import { pairsOf } from "./inputs.js";
import { preview, reach } from "./partitions.js";
import { only, subjectOf } from "./scope.js";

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
const OVERTAKEN = "Somebody has changed it since. Begin again";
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
 * A handler of errors. If other settings were stored meanwhile, the node's advice about versions is
 * for programs, so the user gets this text.
 * @param {string} text @returns {(error: unknown) => never}
 */
const onConflict = (text) => (error) => {
  const isConflict =
    error instanceof Refusal && ["DIFFERS", "VERSION_CONFLICT"].includes(error.code);
  throw isConflict ? new Error(text) : error;
};

/**
 * A group or push on a Kafka topic is created in each partition that lacks it.
 * @param {string} kind @param {string[]} names @param {Settings} body @param {Scope} [scope]
 */
async function planCreation(kind, names, body, scope) {
  const name = names.at(-1);
  const path = scope ? [...scope.path.slice(0, 2), ...names.slice(2)] : names;
  const taken = `${name} exists already. Choose another name, or open it to change it`;
  // NOT_FOUND says that the name is free, and that the settings are valid.
  const isFree = await ensure(path, { mode: "check" }, body).then(() => false, (error) => {
    if (!(error instanceof Refusal && [404, 409, 410].includes(error.status))) throw error;
    return error.status !== 409;
  });
  if (!isFree) throw new Error(taken);
  const effects = plan(
    `The ${kind} ${name} is created${kind === "stream" ? "" : ` on the stream ${names[1]}`}.`,
    scope && reach(scope),
    ...format.paths(body).map(([path, value]) =>
      `${path}: ${/^push\.(headers|secret)/.test(path) ? "(secret)" : value}`),
    "All other settings have their defaults.",
    Boolean(body["dlq.stream"]) && `The stream ${body["dlq.stream"]} is created if it is missing.`,
    kind === "push" && "Records are posted to the URL at once.");
  return ask(`Create the ${kind} ${name}?`, "Create", [effects], async () => {
    const { result, secret } =
      await ensure(path, { mode: "create-only" }, body).catch(onConflict(taken));
    if (result === "unchanged") throw new Error(taken);
    if (secret) {
      await tell("The secret of the push", h("pre", { class: "secret", tabindex: 0 }, secret),
        note("The receiver verifies requests with it. Copy it now: it is not shown again."));
    }
    go(names, only(scope?.partition));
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
    return planCreation(kind, ["streams", ...path], wanted(), scope);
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
 * @param {Scope} scope @param {string[]} path @param {number} version the next one
 * @param {Settings} body
 */
async function planChange(scope, path, version, body) {
  const { topic } = scope;
  const name = subjectOf(scope);
  const isSplit = topic !== undefined && (path.length === 2 || scope.isWhole);
  const query = { version, mode: "update-only", all_partitions: String(isSplit) };
  const { differences = [], effects, partitions, needs_allow_data_loss: loses } =
    await preview("PUT", path, query, { body: JSON.stringify(body) }).catch(onConflict(OVERTAKEN));
  if (differences.every((one) => one.class === "locked")) {
    throw new Error(differences.length > 0 ? "These settings are locked" : "Nothing would change");
  }
  const content = [...warnings(!isSplit && reach(scope)), plan(
    isSplit && `This changes ${partitions} of the ${topic.streams.length} partitions of the ` +
      `Kafka topic ${topic.name}.`,
    ...differences.map(differenceItem), ...effects,
    `The version becomes ${version}. To change the settings, a program needs a higher one.`)];
  const act = async () => {
    const { result } = await ensure(path, { ...query, allow_data_loss: String(loses) }, body)
      .catch(onConflict(OVERTAKEN));
    if (result === "stale_version") throw new Error(OVERTAKEN);
    return "The settings are changed.";
  };
  return loses ? askByName(`Change ${name}?`, "Change", name, content, act)
    : ask(`Change ${name}?`, "Change", content, act);
}

/**
 * The partitions of a topic have the same settings. Those of a group may differ.
 * @param {Scope} scope of a stream, group or push
 */
export async function change(scope) {
  const isStream = scope.names[3] === undefined;
  const path = isStream && scope.topic ? ["streams", scope.topic.streams[0]] : scope.path;
  const { version, spec = {}, push_state } = await get(path);
  const kind = isStream ? "stream" : push_state ? "push" : "group";
  const { elements, wanted } = inputsFor(SETTINGS[kind], spec);
  const about = isStream && scope.topic && note("The limits of size and number count in each of " +
    `the topic's ${scope.topic.streams.length} partitions.`);
  ask(`Settings of ${subjectOf(scope)}`, "Show the plan", [about, ...elements],
    async () => planChange(scope, path, version + 1, wanted()));
}
