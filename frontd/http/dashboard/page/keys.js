// Looks up, sets and deletes one key of a table. A change succeeds only if the key still has the
// value that the user sees.
import { link } from "./address.js";
import { get, ignore, Refusal, request } from "./api.js";
import { ask, plan, textInput } from "./dialog.js";
import { button, card, field, form, h, note, textOf } from "./dom.js";
import { messageRow, messageTable } from "./message.js";
import { askEach, partitionOfKey } from "./partitions.js";
import { only } from "./scope.js";
import { bytesOf } from "./search.js";

/**
 * @param {string[]} names of the key @param {Message | undefined} record
 * @param {Record<string, string>} condition @param {() => void} changed
 */
function actions(names, record, condition, changed) {
  /** @param {string} method @param {Record<string, string>} more @param {Blob} [body] */
  const change = (method, more, body) =>
    request(names, {}, { method, headers: { ...condition, ...more }, body }).catch((error) => {
      throw error instanceof Refusal && error.status === 412
        ? new Error("The key has changed meanwhile. Cancel, and look at its new value") : error;
    }).finally(changed);
  const put = () => {
    const value = h("textarea", { rows: 6, spellcheck: "false", autofocus: true }, record?.payload);
    // A text area cannot hold all bytes, and changes the ends of lines.
    const isBinary = record?.payload_base64 !== undefined;
    let bytes = new Blob([isBinary ? bytesOf(record.payload_base64 ?? "") : record?.payload ?? ""]);
    value.oninput = () => (bytes = new Blob([value.value]));
    const ttl = textInput({ name: "ttl", placeholder: "the table's default, or 30s",
      value: record?.ttl_ms === undefined ? "" : `${record.ttl_ms}ms` });
    const content = [field("Value", value), field("Expires after", ttl),
      isBinary && note("The value is no text. It stays as it is, unless you type a new one."),
      record?.payload?.includes("\r") && note("If you edit the value, its lines end with LF alone."),
      record?.headers && note("The new value gets none of the old value's headers.")];
    ask(`Set the key ${names[3]}`, "Set", content, async () => {
      await change("PUT", ttl.value ? { "Railgun-TTL": ttl.value } : {}, bytes);
      return "The key is set.";
    });
  };
  const remove = () => ask(`Delete the key ${names[3]}?`, "Delete",
    [plan("The key loses its value.", "Programs that watch it get a tombstone.")], async () => {
      await change("DELETE", {});
      return "The key is deleted.";
    }, "danger");
  return h("div", { class: "pager" },
    button("Set the key…", put), record && button("Delete the key…", remove));
}

/**
 * Producers choose partitions in different ways. So a key belongs where its newest value is.
 * @param {string} key @param {string[]} streams @param {AbortSignal} signal
 */
async function streamOf(key, streams, signal) {
  const times = await askEach(streams.length > 1 ? streams : [], async (stream) =>
    (await get(["streams", stream, "keys", key], {}, signal).catch(ignore(404)))?.ts_us ?? 0);
  const newest = Math.max(0, ...times);
  return streams[newest > 0 ? times.indexOf(newest) : partitionOfKey(key, streams.length)];
}

/**
 * A read decodes the properties of an AMQP message, which the record has in one binary header.
 * @param {string} stream @param {Message} record @param {AbortSignal} signal
 * @returns {Promise<Message>}
 */
async function withProperties(stream, record, signal) {
  if (!record.headers?.some(({ name }) => name === "amqp")) return record;
  const query = { from: record.offset, limit: 1, amqp: "true" };
  const line = await (await request(["streams", stream, "records"], query, { signal })).text();
  /** @type {Message} */
  const read = JSON.parse(line || "{}");
  return read.offset === record.offset ? { ...record, amqp: read.amqp } : record;
}

/** @param {Scope} scope */
export function keyCard({ item, streams, partition, signal, may, lock }) {
  const input = textInput({ name: "table-key", required: true });
  const result = h("div");
  /** @param {string} key */
  const lookUp = async (key) => {
    const shown = h("div"); // a late answer for another key goes nowhere
    result.replaceChildren(shown);
    try {
      const names = ["streams", await streamOf(key, streams, signal), "keys", key];
      const response = await request(names, {}, { signal }).catch(ignore(404));
      /** @type {Message | undefined} */
      const record = await response?.json();
      const row = record &&
        Object.assign(messageRow(await withProperties(names[1], record, signal)), { open: true });
      shown.append(row ? messageTable("Offset", h("div", {}, row)) : note(`${key} has no value.`));
      const condition =
        { [response ? "If-Match" : "If-None-Match"]: response?.headers.get("ETag") ?? "*" };
      if (may.pub && !lock) shown.append(actions(names, record, condition, () => lookUp(key)));
    } catch (error) {
      shown.append(h("p", { class: "notice", role: "alert" }, textOf(error)));
    }
  };
  const controls = form(() => lookUp(input.value), field("Key", input),
    h("button", { class: "primary" }, "Look up"));
  controls.className = "controls";
  return card("Keys", controls, result, h("p", {}, link("Browse all keys",
    ["streams", item.name, "records"], { last_per_key: "true", ...only(partition) })));
}
