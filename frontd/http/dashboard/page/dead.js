// The dead letters of a group: lists, opens, replays and drops them.
import { link } from "./address.js";
import { get } from "./api.js";
import { postEach } from "./controls.js";
import { ask, plan, warnings } from "./dialog.js";
import { button, card, field, form, h, note, patch } from "./dom.js";
import * as format from "./format.js";
import { oneLine } from "./message.js";
import { reach } from "./partitions.js";
import { live } from "./poll.js";
import { sum } from "./rates.js";
import { Table } from "./table.js";

const PAGE_ROWS = 10;
const SHOWN_MAX = 100; // characters of a key or payload

/**
 * The link leads to the copy in the dead-letter stream, because the original may be gone.
 * @param {string} stream @param {DeadLetter} letter
 */
function letterLink(stream, { offset, dlq_offset, dlq_stream }) {
  if (!dlq_offset) return link(String(offset), ["streams", stream, "records"], opened(offset));
  return dlq_stream ? link(String(offset), ["streams", dlq_stream, "records"], opened(dlq_offset))
    : `${offset} (its copy was removed)`;
}

/** @param {number} offset */
function opened(offset) {
  return { from: offset, open: 1 };
}

/**
 * Buttons for these dead letters. Others that come while the user reads the plan are left alone.
 * @param {Scope} scope @param {DeadLetter[] | "all"} letters
 */
export function deadActions(scope, letters, suffix = "") {
  const { names } = scope;
  const offsets = letters === "all" ? letters : letters.map(({ offset }) => offset).join(",");
  const what = letters === "all" ? "all dead letters" : letters.length > 1
    ? format.plural(letters.length, "dead letter") : `the dead letter at offset ${offsets}`;
  /** @param {string} verb @param {string} done @param {string} style @param {string[]} effects */
  const action = (verb, done, style, ...effects) => button(`${verb}${suffix}…`, () =>
    ask(`${verb} ${what}?`, verb, [...warnings(reach(scope)), plan(...effects)], async () => {
      const answers = await postEach(scope, ["dead-letters", verb.toLowerCase()], { offsets });
      const [changed, expired] =
        ["changed", "expired"].map((name) => sum(answers.map((one) => one[name])) ?? 0);
      return `${format.plural(changed, "dead letter")} ${done}.`
        + (expired ? ` ${format.plural(expired, "dead letter")} had expired.` : "");
    }, style), "small");
  return [
    action("Replay", "replayed", "primary", `This delivers ${what} to ${names[3]} again.`),
    action("Drop", "dropped", "danger", `The group ${names[3]} forgets ${what} for good.`,
      "The copies stay in the dead-letter stream, but cannot be replayed."),
  ];
}

/** @param {string | null} text the beginning of a key or payload; null: its record is gone */
function beginning(text) {
  if (text === null) return format.UNKNOWN;
  const rest = text.length > SHOWN_MAX ? "…" : "";
  return text && h("code", { class: "exact" }, oneLine(text.slice(0, SHOWN_MAX)) + rest);
}

/** @param {Scope} scope @param {boolean} isOpen @returns {Table<DeadLetter>} */
function letterTable(scope, isOpen) {
  /** @type {import("./table.js").Column<DeadLetter>[]} */
  const all = [
    { title: "Offset", cell: (row) => letterLink(scope.names[1], row) },
    { title: "Time", cell: (row) => format.date(row.time ?? "") },
    { title: "Key", cell: (row) => beginning(row.key) },
    { title: "Payload", cell: (row) => beginning(row.payload) },
    { title: "Reason", cell: (row) => format.words(row.reason) },
    { title: "Last error", cell: (row) => row.last_error },
    { title: "Attempts", cell: (row) => format.count(row.attempts) },
    { title: "Action",
      cell: (row) => h("div", { class: "actions" }, ...deadActions(scope, [row])) },
  ];
  return new Table("No dead letters.", isOpen ? all : all.slice(0, -1),
    { key: (row) => String(row.offset) });
}

/** @param {Scope} scope @param {boolean} isOpen does the group take changes? */
export function deadLetters(scope, isOpen) {
  const { signal, may } = scope;
  if (!may.manage) return card("Dead letters", note("This list needs the role admin."));
  const path = [...scope.path, "dead-letters"];
  const table = letterTable(scope, isOpen);
  const [warning, footer] = [h("p", { class: "notice" }), h("div", { class: "pager" })];
  /**
   * Each page up to the shown one begins after one of these offsets.
   * @type {number[]}
   */
  let cursors = [0];
  /** @param {number[]} next */
  const turnTo = (next) => {
    cursors = next;
    dispatchEvent(new Event("refresh"));
  };
  /** @param {string} label @param {number[] | false} next */
  const turn = (label, next) =>
    Object.assign(button(label, () => next && turnTo(next)), { disabled: !next });
  const offset = h("input", { name: "dead-offset", type: "number", min: 1, required: true });
  const search = form(() => turnTo([0, offset.valueAsNumber - 1]),
    field("From offset", offset), h("button", {}, "Show"));
  search.className = "controls";
  let shown = ""; // the records are read again only when their list changes
  return card("Dead letters", live(signal, async () => {
    const pages = cursors;
    const query = { after: pages.at(-1), limit: PAGE_ROWS };
    const listed = JSON.stringify([pages, await get(path, query, signal)]);
    if (listed === shown) return;
    /** @type {{items: DeadLetter[], more: boolean, problem: string}} */
    const { items, more, problem } = await get([...path, "records"], query, signal);
    shown = problem && !problem.endsWith("DENIED") ? "" : listed;
    const isFirst = pages.length === 1;
    const isPaged = more || !isFirst;
    table.empty = isFirst ? "No dead letters." : `No dead letters after offset ${query.after}.`;
    table.show(items);
    search.hidden = !isPaged;
    patch(warning, problem && `Some records are missing: ${problem}.`);
    patch(footer, isPaged && turn("Previous", !isFirst && pages.slice(0, -1)),
      isPaged && turn("Next", more && [...pages, items[items.length - 1].offset]),
      ...(isOpen && items.length > 0 ? deadActions(scope, isPaged ? "all" : items, " all") : []));
  }, search, warning, table.element, footer));
}
