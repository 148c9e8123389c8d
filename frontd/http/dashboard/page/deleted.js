// The deleted streams and Kafka topics that can still be undeleted.
import { go } from "./address.js";
import { get, login, post } from "./api.js";
import { ask, plan, textInput } from "./dialog.js";
import { button, card, field, h, patch } from "./dom.js";
import * as format from "./format.js";
import { finds } from "./inputs.js";
import { live } from "./poll.js";
import { Table } from "./table.js";

/** @param {DeletedStream} row */
function undelete(row) {
  const { name, stream_id, partitions, queue } = row;
  const kind = partitions ? "topic" : queue ? "queue" : "stream";
  const renamed = textInput({ name: "as", placeholder: "the old name" });
  const effects = plan(`The ${kind} comes back with its records and groups, as they were on ` +
    `${format.date(row.deleted)}.`, "Its pushes and timers go on.");
  const content = [effects, field("New name, if another stream has the old name", renamed)];
  ask(`Undelete the ${kind} ${queue ?? name}?`, "Undelete", content, async () => {
    const { stream } =
      await post(["streams", name, "undelete"], { stream_id, as: renamed.value.trim() });
    go(["streams", stream]);
    return `The ${kind} is back.`;
  });
}

/**
 * It is hidden while there are none.
 * @param {AbortSignal} signal @param {HTMLInputElement} search
 */
export function deletedCard(signal, search) {
  /** @type {import("./table.js").Column<DeletedStream>[]} */
  const all = [
    { title: "Deleted stream", value: (row) => row.queue ?? row.name },
    { title: "Description", cell: (row) => row.description },
    { title: "Partitions", value: (row) => row.partitions ?? 1, format: format.count },
    { title: "Deleted", value: (row) => Date.parse(row.deleted), format: format.ago },
    { title: "Can be undeleted until", cell: (row) => format.date(row.undelete_until) },
    { title: "Action", cell: (row) => button("Undelete…", () => undelete(row), "small") },
  ];
  const mayManage = login.isOperator() || login.user?.roles.includes("admin") ||
    login.hasRule("manage", /^stream:[^@]*$/);
  /** @type {Table<DeletedStream>} */
  const table = new Table("No deleted stream has such a name.",
    mayManage ? all : all.slice(0, -1),
    { sort: "Deleted", size: 10, key: (row) => row.stream_id });
  const cut = h("p", { class: "note" });
  /** @type {DeletedStream[]} */
  let rows = [];
  const show = () => table.show(rows.filter((row) => finds(search, row.name, row.queue)));
  search.addEventListener("input", show);
  const element = card("Deleted streams", live(signal, async () => {
    const { items, more } = await get(["deleted-streams"], {}, signal);
    rows = items;
    element.hidden = rows.length === 0;
    patch(cut, more && "Not all are shown: use adminctl stream ls --deleted --prefix.");
    show();
  }, table.element, cut));
  element.hidden = true;
  return element;
}
