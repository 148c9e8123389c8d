// Builds elements. Strings always become text: no module of the dashboard parses HTML.
import { UNKNOWN } from "./format.js";

/** @typedef {Node | string | false | null | undefined} Child */
/** @typedef {Record<string, string | number | boolean | undefined | Function>} Attributes */

/** @param {Child[]} children */
function present(children) {
  return /** @type {(Node | string)[]} */ (children.filter(Boolean));
}

/**
 * @template {Element} T
 * @param {T} element @param {Attributes} attributes @param {Child[]} children
 */
function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") Object.assign(element, { [name]: value });
    else if (value === true) element.setAttribute(name, "");
    else if (value !== undefined && value !== false) element.setAttribute(name, String(value));
  }
  element.append(...present(children));
  return element;
}

/**
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag @param {Attributes} attributes @param {Child[]} children
 */
export function h(tag, attributes = {}, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

/** @param {string} tag @param {Attributes} attributes @param {Child[]} children */
export function svg(tag, attributes = {}, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

/** @param {Node} old @param {Node} fresh */
function patchNode(old, fresh) {
  if (old.nodeName !== fresh.nodeName) {
    old.parentNode?.replaceChild(fresh, old);
  } else if (old instanceof Element && fresh instanceof Element) {
    for (const name of old.getAttributeNames()) {
      if (!fresh.hasAttribute(name)) old.removeAttribute(name);
    }
    for (const { name, value } of fresh.attributes) {
      if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    }
    if (old instanceof HTMLElement && fresh instanceof HTMLElement) old.onclick = fresh.onclick;
    patch(old, ...fresh.childNodes);
  } else if (old.nodeValue !== fresh.nodeValue) {
    old.nodeValue = fresh.nodeValue;
  }
}

/** @param {Node} node */
function keyOf(node) {
  return node instanceof Element ? node.getAttribute("data-key") : null;
}

/**
 * Make the children of `parent` look like these new ones. Elements stay where they can, so that
 * the keyboard's focus, selected text and a click in progress survive a refresh. An element with
 * a `data-key` never takes on another key, so a focused button keeps its object.
 * @param {Element} parent @param {Child[]} children
 */
export function patch(parent, ...children) {
  const fresh = present(children).map((one) => (typeof one === "string" ? new Text(one) : one));
  const keys = new Set([null, ...fresh.map(keyOf)]);
  for (const old of [...parent.childNodes]) if (!keys.has(keyOf(old))) old.remove();
  fresh.forEach((node, i) => {
    const old = parent.childNodes[i];
    if (old && keyOf(old) === keyOf(node)) patchNode(old, node);
    else parent.insertBefore(node, old ?? null);
  });
  [...parent.childNodes].slice(fresh.length).forEach((node) => node.remove());
}

/**
 * A value, which is marked if it is unknown.
 * @param {Child} value
 */
export function shown(value) {
  return value === UNKNOWN
    ? h("span", { class: "unknown", title: "unknown", role: "img", "aria-label": "unknown" }, value)
    : value;
}

/** @param {string} title @param {Child[]} children */
export function card(title, ...children) {
  return h("section", { class: "card", "aria-label": title }, h("h2", {}, title), ...children);
}

/** @param {Child[]} children */
export function columns(...children) {
  return h("div", { class: "columns" }, ...children);
}

/** @param {string} text */
export function note(text) {
  return h("p", { class: "note" }, text);
}

/**
 * The title of a view, after links to the views above it.
 * @param {Child[]} above @param {string} title @param {Child[]} rest
 */
export function heading(above, title, ...rest) {
  return h("div", { class: "heading" },
    h("div", { class: "title" },
      above.length > 0 && h("div", { class: "above" }, ...above.flatMap((link) => [link, " / "])),
      h("h1", { tabindex: -1 }, title)),
    ...rest);
}

/** @type {Record<string, string>} */
const TONES = {
  ok: "good", up: "good", ready: "good", active: "good", live: "good", running: "good",
  copying: "good", promoted: "good",
  degraded: "warn", drained: "warn", paused: "warn", starting: "warn", draining: "warn",
  waiting: "warn", reconnecting: "warn", "partly paused": "warn", restoring: "warn",
  freezing: "warn", frozen: "warn", behind: "warn", orphaned: "warn",
  unavailable: "bad", "not copying": "bad", diverged: "bad", split: "bad", missing: "bad",
  "no quorum": "bad", down: "bad", removed: "bad", stopped: "bad",
  failing: "bad", unserved: "bad", denied: "bad", no_secret: "bad", stalled: "bad",
};

/** @param {string} state */
export function badge(state, text = state) {
  return h("span", { class: `badge ${TONES[state] ?? ""}` }, text);
}

/** @param {string} label @param {string} value @param {string} unit */
export function tile(label, value, unit = "", detail = "") {
  return h("div", { class: "tile", "data-label": label },
    h("div", { class: "label" }, label),
    h("div", {}, h("strong", {}, shown(value)), value !== UNKNOWN && unit && ` ${unit}`),
    h("div", { class: "detail" }, detail));
}

/** @param {[string, Child][]} pairs */
export function facts(pairs) {
  return h("dl", {}, ...pairs.map(([name, value]) =>
    h("div", {}, h("dt", {}, name), h("dd", {}, shown(value)))));
}

/** @param {string} label @param {HTMLElement} input */
export function field(label, input) {
  return h("label", { class: "field" }, h("span", {}, label), input);
}

/** @param {[string, string][]} options values with their labels @param {string} chosen */
export function select(options, chosen) {
  return h("select", {}, ...options.map(([value, label]) =>
    h("option", { value, selected: value === chosen }, label)));
}

/** @param {string} label @param {() => void} onclick */
export function button(label, onclick, style = "") {
  return h("button", { type: "button", class: style, onclick }, label);
}

/** @param {() => void} submit @param {Child[]} children */
export function form(submit, ...children) {
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    submit();
  };
  return h("form", { onsubmit }, ...children);
}

/** @param {unknown} error */
export function textOf(error) {
  return error instanceof Error ? error.message : String(error);
}

/**
 * Let the browser save a file.
 * @param {string} name @param {BlobPart} content
 */
export function save(name, content) {
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60e3);
}
