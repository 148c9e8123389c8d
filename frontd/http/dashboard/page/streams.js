// The views of all streams, of one stream, and of a whole Kafka topic.
import { link, remember } from "./address.js";
import { get, login, post } from "./api.js";
import { Chart, recall, record, UNITS } from "./chart.js";
import { deletedCard } from "./deleted.js";
import {
  badge, button, card, columns, facts, field, h, heading, note, patch, tile,
} from "./dom.js";
import * as format from "./format.js";
import { newGroupButtons } from "./groups.js";
import { asLine, compose, opener, searchBox } from "./inputs.js";
import { keyCard } from "./keys.js";
import { groupList, STATE, STREAM_NUMBERS, streamList } from "./lists.js";
import { partitionOfKey } from "./partitions.js";
import { live } from "./poll.js";
import { queueCard, queueLists } from "./queues.js";
import { Rates } from "./rates.js";
import { deleteStream, purge } from "./removal.js";
import { nameOf, only, scoped, scopeHeading } from "./scope.js";
import { change, create } from "./settings.js";
import { Table } from "./table.js";

/** @param {Route} route */
export function streams({ query, signal }) {
  const search = searchBox("Search streams", query.get("search"), (search) => remember({ search }));
  const add = login.may("ensure", /^stream:[^@]*$/) &&
    button("New stream…", () => create("stream"), "primary");
  const queues = h("div", { hidden: true });
  return [
    heading([], "Streams", search, add), queues,
    h("div", { class: "card" }, streamList(signal, "all", search, (items) => {
      if (!queues.hidden || !items.some((item) => item.amqp)) return;
      queues.hidden = false;
      queues.append(queueLists(signal, search));
    })),
    deletedCard(signal, search),
  ];
}

/** @param {Scope} scope */
function publish(scope) {
  const { streams, topic, isWhole, partition } = scope;
  const id = h("input", { spellcheck: "false" });
  const fields = [
    topic && note(isWhole ? "The key chooses the partition, as in Kafka's Java client."
      : `It goes to partition ${partition}, whatever its key is.`),
    field("Message ID (optional)", id),
  ];
  compose(`Publish a test record to ${nameOf(scope)}`, fields, async (message) => {
    const record = { ...message, id: id.value || undefined };
    const chosen = partitionOfKey(record.key ?? record.id, streams.length);
    const { first_offset } =
      await post(["streams", streams[chosen], "records"], {}, asLine(record));
    return !first_offset ? "Not stored: it is a duplicate."
      : `Stored at offset ${first_offset}${isWhole ? ` of partition ${chosen}` : ""}.`;
  });
}

/**
 * The title and the tabs of a stream's views.
 * @param {Scope} scope @param {string} tab
 */
export function streamHeading(scope, tab) {
  const { may, lock, partition, item: { name, kind, copy_of, has_timers, timers_of } } = scope;
  const tabs = [link("Summary", ["streams", name], only(partition))];
  if (may.sub && lock !== "restoring") {
    tabs.push(link("Records", ["streams", name, "records"], only(partition)));
    if (has_timers || timers_of) {
      tabs.push(link("Timers", ["streams", timers_of ?? name, "timers"], only(partition)));
    }
  }
  if (copy_of && login.isOperator()) tabs.push(link(`Mirror ${copy_of}`, ["mirrors", copy_of]));
  tabs.find((one) => one.textContent === tab)?.setAttribute("aria-current", "page");
  return [
    scopeHeading(scope, (kind === "table" || kind === "queue") && badge(kind),
      h("div", { class: "actions" },
        may.pub && !lock && button("Publish…", () => publish(scope)),
        may.ensure && !lock && opener("Change…", () => change(scope)),
        may.manage && !lock && button("Purge…", () => purge(scope)),
        may.manage && !timers_of && opener("Delete…", () => deleteStream(scope)))),
    h("nav", { class: "tabs", "aria-label": "Views of the stream" }, ...tabs),
  ];
}

/** @param {Stream} info @returns {[string, string][]} */
function details(info) {
  return [
    ["Description", info.description],
    ["Created", format.date(info.created)],
    ["Oldest record", info.records > 0 ? format.date(info.first_record) : "none"],
    ["Newest record", info.records > 0 ? format.date(info.last_record) : "none"],
    ["ID", info.stream_id],
  ];
}

/** @param {import("./chart.js").Sample[]} history */
function chartsOf(history) {
  return [
    new Chart("Records per second", UNITS.rate, history, { rate: "published" }),
    new Chart("Size", UNITS.bytes, history, { bytes: "stored" }),
  ];
}

/** @param {Scope} scope */
function groupCard(scope) {
  return card("Groups", groupList(scope.signal, scope), newGroupButtons(scope));
}

/** @param {Scope} scope */
function wholeTopic(scope) {
  const { names, signal } = scope;
  const streams = scope.topic?.streams ?? [];
  /** @type {import("./chart.js").Sample[]} */
  const history = [];
  const rates = new Rates();
  const charts = chartsOf(history);
  /** @type {Table<StreamNumbers & {partition: number}>} */
  const partitions = new Table("", [
    { title: "Partition", value: (row) => row.partition, cell: ({ partition }) =>
      link(`Partition ${partition}`, ["streams", streams[partition]], only(partition)) },
    { title: "Stream", cell: (row) => streams[row.partition] }, STATE, ...STREAM_NUMBERS,
  ], { sort: "Partition", size: 16 });
  const [tiles, warning] = [h("div", { class: "tiles" }), h("p", { class: "notice" })];
  const [keys, settings] = [h("div", { hidden: true }, keyCard(scope)), h("div")];
  scope.onItem = (item) => {
    const rate = rates.of(item.stream_id, item.next_offset);
    record(history, { rate, bytes: item.bytes });
    charts.forEach((chart) => chart.draw());
    patch(warning, Boolean(item.unavailable) && "The sums are unknown. Partitions that are " +
      `missing or have no leader: ${item.unavailable} of ${item.partitions}. `,
    item.state === "not copying" && "The mirror has stopped: open a partition to see why.");
    patch(tiles, tile("Published", format.rate(rate), "/s"),
      item.live_keys !== undefined && tile("Keys", format.count(item.live_keys)),
      tile("Records", format.count(item.records)), tile("Size", format.bytes(item.bytes)),
      tile("Partitions", format.count(item.partitions)));
    partitions.show(item.by_partition ?? []);
  };
  const loadSettings = async () => {
    /** @type {Stream} */
    const { spec, differing } = await get(names, {}, signal);
    keys.hidden = !spec.table || !scope.may.sub;
    patch(settings, facts(format.settings(spec)),
      differing && h("p", { class: "notice" }, `The partitions differ in: ${differing}.`));
  };
  return [warning, tiles, keys, columns(...charts.map((chart) => chart.element)), groupCard(scope),
    card("Partitions", partitions.element),
    card("Settings", live(signal, loadSettings, settings),
      note("Limits count in each partition."))];
}

/** @param {Scope} scope */
function oneStream(scope) {
  const { names, signal } = scope;
  /** @type {import("./chart.js").Sample[]} */
  const history = [];
  const rates = new Rates();
  const charts = chartsOf(history);
  /** @type {Table<Replica>} */
  const replicas = new Table("", [
    { title: "Node", cell: (row) =>
      (login.isOperator() ? link(String(row.node), ["nodes"]) : String(row.node)) },
    { title: "Role", cell: (row) => row.role },
    { title: "State", // the leader has given this answer
      cell: (row) => badge(row.state ?? (row.role === "leader" ? "up" : "unknown")) },
    { title: "Entries behind", value: (row) => row.entries_behind, format: format.count },
  ]);
  /** @type {Table<WaitingOutputs>} */
  const outbox = new Table("", [
    { title: "Target", cell: ({ target }) => (target ? link(target, ["streams", target]) : "?") },
    { title: "Records", value: (row) => row.records, format: format.count },
    { title: "Size", value: (row) => row.bytes, format: format.bytes },
    { title: "Why", cell: (row) => row.reason || "They are on their way." },
  ]);
  const outboxCard = card("Outputs that wait", outbox.element);
  outboxCard.hidden = true;
  const keys = h("div", { hidden: true }, keyCard(scope));
  const [tiles, about, settings] = [h("div", { class: "tiles" }), h("div"), h("div")];
  const warning = h("p", { class: "notice" });
  const queue = queueCard(scope);
  const load = async () => {
    /** @type {Stream} */
    const info = await get(scope.path, {}, signal).catch((error) => {
      record(history, {});
      throw error;
    });
    const rate = rates.of(info.stream_id, info.next_offset);
    const past = new Rates();
    const isFilled = await recall(history, names, signal, ({ next_offset, bytes }, at) =>
      ({ rate: past.of("", next_offset, at), bytes }));
    if (!isFilled) record(history, { rate, bytes: info.bytes });
    charts.forEach((chart) => chart.draw());
    patch(tiles, tile("Published", format.rate(rate), "/s"),
      Boolean(info.copy_lag_ms) && tile("Mirror lag", format.duration(info.copy_lag_ms), "",
        "a read-only copy"),
      Boolean(info.spec.table) && tile("Keys", format.count(info.live_keys ?? info.keys)),
      tile("Records", format.count(info.records)), tile("Size", format.bytes(info.bytes)),
      info.timers && tile("Timers", format.count(info.timers.waiting)),
      tile("First offset", format.count(info.first_offset)),
      tile("Next offset", format.count(info.next_offset)));
    patch(warning, info.copying && "Replicas are being copied to other nodes. ",
      ...info.corrupt.map((range) => `Offsets ${format.offsets(range)} are damaged. `),
      Boolean(info.timers?.held) && `Timers are held: ${info.timers?.held}. `,
      Boolean(info.copy_problem) && `The mirror has stopped: ${info.copy_problem}. `,
      ...(info.transactions ?? []).filter((one) => one.first_offset && one.age_ms > 1000)
        .slice(0, 3).map((one) => `The Kafka transaction "${one.id}" has been open for ` +
          `${format.duration(one.age_ms)}. It holds readers back at offset ${one.first_offset}. `),
      Boolean(info.unmatched_offset) &&
        `Nothing is removed, because no group's filter matches offset ${info.unmatched_offset}. `,
      Boolean(info.outputs_dropped) && `${format.plural(info.outputs_dropped ?? 0, "output")} ` +
        "could not be stored, because the target was removed. ");
    keys.hidden = !info.spec.table || !scope.may.sub;
    outboxCard.hidden = !info.outbox?.length;
    outbox.show(info.outbox ?? []);
    const leaving = (info.leaving ?? []).map((one) => ({ ...one, role: `${one.role}, leaving` }));
    replicas.show([...info.replicas, ...leaving]);
    patch(about, facts(details(info).filter(([, value]) => value !== "")));
    patch(settings, facts(format.settings({ ...info.spec, bindings: "" })));
    await queue.show(info);
  };
  return [
    live(signal, load, warning, tiles, keys, queue.element,
      columns(...charts.map((chart) => chart.element)), outboxCard, groupCard(scope),
      columns(card("Replicas", replicas.element), card("Details", about)),
      card("Settings", settings)),
  ];
}

/** @param {Route} route */
export function stream(route) {
  return scoped(route, (scope, head) => {
    patch(head, ...streamHeading(scope, "Summary"));
    return scope.isWhole ? wholeTopic(scope) : oneStream(scope);
  });
}
