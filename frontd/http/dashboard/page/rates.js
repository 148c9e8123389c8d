// Rates and percentiles from counters that only rise, except when their daemon starts again.

/** How fast numbers rise, each under its own key. */
export class Rates {
  /** @type {Map<string, {value: number, at: number}>} */
  #last = new Map();

  /**
   * Returns the rise per second since the last call with this key. It is unknown the first time,
   * and if the number has fallen.
   * @param {string} key @param {Maybe} value
   */
  of(key, value, at = performance.now()) {
    const last = this.#last.get(key);
    if (value === undefined || value === null) return undefined;
    this.#last.set(key, { value, at });
    if (last === undefined || value < last.value || at <= last.at) return undefined;
    return ((value - last.value) * 1000) / (at - last.at);
  }
}

/**
 * The sum of what is known; unknown if nothing is.
 * @param {Maybe[]} values
 */
export function sum(values) {
  const known = /** @type {number[]} */ (values.filter((value) => typeof value === "number"));
  return known.length > 0 ? known.reduce((a, b) => a + b) : undefined;
}

/** @param {Daemon | undefined} daemon @param {string} name without "railgun_" */
export function counter(daemon, name) {
  return daemon?.counters.find((one) => one.name === `railgun_${name}`)?.value;
}

/** What all daemons have done between two answers of /v1/daemons. */
export class Interval {
  /** @param {Daemon[]} before @param {Daemon[]} after @param {number} ms between the two */
  constructor(before, after, ms) {
    /** @type {{now: Daemon, old?: Daemon, ms: number}[]} */
    this.steps = after.flatMap((now) => {
      if (now.uptime_ms === undefined) return [];
      const old = before.find((one) =>
        one.node === now.node && one.daemon === now.daemon && one.epoch === now.epoch);
      // A daemon that has started in between has counted from 0.
      const passed = old ? now.uptime_ms - (old.uptime_ms ?? 0) : now.uptime_ms <= ms ? ms : 0;
      return passed > 0 ? [{ now, old, ms: passed }] : [];
    });
  }

  /**
   * Per second, summed over the daemons of one kind.
   * @param {string} kind @param {string} name
   */
  rate(kind, name) {
    return sum(this.steps.map(({ now, old, ms }) => {
      const value = now.daemon.startsWith(kind) ? counter(now, name) : undefined;
      return value === undefined ? value : ((value - (counter(old, name) ?? 0)) * 1000) / ms;
    }));
  }

  /**
   * In milliseconds, estimated within its bucket. Unknown if nothing was measured.
   * @param {string} name @param {number} share such as 0.99
   */
  percentile(name, share) {
    /** @param {Daemon | undefined} daemon */
    const find = (daemon) => daemon?.histograms.find((one) => one.name === `railgun_${name}`);
    /** @type {number[]} */
    const counts = [];
    /** @type {number[]} */
    let limits = [];
    for (const { now, old } of this.steps) {
      limits = find(now)?.limits_us ?? limits;
      find(now)?.counts.forEach((count, i) => {
        counts[i] = (counts[i] ?? 0) + count - (find(old)?.counts[i] ?? 0);
      });
    }
    let rank = share * (sum(counts) ?? 0);
    for (let i = 0; rank > 0 && i < counts.length; rank -= counts[i++]) {
      if (rank > counts[i]) continue;
      const low = limits[i - 1] ?? 0;
      return (low + (((limits[i] ?? Infinity) - low) * rank) / counts[i]) / 1000;
    }
    return undefined;
  }
}
