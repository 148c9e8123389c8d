// The mirrors of the namespace, and the view of one mirror with its copies.
import { link, remember } from "./address.js";
import { get, LISTED_MAX } from "./api.js";
import { badge, card, facts, h, heading, note, patch, tile } from "./dom.js";
import * as format from "./format.js";
import { finds, searchBox } from "./inputs.js";
import { STATE } from "./lists.js";
import { askEach } from "./partitions.js";
import { live } from "./poll.js";
import { Table } from "./table.js";

export const MIRROR_PREFIX = "_mirror."; // of the stream that stands for a mirror
const PAUSE_MS = 2; // for each stream of the namespace, before all are listed again
const WORST_FIRST = ["split", "diverged", "stopped", "unknown", "orphaned", "behind",
  "copying", "frozen", "promoted"];

/** @typedef {{name: string, state: string, lag_ms: Maybe, problem: string}} Progress */
/** @typedef {Progress & {streams: StreamItem[]}} Copied one stream, or a Kafka topic */
/** @typedef {Progress & {spec?: MirrorSpec, copies: Copied[]}} Mirror */

/** @type {import("./table.js").Column<Progress>[]} */
const PROGRESS = [
  { ...STATE, value: (row) => WORST_FIRST.indexOf(row.state) },
  { title: "Lag", value: (row) => row.lag_ms, format: format.duration },
  { title: "Problem", cell: (row) => row.problem },
];

/**
 * Streams are as far behind as the slowest of them, and have its problem.
 * @param {string} name @param {StreamItem[]} items @param {MirrorSpec | undefined} spec
 * @returns {Progress}
 */
function progressOf(name, items, spec) {
  const states = new Set(items.map(({ copy }) => copy?.state ?? "unknown"));
  const lags = items.flatMap(({ copy }) => copy?.lag_ms ?? []);
  const most = lags.reduce((a, b) => Math.max(a, b), 0);
  if (spec && most > spec.max_lag_ms) states.add("behind");
  return {
    name, state: WORST_FIRST.find((one) => states.has(one)) ?? "unknown",
    lag_ms: lags.length > 0 && !states.has("unknown") ? most : undefined,
    problem: items.find(({ copy }) => copy?.problem)?.copy?.problem ?? "",
  };
}

/** @param {StreamItem[]} items @param {(item: StreamItem) => string | undefined} keyOf */
function groupBy(items, keyOf) {
  /** @type {Map<string, StreamItem[]>} */
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item);
    if (key && !groups.get(key)?.push(item)) groups.set(key, [item]);
  }
  return groups;
}

/** @param {string} prefix @param {AbortSignal} signal @returns {Promise<StreamItem[]>} */
async function allStreams(prefix, signal, after = "") {
  const page = await get(["streams"], { prefix, after, limit: LISTED_MAX }, signal);
  return page.length < LISTED_MAX ? page
    : page.concat(await allStreams(prefix, signal, page.at(-1).name));
}

/** @type {WeakMap<AbortSignal, {streams: StreamItem[], until: number}>} by view */
const listed = new WeakMap();

/** @param {AbortSignal} signal */
async function recentStreams(signal) {
  const last = listed.get(signal);
  if (last && Date.now() < last.until) return last.streams;
  const streams = await allStreams("", signal);
  listed.set(signal, { streams, until: Date.now() + PAUSE_MS * streams.length });
  return streams;
}

/**
 * A deleted mirror is listed as long as it has copies.
 * @param {AbortSignal} signal @param {string} [wanted] @returns {Promise<Mirror[]>}
 */
async function loadMirrors(signal, wanted) {
  const [own, streams] =
    await Promise.all([allStreams(MIRROR_PREFIX, signal), recentStreams(signal)]);
  const ordinary = new Set(streams.map(({ name }) => name));
  const declared = groupBy(own, ({ name }) =>
    (ordinary.has(name) ? "" : name.slice(MIRROR_PREFIX.length)));
  const copied = groupBy(streams, (item) => item.copy_of || item.copy?.mirror);
  const names = new Set([...declared.keys(), ...streams.flatMap((item) => item.copy_of || [])]);
  return askEach([...names].filter((name) => name === (wanted ?? name)), async (name) => {
    const [[item], items] = [declared.get(name) ?? [], copied.get(name) ?? []];
    /** @type {Stream | undefined} */
    const info = item?.copy && await get(["streams", item.name], {}, signal);
    const spec = info && {
      from: String(info.spec["mirror.from"]), streams: String(info.spec["mirror.streams"] || "#"),
      exclude: info.spec["mirror.exclude"] ?? "",
      max_lag_ms: Number(info.spec["mirror.max_lag_ms"]),
    };
    const copies = [...groupBy(items, (one) => one.topic ?? one.name)]
      .map(([topic, streams]) => ({ ...progressOf(topic, streams, spec), streams }));
    const progress = item
      ? progressOf(name, [item, ...items.filter(({ copy }) => copy?.state !== "orphaned")], spec)
      : { ...progressOf(name, items, spec), state: "stopped", problem: "the mirror was deleted" };
    return { ...progress, spec, copies };
  });
}

/** @param {Route} route */
export function mirrors({ signal }) {
  /** @type {Table<Mirror>} */
  const table = new Table("No mirrors. A mirror copies streams from another site, from Kafka or " +
    "from NATS. Add one: adminctl mirror ensure NAME --from ADDRESS --streams PATTERN", [
    { title: "Mirror", value: (row) => row.name,
      cell: ({ name }) => link(name, ["mirrors", name]) },
    { title: "Source", cell: (row) => row.spec?.from ?? format.UNKNOWN },
    { title: "Streams", cell: (row) => row.spec?.streams ?? format.UNKNOWN },
    { title: "Copies", value: (row) => row.copies.length, format: format.count },
    ...PROGRESS,
  ], { sort: "Mirror" });
  return [heading([], "Mirrors"), h("div", { class: "card" },
    live(signal, async () => table.show(await loadMirrors(signal)), table.element))];
}

/** @param {Copied} copied @returns {Maybe} */
function offsetsBehind({ streams }) {
  const all = streams.reduce((sum, { copy, next_offset }) =>
    sum + Math.max(0, (copy?.source_end ?? NaN) - (copy?.fork ?? next_offset ?? NaN)), 0);
  return Number.isNaN(all) ? undefined : all;
}

/** @param {string} name of the mirror @param {AbortSignal} signal */
function remarkCard(name, signal) {
  /** @type {Table<Remark>} */
  const table = new Table("Nothing is known to be missing or different.", [
    { title: "Kind", value: (row) => row.kind, cell: (row) => badge(format.words(row.kind)) },
    { title: "Stream", value: (row) => row.stream },
    { title: "Remark", cell: (row) => row.remark },
  ], { size: 10 });
  const cut = h("p", { class: "note" });
  return card("Remarks", live(signal, async () => {
    const { remarks, more } = await get(["mirrors", name, "remarks"], {}, signal);
    table.show(remarks);
    patch(cut, more && "There are more remarks: adminctl mirror info shows all.");
  }, table.element, cut));
}

/** @param {Route} route */
export function mirror({ names: [, name], query, signal }) {
  /** @type {Table<Copied>} */
  const copies = new Table("No copies.", [
    { title: "Stream", value: (row) => row.name, cell: ({ name, streams }) => h("span", {},
      link(name, ["streams", (streams.find((one) => !one.partition) ?? streams[0]).name]), " ",
      streams.length > 1 && badge("", `${streams.length} partitions`)) },
    { title: "Offsets behind", value: offsetsBehind, format: format.count },
    ...PROGRESS,
  ], { sort: "State", size: 20 });
  /** @type {Copied[]} */
  let rows = [];
  const show = () => copies.show(rows.filter((row) => finds(search, row.name)));
  const search = searchBox("Search copies", query.get("search"), (search) => {
    remember({ search });
    show();
  });
  const warning = h("p", { class: "notice bad" });
  const [tiles, settings] = [h("div", { class: "tiles" }), h("div")];
  const load = async () => {
    const [found] = await loadMirrors(signal, name);
    if (!found) throw new Error(`There is no mirror ${name} in this namespace`);
    rows = found.copies;
    patch(warning, found.problem && `Problem: ${found.problem}`);
    patch(tiles, tile("State", found.state),
      tile("Lag", format.duration(found.lag_ms), "", "since all was known to be up to date"),
      tile("Copies", format.count(rows.length), "",
        `promoted: ${format.count(rows.filter((row) => row.state === "promoted").length)}`));
    patch(settings, facts(format.settings({ ...found.spec })));
    show();
  };
  return [
    heading([link("Mirrors", ["mirrors"])], name, search),
    live(signal, load, warning, tiles, card("Copies", copies.element),
      remarkCard(name, signal), card("Settings", settings),
      note("To change, verify or promote the mirror, use adminctl mirror.")),
  ];
}
