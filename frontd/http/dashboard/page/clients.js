// Who is connected, and which users and namespaces there are.
import { link, remember } from "./address.js";
import { get, list, login, send } from "./api.js";
import { daemonName } from "./cluster.js";
import { ask, plan } from "./dialog.js";
import { badge, button, card, h, heading, note, patch } from "./dom.js";
import * as format from "./format.js";
import { finds, searchBox } from "./inputs.js";
import { live } from "./poll.js";
import { sum } from "./rates.js";
import { Table } from "./table.js";

/**
 * @param {string} id
 * @param {Partial<Connection> & {node?: number, consumer?: string}} what is known of it
 */
export function closeConnection(id, { user, address, protocol, node, consumers = 1, ...names }) {
  const client = names.client ?? names.consumer;
  const which = protocol === undefined ? "The node closes the connection"
    : `Node ${node} closes the ${protocol} connection of ${user ?? "a client without a token"}`;
  const effects = plan(`${which} from ${address}${client ? ` (${client})` : ""}.`,
    consumers > 0 && "Messages that it has not acknowledged count as failed, and come again.",
    "The client may connect again. To keep it out, revoke its token.");
  ask("Close this connection?", "Close the connection", [effects], async () => {
    await send("DELETE", ["connections", id]);
    return "The connection is closed.";
  }, "danger");
}

/** @param {Connection} connection */
function loginOf({ user, token_id, identity, person }) {
  if (person) return `${person} (${identity})`;
  return identity ?? (user !== undefined && token_id ? `token ${token_id}` : "");
}

/** @param {Connection} connection */
function workOf({ consumers, subscriptions }) {
  return [consumers > 0 && format.plural(consumers, "consumer"),
    subscriptions > 0 && format.plural(subscriptions, "subscription")].filter(Boolean).join(", ");
}

/** @param {string | undefined} text @param {string} below */
function noted(text, below) {
  return (text || below) && h("div", {}, text, h("div", { class: "note" }, below));
}

/** @param {Route} route */
export function connections({ query, signal }) {
  /** @type {Table<Connection & {node: number}>} */
  const table = new Table("No connection matches.", [
    { title: "User", value: (row) => row.user,
      cell: (row) => row.user ?? h("span", { class: "unknown" }, "no token") },
    { title: "From", value: (row) => row.address, cell: (row) => noted(row.address, loginOf(row)) },
    { title: "Protocol", value: (row) => row.protocol,
      cell: (row) => h("span", {}, `${row.protocol} `, row.encrypted && badge("ok", "TLS")) },
    { title: "Program", value: (row) => row.client, cell: (row) => noted(row.client, workOf(row)) },
    { title: "Namespace", value: (row) => row.namespace },
    { title: "Node", value: (row) => row.node, format: String },
    { title: "In/s", value: (row) => row.bytes_in_per_s, format: format.bytes },
    { title: "Out/s", value: (row) => row.bytes_out_per_s, format: format.bytes },
    { title: "Age", value: (row) => row.age_ms, format: format.duration },
    { title: "Unsent", value: (row) => row.outbound_bytes, format: format.bytes },
    { title: "Action", cell: (row) => row.id &&
      button("Close…", () => closeConnection(row.id ?? "", row), "small") },
  ], { sort: "In/s", key: (row) => row.id ?? "" });
  const user = query.get("user");
  const search = searchBox("Search user, address, program", query.get("search"), (search) => {
    remember({ search });
    dispatchEvent(new Event("refresh"));
  });
  const [warning, count] = [h("p", { class: "notice" }), h("p", { class: "note" })];
  const load = async () => {
    /** @type {{frontds: Frontd[]}} */
    const { frontds } = await get(["connections"], { search: search.value || user }, signal);
    const rows = frontds.flatMap(({ node, connections }) => connections
      .filter((one) => user === null || one.user === user).map((one) => ({ ...one, node })));
    const all = sum(frontds.map((one) => one.count)) ?? 0;
    table.show(rows);
    patch(warning, ...frontds.map((one) => one.count === undefined &&
      `The connections of ${daemonName(one, frontds)} on node ${one.node} are unknown. `));
    patch(count, `${format.plural(all, "connection")}.`,
      all > rows.length &&
        ` The busiest ${format.count(rows.length)} are listed: search to find others.`);
  };
  return [
    user === null ? heading([], "Connections", search)
      : heading([link("Connections", ["connections"])], `Connections of ${user}`, search),
    h("div", { class: "card" }, live(signal, load, warning, table.element, count)),
  ];
}

/** @param {User} user */
function tokens({ tokens }) {
  return h("div", {}, ...tokens.map(({ token_id, expires_us }) =>
    h("div", {}, h("code", {}, token_id), expires_us ? ` until ${format.time(expires_us)}` : "")));
}

/** @param {string[]} texts a user may have a thousand */
function lines(texts) {
  const all = texts.map((text) => h("div", {}, h("code", {}, text)));
  return all.length <= 16 ? h("div", {}, ...all)
    : h("details", {}, h("summary", {}, format.count(all.length)), ...all);
}

/** @param {Route} route */
export function users({ query, signal }) {
  /** @type {Table<User>} */
  const people = new Table("No users. Add one: adminctl user add NAME --role ROLE", [
    { title: "User", value: (row) => row.name, cell: ({ name = "" }) =>
      link(name, ["connections"], { user: name }) },
    { title: "Namespace", value: (row) => row.namespace },
    { title: "Roles", value: (row) => row.roles.join(", ") },
    { title: "Rules", cell: (row) => lines(row.rules) },
    { title: "Kafka ACLs", value: (row) => row.acls?.length, format: format.count },
    { title: "Token IDs", cell: tokens },
    { title: "Identities", cell: ({ bindings = [] }) =>
      lines(bindings.map(({ name, barred }) => barred ? `${name} (barred)` : name)) },
    { title: "Created", cell: (row) => format.time(row.created_us) },
  ], { sort: "User" });
  /** @type {Table<Namespace>} */
  const spaces = new Table("No namespace is in use.", [
    { title: "Namespace", value: (row) => row.name,
      cell: ({ name }) => link(name, ["streams"], { namespace: name }) },
    { title: "Streams", value: (row) => row.streams, format: format.count },
    { title: "Groups", value: (row) => row.groups, format: format.count },
    { title: "Exchanges", value: (row) => row.exchanges, format: format.count },
    { title: "Users", value: (row) => row.users, format: format.count },
  ], { size: 10 });
  /** @type {User[]} */
  let all = [];
  const show = () => people.show(all.filter((user) =>
    [user, ...user.bindings ?? []].some(({ name }) => finds(search, name))));
  const search = searchBox("Search users", query.get("search"), (search) => {
    remember({ search });
    show();
  });
  const load = async () => {
    all = await list("users", "users");
    show();
  };
  const isRoot = login.user?.roles.includes("root");
  return [
    heading([], "Users", isRoot && search),
    h("div", { class: "card" },
      isRoot ? live(signal, load, people.element) : note("This list needs the role root.")),
    card("Namespaces",
      live(signal, async () => spaces.show(await list("namespaces")), spaces.element)),
  ];
}
