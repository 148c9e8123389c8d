// Finds out what a view is about: a stream, a whole Kafka topic, or one of its partitions. And what
// can be done there: by this user, and in the present state.
import { link } from "./address.js";
import { get, ignore } from "./api.js";
import { badge, h, heading, patch } from "./dom.js";
import { live } from "./poll.js";

/** @typedef {import("./dom.js").Child} Child */

export const QUEUE_GROUP = "queue"; // the group of each AMQP queue

/**
 * Why a stream takes no changes.
 * @type {Record<string, string>}
 */
const LOCKS = {
  copy: "This is a mirror's read-only copy. Write to its source, or run adminctl mirror promote.",
  frozen: "The stream is frozen: its records and groups do not change.",
  freezing: "The stream is being frozen: its records and groups will not change.",
  timers: "This table holds the timers of another stream, and changes only with that stream.",
  restoring: "The stream is being restored, and is closed until then.",
};

/** @param {string} first @returns {Promise<string[]>} the stream of each partition */
async function streamsOf(first) {
  /** @type {{stream: string}[]} */
  const partitions = await get(["streams", first, "partitions"]);
  return [first, ...partitions.slice(1).map(({ stream }) => stream)];
}

/**
 * What a request calls one partition. The name of the first stream would mean the whole topic.
 * @param {KafkaTopic} topic @param {number} partition
 */
export function alone({ streams }, partition) {
  return partition === 0 ? `${streams[0]}._p0` : streams[partition];
}

/** @param {StreamItem} item @returns {Promise<KafkaTopic | undefined>} */
async function topicOf({ name, topic = name, partitions }) {
  // A long name is mapped, and perhaps only for the partitions after the first.
  for (const first of partitions ? new Set([name.replace(/\._p[0-9]+$/, ""), topic]) : []) {
    const streams = await streamsOf(first).catch(ignore(400, 403, 404, 410));
    if (streams?.includes(name)) return { name: topic, streams };
  }
  return undefined;
}

/** @param {string[]} names of a stream or group @returns {Promise<Scope["may"]>} */
async function rightsFor([, stream, , group]) {
  const resource = `stream:${stream}${group ? `@${group}` : ""}`;
  const verbs = [...(group ? ["consume"] : ["pub", "sub"]), "ensure", "manage"];
  return Object.fromEntries(await Promise.all(verbs.map(async (verb) =>
    [verb, (await get(["can-i"], { verb, resource })).allowed])));
}

/** @param {StreamItem} item @param {string} before holds while the state is unknown */
function lockOf(item, before) {
  const states = [item, ...item.by_partition ?? []].map(({ state }) => state ?? "");
  return item.copy_of ? "copy" : item.timers_of ? "timers"
    : states.find((state) => state in LOCKS) ?? (item.state === "unavailable" ? before : "");
}

/**
 * The query that leads to one partition: the stream of the first has the name of the whole topic.
 * @param {number | undefined} partition
 */
export function only(partition) {
  return { partition: partition === 0 ? 0 : undefined };
}

/**
 * What people call the scope's stream: a queue and a whole topic have the names of their clients.
 * @param {Scope} scope
 */
export function nameOf({ names, topic, item, isWhole }) {
  return isWhole || !topic ? item.amqp?.name ?? item.topic ?? names[1] : names[1];
}

/**
 * The same for the scope's stream or group. The group of an AMQP queue stands for the queue.
 * @param {Scope} scope
 */
export function subjectOf(scope) {
  const group = scope.names[3];
  const isQueue = group === QUEUE_GROUP && Boolean(scope.item.amqp?.type);
  return group === undefined || isQueue ? nameOf(scope) : group;
}

/** @param {Scope} scope @param {Child[]} rest */
export function scopeHeading(scope, ...rest) {
  const { names, topic, partition, item, isWhole } = scope;
  const [, stream, , group] = names;
  const name = nameOf(scope);
  const above = [link("Streams", ["streams"])];
  if (topic && !isWhole) above.push(link(topic.name, ["streams", topic.streams[0]]));
  if (group) {
    above.push(topic && !isWhole ? link(group, ["streams", topic.streams[0], "groups", group])
      : link(name, ["streams", stream]));
  }
  const title =
    topic && !isWhole ? `${group ?? topic.name}, partition ${partition}` : group ?? name;
  return heading(above, title,
    isWhole && badge("", `Kafka topic: all ${item.partitions} partitions`), ...rest);
}

/**
 * `build` fills `head`, and returns the rest of a view. It is called again when the stream gets
 * more partitions or timers, or is frozen or promoted.
 * @param {Route} route @param {(scope: Scope, head: HTMLElement) => Child[]} build
 * @param {boolean} isOne does the name of a topic mean only its first partition?
 */
export function scoped({ names, query, signal }, build, isOne = query.has("partition")) {
  const head = h("div", { class: "content" },
    heading([link("Streams", ["streams"])], names[3] ?? names[1]));
  const [notice, body] = [h("p", { class: "notice" }), h("div")];
  /** @type {Scope | undefined} */
  let scope;
  let built = new AbortController();
  signal.addEventListener("abort", () => built.abort());
  return [head, live(signal, async () => {
    /** @type {StreamItem[]} */
    const [item] =
      await get(["streams"], { prefix: names[1], limit: 1, parts: String(!isOne) }, signal);
    if (item?.name !== names[1]) {
      await streamsOf(names[1]).catch(ignore(404)); // it may be deleted, or denied
      throw new Error(`There is no stream ${names[1]} in this namespace`);
    }
    const lock = lockOf(item, scope?.lock ?? "");
    if (!scope || lock !== scope.lock || item.partitions !== scope.item.partitions ||
        item.has_timers !== scope.item.has_timers) {
      const [topic, may] = await Promise.all([topicOf(item), rightsFor(names)]);
      if (signal.aborted) return;
      built.abort();
      built = new AbortController();
      const isWhole = topic !== undefined && item.partition === undefined;
      const own = topic && !isWhole ? alone(topic, item.partition ?? 0) : item.name;
      scope = { names, path: [names[0], own, ...names.slice(2)], signal: built.signal, item, lock,
        may, topic, isWhole, partition: item.partition,
        streams: isWhole ? topic.streams.map((_, i) => alone(topic, i)) : [own] };
      patch(notice, LOCKS[lock]);
      body.replaceChildren(h("div", { class: "content" }, ...build(scope, head)));
    }
    scope.item = item;
    scope.onItem?.(item);
  }, notice, body)];
}
