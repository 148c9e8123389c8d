// Inputs that several views share.
import { ask, toast } from "./dialog.js";
import { button, field, h, select, textOf } from "./dom.js";

/** @param {string} label @param {string | null} value @param {(text: string) => void} changed */
export function searchBox(label, value, changed) {
  const input = h("input", {
    type: "search", placeholder: label, "aria-label": label, value: value ?? "",
    autocapitalize: "off", spellcheck: "false", oninput: () => changed(input.value),
  });
  return input;
}

/**
 * Does one of the texts contain what the user searches for, in any case?
 * @param {HTMLInputElement | undefined} search @param {(string | undefined)[]} texts
 */
export function finds(search, ...texts) {
  const wanted = search?.value.trim().toLowerCase() ?? "";
  return texts.some((text) => text?.toLowerCase().includes(wanted));
}

/**
 * Inputs for a position in a stream. `value` gives it as the argument `from` takes it.
 * @param {string} label @param {string} newest what "latest" is called @param {string} from
 */
export function positionInput(label, newest, from, hasOffsets = true) {
  const at = from.startsWith("@") ? new Date(Number(from.slice(1)) * 1000) : undefined;
  const isOffset = /^[0-9]+$/.test(from);
  const kind = select(
    [["latest", newest], ["first", "Oldest record"], ["offset", "Offset"], ["time", "Time"]],
    at ? "time" : isOffset ? "offset" : from);
  if (from === "") Object.assign(kind, { value: "", required: true }); // the user must choose
  if (!hasOffsets) kind.querySelector("[value=offset]")?.remove();
  const offset = h("input", { type: "number", min: 1, required: true, value: isOffset && from });
  const time = h("input", { type: "datetime-local", step: 1, required: true });
  const date = at?.getTime() ? at : new Date();
  time.valueAsNumber = Math.floor(date.getTime() / 1000 - date.getTimezoneOffset() * 60) * 1000;
  const fields = [field(label, kind), field("Offset", offset), field("Local time", time)];
  kind.onchange = () => {
    fields[1].hidden = offset.disabled = kind.value !== "offset";
    fields[2].hidden = time.disabled = kind.value !== "time";
  };
  kind.dispatchEvent(new Event("change"));
  const value = () => {
    if (kind.value === "time") return `@${new Date(time.value).getTime() / 1000}`;
    return kind.value === "offset" ? offset.value : kind.value;
  };
  return { fields, value };
}

/** @param {string} text lines of the form name=value */
export function pairsOf(text) {
  return text.split("\n").filter((line) => line.trim() !== "").map((line) => {
    const equals = line.indexOf("=");
    if (equals < 1) throw new Error(`The line "${line}" is not name=value`);
    return { name: line.slice(0, equals).trim(), value: line.slice(equals + 1) };
  });
}

/**
 * A button whose dialog needs answers of the node first.
 * @param {string} label @param {() => Promise<void>} open @param {string} [style]
 */
export function opener(label, open, style) {
  return button(label, () => open().catch((error) => toast(textOf(error))), style);
}

/** @param {Message} message @returns {RequestInit} */
export function asLine(message) {
  return { headers: { "Content-Type": "application/x-ndjson" }, body: JSON.stringify(message) };
}

/**
 * Ask for a record or a message.
 * @param {string} title @param {import("./dom.js").Child[]} fields more inputs
 * @param {(message: Message) => Promise<string>} send
 */
export function compose(title, fields, send) {
  const key = h("input", { name: "key", spellcheck: "false" });
  const headers = h("textarea", { rows: 2, placeholder: "name=value", spellcheck: "false" });
  const payload = h("textarea", { rows: 6, spellcheck: "false", autofocus: true });
  const inputs = [field("Key (optional)", key), field("Headers, one a line (optional)", headers)];
  ask(title, "Publish", [...fields, field("Payload", payload), ...inputs], async () => {
    const pairs = pairsOf(headers.value);
    return send({ key: key.value || undefined, headers: pairs, payload: payload.value });
  });
}
