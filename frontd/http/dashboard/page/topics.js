// Topics: those of Kafka, the numbers of an exchange, and its messages as they arrive.
import { go, remember } from "./address.js";
import { get, list, login, post } from "./api.js";
import { Chart, recall, record, UNITS } from "./chart.js";
import { status } from "./cluster.js";
import {
  button, card, columns, field, form, h, heading, note, patch, select, tile,
} from "./dom.js";
import * as format from "./format.js";
import { asLine, compose, searchBox } from "./inputs.js";
import { streamList } from "./lists.js";
import { followed } from "./message.js";
import { live } from "./poll.js";
import { Rates } from "./rates.js";
import { Table } from "./table.js";

const OF_TOPICS = /^(topic|subject):/; // the targets of rules

/** @param {string} exchange */
function publish(exchange) {
  const topic = h("input", { required: true, spellcheck: "false", autofocus: true });
  compose("Publish a test message", [field("Topic", topic)], async (message) => {
    const { matched } = await post(["topics", topic.value], { exchange }, asLine(message));
    return `Published. It matched ${format.plural(matched, "subscription")}.`;
  });
}

/** @param {string} type @param {any} data */
function take(type, data) {
  if (type === "message") return { ...data, ts_us: Date.now() * 1000 };
  const now = format.clock(Date.now());
  if (type === "dropped") return `${now}: ${format.plural(data.count, "message")} dropped.`;
  return ["missed", "reconnecting"].includes(type) ? `${now}: messages may be missing.` : undefined;
}

/** Returns a function that gives the rates of an exchange since its last call. */
function meter() {
  const rates = new Rates();
  let [frontds, period] = [0, 0];
  /** @param {Exchange} info @param {number} at */
  return (info, at) => {
    // Sums over different frontds cannot be compared.
    period += Number(info.frontds !== frontds);
    frontds = info.frontds;
    const names = /** @type {const} */ (["published", "delivered", "dropped", "unmatched"]);
    return Object.fromEntries(
      names.map((name) => [name, rates.of(`${period} ${name}`, info[name], at)]));
  };
}

/** @param {Exchange} info */
export function missingCounts({ silent_nodes = 0 }) {
  return silent_nodes > 0 &&
    `The counts of ${format.plural(silent_nodes, "node")} are missing, so the sums may be too low.`;
}

/** @param {string} exchange @param {AbortSignal} signal @param {boolean} warns of missing counts */
export function topicNumbers(exchange, signal, warns = true) {
  /** @type {import("./chart.js").Sample[]} */
  const history = [];
  const present = meter();
  const chart = new Chart("Messages per second", UNITS.rate, history,
    { published: "published", delivered: "delivered", dropped: "dropped" });
  /** @type {Table<Exchange["groups"][0]>} */
  const groups = new Table("No subscriber is in a group.", [
    { title: "Group", value: (row) => row.name },
    { title: "Members", value: (row) => row.members, format: format.count },
  ], { size: 5 });
  const [tiles, warning] = [h("div", { class: "tiles" }), h("p", { class: "notice" })];
  return live(signal, async () => {
    /** @type {Exchange} */
    const info = await get(["topics"], { exchange }, signal).catch((error) => {
      record(history, {});
      throw error;
    });
    const values = present(info, Date.now());
    const { published, delivered, unmatched } = values;
    if (!await recall(history, ["exchanges"], signal, meter(), { exchange })) {
      record(history, values);
    }
    chart.draw();
    groups.show(info.groups);
    patch(warning, warns && missingCounts(info));
    patch(tiles, tile("Published", format.rate(published), "/s"),
      tile("Delivered", format.rate(delivered), "/s"),
      tile("Without subscriber", format.rate(unmatched), "/s"),
      tile("Queued", format.count(info.queued)),
      tile("Subscriptions", format.count(info.subscriptions)));
  }, warning, tiles, columns(chart.element, card("Groups of subscribers", groups.element)));
}

/**
 * It is hidden if the cluster is known not to use Kafka.
 * @param {URLSearchParams} query @param {AbortSignal} signal
 */
function kafkaTopics(query, signal) {
  const search =
    searchBox("Search Kafka topics", query.get("search"), (search) => remember({ search }));
  const about = h("p", { class: "note title" }, "Kafka clients see every stream as a topic.");
  const element = card("Kafka topics", h("div", { class: "heading" }, about, search),
    streamList(signal, "kafka", search, (items) => {
      if (items.some((item) => item.topic)) element.hidden = false;
    }));
  element.hidden = login.isOperator();
  status.watch(signal, () => {
    if (status.value?.nodes.some((node) => node.kafka)) element.hidden = false;
  });
  return element;
}

/** @param {Route} route */
export function topics({ names, query, signal }) {
  const exchange = query.get("exchange") ?? "";
  const watched = query.get("watch");
  /** @param {string} name @returns {[string, string]} */
  const option = (name) => [name, name || "default exchange"];
  const choice = select([option(exchange)], exchange);
  choice.setAttribute("aria-label", "Exchange");
  choice.onchange = () => go(names, { exchange: choice.value });
  list("exchanges").then((items) => {
    const known = new Set([...items.map(({ name }) => name), exchange]);
    choice.replaceChildren(...select([...known].map(option), exchange).children);
    choice.value = exchange;
  }, () => {}); // the numbers below say what is wrong
  const matcher = h("input", { value: watched ?? "#", required: true, spellcheck: "false" });
  const controls = form(() => go(names, { exchange, watch: matcher.value }),
    field("Topics", matcher), h("button", { class: "primary" }, "Subscribe"),
    watched !== null && button("Stop", () => go(names, { exchange })));
  controls.className = "controls";
  return [
    heading([], "Topics"),
    watched === null && kafkaTopics(query, signal),
    h("div", { class: "heading" },
      h("h2", { class: "title" }, "Topics that are not stored"), choice,
      login.may("pub", OF_TOPICS) && button("Publish…", () => publish(exchange))),
    topicNumbers(exchange, signal),
    login.may("sub", OF_TOPICS) && card("Watch", controls, watched === null
      ? note("* stands for one word, and # for any number of words: orders.*.paid, sensors.#")
      : followed("Topic", ["topics", watched], { exchange, only_watches: "true" }, signal, take)),
  ];
}
