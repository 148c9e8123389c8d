// Requests to the public HTTP interface. The token stays in this tab, and is sent only in a header.
import { namespaceGuard, pathOf } from "./address.js";
import { forgetGrant, grant, renewIfDue } from "./login.js";

/** @typedef {import("./address.js").Query} Query */

export const LISTED_MAX = 20000; // streams, or groups
const BASE = new URL("..", import.meta.url).pathname; // a proxy may put a prefix before all paths
const TOKEN = `token ${BASE}`; // other prefixes may lead to other clusters
const ANSWER_MS = 40000;
const RETRY_MS = 500;
const SILENCE_MS = 45000; // the server sends comments on an idle event stream more often

/** The remedies of these errors are for programs and for users of adminctl. */
const FOR_PROGRAMS =
  ["NOT_FOUND", "ENSURE_FIRST", "OUT_OF_RANGE", "DIFFERS", "VERSION_CONFLICT", "STREAM_CHANGED"];

export class Refusal extends Error {
  /**
   * @param {number} status
   * @param {{error?: string, title?: string, detail?: string, remedy?: string}} problem
   */
  constructor(status, { error = "", title, detail, remedy }) {
    const helps = !FOR_PROGRAMS.includes(error) && !remedy?.startsWith("see the detail");
    const advice = helps ? remedy ?? "" : "";
    super([detail || title || `status ${status}`, advice].filter(Boolean)
      .map((text) => text[0].toUpperCase() + text.slice(1).replace(/\.$/, "")).join(". "));
    this.status = status;
    this.detail = detail ?? "";
    this.code = error;
  }
}

/**
 * A handler of errors that turns refusals with these statuses into `undefined`.
 * @param {number[]} statuses @returns {(error: unknown) => undefined}
 */
export const ignore = (...statuses) => (error) => {
  if (error instanceof Refusal && statuses.includes(error.status)) return undefined;
  throw error;
};

const ROLES = { pub: ["write"], sub: ["read", "consume"], ensure: ["admin"] };

export const login = {
  /** @type {User | undefined} */
  user: undefined,
  token: () => grant()?.token ?? sessionStorage.getItem(TOKEN),
  /** @param {string | null} token replaces any login */
  setToken(token) {
    forgetGrant();
    if (token === null) sessionStorage.removeItem(TOKEN);
    else sessionStorage.setItem(TOKEN, token);
  },
  isOperator: () => ["operator", "root"].some((role) => login.user?.roles.includes(role)),
  /**
   * Could the user do this with some name? It only hides buttons: the node decides.
   * @param {keyof typeof ROLES} verb @param {RegExp} target of a rule @returns {boolean}
   */
  may: (verb, target) => login.isOperator() ||
    ROLES[verb].some((role) => login.user?.roles.includes(role)) || login.hasRule(verb, target),
  /** @param {string} verb @param {RegExp} target @returns {boolean} */
  hasRule: (verb, target) => (login.user?.rules ?? []).some((rule) => {
    const [effect, verbs, its] = rule.trim().split(/\s+/);
    return effect === "allow" && verbs.split(",").includes(verb) && target.test(its);
  }),
};

/**
 * Throws a Refusal unless the status is 2xx.
 * @param {string[]} names @param {Query} query @param {RequestInit} options
 */
export async function request(names, query = {}, options = {}) {
  const headers = new Headers(options.headers);
  if (names.some((name) => /^\.{0,2}$/.test(name))) { // the browser would ask for another path
    throw new Error("A name cannot be empty, or only dots");
  }
  const url = `${BASE}v1${pathOf(names, query)}`;
  await renewIfDue();
  if (login.token() !== null) headers.set("Authorization", `Bearer ${login.token()}`);
  const response = await fetch(url, { ...options, headers }).catch(() => {
    throw new Error(options.method
      ? "The node did not answer, so it is not known whether this was done"
      : "The node does not answer");
  });
  if (response.ok) return response;
  throw new Refusal(response.status, await response.json().catch(() => ({})));
}

/**
 * A browser opens only six connections to a node, so a request should end with its view.
 * @param {string[]} names @param {Query} query @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export async function get(names, query = {}, signal = undefined, patienceMs = ANSWER_MS) {
  const guard = namespaceGuard();
  const late = new AbortController();
  const abort = () => late.abort();
  const timer = setTimeout(abort, patienceMs);
  signal?.addEventListener("abort", abort);
  try {
    const answer = await (await request(names, query, { signal: late.signal })).json();
    if (names[0] === "streams") guard();
    return answer;
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}

/**
 * @param {string} method @param {string[]} names @param {Query} query
 * @param {RequestInit} options @returns {Promise<any>}
 */
export async function send(method, names, query = {}, options = {}) {
  return (await request(names, query, { method, ...options })).json();
}

/** @param {string[]} names @param {Query} query @param {RequestInit} options */
export function post(names, query = {}, options = {}) {
  return send("POST", names, query, options);
}

/**
 * All pages of a list of things with names.
 * @param {string} name of the route @param {Query} query @returns {Promise<any[]>}
 */
export async function list(name, field = "items", query = {}) {
  /** @type {{name: string}[]} */
  const items = [];
  for (let more = true; more; ) {
    const page = await get([name], { ...query, after: items.at(-1)?.name });
    items.push(...page[field]);
    more = page.more === true;
  }
  return items;
}

/**
 * The lines of a body, as they arrive.
 * @param {Response} response
 */
export async function* lines(response) {
  if (response.body === null) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    const parts = piece.value.split("\n");
    parts[0] = rest + parts[0];
    rest = parts.pop() ?? "";
    yield parts;
  }
}

/**
 * @typedef {object} Listener
 * @property {(type: string, data: any) => void} onEvent
 * @property {(state: "live" | "reconnecting" | "stopped", why: string) => void} onState
 */

/**
 * Follow Server-Sent Events until `signal` is aborted or the server refuses for good. After a
 * lost connection it goes on behind the last event. EventSource cannot send a token.
 * @param {string[]} names @param {Query} query @param {AbortSignal} signal
 * @param {Listener} listener
 */
export async function follow(names, query, signal, { onEvent, onState }) {
  /** @type {Record<string, string>} */
  const headers = { Accept: "text/event-stream" };
  while (!signal.aborted) {
    const attempt = new AbortController();
    const abort = () => attempt.abort();
    signal.addEventListener("abort", abort);
    let silence = setTimeout(abort, SILENCE_MS);
    let isLive = false;
    let why = "";
    const token = login.token();
    try {
      const response = await request(names, query, { headers, signal: attempt.signal });
      /** @type {Record<string, string>} */
      let event = {};
      for await (const some of lines(response)) {
        clearTimeout(silence);
        silence = setTimeout(abort, SILENCE_MS);
        for (const line of some) {
          const colon = line.indexOf(":");
          if (colon > 0) event[line.slice(0, colon)] = line.slice(colon + 1).trimStart();
          if (line !== "") continue;
          const data = event.data && JSON.parse(event.data);
          if (event.event === "problem") throw new Refusal(data.status, data);
          if (event.id) headers["Last-Event-ID"] = event.id;
          if (data) onEvent(event.event ?? "message", data);
          event = {};
        }
        if (!isLive) onState("live", "");
        isLive = true;
      }
    } catch (error) {
      if (error instanceof Refusal) {
        why = error.message;
        // A stream ends with 401 when its token expires, even if the page has a new token.
        if (error.status === 401) await renewIfDue(); // a hidden tab makes no other requests
        const isRenewed = error.status === 401 && login.token() !== token;
        const isFinal = error.status <= 500 && ![408, 429].includes(error.status) && !isRenewed;
        if (isFinal) return onState("stopped", why);
      }
    } finally {
      clearTimeout(silence);
      signal.removeEventListener("abort", abort);
      abort();
    }
    if (!signal.aborted) onState("reconnecting", why);
    await new Promise((done) => setTimeout(done, RETRY_MS));
  }
}
