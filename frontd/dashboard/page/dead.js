// The dead letters of a group: opens, replays and drops them.
import { link } from "./address.js";
import { get, login, post } from "./api.js";
import { ask, plan } from "./dialog.js";
import { button, card, h, note, patch } from "./dom.js";
import * as format from "./format.js";
import { live } from "./poll.js";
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
 * @param {string[]} names @param {DeadLetter[] | "all"} letters
 */
function actions(names, letters, suffix = "") {
  const offsets = letters === "all" ? letters : letters.map(({ offset }) => offset).join(",");
  const what = letters === "all" ? "all dead letters" : letters.length > 1
    ? format.plural(letters.length, "dead letter") : `the dead letter at offset ${offsets}`;
  /** @param {string} verb @param {string} done @param {string} style @param {string[]} effects */
  const action = (verb, done, style, ...effects) => button(`${verb}${suffix}…`, () =>
    ask(`${verb} ${what}?`, verb, [plan(...effects)], async () => {
      const { changed = 0, expired = 0 } = await post(
        [...names, "dead-letters", verb.toLowerCase()], { offsets });
      return `${format.plural(changed, "dead letter")} ${done}.`
        + (expired ? ` ${format.plural(expired, "dead letter")} had expired.` : "");
    }, style), "small");
  return [
    action("Replay", "replayed", "primary", `This delivers ${what} to ${names[3]} again.`),
    action("Drop", "dropped", "danger", `The group ${names[3]} forgets ${what} for good.`,
      "The copies stay in the dead-letter stream, but cannot be replayed."),
  ];
}

/** @param {Route} route */
export function deadLetters({ names, signal }) {
  if (!login.may("manage")) return card("Dead letters", note("This list needs the role admin."));
  /** @type {Table<DeadLetter>} */
  const table = new Table("No dead letters.", [
    { title: "Offset", cell: (row) => letterLink(names[1], row) },
    { title: "Reason", cell: (row) => format.words(row.reason) },
    { title: "Last error", cell: (row) => row.last_error },
    { title: "Attempts", value: (row) => row.attempts, format: format.count },
    { title: "Action", cell: (row) => h("div", { class: "actions" }, ...actions(names, [row])) },
  ], { size: 10 });
  const footer = h("div", { class: "pager" });
  return card("Dead letters", live(signal, async () => {
    /** @type {{items: DeadLetter[], more?: boolean, dlq_stream?: string}} */
    const { items, more, dlq_stream } =
      await get([...names, "dead-letters"], { limit: ROWS_MAX }, signal);
    table.show(items.map((letter) => ({ dlq_stream, ...letter })));
    patch(footer, more && h("span", {}, `These are the first ${ROWS_MAX}.`),
      ...(items.length > 0 ? actions(names, more ? "all" : items, " all") : []));
  }, table.element, footer));
}
