// The records of a stream: by offset, time, key or text, as they arrive, and as a file.
import { go } from "./address.js";
import { get } from "./api.js";
import { ask, textInput, toast } from "./dialog.js";
import { button, field, form, h, note, patch, save, select, textOf } from "./dom.js";
import * as format from "./format.js";
import { positionInput } from "./inputs.js";
import { followed, messageRow, messageTable } from "./message.js";
import { only, scoped } from "./scope.js";
import { across, allLines, asLines, backwards, contains, forwards } from "./search.js";
import { streamHeading } from "./streams.js";

/** @typedef {import("./search.js").Search} Search */

const MERGED_MAX = 100; // partitions that are read without a search

/** @param {Search} search @param {Message[]} shown the oldest first */
function download(search, shown) {
  const which = select([["page", `This page: ${format.plural(shown.length, "record")}`],
    ["all", "All records of the stream that match"]], shown.length > 0 ? "page" : "all");
  const about = note("The file has JSON Lines, which adminctl stream import reads.");
  ask("Download records", "Download", [field("Records", which), about], async (signal) => {
    const { file, count } = which.value === "page" ? { file: asLines(shown), count: shown.length }
      : await allLines({ ...search, signal }, await get(["streams", search.name]));
    save(`${search.name}.jsonl`, file);
    toast(`${format.plural(count, "record")} downloaded.`);
    return true;
  });
}

/**
 * Search until a record is found or the stream ends. Each step reads a limited amount.
 * @param {Search} search @param {Stream} info @param {string} from @param {number} before
 * @param {(text: string) => void} progress
 */
async function firstMatches(search, info, from, before, progress) {
  const isBackwards = from === "latest";
  let { found, low, high } =
    await (isBackwards ? backwards(search, info, before) : forwards(search, info, from));
  const left = () => (isBackwards ? low - info.first_offset : info.next_offset - high);
  while (found.length === 0 && left() > 0) {
    progress(`Searching: no match in ${format.count(high - low)} records, ` +
      `${format.count(left())} are left…`);
    if (isBackwards) ({ found, low } = await backwards(search, info, low));
    else ({ found, high } = await forwards(search, info, String(high)));
  }
  return { found, low, high };
}

/**
 * @param {Search} search @param {Route} route @param {Stream} info
 * @param {(text: string) => void} progress
 */
async function page(search, { names, query }, info, progress) {
  const from = query.get("from") ?? "latest";
  const before = Math.min(Number(query.get("before")) || Infinity, info.next_offset);
  const { found, low, high } = await firstMatches(search, info, from, before, progress);
  const older = button("Older", () => go(names, { before: low, ...search.by }));
  const newer = button("Newer", () => go(names, { from: high, ...search.by }));
  older.disabled = low <= info.first_offset;
  newer.disabled = high >= info.next_offset;
  if (query.has("open") && Number(from) > 0 && found[0]?.offset !== Number(from)) {
    // Another record must not be taken for the one that a link has promised.
    return [h("p", { class: "notice" }, `The stream has no record at offset ${from} any more.`)];
  }
  const rows = (from === "latest" ? [...found].reverse() : found).map(messageRow);
  if (rows.length > 0 && query.has("open")) rows[0].open = true;
  const range = Object.values(search.by).some(Boolean) && low < high
    ? ` found from offset ${low} to ${high - 1}` : "";
  return [
    Number(from) < info.first_offset &&
      h("p", { class: "notice" }, `The records before offset ${info.first_offset} were removed.`),
    rows.length > 0 ? messageTable("Offset", h("div", {}, ...rows)) : undefined,
    h("div", { class: "pager" },
      h("span", {}, `${format.plural(rows.length, "record")}${range}`),
      button("Download…", () => download(search, found)), older, newer),
  ];
}

/** @param {Search} search @param {Stream} info */
function following({ name, by: { text, ...by }, signal }, info) {
  // With an offset instead of "latest", nothing is missed if the first connection is lost.
  const from = Math.max(info.first_offset, info.next_offset - 10);
  const query = { from, amqp: "true", ...by };
  return followed("Offset", ["streams", name, "records"], query, signal, (type, data) =>
    (type === "message" && contains(data, text) ? data : undefined));
}

/** @param {Search} search @param {string[]} streams @param {string} from */
async function merged(search, streams, from) {
  if (streams.length > MERGED_MAX && !Object.values(search.by).some(Boolean)) {
    return [note("Choose a partition, or search all of them for a key or a text.")];
  }
  const { found, unread } = await across(search, streams, from);
  return [
    unread.length > 0 && h("p", { class: "notice" },
      `Only a part of these partitions was searched: ${unread.join(", ")}.`),
    found.length > 0 && messageTable("Offset", h("div", {}, ...found.map(messageRow))),
    note(`${format.plural(found.length, "record")} of all ${streams.length} partitions, by time. ` +
      "Choose a partition to see more, to follow it, or to download it."),
  ];
}

/** @param {Scope} scope @param {() => import("./address.js").Query} chosen */
function partitionChoice({ topic, partition }, chosen) {
  if (!topic) return undefined;
  const choice = h("select", { name: "partition" }, h("option", { value: "" }, "All"),
    ...topic.streams.map((_, i) => h("option", { selected: i === partition }, String(i))));
  choice.onchange = () => go(["streams", topic.streams[Number(choice.value)], "records"],
    { ...chosen(), ...only(choice.value === "" ? undefined : Number(choice.value)) });
  return field("Partition", choice);
}

/** @param {Route} route @param {Scope} scope */
function browser(route, scope) {
  const { names, query } = route;
  const { signal, isWhole, streams } = scope;
  const by = Object.fromEntries(["key", "filter", "last_per_key", "text"]
    .map((name) => [name, query.get(name) ?? ""]));
  const search = { name: scope.path[1], by, signal };
  const isFollowing = query.has("follow");
  const from = query.get("from") ?? "latest";
  const start = positionInput("Start at", "Newest record", from, !isWhole);
  const key = h("input", { value: by.key, placeholder: "any", spellcheck: "false" });
  const filter = h("input", { value: by.filter, placeholder: "eu.*.paid", spellcheck: "false" });
  const which = h("select", {}, h("option", { value: "" }, "All"),
    h("option", { value: "true" }, "Last of each key"));
  which.value = by.last_per_key;
  const text = textInput({ type: "search", name: "text", value: by.text });
  const chosen = () => ({ key: key.value, filter: filter.value, last_per_key: which.value,
    text: text.value, ...only(scope.partition) });
  const controls = form(() => go(names, { from: start.value(), ...chosen() }),
    partitionChoice(scope, chosen), ...start.fields, field("Key", key), field("Filter", filter),
    field("Contains", text), field("Records", which),
    h("button", { class: "primary" }, "Show"),
    !isWhole && button(isFollowing ? "Stop following" : "Follow live",
      () => go(names, { ...chosen(), follow: isFollowing ? "" : 1 })));
  controls.className = "controls";
  const status = h("p", { class: "empty", role: "status" }, "Reading…");
  const result = h("div", {}, status);
  /** @param {import("./dom.js").Child[]} children */
  const show = (children) => result.replaceChildren(h("div", {}, ...children));
  const read = async () => {
    if (isWhole) return merged(search, streams, from);
    const info = await get(["streams", search.name], {}, signal);
    return isFollowing ? [following(search, info)]
      : page(search, route, info, (text) => patch(status, text));
  };
  read().then(show)
    .catch((error) => patch(result, h("p", { class: "notice", role: "alert" }, textOf(error))));
  const reload = () => isFollowing || dispatchEvent(new Event("hashchange"));
  addEventListener("refresh", reload, { signal }); // after a test record
  return h("div", { class: "card" }, controls, result,
    note("Offsets count from 1 here. Kafka's clients count from 0, so theirs are one lower."));
}

/** @param {Route} route */
export function records(route) {
  const { query } = route;
  const isOne = ["partition", "before", "follow"].some((name) => query.has(name)) ||
    Number(query.get("from")) > 0; // an offset belongs to one partition
  return scoped(route, (scope, head) => {
    patch(head, ...streamHeading(scope, "Records"));
    return [browser(route, scope)];
  }, isOne);
}
