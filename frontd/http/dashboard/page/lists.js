// The lists of streams and of groups. A Kafka topic has one row, with the sums of its partitions.
import { link } from "./address.js";
import { get, LISTED_MAX } from "./api.js";
import { badge, h, patch } from "./dom.js";
import * as format from "./format.js";
import { finds } from "./inputs.js";
import { live } from "./poll.js";
import { Rates } from "./rates.js";
import { only } from "./scope.js";
import { stallBadge } from "./stalls.js";
import { Table } from "./table.js";

/** @template T @typedef {import("./table.js").Column<T>} Column */
/** @typedef {StreamItem & {rate: Maybe}} StreamRow */

/** @type {Column<{state: string | null, stall?: Stall}>} */
export const STATE = {
  title: "State", value: (row) => (row.stall ? "stalled" : row.state),
  cell: (row) => (row.stall ? stallBadge(row.stall) : badge(row.state ?? "unknown")),
};

/** @type {Column<StreamNumbers>[]} */
export const STREAM_NUMBERS = [
  { title: "Records", value: (row) => row.records, format: format.count },
  { title: "Size", value: (row) => row.bytes, format: format.bytes },
  { title: "Replicas", value: (row) => row.replicas_up, format: format.count,
    cell: (row) => `${format.count(row.replicas_up)}/${format.count(row.replicas)}` },
  { title: "Last write", value: (row) => Date.parse(row.last_write ?? "") || null,
    format: format.ago },
];

/** @type {Column<GroupNumbers>[]} */
export const GROUP_NUMBERS = [
  { title: "Lag", value: (row) => row.lag, format: format.count },
  { title: "Lag in time", value: (row) => row.lag_ms, format: format.lagTime },
  { title: "In flight", value: (row) => row.in_flight, format: format.count },
  { title: "Dead letters", value: (row) => row.dead, format: format.count,
    cell: ({ dead }) => (dead ? badge("failing", format.count(dead)) : format.count(dead)) },
];

/** @param {Place} place @param {string} stream */
function nameOf({ topic, partition, amqp }, stream) {
  return partition === undefined ? amqp?.name ?? topic ?? stream : stream;
}

/** @param {StreamItem} item */
function kindOf({ kind, partitions, partition, copy_of, live_keys }) {
  return [
    partitions && (partition === undefined ? `${partitions} partitions` : `partition ${partition}`),
    kind === "timers" ? kind
      : live_keys !== undefined && `table, ${format.plural(live_keys, "key")}`,
    copy_of && `copy of ${copy_of}`,
  ].filter(Boolean).join(", ") || kind;
}

/** @param {HTMLElement} name @param {string | undefined} description */
function described(name, description) {
  return h("div", {}, name, description && h("div", { class: "note" }, description));
}

/** @param {"all" | "busiest" | "kafka"} form @returns {Table<StreamRow>} */
function streamTable(form) {
  /** @type {Column<StreamRow>[]} */
  const [name, rate] = [
    { title: form === "kafka" ? "Topic" : "Stream", value: (row) => nameOf(row, row.name),
      cell: (row) => described(link(nameOf(row, row.name), ["streams", row.name]),
        form === "all" ? row.description : "") },
    { title: "Records/s", value: (row) => row.rate, format: format.rate },
  ];
  if (form === "busiest") {
    return new Table("No streams.", [name, rate, ...STREAM_NUMBERS.slice(0, 2)],
      { sort: "Records/s", size: 6 });
  }
  return new Table(form === "kafka" ? "No topics." : "No streams.", [
    name,
    form === "all" ? { title: "Kind", value: kindOf }
      : { title: "Partitions", value: (row) => row.partitions ?? 1, format: format.count },
    STATE, { title: "Keeps", cell: (row) => row.keeps },
    { title: "Groups", value: (row) => row.groups, format: format.count }, rate, ...STREAM_NUMBERS,
  ], form === "all" ? { sort: "Stream" } : { sort: "Partitions", size: 8 });
}

/**
 * The streams of the namespace.
 * @param {AbortSignal} signal @param {"all" | "busiest" | "kafka"} form
 * @param {HTMLInputElement} [search] @param {(items: StreamItem[]) => void} [loaded]
 */
export function streamList(signal, form, search, loaded) {
  const table = streamTable(form);
  const rates = new Rates();
  const cut = h("p", { class: "note" });
  /** @type {StreamRow[]} */
  let rows = [];
  let isTooLong = false; // then the node searches, too
  const show = () =>
    table.show(rows.filter((row) => finds(search, row.name, row.topic, row.amqp?.name)));
  search?.addEventListener("input", show);
  /** @param {string} prefix @returns {Promise<StreamItem[]>} */
  const load = (prefix) => get(["streams"], { prefix, sums: "true", limit: LISTED_MAX }, signal);
  return live(signal, async () => {
    const text = (isTooLong && search?.value.trim()) || "";
    const prefixes = new Set([text, text.toLowerCase(), text.toUpperCase()]);
    const items = (await Promise.all([...prefixes].map(load))).flat();
    const more = items.length >= LISTED_MAX;
    const at = performance.now();
    isTooLong ||= more;
    rows = items.map((item) => ({ ...item, rate: rates.of(item.stream_id, item.next_offset, at) }));
    patch(cut, more && `These are the first ${format.count(items.length)} streams by name. `,
      isTooLong && search && "Search for the beginning of a name.");
    loaded?.(items);
    show();
  }, table.element, cut);
}

/** @param {string} state */
export function pushBadge(state) {
  return badge(state, `push: ${format.words(state)}`);
}

/**
 * The groups of a scope, or of the namespace. Without `search`, it is a short list.
 * @param {AbortSignal} signal @param {Scope} [scope] @param {HTMLInputElement} [search]
 */
export function groupList(signal, scope, search) {
  /** @type {Column<GroupItem>[]} */
  const all = [
    { title: "Group", value: (row) => row.original_name ?? row.group,
      cell: (row) => described(
        link(row.original_name ?? row.group, ["streams", row.stream, "groups", row.group],
          only(row.partition)),
        search || scope ? row.description : nameOf(row, row.stream)) },
    { title: "Stream", value: (row) => nameOf(row, row.stream),
      cell: (row) => described(link(nameOf(row, row.stream), ["streams", row.stream]),
        row.partitions && row.partition === undefined ? `${row.partitions} partitions` : "") },
    { ...STATE, cell: (row) =>
      (row.push_url && !row.stall ? pushBadge(row.state ?? "unknown") : STATE.cell?.(row)) },
    ...GROUP_NUMBERS,
    { title: "Members", value: (row) => row.members, format: format.count },
  ];
  const omitted = search ? [] : scope ? ["Stream"] : ["Stream", "In flight", "Members"];
  /** @type {Table<GroupItem>} */
  const table = new Table("No groups.", all.filter(({ title }) => !omitted.includes(title)),
    { sort: "Lag", size: search ? 50 : 6 });
  const cut = h("p", { class: "note" });
  /** @type {GroupItem[]} */
  let rows = [];
  const show = () => table.show(rows.filter((row) =>
    finds(search, `${row.stream}/${row.group}`, row.topic, row.amqp?.name, row.original_name)));
  search?.addEventListener("input", show);
  return live(signal, async () => {
    rows = await get([...scope?.names ?? [], "groups"],
      { sums: String(scope?.partition === undefined), limit: LISTED_MAX }, signal);
    patch(cut, rows.length === LISTED_MAX &&
      `These are the first ${format.count(rows.length)} groups by stream.`);
    show();
  }, table.element, cut);
}
