// The list of streams, and the view of one stream.
import { link, remember } from "./address.js";
import { get, LISTED_MAX, login, post } from "./api.js";
import { Chart, recall, record, UNITS } from "./chart.js";
import { badge, button, card, columns, facts, field, h, heading, patch, tile } from "./dom.js";
import * as format from "./format.js";
import { groupList, newGroupButtons } from "./groups.js";
import { asLine, compose, opener, searchBox } from "./inputs.js";
import { keyCard } from "./keys.js";
import { live } from "./poll.js";
import { Rates } from "./rates.js";
import { deleteStream, purge } from "./removal.js";
import { change, create } from "./settings.js";
import { Table } from "./table.js";

/**
 * The streams of the namespace. Without `search`, it is a short list with the busiest first.
 * @param {AbortSignal} signal @param {HTMLInputElement} [search]
 */
export function streamList(signal, search) {
  /** @typedef {StreamItem & {rate: Maybe}} Row */
  /** @type {import("./table.js").Column<Row>[]} */
  const all = [
    { title: "Stream", value: (row) => row.name,
      cell: ({ name }) => link(name, ["streams", name]) },
    { title: "Records/s", value: (row) => row.rate, format: format.rate },
    { title: "Records", value: (row) => row.records, format: format.count },
    { title: "Size", value: (row) => row.bytes, format: format.bytes },
    { title: "Description", cell: (row) => row.description },
  ];
  const table = search
    ? new Table("No streams.", all, { sort: "Stream" })
    : new Table("No streams.", all.slice(0, -1), { sort: "Records/s", size: 6 });
  const rates = new Rates();
  const cut = h("p", { class: "note" });
  /** @type {Row[]} */
  let rows = [];
  let isTooLong = false; // then the node searches, by the beginning of names
  const show = () => table.show(rows.filter((row) => row.name.includes(search?.value ?? "")));
  search?.addEventListener("input", show);
  return live(signal, async () => {
    const prefix = isTooLong ? search?.value : "";
    /** @type {StreamItem[]} */
    const items = await get(["streams"], { prefix, limit: LISTED_MAX }, signal);
    const more = items.length === LISTED_MAX;
    const at = performance.now();
    isTooLong ||= more;
    rows = items.map((item) => ({ ...item, rate: rates.of(item.stream_id, item.next_offset, at) }));
    patch(cut, more && `These are the first ${format.count(items.length)} streams by name.`);
    show();
  }, table.element, cut);
}

/** @param {Route} route */
export function streams({ query, signal }) {
  const search = searchBox("Search streams", query.get("search"), (search) => remember({ search }));
  const add = login.may("ensure") && button("New stream…", () => create("stream"), "primary");
  return [
    heading([], "Streams", search, add),
    h("div", { class: "card" }, streamList(signal, search)),
  ];
}

/** @param {string} name */
function publish(name) {
  const id = h("input", { spellcheck: "false" });
  const fields = [field("Message ID (optional)", id)];
  compose(`Publish a test record to ${name}`, fields, async (message) => {
    const record = asLine({ ...message, id: id.value || undefined });
    const { first_offset } = await post(["streams", name, "records"], {}, record);
    return first_offset ? `Stored at offset ${first_offset}.` : "Not stored: it is a duplicate.";
  });
}

/**
 * The title and the tabs of a stream's views.
 * @param {string} name @param {string} tab
 */
export function streamHeading(name, tab) {
  const tabs = [link("Summary", ["streams", name]), link("Records", ["streams", name, "records"])];
  tabs.find((one) => one.textContent === tab)?.setAttribute("aria-current", "page");
  const names = ["streams", name];
  return [
    heading([link("Streams", ["streams"])], name, h("div", { class: "actions" },
      login.may("pub") && button("Publish…", () => publish(name)),
      login.may("ensure") && opener("Change…", () => change(names)),
      login.may("manage") && button("Purge…", () => purge(names)),
      login.may("manage") && opener("Delete…", () => deleteStream(names)))),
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

/** @param {Route} route */
export function stream({ names, signal }) {
  const name = names[1];
  /** @type {import("./chart.js").Sample[]} */
  const history = [];
  const rates = new Rates();
  const charts = [
    new Chart("Records per second", UNITS.rate, history, { rate: "published" }),
    new Chart("Size", UNITS.bytes, history, { bytes: "stored" }),
  ];
  /** @type {Table<Replica>} */
  const replicas = new Table("", [
    { title: "Node", cell: (row) => link(String(row.node), ["nodes"]) },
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
  const keys = h("div", { hidden: true });
  const [tiles, about, settings] = [h("div", { class: "tiles" }), h("div"), h("div")];
  const warning = h("p", { class: "notice" });
  const load = async () => {
    /** @type {Stream} */
    const info = await get(names, {}, signal).catch((error) => {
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
      Boolean(info.spec.table) && tile("Keys", format.count(info.keys), "", "with tombstones"),
      tile("Records", format.count(info.records)), tile("Size", format.bytes(info.bytes)),
      tile("First offset", format.count(info.first_offset)),
      tile("Next offset", format.count(info.next_offset)));
    patch(warning, info.copying && "Replicas are being copied to other nodes. ",
      ...info.corrupt.map((range) => `Offsets ${format.offsets(range)} are damaged. `),
      Boolean(info.copy_problem) && `The mirror has stopped: ${info.copy_problem}. `,
      ...(info.transactions ?? []).filter((one) => one.first_offset && one.age_ms > 1000)
        .slice(0, 3).map((one) => `The Kafka transaction "${one.id}" has been open for ` +
          `${format.duration(one.age_ms)}. It holds readers back at offset ${one.first_offset}. `),
      Boolean(info.unmatched_offset) &&
        `Nothing is removed, because no group's filter matches offset ${info.unmatched_offset}. `,
      Boolean(info.outputs_dropped) && `${format.plural(info.outputs_dropped ?? 0, "output")} ` +
        "could not be stored, because the target was removed. ");
    keys.hidden = !info.spec.table;
    if (!keys.hidden && !keys.firstChild) keys.append(keyCard(name, signal));
    outboxCard.hidden = !info.outbox?.length;
    outbox.show(info.outbox ?? []);
    const leaving = (info.leaving ?? []).map((one) => ({ ...one, role: `${one.role}, leaving` }));
    replicas.show([...info.replicas, ...leaving]);
    patch(about, facts(details(info).filter(([, value]) => value !== "")));
    patch(settings, facts(format.settings(info.spec)));
  };
  return [
    ...streamHeading(name, "Summary"),
    live(signal, load, warning, tiles, keys, columns(...charts.map((chart) => chart.element)),
      outboxCard,
      columns(card("Replicas", replicas.element),
        card("Groups", groupList(signal, name), newGroupButtons(name))),
      card("Details", about), card("Settings", settings)),
  ];
}
