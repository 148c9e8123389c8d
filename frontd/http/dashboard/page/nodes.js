// The nodes of the cluster, their daemons, cut links, moves of streams, and why others wait.
import { link } from "./address.js";
import { get } from "./api.js";
import { daemonName, numbers, status, total } from "./cluster.js";
import { badge, button, card, columns, h, heading } from "./dom.js";
import { drain, leadsOf, undrain } from "./drain.js";
import * as format from "./format.js";
import { health } from "./overview.js";
import { live } from "./poll.js";
import { counter, Rates } from "./rates.js";
import { Table } from "./table.js";

/** @param {ClusterNode} node @param {string} kind @param {string} name */
function numberOf({ node }, kind, name) {
  const daemons = numbers.problem ? [] : numbers.value?.daemons ?? [];
  return total(daemons.filter((one) => one.node === node), kind, name);
}

/** @param {ClusterNode} node */
function disk(node) {
  const size = numberOf(node, "logd", "disk_size_bytes");
  const free = numberOf(node, "logd", "disk_free_bytes");
  if (!size || free === undefined) return format.UNKNOWN;
  const meter = h("meter", {
    value: 1 - free / size, low: 0.85, high: 0.95, optimum: 0, "aria-label": "used",
  });
  return h("span", { class: "disk" }, meter,
    `${format.bytes(free)} free of ${format.bytes(size)}`);
}

/**
 * The title under which a node is listed. There is none if no node names its machine.
 * @param {{node?: number}} row
 */
function machineOf({ node }) {
  const all = status.value?.nodes ?? [];
  const machine = all.find((one) => one.node === node)?.machine;
  if (!machine) return all.some((one) => one.machine) ? "Nodes on machines of their own" : "";
  const its = all.filter((one) => one.machine === machine);
  const up = its.filter((one) => one.state === "up").length;
  return its.some((one) => one.state === "unknown") ? `Machine ${machine}`
    : `Machine ${machine}: ${up} of ${format.plural(its.length, "node")} up`;
}

/**
 * Each node reports its daemons to the cluster. What a daemon has answered itself is newer.
 * @param {Daemon[]} asked @param {ClusterNode[]} nodes
 */
function allDaemons(asked, nodes) {
  const reported = nodes.flatMap(({ node, daemons = [] }) =>
    daemons.map((one) => ({ ...one, node })));
  const all = [...new Map([...reported, ...asked].map((one) =>
    [`${one.node} ${one.daemon}`, one])).values()];
  return all.map((one) => ({ ...one, daemon: daemonName(one, all) }))
    .sort((a, b) => a.daemon.localeCompare(b.daemon, "en", { numeric: true }));
}

/** @param {Map<Maybe, Maybe>} published rates by node @returns {Table<ClusterNode>} */
function nodeTable(published) {
  /** @param {string} title @param {string} kind @param {string} name */
  const number = (title, kind, name) => ({
    title, format: format.count, value: (/** @type {ClusterNode} */ row) =>
      numberOf(row, kind, name),
  });
  return new Table("No node is known.", [
    { title: "Node", value: (row) => row.node,
      cell: (row) => h("div", {}, h("strong", {}, String(row.node)), ` ${row.name ?? ""}`,
        h("div", { class: "note" }, row.client ?? row.host)) },
    { title: "State", value: (row) => row.state,
      cell: (row) => h("span", { class: "badges" }, badge(row.state),
        row.drained && badge(row.removing ? "removing" : "drained")) },
    { title: "Zone", value: (row) => row.zone ?? "" },
    { title: "Version", cell: (row) => row.version ?? format.UNKNOWN },
    { title: "Catalogue", cell: ({ votes, leads_catalog, state }) =>
      leads_catalog ? "leader" : votes ? "voter" : state === "unknown" ? format.UNKNOWN : "copy" },
    number("Replicas", "logd", "replicas"),
    { title: "Leads", value: leadsOf, format: format.count },
    number("Connections", "frontd", "connections"),
    { title: "Records/s", format: format.rate,
      value: ({ node }) => (numbers.problem ? undefined : published.get(node)) },
    { title: "Disk", cell: disk },
    { title: "Action", cell: (row) => button(row.drained ? "Undrain…" : "Drain…",
      () => (row.drained ? undrain : drain)(row), "small") },
  ], { section: machineOf, key: (row) => String(row.node) });
}

/** @param {Route} route */
export function nodes({ signal }) {
  /** @type {Map<Maybe, Maybe>} */
  const published = new Map();
  const rates = new Rates();
  const all = nodeTable(published);
  /** @type {Table<PlanWait>} */
  const waits = new Table("Nothing waits.", [
    { title: "Streams", cell: ({ streams, stream_count = 0 }) =>
      streams.join(", ") + (stream_count > streams.length ? `, … (${stream_count})` : "") },
    { title: "Reason", cell: (row) => row.text },
  ]);
  const loadPlan = async () => {
    /** @type {Plan} */
    const { plan } = await get(["cluster", "plan"]);
    waits.show(plan.waits);
  };
  /** @type {Table<Reason>} */
  const links = new Table("No link is known to be cut.", [
    { title: "Link", cell: (row) => row.text },
  ]);
  /** @type {Table<Move>} */
  const moves = new Table("No stream is being moved.", [
    { title: "Stream", cell: ({ stream, namespace }) =>
      link(`${namespace}/${stream}`, ["streams", stream], { namespace }) },
    { title: "Now on nodes", cell: (row) => row.members.join(", ") },
    { title: "Target", cell: (row) => row.nodes.join(", ") },
  ], { size: 10 });
  const unlisted = h("p", { class: "note" });
  /** @type {Table<Daemon>} */
  const daemons = new Table("", [
    { title: "Node", value: (row) => row.node },
    { title: "Daemon", value: (row) => row.daemon },
    { title: "State", value: (row) => row.state, cell: (row) => badge(row.state) },
    { title: "Version", cell: (row) => row.version ?? format.UNKNOWN },
    { title: "Uptime", value: (row) => row.uptime_ms, format: format.duration },
    { title: "Memory", value: (row) => row.rss_bytes, format: format.bytes },
    { title: "Detail", cell: (row) => row.detail },
  ], { sort: "Node", section: machineOf });
  /** @type {ClusterNode[]} */
  let reports = [];
  const showDaemons = () => daemons.show(allDaemons(numbers.value?.daemons ?? [], reports));
  const loadDaemons = async () => {
    reports = (await get(["cluster"], { daemons: "true" }, signal)).nodes;
    showDaemons();
  };
  status.watch(signal, () => {
    all.show(status.value?.nodes);
    links.show(status.value?.health?.reasons.filter((reason) => reason.kind === "link_cut"));
  });
  /** @param {Daemons} now */
  const showNumbers = (now) => {
    published.clear();
    for (const logd of now.daemons.filter((one) => one.daemon.startsWith("logd"))) {
      const records = counter(logd, "publish_records_total");
      published.set(logd.node, rates.of(`${logd.node} ${logd.epoch}`, records, logd.uptime_ms));
    }
    all.show();
    moves.show(now.moves);
    const others = now.move_count - now.moves.length;
    unlisted.textContent = others > 0 ? `And ${format.count(others)} more.` : "";
    showDaemons();
  };
  return [
    heading([], "Nodes"),
    health(signal, card("All nodes", all.element),
      columns(card("Cut links", links.element),
        card("Moves under way", numbers.frame(signal, showNumbers, moves.element, unlisted)))),
    card("Moves that wait", live(signal, loadPlan, waits.element)),
    card("Daemons", live(signal, loadDaemons, daemons.element)),
  ];
}
