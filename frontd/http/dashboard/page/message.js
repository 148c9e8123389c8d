// Shows records and messages: one line each, which opens to headers and the formatted payload.
import { follow } from "./api.js";
import { badge, button, facts, h, note, patch, save } from "./dom.js";
import * as format from "./format.js";
import { bytesOf } from "./search.js";

const SHOWN_MAX = 100_000; // characters of a payload
const HEX_MAX = 2048;
const INDENT_MAX = 20;
const FOLLOWED_MAX = 200;
const DRAW_MS = 200;

/** @param {string | undefined} text @param {string | undefined} base64 */
function textOr(text, base64) {
  return text ?? (base64 === undefined ? "" : `base64 ${base64}`);
}

/**
 * Indent JSON. It works on the text, because parsing would round large numbers.
 * @param {string} text valid JSON
 */
function indented(text) {
  const tokens = text.match(/"(?:[^"\\]|\\.)*"|[{[]\s*[}\]]|[{}[\],:]|[^\s"{}[\],:]+/g) ?? [];
  const block = h("pre", { class: "json" });
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  tokens.forEach((token, i) => {
    const step = Number(token === "{" || token === "[") - Number(token === "}" || token === "]");
    depth += step;
    if (step < 0) block.append(newLine() + token);
    else if (step > 0 || token === ",") block.append(token + newLine());
    else if (token === ":") block.append(": ");
    else {
      const style = tokens[i + 1] === ":" ? "name" : token[0] === '"' ? "text" : "value";
      block.append(h("span", { class: style }, token));
    }
  });
  return block;
}

/** @param {string} binary one character for each byte */
function hexLines(binary) {
  return (binary.match(/[^]{1,16}/g) ?? []).map((line, i) => [
    (i * 16).toString(16).padStart(4, "0"),
    [...line].map((byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join(" ").padEnd(47),
    line.replace(/[^ -~]/g, "."),
  ].join("  ")).join("\n");
}

/** @param {string} text */
function isJson(text) {
  try {
    return typeof JSON.parse(text) === "object";
  } catch {
    return false;
  }
}

/** @param {Message} message */
function payloadBlock({ payload = "", payload_base64 }) {
  if (payload_base64 !== undefined) {
    const binary = atob(payload_base64);
    return [h("pre", { class: "hex" }, hexLines(binary.slice(0, HEX_MAX))),
      binary.length > HEX_MAX && note(`These are the first ${format.bytes(HEX_MAX)}.`)];
  }
  if (payload.length > SHOWN_MAX) {
    return [h("pre", {}, payload.slice(0, SHOWN_MAX)),
      note(`These are the first ${format.count(SHOWN_MAX)} characters.`)];
  }
  const raw = h("pre", {}, payload);
  if (!isJson(payload)) return [raw];
  const formatted = indented(payload);
  const isRaw = h("input", { type: "checkbox" });
  isRaw.onchange = () => (isRaw.checked ? formatted.replaceWith(raw) : raw.replaceWith(formatted));
  return [formatted, h("label", {}, isRaw, " Show the raw text")];
}

/** @param {string} text */
export function oneLine(text) {
  return text.replace(/\r?\n/g, "↵");
}

/** @param {Message} message */
export function messageContent(message) {
  const { offset, topic, payload, payload_base64 = "" } = message;
  /** @type {[string, string][]} */
  const own = [["Key", textOr(message.key, message.key_base64)],
    ["Message ID", textOr(message.id, message.id_base64)],
    ["Priority", String(message.priority || "")],
    ["Time to live", message.ttl_ms ? format.duration(message.ttl_ms) : ""]];
  for (const [name, text] of Object.entries(message.amqp ?? {})) own.push([`AMQP ${name}`, text]);
  const shown = (message.headers ?? []).filter((one) => !message.amqp || one.name !== "amqp");
  /** @type {[string, string][]} */
  const headers = shown.map((one) =>
    [`Header ${textOr(one.name, one.name_base64)}`, textOr(one.value, one.value_base64)]);
  return h("div", { class: "opened" },
    facts([...own.filter(([, value]) => value !== ""), ...headers]), ...payloadBlock(message),
    h("div", {}, button("Download the payload", () =>
      save(`payload-${offset ?? topic ?? "timer"}`, payload ?? bytesOf(payload_base64)), "small")));
}

/** @param {Message} message */
export function messageRow(message) {
  const { offset, partition, ts_us, topic, payload, payload_base64 = "" } = message;
  const key = textOr(message.key, message.key_base64);
  const size = payload === undefined
    ? atob(payload_base64).length : new TextEncoder().encode(payload).length;
  const open = () => {
    row.ontoggle = null;
    row.append(messageContent(message));
  };
  const row = h("details", { class: "message", "data-offset": offset, ontoggle: open },
    h("summary", {},
      h("span", { class: "first", "data-title": topic === undefined ? "Offset" : "Topic" },
        topic ?? (partition === undefined ? String(offset) : `p${partition}: ${offset}`)),
      h("span", { class: "time", "data-title": "Time" }, format.exactTime(ts_us)),
      h("span", { class: "key", "data-title": "Key" }, oneLine(key)),
      h("span", { class: "size", "data-title": "Size" }, format.bytes(size)),
      payload === undefined || message.is_null
        ? h("span", { class: "unknown", "data-title": "Payload" },
          message.is_null ? "tombstone" : "binary")
        : h("code", { "data-title": "Payload" }, oneLine(payload.slice(0, 200)))));
  return row;
}

/** @param {string} first the title of the first column @param {HTMLElement} rows */
export function messageTable(first, rows) {
  const titles = { first, time: "Time", key: "Key", size: "Size", payload: "Payload" };
  return h("div", { class: `messages of-${first.toLowerCase()}` },
    h("div", { class: "titles", "aria-hidden": "true" },
      ...Object.entries(titles).map(([style, title]) => h("span", { class: style }, title))),
    rows);
}

/**
 * Show messages as they arrive, the newest first. `take` sees each event, and returns the message
 * to show, a warning, or nothing.
 * @param {string} first @param {string[]} names @param {import("./address.js").Query} query
 * @param {AbortSignal} signal
 * @param {(type: string, data: any) => Message | string | undefined} take
 */
export function followed(first, names, query, signal, take) {
  const [state, count, rows] = [h("span", { role: "status" }), h("span"), h("div")];
  const [problem, warning] = [h("p", { class: "notice" }), h("p", { class: "notice" })];
  /** @type {Message[]} */
  let arrived = [];
  let received = 0;
  const hold = h("input", { type: "checkbox" });
  const timer = setInterval(() => {
    if (!hold.checked) {
      rows.prepend(...arrived.slice(-FOLLOWED_MAX).reverse().map(messageRow));
      arrived = [];
    }
    for (const row of [...rows.children].slice(FOLLOWED_MAX)) {
      if (!row.hasAttribute("open")) row.remove();
    }
    patch(count, `${format.count(received)} received` +
      (received > FOLLOWED_MAX ? `, the newest ${FOLLOWED_MAX} are shown` : ""));
  }, DRAW_MS);
  signal.addEventListener("abort", () => clearInterval(timer));
  follow(names, query, signal, {
    onEvent(type, data) {
      const taken = take(type, data);
      if (typeof taken === "string") warning.textContent = taken;
      if (typeof taken !== "object") return;
      received++;
      if (arrived.push(taken) > 2 * FOLLOWED_MAX) arrived = arrived.slice(-FOLLOWED_MAX);
    },
    onState(now, why) {
      patch(state, badge(now));
      patch(problem, why);
      const text = take(now, undefined);
      if (typeof text === "string") warning.textContent = text;
    },
  });
  return h("div", {},
    h("p", { class: "following" }, state, count, h("label", {}, hold, "Hold the list")),
    problem, warning, messageTable(first, rows));
}
