// The list of groups, and the view of one group. A push is a group, too.
import { link, remember } from "./address.js";
import { get, LISTED_MAX, login, post } from "./api.js";
import { Chart, recall, record, UNITS } from "./chart.js";
import { deadLetters } from "./dead.js";
import { ask, plan } from "./dialog.js";
import { badge, button, card, facts, h, heading, note, patch, tile } from "./dom.js";
import * as format from "./format.js";
import { opener, positionInput, searchBox } from "./inputs.js";
import { live, poll } from "./poll.js";
import { Rates } from "./rates.js";
import { deleteGroup } from "./removal.js";
import { change, create } from "./settings.js";
import { Table } from "./table.js";

const ROWS_MAX = 500; // pending ranges

/** @param {string} state */
function pushBadge(state) {
  return badge(state, `push: ${format.words(state)}`);
}

/** @param {Maybe} ms the age of the oldest record that is not acknowledged */
function lagTime(ms) {
  return ms === 0 ? "none" : format.duration(ms);
}

/** @param {string} [stream] */
export function newGroupButtons(stream) {
  return login.may("ensure") && h("div", { class: "actions" },
    button("New group…", () => create("group", stream)),
    button("New push…", () => create("push", stream)));
}

/**
 * The groups of one stream, or of the namespace. Without `search`, it is a short list.
 * @param {AbortSignal} signal @param {string} [stream] @param {HTMLInputElement} [search]
 */
export function groupList(signal, stream, search) {
  /** @type {import("./table.js").Column<GroupItem>[]} */
  const all = [
    { title: "Group", value: (row) => row.group,
      cell: ({ stream, group, push_url, push_state = "unknown" }) => h("span", {},
        link(group, ["streams", stream, "groups", group]), " ",
        push_url && pushBadge(push_state)) },
    { title: "Stream", value: (row) => row.stream,
      cell: (row) => link(row.stream, ["streams", row.stream]) },
    { title: "Lag", value: (row) => row.lag, format: format.count },
    { title: "Lag in time", value: (row) => row.lag_ms, format: lagTime },
    { title: "In flight", value: (row) => row.in_flight, format: format.count },
    { title: "Members", value: (row) => row.members, format: format.count },
    { title: "Description", cell: (row) => row.description },
  ];
  const wanted = all.filter(({ title }) => (title !== "Stream" || !stream) &&
    (search || !["In flight", "Description"].includes(title)));
  const table = new Table("No groups.", wanted, { sort: "Lag", size: search ? 50 : 6 });
  const cut = h("p", { class: "note" });
  /** @type {GroupItem[]} */
  let rows = [];
  /** @param {GroupItem} row */
  const nameOf = (row) => `${row.stream}/${row.group}`;
  const show = () => table.show(rows.filter((row) => nameOf(row).includes(search?.value ?? "")));
  search?.addEventListener("input", show);
  return live(signal, async () => {
    const names = stream ? ["streams", stream, "groups"] : ["groups"];
    rows = await get(names, { limit: LISTED_MAX }, signal);
    patch(cut, rows.length === LISTED_MAX &&
      `These are the first ${format.count(rows.length)} groups by stream.`);
    show();
  }, table.element, cut);
}

/** @param {Route} route */
export function groups({ query, signal }) {
  const search = searchBox("Search groups", query.get("search"), (search) => remember({ search }));
  return [
    heading([], "Groups and pushes", search, newGroupButtons()),
    h("div", { class: "card" }, groupList(signal, undefined, search)),
  ];
}

/** @param {string[]} names @param {Group} info */
function controls(names, { is_paused, push_state, push_lost }) {
  const [verb, effect] = is_paused
    ? ["Resume", "Its members get messages again."]
    : ["Pause", "Its members get no messages until it is resumed. They can still acknowledge."];
  const toggle = () => ask(`${verb} ${names[3]}?`, verb, [note(effect)], async () => {
    await post([...names, verb.toLowerCase()]);
    return `The group is ${verb.toLowerCase()}d.`;
  });
  const seek = () => {
    const to = positionInput("Go on at", "End of the stream", "offset");
    const effect = note("Messages before this position count as acknowledged, also those that " +
      "nobody has processed. All others are delivered again.");
    ask(`Seek ${names[3]}`, "Seek", [...to.fields, effect], async () => {
      const { floor = 0 } = await post([...names, "seek"], { to: to.value() });
      return `The group goes on at offset ${floor + 1}.`;
    });
  };
  const retry = () => ask(`Retry ${names[3]} now?`, "Retry",
    [plan("The push posts again at once, and does not wait for the end of its back-off.")],
    async () => {
      await post([...names, "resume"]);
      return "The push tries again.";
    });
  const accept = () => ask("Accept the loss?", "Accept", [plan(
    `The receiver never gets ${format.plural(push_lost ?? 0, "record")}.`,
    "The push goes on, and health no longer reports this loss.")], async () => {
    await post([...names, "resume"], { accept_loss: "true" });
    return "The loss is accepted.";
  }, "danger");
  const mayManage = login.may("manage");
  return [
    mayManage && button(`${verb}…`, toggle), mayManage && button("Seek…", seek),
    login.may("ensure") && opener("Change…", () => change(names)),
    mayManage && opener("Delete…", () => deleteGroup(names)),
    mayManage && push_state === "failing" && button("Retry now…", retry, "primary"),
    mayManage && Boolean(push_lost) && button("Accept the loss…", accept),
  ];
}

/** @param {string[]} names @param {number} offset */
function recordLink(names, offset, text = String(offset)) {
  return link(text, ["streams", names[1], "records"], { from: offset, open: 1 });
}

/** @param {Route} route */
function pending({ names, signal }) {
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
    const { ranges, more } = await get([...names, "pending"], { limit: ROWS_MAX }, signal);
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
    { title: "Address", value: (row) => row.address },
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

/** @param {Route} route */
export function group(route) {
  const { names, signal } = route;
  /** @type {import("./chart.js").Sample[]} */
  const history = [];
  const rates = new Rates();
  const charts = [
    new Chart("Lag in records", UNITS.count, history, { lag: "lag", inFlight: "in flight" }),
    new Chart("Lag in time", UNITS.age, history, { lagMs: "oldest unacknowledged record" }),
    new Chart("Records per second", UNITS.rate, history, { done: "done", again: "redelivered" }),
  ];
  const members = memberTable();
  const blocked = blockedTable(names);
  const blockedCard = card("Blocked keys", blocked.element);
  blockedCard.hidden = true;
  const [tiles, actions] = [h("div", { class: "tiles" }), h("div", { class: "actions" })];
  const [warning, settings] = [h("p", { class: "notice" }), h("div")];
  const loss = h("p", { class: "notice bad" });
  const badges = h("div", { class: "actions" });
  /** @type {Maybe} */
  let lagMs;
  poll(signal, async () => { // only the list has it
    /** @type {GroupItem[]} */
    const [item] = await get(names.slice(0, 3), { prefix: names[3], limit: 1 }, signal);
    lagMs = item?.group === names[3] ? item.lag_ms : undefined;
  }, (problem) => problem && (lagMs = undefined));
  const load = async () => {
    /** @type {Group} */
    const info = await get(names, {}, signal).catch((error) => {
      record(history, {});
      throw error;
    });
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
    patch(badges, typeof mode === "string" && badge("mode", format.words(mode)),
      typeof filter === "string" && filter !== "" && badge("filter", `filter: ${filter}`),
      info.is_paused ? badge("paused") : info.push_state && pushBadge(info.push_state));
    patch(actions, ...controls(names, info));
    patch(loss, Boolean(info.push_lost) && "The stream has removed " +
      `${format.plural(info.push_lost ?? 0, "record")} that the receiver never got.`);
    patch(warning, info.is_paused && `The group is paused: ${info.paused}. `, pushProblem(info));
    patch(tiles, tile("Lag", format.count(info.lag)),
      tile("Lag in time", lagTime(info.lag === 0 ? 0 : lagMs || undefined)),
      tile("Done", format.rate(done), "/s"),
      tile("In flight", format.count(info.in_flight)),
      tile("To be retried", format.count(info.redelivery + info.delayed)),
      info.waiting !== undefined && tile("Waiting for their key", format.count(info.waiting)),
      tile("Dead letters", format.count(info.dead)),
      tile("Done up to offset", format.count(info.floor)));
    members.show(info.members);
    blockedCard.hidden = info.blocked_keys === undefined;
    blocked.show(info.blocked_keys ?? []);
    patch(settings, facts(format.settings(info.spec ?? {})));
  };
  return [
    heading([link("Streams", ["streams"]), link(names[1], names.slice(0, 2))], names[3],
      badges, actions),
    live(signal, load, warning, loss, tiles,
      h("div", { class: "charts" }, ...charts.map((chart) => chart.element)),
      blockedCard, card("Members", members.element),
      pending(route), deadLetters(route),
      card("Settings", settings)),
  ];
}
