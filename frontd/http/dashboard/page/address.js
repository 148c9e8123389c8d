// The URLs of the views: #/streams/orders/records?from=7&namespace=shop
import { h } from "./dom.js";

/** @typedef {Record<string, string | number | null | undefined>} Query */

export function here() {
  const [path, ...rest] = location.hash.slice(1).split("?");
  /** @param {string} name */
  const decode = (name) => new URLSearchParams(`=${name}`).get("") ?? ""; // never throws
  return {
    names: path.split("/").filter(Boolean).map(decode),
    query: new URLSearchParams(rest.join("?")),
  };
}

/**
 * Requests go to the namespace in the address, so work of several steps must end when that changes.
 * Returns a function that throws then.
 */
export function namespaceGuard() {
  const namespace = here().query.get("namespace");
  return () => {
    if (here().query.get("namespace") === namespace) return;
    throw new Error("Stopped, because you have gone to another namespace");
  };
}

/**
 * A path with a query, in the namespace of this view.
 * @param {string[]} names @param {Query} query
 */
export function pathOf(names, query = {}) {
  const search = new URLSearchParams();
  const all = { namespace: here().query.get("namespace"), ...query };
  for (const [name, value] of Object.entries(all)) {
    if ((value ?? "") !== "") search.set(name, String(value));
  }
  const text = search.toString().replaceAll("+", "%20");
  return `/${names.map(encodeURIComponent).join("/")}${text && "?"}${text}`;
}

/** @param {string} text @param {string[]} names @param {Query} query */
export function link(text, names, query = {}) {
  return h("a", { href: `#${pathOf(names, query)}` }, text);
}

/**
 * Show a view, also if it is this one.
 * @param {string[]} names @param {Query} query
 */
export function go(names, query = {}) {
  const hash = `#${pathOf(names, query)}`;
  if (hash === location.hash) dispatchEvent(new Event("hashchange"));
  else location.hash = hash;
}

/**
 * Change the query in the URL, and stay in the view.
 * @param {Query} changes
 */
export function remember(changes) {
  const { names, query } = here();
  history.replaceState(null, "", `#${pathOf(names, { ...Object.fromEntries(query), ...changes })}`);
}
