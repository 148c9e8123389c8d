// The nodes of the cluster, their daemons, cut links, moves of streams, and why others wait.
import { link } from "./address.js";
import { get } from "./api.js";
import { numbers, status, total } from "./cluster.js";
import { badge, card, columns, h, heading } from "./dom.js";
import * as format from "./format.js";
import { health } from "./overview.js";
import { live } from "./poll.js";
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

/** @param {Map<number, Maybe>} loads by node @returns {Table<ClusterNode>} */
function nodeTable(loads) {
  /** @param {string} title @param {string} kind @param {string} name */
  const number = (title, kind, name) => ({
    title, format: format.count, value: (/** @type {ClusterNode} */ row) =>
      numberOf(row, kind, name),
  });
  return new Table("No node is known.", [
    { title: "Node", value: (row) => row.node,
      cell: (row) => h("span", {}, h("strong", {}, String(row.node)), ` ${row.name ?? ""}`) },
    { title: "State", value: (row) => row.state,
      cell: (row) => h("span", {}, badge(row.state),
        row.drained && badge(row.removing ? "removing" : "drained")) },
    { title: "Zone", value: (row) => row.zone ?? "" },
    { title: "Address", cell: (row) => row.client ?? row.host ?? format.UNKNOWN },
    { title: "Version", cell: (row) => row.version ?? format.UNKNOWN },
    { title: "Catalogue", cell: ({ votes, leads_catalog }) =>
      leads_catalog ? "leader" : votes === undefined ? format.UNKNOWN : votes ? "voter" : "copy" },
    number("Replicas", "logd", "replicas"),
    number("Leads", "logd", "leaders"),
    number("Connections", "frontd", "connections"),
    { title: "Load",
      cell: ({ node }) => loads.get(node) === undefined ? "" : `${loads.get(node)} %` },
    { title: "Disk", cell: disk },
  ]);
}

/** @param {Route} route */
export function nodes({ signal }) {
  /** @type {Map<number, Maybe>} */
  const loads = new Map();
  const all = nodeTable(loads);
  /** @type {Table<PlanWait>} */
  const waits = new Table("Nothing waits.", [
    { title: "Streams", cell: ({ streams, stream_count = 0 }) =>
      streams.join(", ") + (stream_count > streams.length ? `, … (${stream_count})` : "") },
    { title: "Reason", cell: (row) => row.text },
  ]);
  const loadPlan = async () => {
    /** @type {Plan} */
    const { plan } = await get(["cluster", "plan"]);
    for (const { node, load } of plan.nodes) loads.set(node, load);
    waits.show(plan.waits);
    all.show();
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
  ], { sort: "Node" });
  status.watch(signal, () => {
    all.show(status.value?.nodes);
    links.show(status.value?.health?.reasons.filter((reason) => reason.kind === "link_cut"));
  });
  /** @param {Daemons} now */
  const showNumbers = (now) => {
    all.show();
    moves.show(now.moves);
    const others = now.move_count - now.moves.length;
    unlisted.textContent = others > 0 ? `And ${format.count(others)} more.` : "";
    daemons.show([...now.daemons].sort((a, b) => a.daemon.localeCompare(b.daemon)));
  };
  return [
    heading([], "Nodes"),
    health(signal, card("All nodes", all.element),
      columns(card("Cut links", links.element),
        card("Moves under way", numbers.frame(signal, () => {}, moves.element, unlisted)))),
    card("Moves that wait", live(signal, loadPlan, waits.element)),
    card("Daemons", numbers.frame(signal, showNumbers, daemons.element, h("p", { class: "note" },
      "Of other nodes, only logd and frontd are listed."))),
  ];
}
