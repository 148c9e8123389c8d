// The queues and exchanges of AMQP clients.
import { link } from "./address.js";
import { get, list, LISTED_MAX } from "./api.js";
import { card, facts, h, patch, tile } from "./dom.js";
import * as format from "./format.js";
import { finds } from "./inputs.js";
import { live } from "./poll.js";
import { QUEUE_GROUP } from "./scope.js";
import { Table } from "./table.js";

export const DEFAULT_EXCHANGE = "(default)"; // in addresses; no exchange can have this name
const COUNTS =
  /** @type {const} */ ([["Ready", "ready"], ["Held", "held"], ["Consumers", "consumers"]]);

/** @type {import("./table.js").Column<Amqp>[]} */
const DECLARED = [
  { title: "Type", value: (row) => row.type },
  { title: "Flags", cell: (row) => row.flags },
  { title: "Arguments", cell: (row) => row.arguments },
];

/** @param {string} native its name in requests */
export function exchangeLink(native, text = native) {
  return link(text || DEFAULT_EXCHANGE, ["exchanges", native || DEFAULT_EXCHANGE]);
}

/** @returns {Table<Binding>} for the bindings that lead to a queue or an exchange */
export function bindingTable() {
  return new Table("No bindings.", [
    { title: "Bound to exchange", value: (row) => row.exchange,
      cell: (row) => exchangeLink(row.native, row.exchange) },
    { title: "Key", value: (row) => row.key },
    { title: "Arguments", cell: (row) => row.arguments },
  ], { size: 10 });
}

/**
 * What a client has declared, and `more`, without the empty texts.
 * @param {Amqp | undefined} amqp @param {Record<string, string>} more
 */
export function declared(amqp, more = {}) {
  const texts = { Type: amqp?.type ?? "", Flags: amqp?.flags ?? "",
    Arguments: amqp?.arguments ?? "", Policy: amqp?.policy ?? "", ...more };
  return Object.entries(texts).filter(([, text]) => text !== "");
}

/** @param {AbortSignal} signal @param {HTMLInputElement} search */
export function queueLists(signal, search) {
  /** @type {Table<Amqp & {stream: string}>} */
  const queues = new Table("No queues.", [
    { title: "Queue", value: (row) => row.name,
      cell: (row) => link(row.name, ["streams", row.stream]) },
    ...COUNTS.map(([title, name]) =>
      ({ title, value: (/** @type {Amqp} */ row) => row[name], format: format.count })),
    ...DECLARED,
  ], { sort: "Ready", size: 10 });
  /** @type {Table<Amqp & {native: string}>} */
  const exchanges = new Table("No exchanges.", [
    { title: "Exchange", value: (row) => row.name,
      cell: (row) => exchangeLink(row.native, row.name) },
    ...DECLARED,
  ], { sort: "Exchange", size: 10 });
  /** @type {GroupItem[]} */
  let groups = [];
  /** @type {{name: string, amqp?: Amqp}[]} */
  let items = [];
  const show = () => {
    queues.show(groups.flatMap(({ amqp, stream, group }) =>
      (amqp && group === QUEUE_GROUP && finds(search, amqp.name) ? [{ ...amqp, stream }] : [])));
    exchanges.show(items.flatMap(({ amqp, name }) =>
      (amqp && finds(search, amqp.name) ? [{ ...amqp, native: name }] : [])));
  };
  const cut = h("p", { class: "note" });
  search.addEventListener("input", show);
  return live(signal, async () => {
    [groups, items] = await Promise.all(
      [get(["groups"], { prefix: QUEUE_GROUP, limit: LISTED_MAX }, signal), list("exchanges")]);
    patch(cut, groups.length === LISTED_MAX && "Not all are shown: use adminctl queue ls.");
    show();
  }, card("AMQP queues", queues.element, cut), card("AMQP exchanges", exchanges.element));
}

/**
 * For a queue, and for another stream with bindings. `show` takes each new description.
 * @param {Scope} scope
 */
export function queueCard({ names, signal }) {
  const bindings = bindingTable();
  const [tiles, about] = [h("div", { class: "tiles" }), h("div")];
  const element = card("AMQP", tiles, about, bindings.element);
  element.hidden = true;
  /** @param {Stream} info */
  const show = async ({ amqp }) => {
    element.hidden = !amqp;
    bindings.show(amqp?.bindings ?? []);
    if (!amqp?.type) return;
    patch(about, facts(declared(amqp)));
    /** @type {GroupItem[]} */
    const [item] = await get([...names, "groups"], { prefix: QUEUE_GROUP, limit: 1 }, signal);
    patch(tiles, ...COUNTS.map(([title, name]) => tile(title, format.count(item?.amqp?.[name]))));
  };
  return { element, show };
}
