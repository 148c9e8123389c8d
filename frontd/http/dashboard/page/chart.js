// A graph of values over time. A line has a gap where its value is unknown.
import { get } from "./api.js";
import { card, h, patch, shown, svg } from "./dom.js";
import * as format from "./format.js";

/** @typedef {{at: number, values: Record<string, Maybe>}} Sample */

const KEPT_MS = 3600e3;
const GAP_MS = 45e3; // samples that are further apart are not joined
const HEIGHT = 170;
const MARGIN = { left: 62, right: 10, top: 8, bottom: 22 };

/**
 * Append values to a history, and drop old ones.
 * @param {Sample[]} history @param {Sample["values"]} values
 */
export function record(history, values) {
  history.push({ at: Date.now(), values });
  while (history[0].at < Date.now() - KEPT_MS) history.shift();
}

/**
 * Fill a history that is new, or has stood still, with the samples of the node. Returns true if
 * there were any.
 * @param {Sample[]} history @param {string[]} names @param {AbortSignal} signal
 * @param {(numbers: any, at: number) => Sample["values"]} measure gets them in order
 * @param {import("./address.js").Query} query
 */
export async function recall(history, names, signal, measure, query = {}) {
  const known = history.filter(({ values }) => Object.keys(values).length > 0).at(-1)?.at ?? 0;
  if (Date.now() - known < GAP_MS) return false;
  /** @type {{samples: {age_ms: number, numbers: unknown}[]}} */
  const { samples } =
    await get([...names, "history"], query, signal).catch(() => ({ samples: [] }));
  const now = Date.now(); // the clock of the node may differ
  const missing = samples
    .map(({ age_ms, numbers }) => ({ at: now - age_ms, values: measure(numbers, now - age_ms) }))
    .filter(({ at }) => at > known);
  if (missing.length === 0) return false;
  history.splice(history.filter(({ at }) => at <= known).length, Infinity, ...missing);
  return true;
}

/** How the values of a graph are written: in its legend, and on its axis. */
export const UNITS = {
  count: { value: format.count, axis: format.brief, base: 10 },
  rate: { value: format.rate, axis: format.brief, base: 10 },
  bytes: { value: format.bytes, axis: format.bytes, base: 2 },
  ms: { value: format.duration, axis: format.duration, base: 10 },
  age: { value: format.duration, axis: format.duration, base: 60 },
};

/**
 * A round step of which at most four reach `most`.
 * @param {number} most @param {number} base
 */
function stepFor(most, base) {
  if (base === 60) { // a time
    const steps = [1, 2, 5, 15, 60, 120, 300, 900, 3600, 7200, 21600].map((s) => s * 1000);
    return steps.find((step) => step * 4 >= most) ?? Math.ceil(most / 4 / 86400e3) * 86400e3;
  }
  const power = base ** Math.floor(Math.log(most / 4) / Math.log(base));
  return ([1, 2, 5, 10].find((factor) => factor * power * 4 >= most) ?? 10) * power;
}

export class Chart {
  #plot = svg("svg", { height: HEIGHT, role: "img" });
  #legend = h("div", { class: "legend" });
  /**
   * Where the pointer is, in pixels.
   * @type {number | undefined}
   */
  #pointer;

  /**
   * @param {string} title @param {typeof UNITS.count} unit @param {Sample[]} history
   * @param {Record<string, string>} series the label for each name of a value
   */
  constructor(title, unit, history, series) {
    this.unit = unit;
    this.history = history;
    this.series = Object.entries(series);
    this.element = card(title, this.#legend, this.#plot);
    this.element.classList.add("chart");
    this.#plot.setAttribute("aria-label", `Graph: ${title}`);
    /** @param {number | undefined} x */
    const point = (x) => {
      this.#pointer = x;
      this.draw();
    };
    this.#plot.onpointermove = (event) =>
      point(event.clientX - this.#plot.getBoundingClientRect().left);
    this.#plot.onpointerleave = () => point(undefined);
    new ResizeObserver(() => this.draw()).observe(this.#plot);
  }

  /** The axes, and the functions that give the pixels of a time and of a value. */
  #axes() {
    const { left, top } = MARGIN;
    const right = Math.max(this.#plot.clientWidth, 200) - MARGIN.right;
    const bottom = HEIGHT - MARGIN.bottom;
    const end = this.history.at(-1)?.at ?? Date.now();
    const span = Math.max(60e3, end - (this.history[0]?.at ?? end));
    const values = this.history.flatMap((one) => this.series.map(([name]) => one.values[name]));
    // Infinity is a duration beyond the last bucket of a histogram.
    const most = Math.max(0, ...values.map((one) => (one === Infinity ? 10e3 : one ?? 0)));
    const step = stepFor(Math.max(most, this.unit === UNITS.ms ? 0.4 : 4), this.unit.base);
    const steps = Math.max(2, Math.ceil(most / step));
    /** @param {number} at */
    const x = (at) => Math.round(right - ((end - at) / span) * (right - left));
    /** @param {number} value */
    const y = (value) => Math.round(bottom - Math.min(1, value / step / steps) * (bottom - top));
    const marks = [];
    for (let i = 0; i <= steps; i++) {
      const height = y(i * step) + 0.5;
      marks.push(svg("path", { class: "grid", d: `M${left} ${height}H${right}` }),
        svg("text", { x: left - 8, y: height + 4, "text-anchor": "end" },
          this.unit.axis(i * step)));
    }
    const every = [15e3, 30e3, 60e3, 120e3, 300e3, 600e3, 900e3]
      .find((ms) => x(end) - x(end - ms) >= 75) ?? 1800e3;
    for (let at = Math.ceil((end - span) / every) * every; x(at) < right - 16; at += every) {
      marks.push(svg("path", { class: "grid", d: `M${x(at) + 0.5} ${bottom}v4` }),
        svg("text", { x: x(at), y: HEIGHT - 4, "text-anchor": "middle" }, format.clock(at)));
    }
    return { marks, x, y };
  }

  /**
   * The points of a series, split at its gaps.
   * @param {string} name
   */
  #runs(name) {
    /** @type {[number, number][][]} */
    const runs = [];
    let last = 0;
    for (const { at, values } of this.history) {
      const value = values[name];
      if (typeof value === "number" && at - last > GAP_MS) runs.push([]);
      if (typeof value === "number") runs[runs.length - 1].push([at, value]);
      last = typeof value === "number" ? at : 0;
    }
    return runs;
  }

  draw() {
    const { marks, x, y } = this.#axes();
    const lines = this.series.flatMap(([name], i) => this.#runs(name).flatMap((run) => {
      const d = `M${run.map(([at, value]) => `${x(at)} ${y(value)}`).join("L")}h0`;
      return [
        i === 0 && svg("path", { class: "area s0", d: `${d}V${y(0)}H${x(run[0][0])}Z` }),
        svg("path", { class: `line s${i}`, d }),
      ];
    }));
    const pointer = this.#pointer;
    const pointed = pointer === undefined ? undefined
      : this.history.find((one) => x(one.at) >= pointer - 4);
    const sample = pointed ?? this.history.at(-1);
    patch(this.#plot, ...marks, ...lines,
      pointed && svg("path", { class: "cursor", d: `M${x(pointed.at)} ${MARGIN.top}V${y(0)}` }));
    patch(this.#legend,
      ...this.series.map(([name, label], i) => h("span", {}, h("span", { class: `key s${i}` }),
        `${label} `, h("strong", {}, shown(this.unit.value(sample?.values[name]))))),
      pointed && h("span", {}, `at ${format.clock(pointed.at)}`));
  }
}
