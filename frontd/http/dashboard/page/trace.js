// Finds a message in all streams, and shows what each group has done with it. The node searches,
// and words the states.
import { go, link } from "./address.js";
import { get } from "./api.js";
import { textInput } from "./dialog.js";
import {
  badge, button, card, facts, field, form, h, heading, note, patch, select, textOf,
} from "./dom.js";
import * as format from "./format.js";

const STEP = 100; // the search pauses after so many further records

/** @type {[string, string][]} */
const PERIODS = [["@-1h", "Last hour"], ["@-24h", "Last 24 hours"], ["@-7d", "Last 7 days"],
  ["first", "All records"]];
/** @type {Record<string, string>} */
const TONES = { done: "ok", held: "waiting", delayed: "waiting", dead: "down", damaged: "down" };

/**
 * @typedef {{name: string, shown_name?: string, state: string, detail: string,
 *   dead?: DeadLetter}} TracedGroup
 * @typedef {{stream: string, shown_stream?: string, partition?: number, offset: number,
 *   ts_us: number, matched: string, key?: string, id?: string, trace_id?: string,
 *   payload?: string, note?: string, timer_of?: string, groups: TracedGroup[],
 *   more_groups?: number}} TracedRecord
 * @typedef {{records: TracedRecord[], searched: number, streams: number, denied: number,
 *   gaps: {stream: string, detail: string}[], cursor?: string}} TracePage
 */

/** @param {string} text @param {string} stream @param {number} offset */
function recordLink(text, stream, offset) {
  return link(text, ["streams", stream, "records"], { from: offset, open: 1 });
}

/** @param {TracedRecord} record @param {TracedGroup} group */
function groupLine({ stream }, { name, shown_name, state, detail, dead }) {
  return h("p", { "data-group": name },
    link(shown_name ?? name, ["streams", stream, "groups", name]), " ",
    badge(TONES[state] ?? state, state),
    ` ${detail === state ? "" : `${detail[0].toUpperCase()}${detail.slice(1)}. `}`,
    dead?.dlq_stream && dead.dlq_offset
      ? recordLink("Open the dead letter", dead.dlq_stream, dead.dlq_offset) : undefined);
}

/** @param {TracedRecord} record */
function placeOf({ stream, partition, offset, timer_of, key }) {
  if (timer_of) return link(`timer ${key ?? ""}`, ["streams", timer_of, "timers"]);
  return recordLink(partition === undefined ? `offset ${offset}`
    : `partition ${partition}, offset ${offset} (Kafka's ${offset - 1})`, stream, offset);
}

/** @param {TracedRecord} record @param {URLSearchParams} query */
function recordCard(record, query) {
  const { trace_id, more_groups } = record;
  /** @type {[string, import("./dom.js").Child][]} */
  const pairs = [
    ["Stored", format.exactTime(record.ts_us)], ["Record", placeOf(record)],
    ["Found by", record.matched], ["Key", record.key], ["Message ID", record.id],
    ["Trace ID", trace_id && link(trace_id, ["trace"], { value: trace_id, from: query.get("from") })],
    ["Payload", record.payload],
  ];
  return card(record.timer_of ?? record.shown_stream ?? record.stream,
    record.note && h("p", {}, `This is ${record.note}.`),
    facts(pairs.filter(([, value]) => value)),
    ...record.groups.map((group) => groupLine(record, group)),
    more_groups ? note(`${format.plural(more_groups, "more group")} not shown.`) : undefined);
}

/** @param {TracePage} all @param {boolean} isSearching */
function summary({ records, searched, streams, cursor }, isSearching) {
  const found = `${format.plural(records.length, "record")} found among ${format.count(searched)}`;
  if (isSearching) return `Searching… ${found} so far.`;
  return cursor ? `${found}. The search is not complete.`
    : `${found}, in ${format.plural(streams, "stream")} that you may read.`;
}

/** @param {URLSearchParams} query @param {AbortSignal} signal */
function results(query, signal) {
  const asked = Object.fromEntries(
    ["value", "header", "payload", "stream", "from", "to"].map((name) => [name, query.get(name)]));
  /** @type {TracePage} */
  const all = { records: [], searched: 0, streams: 0, denied: 0, gaps: [] };
  const [status, list] = [h("div", { role: "status" }), h("div", { class: "view" })];
  /** @param {boolean} isSearching @param {string} [problem] */
  const show = (isSearching, problem) => {
    patch(status, !(problem && all.searched === 0) && h("p", {}, summary(all, isSearching)),
      ...[problem, ...all.gaps.map((gap) => `Not all of ${gap.stream} was searched: ${gap.detail}.`)]
        .map((text) => text && h("p", { class: "notice", role: "alert" }, text)),
      all.denied > 0 && note(`You may not read ${format.plural(all.denied, "further stream")}.`),
      !isSearching && all.cursor && button("Search further", search));
    patch(list, ...all.records.map((record) => recordCard(record, query)));
  };
  async function search() {
    const enough = all.records.length + STEP;
    try {
      do {
        show(true);
        /** @type {TracePage} */
        const page = await get(["trace"], { ...asked, cursor: all.cursor }, signal);
        all.records = [...all.records, ...page.records].sort((a, b) => a.ts_us - b.ts_us);
        all.gaps.push(...page.gaps);
        all.searched += page.searched;
        all.streams += page.streams;
        all.denied += page.denied;
        all.cursor = page.cursor;
      } while (all.cursor && all.records.length < enough && !signal.aborted);
      show(false);
    } catch (error) {
      show(false, textOf(error));
    }
  }
  search();
  return [status, list];
}

/** @param {Route} route */
export function trace({ query, signal }) {
  /** @param {string} name */
  const input = (name) => textInput({ name, value: query.get(name) ?? "" });
  const [value, header, stream] = [input("value"), input("header"), input("stream")];
  const from = query.get("from") ?? "@-24h";
  const period =
    select(PERIODS.some(([one]) => one === from) ? PERIODS : [...PERIODS, [from, from]], from);
  const payload = select([["", "IDs, keys and headers"], ["true", "Also payloads"]],
    query.get("payload") ?? "");
  value.required = true;
  header.placeholder = stream.placeholder = "any";
  const controls = form(() => go(["trace"], { value: value.value, header: header.value,
    stream: stream.value, payload: payload.value, from: period.value }),
    field("Value", value), field("Header", header), field("Stream", stream),
    field("Search in", payload), field("Stored", period),
    h("button", { class: "primary" }, "Search"));
  controls.className = "controls";
  return [heading([], "Trace a message"),
    h("div", { class: "card" }, controls,
      note("Give a message ID, key, correlation ID, trace ID, or the value of a header. " +
        "A queue keeps no message that is acknowledged.")),
    ...(query.get("value") ? results(query, signal) : [])];
}
