// The views of all groups, and of one group in a stream or a Kafka topic. A push is a group, too.
import { link, remember } from "./address.js";
import { get, login } from "./api.js";
import { Chart, recall, record, UNITS } from "./chart.js";
import { controls, groupItem, isOpen } from "./controls.js";
import { deadActions, deadLetters } from "./dead.js";
import { badge, button, card, facts, h, heading, note, patch, tile } from "./dom.js";
import * as format from "./format.js";
import { searchBox } from "./inputs.js";
import { KAFKA_OFFSETS, kafkaGroup } from "./kafka_group.js";
import { GROUP_NUMBERS, groupList, pushBadge, STATE } from "./lists.js";
import { live, poll } from "./poll.js";
import { Rates } from "./rates.js";
import { only, scoped, scopeHeading } from "./scope.js";
import { create } from "./settings.js";
import { connectionLink, stallNotice } from "./stalls.js";
import { Table } from "./table.js";

const ROWS_MAX = 500; // pending ranges
/** @type {import("./table.js").Column<GroupPart>} */
const DONE_UP_TO = { title: "Done up to", value: (row) => row.floor, format: format.count };
const NO_COMMIT = "This Kafka group has not committed an offset yet";

/** @param {Scope} [scope] */
export function newGroupButtons(scope) {
  const isPossible = !scope ? login.may("ensure", /^stream:/)
    : ["", "copy"].includes(scope.lock) && (scope.may.ensure || login.hasRule("ensure", /@/));
  return isPossible && h("div", { class: "actions" },
    button("New group…", () => create("group", scope)),
    button("New push…", () => create("push", scope)));
}

/** @param {Route} route */
export function groups({ query, signal }) {
  const kafka = query.get("kafka");
  if (kafka) return kafkaGroup(kafka, signal);
  const search = searchBox("Search groups", query.get("search"), (search) => remember({ search }));
  return [
    heading([], "Groups and pushes", search, newGroupButtons()),
    h("div", { class: "card" }, groupList(signal, undefined, search)),
  ];
}

/** @param {string[]} names @param {number} offset */
function recordLink(names, offset, text = String(offset)) {
  return link(text, ["streams", names[1], "records"], { from: offset, open: 1 });
}

/** @param {Scope} scope */
function pending({ names, path, signal }) {
  /** @type {Table<PendingRange>} */
  const table = new Table("No message is pending.", [
    { title: "Offsets", cell: (row) => recordLink(names, row.first, format.offsets(row)) },
    { title: "State", cell: (row) => format.words(row.state) },
    { title: "Consumer", cell: (row) => row.consumer },
    { title: "Attempt", value: (row) => row.attempt, format: format.count },
    { title: "Age", value: (row) => row.age_ms, format: format.duration },
    { title: "Due", cell: (row) => (row.due_us ? format.time(row.due_us) : "") },
  ], { size: 10 });
  const cut = h("p", { class: "note" });
  return card("Pending messages", live(signal, async () => {
    const { ranges, more } = await get([...path, "pending"], { limit: ROWS_MAX }, signal);
    table.show(ranges);
    patch(cut, more && `These are the first ${ROWS_MAX} ranges.`);
  }, table.element, cut));
}

/**
 * Why a push does not work, and what to do.
 * @param {Group} info
 */
function pushProblem({ push_state = "", push_error, paused, next_due }) {
  const last = push_error ? `Its last error: ${push_error}` : "";
  const when = next_due && ` at ${format.date(next_due)}`;
  return {
    failing: `The push fails, and tries again${when}. ${last}`,
    paused: paused === "receiver" ? last : "",
    unserved: "No pushd serves this push. Start pushd.",
    denied: "The user who made this push may no longer read the stream.",
    no_secret: "The push has no secret. If it was restored, give its secret headers again. " +
      "Then run adminctl push rotate.",
  }[push_state];
}

/** @returns {Table<Member>} */
function memberTable() {
  /** @param {string} title @param {"in_flight" | "delivered" | "acked"} name */
  const number = (title, name) => ({
    title, format: format.count, // Kafka's consumers only tell their positions
    value: (/** @type {Member} */ row) => (row.kafka_partitions === undefined ? row[name] : null),
  });
  return new Table("No consumer is attached.", [
    { title: "Consumer", value: (row) => row.consumer || `member ${row.member}` },
    { title: "Address", value: (row) => row.address,
      cell: (row) => row.address && connectionLink(row, row.address) },
    { title: "State", cell: ({ kafka_partitions, draining, role = "active" }) =>
      (kafka_partitions === undefined ? badge(draining ? "draining" : role)
        : `Kafka, partitions: ${kafka_partitions || "none"}`) },
    number("In flight", "in_flight"), number("Delivered", "delivered"),
    number("Acknowledged", "acked"),
  ], { size: 10 });
}

/** @param {string[]} names @returns {Table<BlockedKey>} */
function blockedTable(names) {
  return new Table("No key is blocked.", [
    { title: "Key", cell: (row) => row.key },
    { title: "Waits for offset", cell: (row) => recordLink(names, row.offset) },
    { title: "State", cell: (row) => format.words(row.state) },
    { title: "Failures", value: (row) => row.failed, format: format.count },
    { title: "Waiting", value: (row) => row.waiting, format: format.count },
    { title: "Passed over from", cell: (row) => (row.behind ? String(row.behind) : "") },
  ], { size: 10 });
}

/** @param {import("./chart.js").Sample[]} history */
function lagCharts(history) {
  return [
    new Chart("Lag in records", UNITS.count, history, { lag: "lag", inFlight: "in flight" }),
    new Chart("Lag in time", UNITS.age, history, { lagMs: "oldest unacknowledged record" }),
  ];
}

/** @param {GroupItem | undefined} item */
function allTopicsLink(item) {
  return item?.is_of_kafka && link("All topics of this group", ["groups"], { kafka: item.group });
}

/** @param {Scope} scope @param {HTMLElement} head */
function inWholeTopic(scope, head) {
  const { names, signal } = scope;
  /** @param {number} partition */
  const namesIn = (partition, streams = scope.topic?.streams ?? []) =>
    ["streams", streams[partition], ...names.slice(2)];
  /** @type {import("./chart.js").Sample[]} */
  const history = [];
  const charts = lagCharts(history);
  /** @param {boolean} isOfKafka @returns {Table<GroupPart>} */
  const partitionTable = (isOfKafka) => new Table("", [
    { title: "Partition", value: (row) => row.partition, cell: ({ partition, state }) =>
      (state === "no position" ? `Partition ${partition}`
        : link(`Partition ${partition}`, namesIn(partition), only(partition))) },
    STATE, ...isOfKafka ? KAFKA_OFFSETS : [DONE_UP_TO],
    ...GROUP_NUMBERS, { title: "Kafka member", value: (row) => row.member },
  ], { sort: "Partition", size: 16 });
  const tables = [partitionTable(false), partitionTable(true)];
  const [partitions, stalled] = [h("div"), h("div", { hidden: true })];
  const [tiles, warning] = [h("div", { class: "tiles" }), h("p", { class: "notice" })];
  const [dead, settings] = [h("div", { class: "pager" }), h("div")];
  const load = async () => {
    const item = await groupItem(scope);
    if (!item) throw new Error(`The topic has no group ${names[3]}`);
    const held = (item.by_partition ?? [])
      .filter(({ state }) => state !== "no position" && state !== "unavailable");
    const first = held.find(({ state }) => state === item.state) ?? held.at(0);
    /** @type {Group | undefined} */
    const info = first && await get(namesIn(first.partition, scope.streams), {}, signal);
    /** @param {Partial<GroupNumbers>} numbers */
    const measure = ({ lag, lag_ms, in_flight }) => ({ lag, lagMs: lag_ms, inFlight: in_flight });
    if (!await recall(history, names, signal, measure, { all_partitions: "true" })) {
      record(history, measure(item));
    }
    charts.forEach((chart) => chart.draw());
    patch(head, scopeHeading(scope,
      !item.stall && (item.push_url ? pushBadge : badge)(item.state ?? "unknown"),
      h("div", { class: "actions" }, allTopicsLink(item),
        ...info ? controls(scope, info, held.map((one) => one.state)) : [])));
    patch(stalled, stallNotice(scope, item.stall));
    stalled.hidden = !item.stall;
    patch(warning, item.unavailable ? "The sums are unknown while a partition is unavailable. "
      : !info && `${NO_COMMIT}.`, info && pushProblem(info));
    patch(tiles, tile("Lag", format.count(item.lag)),
      tile("Lag in time", format.lagTime(item.lag_ms)),
      tile("In flight", format.count(item.in_flight)),
      tile("Dead letters", format.count(item.dead)), tile("Members", format.count(item.members)));
    const table = tables[Number(Boolean(item.is_of_kafka))];
    if (table.element.parentNode !== partitions) partitions.replaceChildren(table.element);
    table.show(item.by_partition ?? []);
    const mayHandle = item.dead && scope.may.manage && info && isOpen(scope, info);
    patch(dead, ...(mayHandle ? deadActions(scope, "all", " all dead letters") : []));
    patch(settings, facts(format.settings(info?.spec ?? {})));
  };
  return live(signal, load, stalled, warning, tiles,
    h("div", { class: "charts" }, ...charts.map((chart) => chart.element)),
    card("Partitions", partitions,
      note("Open a partition for its members, pending messages and dead letters."), dead),
    card("Settings", settings));
}

/** @param {Scope} scope @param {HTMLElement} head */
function inOneStream(scope, head) {
  const { names, signal } = scope;
  /** @type {import("./chart.js").Sample[]} */
  const history = [];
  const rates = new Rates();
  const charts = [
    ...lagCharts(history),
    new Chart("Records per second", UNITS.rate, history, { done: "done", again: "redelivered" }),
  ];
  const members = memberTable();
  const blocked = blockedTable(names);
  const blockedCard = card("Blocked keys", blocked.element);
  blockedCard.hidden = true;
  const [tiles, dead] = [h("div", { class: "tiles" }), h("div")];
  const [warning, settings] = [h("p", { class: "notice" }), h("div")];
  const stalled = h("div", { hidden: true });
  const loss = h("p", { class: "notice bad" });
  /** @type {GroupItem | undefined} */
  let item;
  poll(signal, async () => {
    item = await groupItem(scope);
  }, (problem) => problem && (item = undefined));
  const load = async () => {
    /** @type {Group} */
    const info = await get(scope.path, {}, signal).catch((error) => {
      record(history, {});
      throw item?.uncommitted ? new Error(NO_COMMIT) : error;
    });
    const lagMs = item?.lag_ms;
    const done = rates.of("done", info.floor + info.acked_above_floor - info.gap_records);
    const again = rates.of("again", info.redelivered_total);
    const past = new Rates();
    const isFilled = await recall(history, names, signal, (old, at) => ({
      lag: old.lag, lagMs: old.lag_ms, inFlight: old.in_flight,
      done: past.of("done", old.done, at), again: past.of("again", old.redelivered_total, at),
    }));
    if (!isFilled) record(history, { lag: info.lag, lagMs, inFlight: info.in_flight, done, again });
    charts.forEach((chart) => chart.draw());
    const { mode, filter } = info.spec ?? {};
    const badges = h("div", { class: "actions" },
      typeof mode === "string" && badge("mode", format.words(mode)),
      typeof filter === "string" && filter !== "" && badge("filter", `filter: ${filter}`),
      info.is_paused ? badge("paused") : info.push_state && pushBadge(info.push_state));
    patch(head, scopeHeading(scope, badges, h("div", { class: "actions" }, allTopicsLink(item),
      ...controls(scope, info, [info.is_paused ? "paused" : info.push_state]))));
    patch(stalled, stallNotice(scope, info.stall));
    stalled.hidden = !info.stall;
    if (!dead.firstChild) dead.append(deadLetters(scope, isOpen(scope, info)));
    patch(loss, Boolean(info.push_lost) && "The stream has removed " +
      `${format.plural(info.push_lost ?? 0, "record")} that the receiver never got.`);
    patch(warning, info.is_paused && `The group is paused: ${info.paused}. `, pushProblem(info),
      info.dying > 0 && `The dead-letter stream ${info.spec?.["dlq.stream"]} has not taken ` +
        `${format.plural(info.dying, "message")} yet. If it is deleted or full, the group may ` +
        "get no new messages. ");
    patch(tiles, tile("Lag", format.count(info.lag)),
      tile("Lag in time", format.lagTime(info.lag === 0 ? 0 : lagMs || undefined)),
      tile("Done", format.rate(done), "/s"),
      tile("In flight", format.count(info.in_flight)),
      tile("To be retried", format.count(info.redelivery + info.delayed)),
      info.waiting !== undefined && !info.spec?.priorities &&
        tile("Waiting for their key", format.count(info.waiting)),
      tile("Dead letters", format.count(info.dead)),
      tile("Done up to offset", format.count(info.floor), "",
        item?.is_of_kafka ? "counted from 1" : ""),
      item?.is_of_kafka && tile("Kafka's committed offset", format.count(info.floor), "",
        "the next record, counted from 0"));
    members.show(info.members);
    blockedCard.hidden = info.blocked_keys === undefined;
    blocked.show(info.blocked_keys ?? []);
    patch(settings, facts(format.settings(info.spec ?? {})));
  };
  return live(signal, load, stalled, warning, loss, tiles,
    h("div", { class: "charts" }, ...charts.map((chart) => chart.element)),
    blockedCard, card("Members", members.element), scope.may.consume && pending(scope), dead,
    card("Settings", settings));
}

/** @param {Route} route */
export function group(route) {
  return scoped(route, (scope, head) => {
    patch(head, scopeHeading(scope));
    return [scope.isWhole ? inWholeTopic(scope, head) : inOneStream(scope, head)];
  });
}
