// The records of a stream: by offset, time, key or text, as they arrive, and as a file.
import { go } from "./address.js";
import { get } from "./api.js";
import { ask, textInput, toast } from "./dialog.js";
import { button, field, form, h, note, patch, save, select, textOf } from "./dom.js";
import * as format from "./format.js";
import { positionInput } from "./inputs.js";
import { followed, messageRow, messageTable } from "./message.js";
import { allLines, asLines, backwards, contains, forwards } from "./search.js";
import { streamHeading } from "./streams.js";

/** @typedef {import("./search.js").Search} Search */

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

/** @param {Search} search @param {Route} route @param {Stream} info */
async function page(search, { names, query }, info) {
  const from = query.get("from") ?? "latest";
  const before = Math.min(Number(query.get("before")) || Infinity, info.next_offset);
  const { found, low, high } = from === "latest"
    ? await backwards(search, info, before) : await forwards(search, info, from);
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
  return followed("Offset", ["streams", name, "records"], { from, ...by }, signal, (type, data) =>
    (type === "message" && contains(data, text) ? data : undefined));
}

/** @param {Route} route */
export function records(route) {
  const { names, query, signal } = route;
  const by = Object.fromEntries(["key", "filter", "last_per_key", "text"]
    .map((name) => [name, query.get(name) ?? ""]));
  const search = { name: names[1], by, signal };
  const isFollowing = query.has("follow");
  const start = positionInput("Start at", "Newest record", query.get("from") ?? "latest");
  const key = h("input", { value: by.key, placeholder: "any", spellcheck: "false" });
  const filter = h("input", { value: by.filter, placeholder: "eu.*.paid", spellcheck: "false" });
  const which = h("select", {}, h("option", { value: "" }, "All"),
    h("option", { value: "true" }, "Last of each key"));
  which.value = by.last_per_key;
  const text = textInput({ type: "search", name: "text", value: by.text });
  const chosen = () =>
    ({ key: key.value, filter: filter.value, last_per_key: which.value, text: text.value });
  const controls = form(() => go(names, { from: start.value(), ...chosen() }),
    ...start.fields, field("Key", key), field("Filter", filter),
    field("Payload contains", text), field("Records", which),
    h("button", { class: "primary" }, "Show"),
    button(isFollowing ? "Stop following" : "Follow live",
      () => go(names, { ...chosen(), follow: isFollowing ? "" : 1 })));
  controls.className = "controls";
  const result = h("div", {}, h("p", { class: "empty", role: "status" }, "Reading…"));
  /** @param {import("./dom.js").Child[]} children */
  const show = (children) => result.replaceChildren(h("div", {}, ...children));
  get(["streams", search.name], {}, signal)
    .then(async (info) => show(isFollowing ? [following(search, info)]
      : await page(search, route, info)))
    .catch((error) => patch(result, h("p", { class: "notice", role: "alert" }, textOf(error))));
  const reload = () => isFollowing || dispatchEvent(new Event("hashchange"));
  addEventListener("refresh", reload, { signal }); // after a test record
  return [...streamHeading(search.name, "Records"), h("div", { class: "card" }, controls, result)];
}
