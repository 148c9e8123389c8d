// Finds records of a stream. The node selects them by key. The page looks into their contents, so
// it reads only a limited part of the stream at a time.
import { get, lines, Refusal, request } from "./api.js";
import * as format from "./format.js";
import { askEach } from "./partitions.js";

const PAGE = 50;
// A search goes on in growing steps, but only so many offsets at a time.
const STEP_FIRST = 4096;
const SEARCHED_MAX = 10_000_000;
const STEP_RECORDS_MAX = 2000;
const READ_MAX = 64 << 20; // characters that are read for one page
const DOWNLOAD_MAX = 256 << 20;

/** @typedef {{key?: string, filter?: string, last_per_key?: string, text?: string}} Selection */
/** @typedef {{name: string, by: Selection, signal: AbortSignal}} Search */
/** The matching records among those from `low` to before `high`. */
/** @typedef {{found: Message[], low: number, high: number}} Result */

/**
 * Does the payload, the key, the ID or a header contain the text, in any case?
 * @param {Message} message @param {string | undefined} text
 */
export function contains({ payload, payload_base64 = "", key, id, headers = [], amqp = {} }, text) {
  if (!text) return true;
  const all = payload ?? new TextDecoder().decode(bytesOf(payload_base64));
  return [all, key, id, ...headers.map(({ value }) => value), ...Object.values(amqp)]
    .some((part) => part?.toLowerCase().includes(text.toLowerCase()));
}

/** @param {string} base64 */
export function bytesOf(base64) {
  return Uint8Array.from(atob(base64), (byte) => byte.charCodeAt(0));
}

/**
 * Read the matching records from `from` to before `before`.
 * @param {Search} search @param {string | number} from @param {number} limit
 * @param {number} before @returns {Promise<Result & {size: number}>}
 */
async function read({ name, by: { text, ...byKey }, signal }, from, limit, before) {
  const response = await request(
    ["streams", name, "records"], { from, limit, amqp: "true", ...byKey }, { signal });
  const high = Math.min(Number(response.headers.get("Railgun-Next-Offset")), before);
  /** @type {Message[]} */
  const found = [];
  let [low, size] = [Number(from), 0];
  for await (const some of lines(response)) {
    for (const line of some) {
      /** @type {Message & {status?: number}} */
      const record = JSON.parse(line);
      if (record.offset === undefined || record.status) {
        throw new Refusal(record.status ?? 500, JSON.parse(line)); // it ends the body
      }
      low ||= record.offset;
      size += line.length;
      if (record.offset < before && contains(record, text)) found.push(record);
    }
  }
  return { found, low: low || high, high, size };
}

/**
 * The matching records from `from` on, in parts.
 * @param {Search} search @param {Stream} info @param {string | number} from
 */
async function* partsFrom(search, { first_offset, next_offset }, from) {
  for (let limit = PAGE; !(Number(from) >= next_offset); ) {
    const part = await read(search, Number(from) < first_offset ? "first" : from, limit,
      next_offset);
    yield part;
    if (!(part.high > (Number(from) || 0))) throw new Error("The node sends no more records");
    from = part.high;
    limit = Math.min(2 * limit, STEP_RECORDS_MAX, Math.ceil((limit * READ_MAX) / 4 / part.size));
  }
}

/** @param {Search} search @param {Stream} info @param {string} from @returns {Promise<Result>} */
export async function forwards(search, info, from) {
  /** @type {Message[]} */
  const found = [];
  let [low, high, size] = [info.next_offset, info.next_offset, 0];
  for await (const part of partsFrom(search, info, from)) {
    found.push(...part.found);
    [low, high, size] = [Math.min(low, part.low), part.high, size + part.size];
    if (found.length >= PAGE || size > READ_MAX || !search.by.text) break;
  }
  return { found: found.slice(0, PAGE), low, high: found[PAGE]?.offset ?? high };
}

/** @param {Search} search @param {Stream} info @param {number} high @returns {Promise<Result>} */
export async function backwards(search, info, high) {
  const least = Math.max(info.first_offset, high - SEARCHED_MAX - (info.removed ?? 0));
  const isByKey = Boolean(search.by.key || search.by.filter || search.by.last_per_key);
  /** @type {Message[]} */
  let found = [];
  let [low, size] = [high, 0];
  let step = isByKey ? STEP_FIRST : PAGE;
  while (found.length < PAGE && low > least && size <= READ_MAX) {
    const from = Math.max(least, low - step);
    const part = await read(search, from, Math.min(low - from, STEP_RECORDS_MAX), low);
    if (part.high < low && low - from > 1) { // too many match: the newest ones are missing
      step = Math.ceil((low - from) / 4);
      continue;
    }
    found = [...part.found, ...found];
    [low, size] = [from, size + part.size];
    step = isByKey || info.removed ? 2 * step : Math.min(2 * step, STEP_RECORDS_MAX);
  }
  const page = found.slice(-PAGE);
  return { found: page, low: found.length > PAGE ? page[0].offset ?? low : low, high };
}

/**
 * Leave out the records whose key has a newer record in another partition of the topic.
 * @param {Search} search @param {Message[]} records
 */
async function newestOfTopic({ name, signal }, records) {
  const areNewest = await askEach(records, async ({ key, key_base64, partition, ts_us }) => {
    if (!key || key.includes("\0")) { // no request can name this key
      return !records.some((other) => other.key === key && other.key_base64 === key_base64 &&
        Number(other.ts_us) > Number(ts_us));
    }
    const { found } = await read({ name, by: { key, last_per_key: "true" }, signal }, "first", 1,
      Infinity);
    return found[0]?.partition === partition;
  });
  return records.filter((_, i) => areNewest[i]);
}

/**
 * One page of several partitions, by time. `unread` has those in which the search gave up early.
 * @param {Search} search @param {string[]} streams @param {string} from no offset
 */
export async function across(search, streams, from) {
  const sign = from === "latest" ? -1 : 1;
  /** @type {Message[]} */
  let found = [];
  const unread = await askEach([...streams.entries()], async ([partition, name]) => {
    /** @type {Stream} */
    const info = await get(["streams", name], {}, search.signal);
    const part = sign < 0 ? await backwards({ ...search, name }, info, info.next_offset)
      : await forwards({ ...search, name }, info, from);
    found = [...found, ...part.found.map((record) => ({ ...record, partition }))]
      .sort((a, b) =>
        sign * (Number(a.ts_us) - Number(b.ts_us) || Number(a.offset) - Number(b.offset)))
      .slice(0, PAGE);
    const isAtEnd = sign < 0 ? part.low <= info.first_offset : part.high >= info.next_offset;
    return isAtEnd || part.found.length === PAGE ? [] : [partition];
  });
  if (search.by.last_per_key) found = await newestOfTopic(search, found);
  return { found, unread: unread.flat() };
}

/** @param {Message[]} records @returns {Blob} JSON Lines, as of adminctl stream export */
export function asLines(records) {
  return new Blob(records.map((record) => `${JSON.stringify(record)}\n`));
}

/**
 * All matching records, or an error: a file that lacks some would look complete.
 * @param {Search} search @param {Stream} info
 */
export async function allLines(search, info) {
  let [file, count] = [new Blob(), 0];
  for await (const { found } of partsFrom(search, info, info.first_offset)) {
    [file, count] = [new Blob([file, asLines(found)]), count + found.length];
    if (file.size > DOWNLOAD_MAX) {
      throw new Error(`These are more than ${format.bytes(DOWNLOAD_MAX)}. ` +
        "Select fewer records, or use adminctl stream export");
    }
  }
  return { file, count };
}
