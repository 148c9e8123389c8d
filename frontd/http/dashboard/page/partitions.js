// Asks about the streams of a scope: one, or all partitions of a Kafka topic.
import { namespaceGuard } from "./address.js";
import { send } from "./api.js";

const AT_ONCE = 4; // a browser has six connections to a node, and the view needs some

/**
 * Ask the node about each item, a few at a time.
 * @template T, A @param {T[]} items @param {(item: T) => Promise<A>} ask
 */
export async function askEach(items, ask) {
  const guard = namespaceGuard();
  const answers = [];
  for (let i = 0; i < items.length; i += AT_ONCE) {
    answers.push(...await Promise.all(items.slice(i, i + AT_ONCE).map(ask)));
    guard();
  }
  return answers;
}

/**
 * Ask the node what a change would do. If the node would refuse the change, this throws.
 * @param {string} method @param {string[]} names @param {import("./address.js").Query} query
 * @param {RequestInit} options
 */
export async function preview(method, names, query, options = {}) {
  const guard = namespaceGuard();
  /** @type {Preview} */
  const answer = await send(method, names, { ...query, dry_run: "true" }, options);
  guard();
  return { ...answer, effects: answer.effects.map(({ effect }) => effect) };
}

/**
 * The warning that says which partitions a change is for.
 * @param {Scope} scope
 */
export function reach({ topic, isWhole, partition }) {
  return topic && (isWhole
    ? `This is for all ${topic.streams.length} partitions of the Kafka topic ${topic.name}.`
    : `This is only partition ${partition} of the Kafka topic ${topic.name}, which has ` +
      `${topic.streams.length} partitions. The others stay as they are.`);
}

/**
 * The partition that Kafka's Java producer and adminctl choose: by MurmurHash2, with Kafka's seed.
 * @param {string | undefined} key @param {number} count
 */
export function partitionOfKey(key, count) {
  if (key === undefined) return Math.floor(Math.random() * count);
  const mix = (/** @type {number} */ value) => Math.imul(value, 0x5bd1e995);
  const bytes = new TextEncoder().encode(key);
  let hash = 0x9747b28c ^ bytes.length;
  for (let i = 0; i < bytes.length; i += 4) {
    const word = bytes.subarray(i, i + 4).reduceRight((high, byte) => (high << 8) | byte, 0);
    hash = i + 4 > bytes.length ? mix(hash ^ word)
      : mix(hash) ^ mix(mix(word) ^ (mix(word) >>> 24));
  }
  hash = mix(hash ^ (hash >>> 13));
  return ((hash ^ (hash >>> 15)) & 0x7fffffff) % count;
}
