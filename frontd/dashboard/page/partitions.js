// Finds the Kafka topic of a stream, by the rules of frontd/kafka/topics.h.
import { get, Refusal } from "./api.js";

const PARTITIONS_MAX = 10000;
const AT_ONCE = 4; // a browser has six connections to a node, and the view needs some

/**
 * A handler of errors that turns refusals with these statuses into `undefined`.
 * @param {number[]} statuses @returns {(error: unknown) => undefined}
 */
const ignore = (...statuses) => (error) => {
  if (error instanceof Refusal && statuses.includes(error.status)) return undefined;
  throw error;
};

/**
 * The topic that has this stream among its `streams`. Most streams are alone in theirs.
 * @param {Stream} info @returns {Promise<KafkaTopic>}
 */
export async function topicOf(info) {
  const name = info.name.replace(/\._p[1-9][0-9]*$/, "");
  /** @type {Stream | undefined} */
  const first = name === info.name ? info
    : await get(["streams", name]).catch(ignore(403, 404, 410));
  const lines = String(first?.spec.gateway ?? first?.spec.labels); // below level 5: labels
  const count = Number(first?.spec.partitions ?? lines.match(/^kafka\.partitions=([0-9]+)$/m)?.[1]);
  const streams = Array.from({ length: count > 0 && count <= PARTITIONS_MAX ? count : 1 },
    (_, i) => (i === 0 ? name : `${name}._p${i}`));
  return streams.includes(info.name)
    ? { name, streams, isCompacted: /^kafka\.config\.cleanup\.policy=.*compact/m.test(lines) }
    : { name: info.name, streams: [info.name], isCompacted: false };
}

/**
 * Ask the node about each item, a few at a time.
 * @template T, A @param {T[]} items @param {(item: T) => Promise<A>} ask
 */
export async function askEach(items, ask) {
  const answers = [];
  for (let i = 0; i < items.length; i += AT_ONCE) {
    answers.push(...await Promise.all(items.slice(i, i + AT_ONCE).map(ask)));
  }
  return answers;
}

/**
 * Those of the topic's streams that exist, in their order.
 * @param {KafkaTopic} topic @returns {Promise<Stream[]>}
 */
export async function partitionsOf({ streams }) {
  const all = await askEach(streams, (name) => get(["streams", name]).catch(ignore(404, 410)));
  return all.filter(Boolean);
}

/**
 * The warning for a plan that removes records.
 * @param {KafkaTopic} topic
 */
export function ifCompacted({ name, isCompacted }) {
  return isCompacted && `The Kafka topic ${name} is compacted: programs expect the last record ` +
    "of each key to stay, and may have no other copy of their state.";
}
