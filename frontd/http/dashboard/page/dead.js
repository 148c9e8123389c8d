// The dead letters of a group: opens, replays and drops them.
import { link } from "./address.js";
import { get } from "./api.js";
import { postEach } from "./controls.js";
import { ask, plan, warnings } from "./dialog.js";
import { button, card, h, note, patch } from "./dom.js";
import * as format from "./format.js";
import { reach } from "./partitions.js";
import { live } from "./poll.js";
import { sum } from "./rates.js";
import { Table } from "./table.js";

const ROWS_MAX = 500;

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

/** @param {Scope} scope @param {boolean} isOpen does the group take changes? */
export function deadLetters(scope, isOpen) {
  const { names, signal, may } = scope;
  if (!may.manage) return card("Dead letters", note("This list needs the role admin."));
  /** @type {import("./table.js").Column<DeadLetter>[]} */
  const all = [
    { title: "Offset", cell: (row) => letterLink(names[1], row) },
    { title: "Reason", cell: (row) => format.words(row.reason) },
    { title: "Last error", cell: (row) => row.last_error },
    { title: "Attempts", value: (row) => row.attempts, format: format.count },
    { title: "Action",
      cell: (row) => h("div", { class: "actions" }, ...deadActions(scope, [row])) },
  ];
  /** @type {Table<DeadLetter>} */
  const table = new Table("No dead letters.", isOpen ? all : all.slice(0, -1),
    { size: 10, key: (row) => String(row.offset) });
  const footer = h("div", { class: "pager" });
  return card("Dead letters", live(signal, async () => {
    /** @type {{items: DeadLetter[], more?: boolean, dlq_stream?: string}} */
    const { items, more, dlq_stream } =
      await get([...scope.path, "dead-letters"], { limit: ROWS_MAX }, signal);
    table.show(items.map((letter) => ({ dlq_stream, ...letter })));
    patch(footer, more && h("span", {}, `These are the first ${ROWS_MAX}.`),
      ...(isOpen && items.length > 0 ? deadActions(scope, more ? "all" : items, " all") : []));
  }, table.element, footer));
}
