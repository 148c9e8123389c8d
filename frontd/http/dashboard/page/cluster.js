// The state and the numbers of the whole cluster. They are read in every view, so that the graphs
// go on while the user looks at something else.
import { get } from "./api.js";
import { recall, record } from "./chart.js";
import { frame, poll } from "./poll.js";
import { counter, Interval, sum } from "./rates.js";

/** @template T */
class Source extends EventTarget {
  /** @type {T | undefined} */
  value;
  problem = "";
  loadedAt = 0;

  /** @param {AbortSignal} signal @param {() => Promise<T>} load */
  start(signal, load) {
    Object.assign(this, { value: undefined, problem: "", loadedAt: 0 });
    const keep = async () => {
      this.value = await load();
      this.loadedAt = Date.now();
    };
    poll(signal, keep, (problem) => {
      this.problem = problem;
      this.dispatchEvent(new Event("change"));
    });
  }

  /**
   * Call `show` now, and after each change.
   * @param {AbortSignal} signal @param {() => void} show
   */
  watch(signal, show) {
    this.addEventListener("change", show, { signal });
    show();
  }

  /**
   * A frame whose content `show` keeps up to date.
   * @param {AbortSignal} signal @param {(value: T) => void} show
   * @param {import("./dom.js").Child[]} content
   */
  frame(signal, show, ...content) {
    const { element, report } = frame(...content);
    this.watch(signal, () => {
      if (this.value !== undefined) show(this.value);
      if (this.value !== undefined || this.problem) report(this.problem, this.loadedAt);
    });
    return element;
  }
}

/** @type {Source<Cluster>} */
export const status = new Source();
/** @type {Source<Daemons>} */
export const numbers = new Source();
/** @type {import("./chart.js").Sample[]} */
export const samples = [];

/** @param {Daemon[]} daemons @param {string} kind @param {string} name */
export function total(daemons, kind, name) {
  return sum(daemons.map((one) => (one.daemon.startsWith(kind) ? counter(one, name) : undefined)));
}

/**
 * The gateway runs as the last of 16 frontds. Only a node without a gateway can use all for itself.
 * @param {{node?: number, daemon: string}} one @param {{node?: number, daemon: string}[]} all
 */
export function daemonName({ node, daemon }, all) {
  if (daemon !== "frontd-15") return daemon;
  const { nats, kafka, amqp } = status.value?.nodes.find((one) => one.node === node) ?? {};
  const isFull = all.some((one) => one.node === node && one.daemon === "frontd-14");
  return nats || kafka || amqp || !isFull ? "gateway" : daemon;
}

/**
 * The nodes whose logd or frontd has not answered.
 * @param {Daemon[]} daemons
 */
export function silentNodes(daemons, known = status.value?.nodes ?? []) {
  /** @param {Maybe} node @param {string} kind */
  const answers = (node, kind) => daemons.some((one) =>
    one.node === node && one.uptime_ms !== undefined && one.daemon.startsWith(kind));
  const nodes = new Set([...known, ...daemons].map(({ node }) => node));
  return [...nodes].filter((node) => !answers(node, "logd") || !answers(node, "frontd"));
}

/**
 * history.c lists the same counters and histograms.
 * @param {Interval} interval @returns {Record<string, Maybe>}
 */
function measure(interval) {
  return {
    published: interval.rate("logd", "publish_records_total"),
    delivered: interval.rate("frontd", "delivered_records_total"),
    acked: interval.rate("logd", "group_acked_records_total"),
    bytesIn: interval.rate("frontd", "bytes_in_total"),
    bytesOut: interval.rate("frontd", "bytes_out_total"),
    topicsIn: interval.rate("frontd", "es_published_total"),
    topicsOut: interval.rate("frontd", "es_delivered_total"),
    topicsDropped: interval.rate("frontd", "es_dropped_total"),
    publish50: interval.percentile("publish_latency_seconds", 0.5),
    publish99: interval.percentile("publish_latency_seconds", 0.99),
    sync50: interval.percentile("journal_sync_seconds", 0.5),
    sync99: interval.percentile("journal_sync_seconds", 0.99),
    age50: interval.percentile("delivery_age_seconds", 0.5),
    age99: interval.percentile("delivery_age_seconds", 0.99),
  };
}

/** Returns a function that measures what the daemons have done since its last call. */
function meter() {
  /**
   * The last answer of each daemon, also of one that has been silent since.
   * @type {Map<string, Daemon>}
   */
  const last = new Map();
  let lastAt = Infinity;
  /** @param {Daemon[]} daemons @param {number} at @param {ClusterNode[]} [known] */
  return (daemons, at, known) => {
    const values = measure(new Interval([...last.values()], daemons, at - lastAt));
    if (silentNodes(daemons, known).length > 0) { // then a sum of 0 says nothing
      for (const name of Object.keys(values)) values[name] ||= undefined;
    }
    for (const daemon of daemons) {
      if (daemon.epoch !== undefined) last.set(`${daemon.node} ${daemon.daemon}`, daemon);
    }
    lastAt = at;
    return values;
  };
}

/** @param {AbortSignal} signal */
export function watchCluster(signal) {
  const present = meter();
  samples.length = 0;
  status.start(signal, () => get(["cluster"]));
  numbers.start(signal, async () => {
    /** @type {Daemons} */
    const now = await get(["daemons"]).catch((error) => {
      record(samples, {});
      throw error;
    });
    // The next answer may come from another node, so each daemon gets the number of its own.
    for (const daemon of now.daemons) daemon.node ??= now.node;
    const values = present(now.daemons, Date.now());
    const past = meter();
    if (!await recall(samples, ["daemons"], signal, ({ daemons }, at) => past(daemons, at, []))) {
      record(samples, values);
    }
    return now;
  });
}
