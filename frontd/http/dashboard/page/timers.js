// The timers and schedules of a stream: lists, finds, shows and cancels them.
import { get, ignore, send } from "./api.js";
import { ask, plan, tell, textInput, toast } from "./dialog.js";
import { button, card, facts, field, form, h, note, patch, textOf, tile } from "./dom.js";
import * as format from "./format.js";
import { opener } from "./inputs.js";
import { messageContent } from "./message.js";
import { askEach } from "./partitions.js";
import { live } from "./poll.js";
import { sum } from "./rates.js";
import { scoped } from "./scope.js";
import { streamHeading } from "./streams.js";
import { Table } from "./table.js";

const ROWS_MAX = 500;

/**
 * The timers that are due next. A leader of an older version lists them in another order.
 * @param {string} stream @param {AbortSignal} signal
 */
async function nextOf(stream, signal) {
  /** @type {{items: Timer[], by_due?: boolean, state?: TimersState}} */
  const { items, by_due, state } =
    await get(["streams", stream, "timers"], { limit: ROWS_MAX, by_due: "true" }, signal);
  const rows = items.map((one) => ({ ...one, stream }));
  const isCut = rows.length < (state?.waiting ?? 0);
  return { rows, ...state, isSorted: by_due || !isCut,
    completeUntil: by_due && isCut ? Math.max(...rows.map(dueOf), 0) || Infinity : Infinity };
}

/** @param {Timer} timer */
function dueOf({ due_us }) {
  return due_us ?? Number.MAX_VALUE;
}

/** @param {Timer} timer */
function cancelButton({ stream, name = "", schedule }) {
  const kind = schedule ? "schedule" : "timer";
  return button("Cancel…", () => ask(`Cancel the ${kind} ${name}?`, `Cancel the ${kind}`,
    [plan("It will not fire, and its payload is lost.")], async () => {
      const { run_on_its_way } = await send("DELETE", ["streams", stream, "timers", name]);
      document.querySelector("dialog")?.close(); // it may show this timer
      return `The ${kind} is cancelled.${run_on_its_way ? " An earlier run is on its way." : ""}`;
    }, "danger"), "small");
}

/** @param {Scope} scope @param {string} name */
async function show({ streams, signal, may, lock }, name) {
  /** @type {(Timer | undefined)[]} */
  const found = await askEach(streams, (stream) =>
    get(["streams", stream, "timers", name], { amqp: "true" }, signal).catch(ignore(404)));
  const timer = found.find(Boolean);
  if (!timer) throw new Error(`No timer ${name} waits: it has fired, or was never set`);
  const runs = (timer.next_runs ?? [timer]).map(({ due_us }) => format.time(due_us));
  tell(`Timer ${name}`, facts([["Stream", timer.stream], ["Schedule", timer.schedule || "once"],
    ["Due, in your local time", runs.join(", ")]]), messageContent(timer),
  may.pub && !lock && h("div", {}, cancelButton(timer)));
}

/** @param {Scope} scope */
function listOf(scope) {
  const { streams, signal, may, lock } = scope;
  /** @type {Table<Timer>} */
  const table = new Table("No timers wait. adminctl pub sets them.", [
    { title: "Name", value: (row) => row.name ?? `base64: ${row.name_base64}` },
    { title: "Due", value: (row) => row.due_us, cell: (row) => format.time(row.due_us) },
    { title: "Schedule", value: (row) => row.schedule || "once" },
    { title: "Key", value: (row) => row.key },
    { title: "Action", cell: (row) => row.name !== undefined && h("div", { class: "actions" },
      opener("Show…", () => show({ ...scope, streams: [row.stream] }, row.name ?? ""), "small"),
      may.pub && !lock && cancelButton(row)) },
  ], { sort: "Due", key: (row) => `${row.stream} ${row.name ?? row.name_base64}` });
  const [tiles, warning] = [h("div", { class: "tiles" }), h("p", { class: "notice" })];
  const [input, footer] = [textInput({ name: "timer", required: true }), h("div")];
  const search = form(() => show(scope, input.value).catch((error) => toast(textOf(error))),
    field("Name", input), h("button", { class: "primary" }, "Look up"));
  search.className = "controls";
  return live(signal, async () => {
    const parts = await askEach(streams, (stream) => nextOf(stream, signal));
    // After the end of one partition's list, the timers of the others would leave gaps.
    const until = Math.min(...parts.map((part) => part.completeUntil));
    const rows = parts.flatMap((part) => part.rows).filter((row) => dueOf(row) <= until)
      .sort((a, b) => dueOf(a) - dueOf(b)).slice(0, ROWS_MAX);
    const waiting = sum(parts.map((part) => part.waiting));
    const nextMs = Math.min(...parts.map((part) => part.next_due_us ?? Infinity)) / 1000;
    patch(tiles, tile("Waiting", format.count(waiting)),
      tile("Schedules", format.count(sum(parts.map((part) => part.schedules)))),
      nextMs < Infinity && tile("Next run in", format.duration(Math.max(0, nextMs - Date.now()))),
      tile("Delay", format.lagTime(Math.max(...parts.map((part) => part.late_ms ?? 0)))));
    patch(warning, ...new Set(parts.map(({ held }) => held && `Timers are held: ${held}. `)));
    table.show(rows);
    patch(footer, rows.length < (waiting ?? 0) &&
      note(parts.every((part) => part.isSorted)
        ? `These are the next ${format.count(rows.length)}. Look the others up by name.`
        : `These are only ${format.count(rows.length)}. Others may be due earlier.`));
  }, warning, tiles, card("Timers", search, table.element, footer));
}

/** @param {Route} route */
export function timers(route) {
  return scoped(route, (scope, head) => {
    patch(head, ...streamHeading(scope, "Timers"));
    return [listOf(scope)];
  });
}
