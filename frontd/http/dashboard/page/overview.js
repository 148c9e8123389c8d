// The first view: health, rates and latency of the cluster, and what is busy in the namespace.
import { link } from "./address.js";
import { follow, login } from "./api.js";
import { Chart, UNITS } from "./chart.js";
import { daemonName, numbers, samples, silentNodes, status, total } from "./cluster.js";
import { badge, card, columns, h, heading, note, patch, tile } from "./dom.js";
import * as format from "./format.js";
import { groupList, streamList } from "./lists.js";
import { MIRROR_PREFIX } from "./mirrors.js";
import { stalledGroups } from "./stalls.js";
import { Table } from "./table.js";

const EVENTS_MAX = 100;

/**
 * A link to the mirror or push that a reason's text names, with the stream as "namespace/name".
 * @param {Reason} reason
 */
function subjectLink({ kind, text }) {
  const [, name] = text.match(/'([^']+)'/) ?? [];
  const [, namespace, stream] = text.match(/[ (]([^\s/()']+)\/([^\s,()]+)/) ?? [];
  if (kind.startsWith("mirror_")) {
    return name ? link(`Open the mirror ${name}`, ["mirrors", name], { namespace }) : undefined;
  }
  return kind === "push_lost" && name && stream
    ? link(`Open the push ${name}`, ["streams", stream, "groups", name], { namespace }) : undefined;
}

/** @param {Reason} reason */
function reasonItem(reason) {
  const { state, kind, node, text, remedy, streams, stream_count = 0 } = reason;
  const subject = subjectLink(reason);
  const links = streams.flatMap((path, i) => {
    const [name, namespace = "default"] = path.split("/").reverse();
    const names = name.startsWith(MIRROR_PREFIX)
      ? ["mirrors", name.slice(MIRROR_PREFIX.length)] : ["streams", name];
    return [i > 0 && ", ", link(path, names, { namespace })];
  });
  const named = text.replace(/^frontd-[0-9]+/, (daemon) =>
    daemonName({ node, daemon }, numbers.value?.daemons ?? []));
  const others = stream_count - streams.length;
  return h("li", {}, badge(state, format.words(kind)),
    h("div", {}, h("strong", {}, named), h("p", {}, `What to do: ${remedy}`),
      subject && h("p", {}, subject),
      links.length > 0 && h("p", {}, ...links, others > 0 && ` and ${format.count(others)} more`)));
}

/** @param {AbortSignal} signal @param {HTMLElement[]} below is stale when the health is */
export function health(signal, ...below) {
  const box = h("div");
  return status.frame(signal, ({ health, nodes }) => {
    const state = health?.state ?? "unknown";
    const [tone, title] = {
      ok: ["good", "The cluster is healthy"],
      degraded: ["warn", "The cluster is degraded"],
      "no quorum": ["bad", "The cluster has no quorum"],
    }[state] ?? ["", "The state of the cluster is unknown"];
    const up = nodes.filter((node) => node.state === "up").length;
    const unknown = nodes.filter((node) => node.state === "unknown").length;
    const reasons = health?.reasons ?? [];
    patch(box, h("section", { class: `health ${tone}`, "aria-label": "Health" },
      h("div", { class: "summary" }, h("h2", {}, title),
        link(unknown > 0 ? `state of ${format.plural(unknown, "node")} unknown`
          : `${up} of ${format.plural(nodes.length, "node")} up`, ["nodes"])),
      reasons.length > 0 && h("ul", {}, ...reasons.map(reasonItem))));
  }, box, ...below);
}

/** @param {Daemons} all @param {boolean} isIncomplete */
function tiles({ daemons, streams, groups }, isIncomplete) {
  const now = samples.at(-1)?.values ?? {};
  /** @param {Maybe} sum */
  const least = (sum) => (!isIncomplete ? format.rate(sum)
    : sum ? `≥ ${format.rate(sum)}` : format.UNKNOWN);
  /** @param {string} name */
  const clients = (name) => least(total(daemons, "frontd", name));
  return [
    tile("Published", least(now.published), "/s", "records"),
    tile("Acknowledged", least(now.acked), "/s", "records, by all groups"),
    tile("Publish latency", format.duration(now.publish99), "", "99th percentile"),
    tile("Topics", least(now.topicsIn), "/s", `subscriptions: ${clients("subscriptions")}`),
    tile("Streams", format.count(streams), "", `groups: ${format.count(groups)}`),
    tile("Connections", clients("connections"), "", `consumers: ${clients("consumers")}`),
  ];
}

/** @param {AbortSignal} signal */
function graphs(signal) {
  const row = h("div", { class: "tiles" });
  const missing = h("p", { class: "notice" });
  const charts = [
    new Chart("Records per second", UNITS.rate, samples,
      { published: "published", delivered: "delivered", acked: "acked" }),
    new Chart("Publish latency", UNITS.ms, samples, { publish50: "median", publish99: "p99" }),
    new Chart("Client traffic per second", UNITS.bytes, samples,
      { bytesIn: "in", bytesOut: "out" }),
    new Chart("Topic messages per second", UNITS.rate, samples,
      { topicsIn: "published", topicsOut: "delivered", topicsDropped: "dropped" }),
    new Chart("Age at delivery", UNITS.ms, samples, { age50: "median", age99: "p99" }),
    new Chart("Disk sync", UNITS.ms, samples, { sync50: "median", sync99: "p99" }),
  ];
  return numbers.frame(signal, (all) => {
    const silent = silentNodes(all.daemons);
    patch(missing, silent.length > 0 &&
      `These sums are incomplete: numbers of node ${silent.join(", ")} are missing.`);
    patch(row, ...tiles(all, silent.length > 0));
    charts.forEach((chart) => chart.draw());
  }, missing, row, h("div", { class: "charts" }, ...charts.map((chart) => chart.element)));
}

/** @param {AbortSignal} signal */
function events(signal) {
  /** @type {StreamEvent[]} */
  let rows = [];
  let drawing = 0;
  const state = h("p", { class: "notice" });
  /** @type {Table<StreamEvent>} */
  const table = new Table("Events appear here while this view is open.", [
    { title: "Time", cell: (row) => format.time(row.ts_us) },
    { title: "Event", cell: (row) => format.words(row.type) },
    { title: "Stream", cell: ({ stream }) => stream && link(stream, ["streams", stream]) },
    { title: "Group", cell: (row) => row.group },
    { title: "Offsets", cell: (row) => row.range && format.offsets(row.range) },
    { title: "Detail", cell: (row) => row.detail },
  ], { size: 8 });
  table.show();
  // Hidden tabs give up their connection: all tabs together have only six.
  let watch = new AbortController();
  const restart = () => {
    watch.abort();
    watch = new AbortController();
    if (document.hidden || signal.aborted) return;
    follow(["events"], {}, watch.signal, {
      onEvent(_, data) {
        if (data.type === "TRIMMED") return; // retention is routine; a group's loss is a GAP
        rows = [data, ...rows].slice(0, EVENTS_MAX);
        cancelAnimationFrame(drawing);
        drawing = requestAnimationFrame(() => table.show(rows));
      },
      onState: (now, why) => patch(state, now !== "live" && (why || "Connecting again.")),
    });
  };
  document.addEventListener("visibilitychange", restart, { signal });
  signal.addEventListener("abort", restart);
  restart();
  return card("Events", state, table.element);
}

/** @param {Route} route */
export function overview({ signal }) {
  const isOperator = login.isOperator();
  return [
    heading([], "Overview"),
    isOperator ? health(signal) : note("Health and numbers of the cluster need the role operator."),
    stalledGroups(signal),
    isOperator && graphs(signal),
    columns(card("Busiest streams", streamList(signal, "busiest")),
      card("Groups with the most lag", groupList(signal))),
    isOperator && events(signal),
  ];
}
