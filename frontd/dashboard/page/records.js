// The records of a stream: by offset, time or key, and as they arrive.
import { go } from "./address.js";
import { get, lines, Refusal, request } from "./api.js";
import { button, field, form, h, patch, textOf } from "./dom.js";
import * as format from "./format.js";
import { positionInput } from "./inputs.js";
import { followed, messageRow, messageTable } from "./message.js";
import { streamHeading } from "./streams.js";

const PAGE = 50;
// A search for the newest matches goes back in growing steps, but only so many offsets at a time.
const STEP_FIRST = 4096;
const SEARCHED_MAX = 10_000_000;
const STEP_RECORDS_MAX = 2000;

/** @typedef {{key?: string, filter?: string, last_per_key?: string}} Selection */
/** @typedef {{name: string, by: Selection, signal: AbortSignal}} Search */
/** The matching records among those from `low` to before `high`. */
/** @typedef {{found: Message[], low: number, high: number}} Result */

/** @param {Search} search */
const isByKey = ({ by }) => Object.values(by).some(Boolean);

/**
 * Read the matching records from `from` to before `before`.
 * @param {Search} search @param {string | number} from @param {number} limit
 * @returns {Promise<Result>}
 */
async function read({ name, by, signal }, from, limit, before = Infinity) {
  const response = await request(["streams", name, "records"], { from, limit, ...by }, { signal });
  const high = Math.min(Number(response.headers.get("Railgun-Next-Offset")), before);
  /** @type {Message[]} */
  const found = [];
  for await (const some of lines(response)) {
    for (const line of some) {
      /** @type {Message & {status?: number}} */
      const record = JSON.parse(line);
      if (record.offset === undefined || record.status) {
        throw new Refusal(record.status ?? 500, JSON.parse(line)); // it ends the body
      }
      if (record.offset < before) found.push(record);
    }
  }
  return { found, low: Number(from) || (found[0]?.offset ?? high), high };
}

/** @param {Search} search @param {Stream} info @param {string} from @returns {Promise<Result>} */
async function forwards(search, info, from) {
  const end = info.next_offset;
  return Number(from) >= end ? { found: [], low: end, high: end }
    : read(search, Number(from) < info.first_offset ? "first" : from, PAGE);
}

/** @param {Search} search @param {Stream} info @param {number} high @returns {Promise<Result>} */
async function backwards(search, info, high) {
  const least = Math.max(info.first_offset, high - SEARCHED_MAX);
  /** @type {Message[]} */
  let found = [];
  let low = high;
  let step = isByKey(search) ? STEP_FIRST : PAGE;
  while (found.length < PAGE && low > least) {
    const from = Math.max(least, low - step);
    const part = await read(search, from, Math.min(low - from, STEP_RECORDS_MAX), low);
    if (part.high < low && low - from > 1) { // too many match: the newest ones are missing
      step = Math.ceil((low - from) / 4);
      continue;
    }
    found = [...part.found, ...found];
    low = from;
    step *= 2;
  }
  const page = found.slice(-PAGE);
  return { found: page, low: found.length > PAGE ? page[0].offset ?? low : low, high };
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
  const rows = (from === "latest" ? found.reverse() : found).map(messageRow);
  if (rows.length > 0 && query.has("open")) rows[0].open = true;
  const range = isByKey(search) && low < high
    ? ` found from offset ${low} to ${high - 1}` : "";
  return [
    Number(from) < info.first_offset &&
      h("p", { class: "notice" }, `The records before offset ${info.first_offset} were removed.`),
    rows.length > 0 ? messageTable("Offset", h("div", {}, ...rows)) : undefined,
    h("div", { class: "pager" },
      h("span", {}, `${format.plural(rows.length, "record")}${range}`), older, newer),
  ];
}

/** @param {Search} search @param {Stream} info */
function following({ name, by, signal }, info) {
  // With an offset instead of "latest", nothing is missed if the first connection is lost.
  const from = Math.max(info.first_offset, info.next_offset - 10);
  return followed("Offset", ["streams", name, "records"], { from, ...by }, signal, (type, data) =>
    (type === "message" ? data : undefined));
}

/** @param {Route} route */
export function records(route) {
  const { names, query, signal } = route;
  const by = Object.fromEntries(["key", "filter", "last_per_key"]
    .map((name) => [name, query.get(name) ?? ""]));
  const search = { name: names[1], by, signal };
  const isFollowing = query.has("follow");
  const start = positionInput("Start at", "Newest record", query.get("from") ?? "latest");
  const key = h("input", { value: by.key, placeholder: "any", spellcheck: "false" });
  const filter = h("input", { value: by.filter, placeholder: "eu.*.paid", spellcheck: "false" });
  const which = h("select", {}, h("option", { value: "" }, "All"),
    h("option", { value: "true" }, "Last of each key"));
  which.value = by.last_per_key;
  const chosen = () => ({ key: key.value, filter: filter.value, last_per_key: which.value });
  const controls = form(() => go(names, { from: start.value(), ...chosen() }),
    ...start.fields, field("Key", key), field("Filter", filter), field("Records", which),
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
