// Stalled groups: why they stand still, whose connection that is, and the buttons that help.
// The node decides what is stalled, and words the reason.
import { link } from "./address.js";
import { get, LISTED_MAX, login, post } from "./api.js";
import { closeConnection } from "./clients.js";
import { ask, plan } from "./dialog.js";
import { badge, button, card, h, patch } from "./dom.js";
import * as format from "./format.js";
import { live } from "./poll.js";
import { alone } from "./scope.js";
import { Table } from "./table.js";

const PAGES_MAX = 5; // of the list of groups, which is long enough for the largest cluster
const CLIENT_MAX = 40; // the node keeps only the beginning of a client's name

/** @param {string} text */
const sentence = (text) => text && `${text[0].toUpperCase()}${text.slice(1)}.`;

/** @param {string} remedy has commands of adminctl, for which the page has buttons */
const withoutCommands = (remedy) => remedy.replaceAll(/: `[^`]*`/g, "");

/** @param {Stall} stall */
export function stallBadge({ cause }) {
  return badge("stalled", `stalled: ${format.words(cause)}`);
}

/**
 * A link to a member's connection. A member of Kafka has several, which its name finds.
 * @param {{connection?: string, consumer?: string, address?: string}} member
 * @param {string} text
 */
export function connectionLink({ connection, consumer, address }, text) {
  const search = connection ?? (consumer?.slice(0, CLIENT_MAX) || address);
  return search && login.isOperator() ? link(text, ["connections"], { search }) : text;
}

/** @param {string[]} path of the group @param {Stall} stall */
function release(path, { member, consumer, partition }) {
  ask("Release the messages of this member?", "Release", [plan(
    `The messages that ${consumer || `member ${member}`} holds are delivered again at once, and ` +
      "do not count as failed.",
    "The same member may get them again. To prevent that, close its connection.",
    "If the member is only slow, they may be processed twice.")], async () => {
    let stream = path[1];
    if (partition !== undefined) {
      /** @type {{stream: string}[]} */
      const all = await get(["streams", stream, "partitions"]);
      const streams = [stream, ...all.slice(1).map((one) => one.stream)];
      stream = alone({ name: stream, streams }, partition);
    }
    const { released = 0 } =
      await post(["streams", stream, ...path.slice(2), "release"], { member });
    return `Released: ${format.plural(released, "message")}.`;
  });
}

/** @param {string[]} path of the group */
function resume(path) {
  ask(`Resume ${path[3]}?`, "Resume", [plan("Its members get messages again.")], async () => {
    await post([...path, "resume"]);
    return "The group is resumed.";
  });
}

/** @param {string[]} path of the group @param {Stall} stall @param {boolean} mayManage */
function remedies(path, stall, mayManage) {
  const { cause, connection, target } = stall;
  return [
    connection && cause !== "retrying" && login.isOperator() &&
      button("Close…", () => closeConnection(connection, stall), "small"),
    mayManage && cause === "member_holds" &&
      button("Release…", () => release(path, stall), "small"),
    target && (cause === "target_missing" ? link("Streams", ["streams"])
      : link(`Open ${target}`, ["streams", target])),
  ];
}

/**
 * For the view of a group, which has its own button to resume.
 * @param {Scope} scope @param {Stall | undefined} stall
 */
export function stallNotice({ path, may }, stall) {
  if (!stall) return undefined;
  const hasMember = stall.consumer || stall.address;
  return h("section", { class: "health bad", "aria-label": "Stalled" },
    h("div", { class: "summary" }, h("h2", {}, `Stalled for ${format.duration(stall.for_ms)}`),
      hasMember && login.isOperator() && connectionLink(stall, "Show the connection")),
    h("ul", {}, h("li", {}, badge("stalled", format.words(stall.cause)),
      h("div", {}, h("strong", {}, sentence(stall.text)),
        h("p", {}, `What to do: ${withoutCommands(stall.remedy)}.`),
        h("div", { class: "following" }, ...remedies(path, stall, may.manage))))));
}

/** @param {AbortSignal} signal */
async function loadStalled(signal) {
  /** @type {GroupItem[]} */
  const all = [];
  for (let pages = 0; pages < PAGES_MAX && all.length === pages * LISTED_MAX; pages++) {
    const last = all.at(-1);
    all.push(...await get(["groups"],
      { sums: "true", limit: LISTED_MAX, after: last && `${last.stream}/${last.group}` }, signal));
  }
  return all.flatMap(({ stall, ...item }) => (stall ? [{ ...item, stall }] : []));
}

/**
 * The stalled groups of the namespace. The card is hidden while there are none.
 * @param {AbortSignal} signal
 */
export function stalledGroups(signal) {
  /** @param {GroupItem} row */
  const pathOf = (row) => ["streams", row.stream, "groups", row.group];
  const mayManage = login.isOperator() || login.hasRule("manage", /^stream:/);
  /** @type {Table<GroupItem & {stall: Stall}>} */
  const table = new Table("", [
    { title: "Group", value: (row) => row.group,
      cell: (row) => h("div", {}, link(row.original_name ?? row.group, pathOf(row)),
        h("div", { class: "note" }, row.amqp?.name ?? row.topic ?? row.stream)) },
    { title: "Cause", value: (row) => row.stall.cause,
      cell: ({ stall }) => badge("stalled", format.words(stall.cause)) },
    { title: "Why", cell: ({ stall, push_error }) => h("div", {}, sentence(stall.text),
      push_error && h("div", { class: "note" }, push_error)) },
    { title: "Stalled for", value: (row) => row.stall.for_ms, format: format.duration },
    { title: "Lag", value: (row) => row.lag, format: format.count },
    { title: "Connection",
      cell: ({ stall }) => stall.address && connectionLink(stall, stall.address) },
    { title: "Remedy", cell: (row) => {
      const actions = [
        mayManage && row.stall.cause === "paused" &&
          button("Resume…", () => resume(pathOf(row)), "small"),
        ...remedies(pathOf(row), row.stall, mayManage),
      ];
      return actions.some(Boolean) ? h("div", { class: "actions" }, ...actions)
        : sentence(withoutCommands(row.stall.remedy));
    } },
  ], { sort: "Stalled for", size: 10, key: (row) => `${row.stream}/${row.group}` });
  const box = card("Stalled groups", table.element);
  const frame = live(signal, async () => {
    const rows = await loadStalled(signal).catch((error) => {
      frame.hidden = false; // it says what is wrong
      throw error;
    });
    frame.hidden = rows.length === 0;
    patch(box.children[0], rows.length > 0 && format.plural(rows.length, "stalled group"));
    table.show(rows);
  }, box);
  frame.hidden = true;
  return frame;
}
