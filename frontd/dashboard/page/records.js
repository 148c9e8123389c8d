// The records of a stream: by offset, time or key, and as they arrive.
import { go } from "./address.js";
import { get, lines, Refusal, request } from "./api.js";
import { button, field, form, h, patch, textOf } from "./dom.js";
import * as format from "./format.js";
import { positionInput } from "./inputs.js";
import { followed, messageRow, messageTable } from "./message.js";
import { streamHeading } from "./streams.js";

const PAGE = 50;
// Streams have no index of keys, so a search reads the records: in blocks, and only so many.
const BLOCK = 5000;
const SEARCHED_MAX = 200_000;

/** @typedef {{name: string, key: string, signal: AbortSignal}} Search */
/** The matching records among those from `low` to before `high`. */
/** @typedef {{found: Message[], low: number, high: number}} Result */

/**
 * Read one block, and keep a page of it: the first or the last that match.
 * @param {Search} search @param {string | number} from @param {number} limit
 * @param {boolean} keepsLast @returns {Promise<Result | undefined>} nothing if there is no record
 */
async function readBlock({ name, key, signal }, from, limit, keepsLast) {
  /** @type {Result | undefined} */
  let result;
  const response = await request(["streams", name, "records"], { from, limit }, { signal });
  for await (const some of lines(response)) {
    for (const line of some) {
      /** @type {Message & {status?: number}} */
      const record = JSON.parse(line);
      if (record.offset === undefined || record.status) {
        throw new Refusal(record.status ?? 500, JSON.parse(line)); // it ends the body
      }
      result ??= { found: [], low: record.offset, high: 0 };
      result.high = record.offset + 1;
      if (key !== "" && record.key !== key) continue;
      if (result.found.push(record) > PAGE + 1) result.found.splice(keepsLast ? 0 : -1, 1);
    }
  }
  return result;
}

/** @param {Search} search @param {Stream} info @param {string} from @returns {Promise<Result>} */
async function forwards(search, info, from) {
  const size = search.key === "" ? PAGE : BLOCK;
  const end = info.next_offset;
  const start = Number(from) < info.first_offset ? "first" : from;
  const all = (Number(from) >= end ? undefined : await readBlock(search, start, size, false))
    ?? { found: [], low: end, high: end };
  while (all.found.length < PAGE && all.high < Math.min(end, all.low + SEARCHED_MAX)) {
    const block = await readBlock(search, all.high, size, false);
    if (block === undefined) break;
    all.found.push(...block.found);
    all.high = block.high;
  }
  return { ...all, found: all.found.slice(0, PAGE), high: all.found[PAGE]?.offset ?? all.high };
}

/** @param {Search} search @param {Stream} info @param {number} high @returns {Promise<Result>} */
async function backwards(search, info, high) {
  const least = Math.max(info.first_offset, high - SEARCHED_MAX);
  /** @type {Message[]} */
  let found = [];
  let low = high;
  while (found.length < PAGE && low > least) {
    const from = Math.max(least, low - (search.key === "" ? PAGE : BLOCK));
    found = [...((await readBlock(search, from, low - from, true))?.found ?? []), ...found];
    low = from;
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
  const older = button("Older", () => go(names, { before: low, key: search.key }));
  const newer = button("Newer", () => go(names, { from: high, key: search.key }));
  older.disabled = low <= info.first_offset;
  newer.disabled = high >= info.next_offset;
  const rows = (from === "latest" ? found.reverse() : found).map(messageRow);
  if (rows.length > 0 && query.has("open")) rows[0].open = true;
  const range = search.key !== "" && low < high
    ? ` with this key from offset ${low} to ${high - 1}` : "";
  return [
    Number(from) < info.first_offset &&
      h("p", { class: "notice" }, `The records before offset ${info.first_offset} were removed.`),
    rows.length > 0 ? messageTable("Offset", h("div", {}, ...rows)) : undefined,
    h("div", { class: "pager" },
      h("span", {}, `${format.plural(rows.length, "record")}${range}`), older, newer),
  ];
}

/** @param {Search} search @param {Stream} info */
function following({ name, key, signal }, info) {
  // With an offset instead of "latest", nothing is missed if the first connection is lost.
  const from = Math.max(info.first_offset, info.next_offset - 10);
  return followed("Offset", ["streams", name, "records"], { from }, signal, (type, data) =>
    (type === "message" && (key === "" || data.key === key) ? data : undefined));
}

/** @param {Route} route */
export function records(route) {
  const { names, query, signal } = route;
  const search = { name: names[1], key: query.get("key") ?? "", signal };
  const isFollowing = query.has("follow");
  const start = positionInput("Start at", "Newest record", query.get("from") ?? "latest");
  const key = h("input", { value: search.key, placeholder: "any", spellcheck: "false" });
  const controls = form(() => go(names, { from: start.value(), key: key.value }),
    ...start.fields, field("Key", key), h("button", { class: "primary" }, "Show"),
    button(isFollowing ? "Stop following" : "Follow live",
      () => go(names, { key: key.value, follow: isFollowing ? "" : 1 })));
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
