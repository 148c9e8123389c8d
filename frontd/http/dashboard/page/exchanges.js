// The views of all exchanges, and of one exchange with its bindings and rates.
import { link, remember } from "./address.js";
import { get, list } from "./api.js";
import { Chart, record, UNITS } from "./chart.js";
import { badge, card, facts, h, heading, note, patch, tile } from "./dom.js";
import * as format from "./format.js";
import { finds, searchBox } from "./inputs.js";
import { live } from "./poll.js";
import { bindingTable, DEFAULT_EXCHANGE, declared, exchangeLink } from "./queues.js";
import { Rates } from "./rates.js";
import { Table } from "./table.js";
import { missingCounts, topicNumbers } from "./topics.js";

const IMPLIED = ["amq.direct", "amq.fanout", "amq.topic", "amq.headers"];

/** @typedef {{name: string, description?: string, amqp?: Amqp}} ExchangeItem */

/** @param {Route} route */
export function exchanges({ query, signal }) {
  /** @param {ExchangeItem} row */
  const nameOf = (row) => row.amqp?.name ?? row.name;
  /** @type {Table<ExchangeItem>} */
  const table = new Table("No exchange has such a name.", [
    { title: "Exchange", value: nameOf, cell: (row) => exchangeLink(row.name, nameOf(row)) },
    { title: "Type", value: (row) => row.amqp?.type ?? "native" },
    { title: "Flags", cell: (row) => row.amqp?.flags },
    { title: "Arguments", cell: (row) => row.amqp?.arguments },
    { title: "Description", cell: (row) => row.description },
  ], { sort: "Exchange" });
  /** @type {ExchangeItem[]} */
  let rows = [];
  const show = () => table.show(rows.filter((row) => finds(search, nameOf(row))));
  const search = searchBox("Search exchanges", query.get("search"), (search) => {
    remember({ search });
    show();
  });
  const implied = h("p", { class: "note" }, "AMQP's clients also have ",
    ...IMPLIED.flatMap((name, i) => [i > 0 && ", ", exchangeLink(name)]), ".");
  return [heading([], "Exchanges", search), h("div", { class: "card" }, live(signal, async () => {
    rows = await list("exchanges");
    show();
  }, table.element, implied))];
}

/** @param {string} exchange @param {AbortSignal} signal */
function destinationCard(exchange, signal) {
  /** @type {Table<Destination>} */
  const table = new Table("Nothing is bound to this exchange.", [
    { title: "Destination", value: (row) => row.destination,
      cell: ({ kind, native, destination }) => (kind === "exchange"
        ? exchangeLink(native, destination) : link(destination, ["streams", native])) },
    { title: "Kind", value: (row) => row.kind },
    { title: "Key", value: (row) => row.key },
    { title: "Arguments", cell: (row) => row.arguments },
  ], { sort: "Destination", size: 20 });
  const cut = h("p", { class: "note" });
  return card("Bindings", live(signal, async () => {
    /** @type {ExchangeInfo} */
    const { destinations = [], more } =
      await get(["exchanges", "info"], { exchange, destinations: "true" }, signal);
    table.show(destinations);
    patch(cut, more && "Not all are shown: use adminctl es info.");
  }, table.element, cut));
}

/** @param {ExchangeInfo} info */
function lastUnroutable({ last_unroutable, last_unroutable_key: key }) {
  const its = key === undefined ? "" : key ? ` Its routing key was: ${key}` : " It had no key.";
  return last_unroutable &&
    `The last message that reached no queue came at ${format.date(last_unroutable)}.${its}`;
}

/** The tiles and the graph of what AMQP's clients publish. `show` takes each new description. */
function amqpNumbers() {
  /** @type {import("./chart.js").Sample[]} */
  const history = [];
  const rates = new Rates();
  const chart = new Chart("Messages from AMQP per second", UNITS.rate, history,
    { published: "published", unroutable: "unroutable" });
  const [tiles, warning] = [h("div", { class: "tiles" }), h("p", { class: "notice" })];
  /** @param {ExchangeInfo} info */
  const show = (info) => {
    // Sums over different frontds cannot be compared.
    const published = rates.of(`published ${info.frontds}`, info.amqp_published);
    const unroutable = rates.of(`unroutable ${info.frontds}`, info.amqp_unroutable);
    record(history, { published, unroutable });
    chart.draw();
    patch(warning, lastUnroutable(info));
    patch(tiles, tile("Publish rate", format.rate(published), "/s"),
      tile("Unroutable rate", format.rate(unroutable), "/s"),
      tile("Messages", format.count(info.amqp_published), "", "since the gateways started"),
      tile("Unroutable", format.count(info.amqp_unroutable), "", "reached no queue"));
  };
  return { element: h("div", { class: "content" }, warning, tiles, chart.element), show };
}

/** @param {Route} route */
export function exchange({ names, signal }) {
  const name = names[1] === DEFAULT_EXCHANGE ? "" : names[1];
  const [head, about] = [h("div"), h("div")];
  const [bindings, topics] = [h("div"), h("div", { class: "content" })];
  const [numbers, warning] = [amqpNumbers(), h("p", { class: "notice" })];
  const sources = bindingTable();
  const sourceCard = card("Gets messages from", sources.element);
  const detailCard = card("Details", about);
  /** @param {string} title @param {string} [type] */
  const showHead = (title, type) =>
    patch(head, heading([link("Exchanges", ["exchanges"])], title, type && badge("", type)));
  showHead(names[1]);
  return [head, live(signal, async () => {
    /** @type {ExchangeInfo} */
    const info = await get(["exchanges", "info"], { exchange: name }, signal);
    const { amqp, description } = info;
    showHead(amqp?.name ?? names[1], amqp?.type);
    numbers.element.hidden = !amqp?.type && !info.amqp_published;
    numbers.show(info);
    patch(warning, missingCounts(info));
    if (amqp?.type && !bindings.firstChild) bindings.append(destinationCard(name, signal));
    if ((!amqp?.type || info.published || info.subscriptions) && !topics.firstChild) {
      topics.append(h("div", { class: "heading" },
        h("h2", { class: "title" }, "Topics that are not stored"),
        link("Watch or publish", ["topics"], { exchange: name })),
      topicNumbers(name, signal, false));
    }
    bindings.hidden = !bindings.firstChild;
    topics.hidden = !topics.firstChild;
    sourceCard.hidden = !amqp?.bindings?.length;
    sources.show(amqp?.bindings ?? []);
    detailCard.hidden = !description && !amqp?.type;
    patch(about, facts(declared(amqp, { Description: description })));
  }, warning, numbers.element, bindings, sourceCard, topics, detailCard,
  name === "" && note("From AMQP's clients, each queue gets what has its name as routing key."))];
}
