// The dashboard's start: the login, the bars around the views, and which view a URL shows.
import { go, here, link } from "./address.js";
import { get, list, login, Refusal } from "./api.js";
import { connections, users } from "./clients.js";
import { status, watchCluster } from "./cluster.js";
import {
  badge, button, card, field, form, h, heading, note, patch, select, textOf,
} from "./dom.js";
import { exchange, exchanges } from "./exchanges.js";
import { group, groups } from "./groups.js";
import {
  findIssuer, finishLogin, goToIssuer, grant, hasExpired, issuerLogOutUrl,
} from "./login.js";
import { mirror, mirrors } from "./mirrors.js";
import { nodes } from "./nodes.js";
import { overview } from "./overview.js";
import { poll } from "./poll.js";
import { records } from "./records.js";
import { stream, streams } from "./streams.js";
import { timers } from "./timers.js";
import { topics } from "./topics.js";
import { trace } from "./trace.js";

/** @typedef {(route: Route) => import("./dom.js").Child[]} View */
/**
 * The answer of /v1/whoami.
 * @typedef {{user: User, person?: string, node?: number, address: string, peers?: string[]}} Caller
 */

/**
 * The views by their path, with * for each name.
 * @type {Map<string, View>}
 */
const VIEWS = new Map(Object.entries({
  "": overview, nodes, streams, groups, topics, mirrors, connections, users, "mirrors/*": mirror,
  "streams/*": stream, "streams/*/records": records, "streams/*/groups/*": group,
  "streams/*/timers": timers, trace, exchanges, "exchanges/*": exchange,
}));
const MENU = ["Overview", "Nodes", "Streams", "Groups", "Topics", "Exchanges", "Trace", "Mirrors",
  "Connections", "Users"];
const FOR_OPERATORS = ["nodes", "mirrors", "connections", "users"];
const SILENT_MS = 8000; // after this time without an answer, twice, the node counts as gone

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

// --- logging in and out ---

/**
 * @param {string} problem
 * @param {string} [logOutUrl] where the user who has just logged out can also leave the issuer
 */
async function showLogin(problem, logOutUrl = undefined) {
  const mayGoBack = login.user !== undefined && login.user.name === undefined && problem === "";
  const signal = restart();
  login.setToken(null);
  const issuer = await findIssuer().catch(() => undefined); // a token still works
  if (signal.aborted) return;
  const input = h("input", { type: "password", required: true, autocomplete: "off" });
  const alert = h("p", { class: "problem", role: "alert" }, problem);
  const submit = () => {
    const token = input.value.match(/rgt1\.[\w.-]+|eyJ[\w-]+\.[\w-]+\.[\w-]+/)?.[0];
    if (token === undefined) return showLogin("This is no token. A token begins with rgt1.");
    login.setToken(token);
    start();
  };
  const host = issuer && new URL(issuer.issuer).host;
  const company = issuer && isSecureContext && button(`Log in with ${host}`,
    () => goToIssuer(issuer).catch((error) => patch(alert, `${textOf(error)}.`)), "primary");
  document.title = "Log in · Railgun";
  document.body.replaceChildren(h("main", { class: "login" }, h("div", { class: "card" }, logo(),
    form(submit, h("h1", {}, "Log in"),
      !isSecureContext && h("p", { class: "notice" }, "This connection is not encrypted. Use ",
        h("a", { href: location.href.replace("http:", "https:") }, "HTTPS"), " to log in."),
      logOutUrl && h("p", { class: "note" }, "You are logged out. On a shared computer, also ",
        h("a", { href: logOutUrl }, `log out of ${host}`), "."),
      alert, company,
      field(company ? "Or a token or connection string" : "Token or connection string", input),
      h("div", { class: "actions" }, mayGoBack && button("Cancel", start),
        h("button", { class: company ? "" : "primary" }, "Log in")),
      h("p", { class: "note" }, "To get a token, run this on a node: ",
        h("code", {}, "adminctl user add NAME --role operator"))))));
  (company || input).focus();
}

function logOut() {
  const company = grant();
  login.setToken(null);
  login.user = undefined;
  if (company) showLogin("", issuerLogOutUrl(company));
  else start();
}

/**
 * Show the login again, because the node has refused the token.
 * @param {string} otherwise the message, unless the issuer's token has expired
 */
function showRefusedLogin(otherwise) {
  const company = grant();
  login.user = undefined;
  showLogin(company && hasExpired(company) ? "Your login has expired. Log in again." : otherwise);
}

// --- around the views ---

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
    const items = await list("namespaces", "items", { namespace: null }).catch(() => []);
    known = items.map((one) => one.name);
    show();
  };
  choice.onfocus = load;
  choice.onchange = () => go(here().names.slice(0, 1), { namespace: choice.value });
  addEventListener("hashchange", show, { signal });
  show();
  load();
  return field("Namespace", choice);
}

/**
 * Does the node let this user into the namespace of the address? Only operators may use all.
 * @param {User} user @param {AbortSignal} signal
 */
async function mayUseNamespace(user, signal) {
  if (login.isOperator() || (here().query.get("namespace") || user.namespace) === user.namespace) {
    return true;
  }
  // After any other failure, the view says what is wrong.
  return get(["whoami"], {}, signal).then(() => true,
    (error) => !(error instanceof Refusal && [401, 403].includes(error.status)));
}

/**
 * @param {User} user @param {HTMLElement} menu @param {HTMLElement} main
 * @param {AbortSignal} signal
 */
async function showView(user, menu, main, signal) {
  main.replaceChildren(h("div", { class: "loading" }));
  const isAdmitted = await mayUseNamespace(user, signal);
  if (signal.aborted) return;
  const { names, query } = here();
  const path = names.map((name, i) => (i % 2 === 1 ? "*" : name)).join("/");
  const section = names[2] === "groups" ? "groups" : names[0] ?? "overview";
  const home = isAdmitted ? {} : { namespace: null };
  /** @param {string} name */
  const isAllowed = (name) => login.isOperator() || !FOR_OPERATORS.includes(name);
  patch(menu, ...MENU.filter((title) => isAllowed(title.toLowerCase())).map((title) => {
    const item = link(title, title === "Overview" ? [] : [title.toLowerCase()], home);
    if (title.toLowerCase() === section) item.setAttribute("aria-current", "page");
    return item;
  }));
  const content = !isAdmitted
    ? [heading([], "Not allowed"),
      h("p", {}, `This link leads to the namespace ${query.get("namespace")}, which you may not `,
        "use. ", link(`Go to your namespace ${user.namespace}`, [], home))]
    : !isAllowed(section)
      ? [heading([], "Not allowed"),
        note(`This view needs the role ${section === "users" ? "root" : "operator"}.`)]
      : VIEWS.get(path)?.({ names, query, signal }) ?? [heading([], "There is no such view")];
  main.replaceChildren(h("div", { class: "view" }, ...content));
  document.title = `${main.querySelector("h1")?.textContent} · Railgun`;
}

/**
 * What the page shows instead of its view, while its node does not answer.
 * @param {Caller} caller
 */
function outage({ node, address, peers = [] }) {
  const isLoopback = (/** @type {string} */ host) => /^(localhost\b|127\.|\[::1\])/.test(host);
  const links = peers.map((peer) => {
    // From a tunnel or the node's own machine, other machines need HTTPS.
    const scheme = isLoopback(location.host) && !isLoopback(peer) ? "https:" : location.protocol;
    return h("li", {}, h("a", { href: `${scheme}//${peer}/${location.hash}` }, peer));
  });
  return h("div", { class: "view" },
    heading([], `${node ? `Node ${node}` : "The node"} does not answer`),
    h("p", { class: "notice bad", role: "alert" }, `This page comes from the node at ${address}, `,
      "so the state of the cluster is unknown here. The page goes on when the node answers."),
    links.length > 0 && card("Open this view on another node", h("ul", {}, ...links)));
}

/**
 * Return what decides which views and buttons a user gets.
 * @param {Caller} caller
 */
function rightsOf({ user }) {
  return JSON.stringify([user.name, user.namespace, user.roles, user.rules, user.acls]);
}

/**
 * Ask the node again and again who the user is. Follow changes of the user's rights, the end of the
 * login, and the node's absence.
 * @param {Caller} first @param {HTMLElement} main @param {AbortSignal} signal
 */
function watchCaller(first, main, signal) {
  const standIn = h("main");
  let caller = first;
  let silences = 0;
  const check = async () => {
    try {
      caller = await get(["whoami"], { namespace: null }, signal, SILENT_MS);
      silences = 0;
    } catch (error) {
      const refusal = error instanceof Refusal ? error : undefined;
      if (refusal?.status === 401 && !signal.aborted) showRefusedLogin("The login has ended.");
      // A proxy answers for a node that is gone, but without the node's detail.
      silences = !refusal || (refusal.status > 500 && !refusal.detail) ? silences + 1 : 0;
    }
    if (signal.aborted) return;
    if (rightsOf(caller) !== rightsOf(first)) return showDashboard(caller, restart());
    main.hidden = silences >= 2; // the view stays, and goes on after a restart of the node
    if (!main.hidden) return standIn.remove();
    patch(standIn, outage(caller));
    if (!standIn.isConnected) main.before(standIn);
  };
  poll(signal, check, () => {});
}

/** @param {Caller} caller @param {AbortSignal} signal */
function showDashboard(caller, signal) {
  const { user, person } = caller;
  const [menu, main] = [h("nav", { "aria-label": "Views" }), h("main")];
  login.user = user;
  if (login.isOperator()) watchCluster(signal);
  document.body.replaceChildren(
    h("header", {}, logo(), menu),
    h("div", { class: "bar" }, login.isOperator() && healthBadge(signal),
      namespaceChoice(user, signal),
      h("span", { class: "user" }, h("strong", {}, person ?? user.name ?? "Local user"),
        person && ` as ${user.name}:`, ` ${user.roles.join(", ")}`),
      user.name ? button("Log out", logOut, "small")
        : button("Log in", () => showLogin(""), "small")),
    main, h("div", { id: "toasts", role: "status" }));
  let view = new AbortController();
  addEventListener("hashchange", async () => {
    view.abort();
    view = new AbortController();
    await showView(user, menu, main, view.signal);
    main.querySelector("h1")?.focus();
  }, { signal });
  signal.addEventListener("abort", () => view.abort());
  showView(user, menu, main, view.signal);
  watchCaller(caller, main, signal);
}

// --- the start ---

const PHRASE_FOREIGN_ORIGIN = "may not call"; // as in common/base/causes.h

async function start() {
  const signal = restart();
  try {
    showDashboard(await get(["whoami"], { namespace: null }), signal);
  } catch (error) {
    const isOrigin = error instanceof Refusal && error.detail.includes(PHRASE_FOREIGN_ORIGIN);
    if (error instanceof Refusal && [401, 403].includes(error.status) && !isOrigin) {
      return showRefusedLogin(login.token() === null ? "" : grant() === null
        ? "The node has refused this token."
        : "The issuer knows you, but the node does not admit you. Ask an operator to bind you to " +
          "a user. The node's log has the cause.");
    }
    document.body.replaceChildren(h("main", { class: "login" }, h("div", { class: "card" }, logo(),
      isOrigin && h("h1", {}, `The node refuses the origin ${location.origin}`),
      h("p", { class: "notice", role: "alert" },
        isOrigin ? `It says: ${error.detail}.` : `${textOf(error)}. Trying again…`),
      isOrigin && button("Try again", start))));
    if (!isOrigin) setTimeout(start, 2000);
  }
}

finishLogin(login.token() !== null).then(start, (error) => showLogin(`${textOf(error)}.`));
