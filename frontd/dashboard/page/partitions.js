// Asks and changes the streams of a scope: one, or all partitions of a Kafka topic.
import { namespaceGuard } from "./address.js";
import { get, ignore } from "./api.js";
import { textOf } from "./dom.js";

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
 * The scope's stream or group in each partition that has it. Fails if none has.
 * @param {Scope} scope @returns {Promise<(Stream & Group & {names: string[]})[]>}
 */
export async function describeEach({ names: [, , , group], streams }) {
  const all = await askEach(streams, async (stream) => {
    const names = ["streams", stream, ...(group ? ["groups", group] : [])];
    const info = await get(names).catch(streams.length > 1 ? ignore(404, 410) : undefined);
    return info ? [{ ...info, names }] : [];
  });
  if (all.flat().length === 0) throw new Error("It no longer exists in any partition");
  return all.flat();
}

/**
 * Make a change in each partition, until one fails. Partition 0 has the topic's settings and its
 * number of partitions. It comes last, so that the user can try again.
 * @template {{names: string[]}} T @template A
 * @param {T[]} parts @param {(part: T) => Promise<A>} change
 */
export async function changeEach(parts, change) {
  const guard = namespaceGuard();
  const answers = [];
  for (const part of [...parts].reverse()) {
    try {
      guard();
      answers.push(await change(part));
    } catch (error) {
      throw parts.length === 1 ? error : new Error(`${answers.length} of ${parts.length} ` +
        `partitions changed. ${part.names[1]}: ${textOf(error)}`);
    }
  }
  return answers;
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
 * The warning for a plan that removes records.
 * @param {Scope} scope
 */
export async function ifCompacted({ topic, names }) {
  /** @type {Stream} */
  const { name, spec } = await get(["streams", topic?.streams[0] ?? names[1]]);
  const lines = String(spec.gateway ?? spec.labels); // below level 5: labels
  return /^kafka\.config\.cleanup\.policy=.*compact/m.test(lines) &&
    `The Kafka topic ${topic?.name ?? name} is compacted: programs expect the last record of ` +
    "each key to stay, and may have no other copy of their state.";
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
