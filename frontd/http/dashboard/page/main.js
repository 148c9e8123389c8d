// The dashboard's start: the login, the bars around the views, and which view a URL shows.
import { go, here, link, remember } from "./address.js";
import { get, list, login, Refusal } from "./api.js";
import { connections, users } from "./clients.js";
import { status, watchCluster } from "./cluster.js";
import { badge, button, field, form, h, heading, note, patch, select, textOf } from "./dom.js";
import { group, groups } from "./groups.js";
import { mirror, mirrors } from "./mirrors.js";
import { nodes } from "./nodes.js";
import { overview } from "./overview.js";
import { records } from "./records.js";
import { stream, streams } from "./streams.js";
import { timers } from "./timers.js";
import { topics } from "./topics.js";
import { trace } from "./trace.js";

/** @typedef {(route: Route) => import("./dom.js").Child[]} View */

/**
 * The views by their path, with * for each name.
 * @type {Map<string, View>}
 */
const VIEWS = new Map(Object.entries({
  "": overview, nodes, streams, groups, topics, mirrors, connections, users, "mirrors/*": mirror,
  "streams/*": stream, "streams/*/records": records, "streams/*/groups/*": group,
  "streams/*/timers": timers, trace,
}));
const MENU =
  ["Overview", "Nodes", "Streams", "Groups", "Topics", "Trace", "Mirrors", "Connections", "Users"];
const FOR_OPERATORS = ["nodes", "mirrors", "connections", "users"];

/** Aborted when the user changes. */
let visit = new AbortController();

function restart() {
  visit.abort();
  visit = new AbortController();
  return visit.signal;
}

function logo() {
  return h("div", { class: "logo" }, h("img", { src: "dashboard/icon.svg", alt: "" }), "Railgun");
}

/** @param {string} problem */
function showLogin(problem) {
  const mayGoBack = login.user !== undefined && login.user.name === undefined && problem === "";
  restart();
  login.setToken(null);
  const input = h("input", { type: "password", required: true, autocomplete: "off" });
  const submit = () => {
    const token = input.value.match(/rgt1\.[\w.-]+/)?.[0];
    if (token === undefined) return showLogin("This is no token. A token begins with rgt1.");
    login.setToken(token);
    start();
  };
  document.title = "Log in · Railgun";
  document.body.replaceChildren(h("main", { class: "login" }, h("div", { class: "card" }, logo(),
    form(submit, h("h1", {}, "Log in"),
      !isSecureContext && h("p", { class: "notice" }, "This connection is not encrypted. Use ",
        h("a", { href: location.href.replace("http:", "https:") }, "HTTPS"), " for a token."),
      field("Token or connection string", input),
      h("p", { class: "problem", role: "alert" }, problem),
      h("div", { class: "actions" }, mayGoBack && button("Cancel", start),
        h("button", { class: "primary" }, "Log in")),
      h("p", { class: "note" }, "To get one, run this on a node: ",
        h("code", {}, "adminctl user add NAME --role operator"))))));
  input.focus();
}

/** @param {AbortSignal} signal */
function healthBadge(signal) {
  const element = h("a", { href: "#/", class: "state", "aria-live": "polite" });
  status.watch(signal, () => {
    const state = (!status.problem && status.value?.health?.state) || "unknown";
    patch(element, badge(state, `Cluster: ${state}`));
  });
  return element;
}

/** @param {User} user @param {AbortSignal} signal */
function namespaceChoice(user, signal) {
  const choice = h("select");
  /** @type {string[]} */
  let known = [];
  const show = () => {
    const current = here().query.get("namespace") ?? user.namespace;
    const names = [...new Set([current, user.namespace, ...known])].sort();
    patch(choice, ...select(names.map((name) => [name, name]), current).children);
    choice.value = current;
  };
  const load = async () => {
    known = (await list("namespaces").catch(() => [])).map((one) => one.name);
    show();
  };
  choice.onfocus = load;
  choice.onchange = () => go(here().names.slice(0, 1), { namespace: choice.value });
  addEventListener("hashchange", show, { signal });
  show();
  load();
  return field("Namespace", choice);
}

/** @param {HTMLElement} menu @param {HTMLElement} main @param {AbortSignal} signal */
function showView(menu, main, signal) {
  const { names, query } = here();
  const path = names.map((name, i) => (i % 2 === 1 ? "*" : name)).join("/");
  const section = names[2] === "groups" ? "groups" : names[0] ?? "overview";
  /** @param {string} name */
  const isAllowed = (name) => login.isOperator() || !FOR_OPERATORS.includes(name);
  patch(menu, ...MENU.filter((title) => isAllowed(title.toLowerCase())).map((title) => {
    const item = link(title, title === "Overview" ? [] : [title.toLowerCase()]);
    if (title.toLowerCase() === section) item.setAttribute("aria-current", "page");
    return item;
  }));
  const content = !isAllowed(section)
    ? [heading([], "Not allowed"),
      note(`This view needs the role ${section === "users" ? "root" : "operator"}.`)]
    : VIEWS.get(path)?.({ names, query, signal }) ?? [heading([], "There is no such view")];
  main.replaceChildren(h("div", { class: "view" }, ...content));
  document.title = `${main.querySelector("h1")?.textContent} · Railgun`;
}

/** @param {User} user @param {AbortSignal} signal */
function showDashboard(user, signal) {
  const [menu, main] = [h("nav", { "aria-label": "Views" }), h("main")];
  const logOut = () => {
    login.setToken(null);
    start();
  };
  if (login.isOperator()) watchCluster(signal);
  else {
    // With another namespace in a request, the node would refuse the login.
    const stayInOwn = () => remember({ namespace: null });
    addEventListener("hashchange", stayInOwn, { signal });
    stayInOwn();
  }
  document.body.replaceChildren(
    h("header", {}, logo(), menu),
    h("div", { class: "bar" }, login.isOperator() && healthBadge(signal),
      namespaceChoice(user, signal),
      h("span", { class: "user" }, h("strong", {}, user.name ?? "Local user"),
        ` ${user.roles.join(", ")}`),
      user.name ? button("Log out", logOut, "small")
        : button("Log in", () => showLogin(""), "small")),
    main, h("div", { id: "toasts", role: "status" }));
  let view = new AbortController();
  addEventListener("hashchange", () => {
    view.abort();
    view = new AbortController();
    showView(menu, main, view.signal);
    main.querySelector("h1")?.focus();
  }, { signal });
  addEventListener("unauthorized", () => showLogin("The login has ended."), { signal });
  signal.addEventListener("abort", () => view.abort());
  showView(menu, main, view.signal);
}

const PHRASE_FOREIGN_ORIGIN = "may not call"; // as in common/base/causes.h

async function start() {
  const signal = restart();
  try {
    /** @type {User} */
    const user = (await get(["whoami"], { namespace: null })).user;
    login.user = user;
    showDashboard(user, signal);
  } catch (error) {
    const isOrigin = error instanceof Refusal && error.detail.includes(PHRASE_FOREIGN_ORIGIN);
    if (error instanceof Refusal && [401, 403].includes(error.status) && !isOrigin) {
      login.user = undefined;
      return showLogin(login.token() === null ? "" : "The node has refused this token.");
    }
    document.body.replaceChildren(h("main", { class: "login" }, h("div", { class: "card" }, logo(),
      isOrigin && h("h1", {}, `The node refuses the origin ${location.origin}`),
      h("p", { class: "notice", role: "alert" },
        isOrigin ? `It says: ${error.detail}.` : `${textOf(error)}. Trying again…`),
      isOrigin && button("Try again", start))));
    if (!isOrigin) setTimeout(start, 2000);
  }
}

start();
