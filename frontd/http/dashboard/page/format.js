// Numbers and times for people. Each function returns UNKNOWN for a value that is not known.

export const UNKNOWN = "–";

/** @param {(value: number) => string} show @returns {(value: Maybe) => string} */
function known(show) {
  return (value) => (value === undefined || value === null ? UNKNOWN : show(value));
}

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

export const count = known((value) => whole.format(value));
export const rate = known((value) =>
  value >= 100 ? whole.format(value) : short.format(Math.round(value * 100) / 100));
export const brief = known((value) => compact.format(value));

export const bytes = known((value) => {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  for (; value >= 1024 && unit < units.length - 1; unit++) value /= 1024;
  return `${(unit === 0 || value >= 100 ? whole : short).format(value)} ${units[unit]}`;
});

export const duration = known((ms) => {
  if (ms === Infinity) return "over 10 s"; // beyond the last bucket of a histogram
  /** @type {[number, string][]} */
  const units = [[86400e3, "d"], [3600e3, "h"], [60e3, "min"], [1e3, "s"]];
  const [size, name] = units.find(([size]) => ms >= size) ?? [1, "ms"];
  if (size < 60e3) return `${short.format(ms / size)} ${name}`;
  const [next, nextName] = units[units.findIndex((unit) => unit[0] === size) + 1];
  const rest = Math.floor((ms % size) / next);
  return `${Math.floor(ms / size)} ${name}${rest > 0 ? ` ${rest} ${nextName}` : ""}`;
});

/** The age of the oldest record that is not acknowledged. */
export const lagTime = known((ms) => (ms === 0 ? "none" : duration(ms)));

/** From milliseconds since 1970. */
export const ago = known((ms) => {
  const seconds = Math.floor((Date.now() - ms) / 1000);
  return seconds < 5 ? "now" : `${duration(seconds * 1000).split(" ", 2).join(" ")} ago`;
});

/** @param {number} value @param {number} digits */
const padded = (value, digits = 2) => String(value).padStart(digits, "0");

/** The local time of day. */
export const clock = known((ms) => {
  const date = new Date(ms);
  return [date.getHours(), date.getMinutes(), date.getSeconds()].map((n) => padded(n)).join(":");
});

/** Local date and time, from microseconds since 1970. */
export const time = known((us) => {
  const date = new Date(us / 1000);
  const day = [date.getFullYear(), padded(date.getMonth() + 1), padded(date.getDate())].join("-");
  return `${day} ${clock(us / 1000)}`;
});

export const exactTime = known((us) => `${time(us)}.${padded(Math.floor(us / 1000) % 1000, 3)}`);

/**
 * The same as `time`, from a date in ISO 8601.
 * @param {string} text
 */
export function date(text) {
  return time(Date.parse(text) * 1000 || undefined);
}

/** @param {number} number @param {string} noun */
export function plural(number, noun) {
  return `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
}

/**
 * "IN_FLIGHT" becomes "in flight".
 * @param {string | undefined} name
 */
export function words(name) {
  return (name ?? "").toLowerCase().replaceAll("_", " ");
}

/** @param {{first: number, last: number}} range */
export function offsets({ first, last }) {
  return first === last ? String(first) : `${first}–${last}`;
}

/**
 * Settings as pairs of a path and a value.
 * @param {Settings} spec @returns {[string, unknown][]}
 */
export function paths(spec, prefix = "") {
  return Object.entries(spec).flatMap(([name, value]) =>
    typeof value === "object" && value !== null && !Array.isArray(value)
      ? paths(/** @type {Settings} */ (value), `${prefix}${name}.`) : [[prefix + name, value]]);
}

/**
 * What 0 means in the settings where it is no amount.
 * @type {Record<string, string | undefined>}
 */
export const ZERO = {
  max_age_ms: "for ever", max_bytes: "no limit", max_records: "no limit",
  record_max_bytes: "the server's limit", ack_wait_ms: "no limit", inactive_ttl_ms: "never",
  "dlq.max_failed": "no limit", "dlq.max_distance": "no limit", "dlq.max_age_ms": "no limit",
  "dlq.breaker_ratio_percent": "never",
};

/**
 * The same as `paths`, with values for people. The end of a name tells its unit.
 * @param {Settings} spec @returns {[string, string][]}
 */
export function settings(spec) {
  return paths(spec).flatMap(([name, value]) => {
    /** @param {unknown} one */
    const show = (one) => {
      if (one === 0) return ZERO[name] ?? "0";
      if (typeof one !== "number") return String(one ?? UNKNOWN);
      return (name.endsWith("_ms") ? duration : name.endsWith("bytes") ? bytes : count)(one);
    };
    const isList = name.endsWith("_ms") && typeof value === "string" && value !== "";
    const text = (isList ? value.split(",").map(Number) : [value].flat()).map(show).join(", ");
    return text === "" ? [] : [/** @type {[string, string]} */ ([name, text])];
  });
}
