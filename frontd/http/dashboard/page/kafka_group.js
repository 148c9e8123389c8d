// One Kafka group across all its topics, with the offsets that Kafka's own tools show.
import { link } from "./address.js";
import { get, LISTED_MAX } from "./api.js";
import { badge, card, h, heading, note, patch, tile } from "./dom.js";
import * as format from "./format.js";
import { live } from "./poll.js";
import { sum } from "./rates.js";
import { stallBadge } from "./stalls.js";
import { Table } from "./table.js";

/**
 * Kafka commits the offset of the next record, and counts from 0. That number is the floor.
 * @type {import("./table.js").Column<{floor?: Maybe, end?: Maybe}>[]}
 */
export const KAFKA_OFFSETS = [
  { title: "Kafka's committed offset", value: (row) => row.floor, format: format.count },
  { title: "Kafka's end offset", value: (row) => row.end, format: format.count },
];

/** @param {GroupNumbers} row */
const stateOf = ({ state, stall }) => (stall ? stallBadge(stall) : badge(state ?? "unknown"));

/** @param {GroupItem} item */
const topicOf = (item) => item.topic ?? item.stream;

/** @param {GroupItem} item @returns {GroupPart[]} */
const partsOf = (item) =>
  item.by_partition ?? [{ ...item, partition: 0, floor: item.floor, member: item.member ?? "" }];

/**
 * The total over all topics; unknown if one of them is.
 * @param {Maybe[]} values
 */
const total = (values) => (values.every((one) => typeof one === "number") ? sum(values) : null);

/** @param {string} name as it is stored @param {AbortSignal} signal */
export function kafkaGroup(name, signal) {
  /** @type {import("./table.js").Column<GroupNumbers>[]} */
  const lags = [
    { title: "Lag", value: (row) => row.lag, format: format.count },
    { title: "Lag in time", value: (row) => row.lag_ms, format: format.lagTime },
  ];
  /** @type {Table<GroupItem>} */
  const topics = new Table("", [
    { title: "Topic", value: topicOf,
      cell: (row) => link(topicOf(row), ["streams", row.stream, "groups", name]) },
    { title: "State", value: (row) => row.state, cell: stateOf },
    { title: "Partitions", value: (row) => row.partitions ?? 1, format: format.count }, ...lags,
    { title: "Members", value: (row) => row.members, format: format.count },
  ], { sort: "Lag", size: 16 });
  /** @type {Table<GroupPart & {topic: string}>} */
  const partitions = new Table("", [
    { title: "Topic", value: (row) => row.topic },
    { title: "Partition", value: (row) => row.partition, format: String },
    { title: "State", value: (row) => row.state, cell: stateOf }, ...KAFKA_OFFSETS, ...lags,
    { title: "Kafka member", value: (row) => row.member },
  ], { sort: "Topic" });
  const [head, tiles] = [h("div"), h("div", { class: "tiles" })];
  /** @param {string} title */
  const showTitle = (title) =>
    patch(head, heading([link("Groups", ["groups"])], title, badge("", "Kafka group: all topics")));
  showTitle(name);
  const load = async () => {
    /** @type {GroupItem[]} */
    const listed =
      await get(["groups"], { prefix: name, parts: "true", limit: LISTED_MAX }, signal);
    const items = listed.filter((item) => item.group === name);
    if (items.length === 0) throw new Error(`No topic has the group ${name}`);
    showTitle(items[0].original_name ?? name);
    const ages = items.flatMap((item) => item.lag_ms ?? []);
    patch(tiles, tile("Lag", format.count(total(items.map((item) => item.lag)))),
      tile("Lag in time", format.lagTime(ages.length === items.length ? Math.max(...ages) : null)),
      tile("Topics", format.count(items.length)),
      tile("Stalled topics", format.count(items.filter((item) => item.stall).length)));
    topics.show(items);
    partitions.show(items.flatMap((item) =>
      partsOf(item).map((part) => ({ ...part, topic: topicOf(item) }))));
  };
  return [head, live(signal, load, tiles,
    card("Topics", topics.element, note("Open a topic for the history of its lag, and to act.")),
    card("Partitions", partitions.element))];
}
