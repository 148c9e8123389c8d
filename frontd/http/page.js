"use strict";
// Asks for JSON every two seconds and shows it. Names and payloads are set as text, never as
// markup.
const PERIOD_MS = 2000;
const GROUPS_ASKED = 20;
const EXCHANGES_ASKED = 10;
const at = id => document.getElementById(id);

const count = value => (value ?? 0).toLocaleString("en");
// Numbers of streams and groups are missing while they have no leader.
const known = (value, show) => value === undefined ? "–" : show(value);
function rate(value) {
  if (value === undefined) return "–";
  return value >= 10 ? count(Math.round(value)) : value.toFixed(value > 0 ? 1 : 0);
}
const time = us => us ? new Date(us / 1000).toLocaleString() : "–";
function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let value = bytes ?? 0, unit = 0;
  while (value >= 1024 && unit < units.length - 1) { value /= 1024; unit++; }
  return (unit ? value.toFixed(1) : value) + " " + units[unit];
}
function duration(ms) {
  const s = Math.floor((ms ?? 0) / 1000);
  if (s < 120) return s + " s";
  if (s < 7200) return Math.floor(s / 60) + " min";
  return s < 172800 ? Math.floor(s / 3600) + " h" : Math.floor(s / 86400) + " d";
}

// How much a number has risen per second since the last request.
const last = new Map();
function speed(name, value) {
  if (value === undefined) return undefined;
  const now = performance.now(), before = last.get(name);
  last.set(name, { value, now });
  if (!before || now <= before.now) return undefined;
  return Math.max(0, value - before.value) * 1000 / (now - before.now);
}

function element(tag, text, style) {
  const made = document.createElement(tag);
  if (text !== undefined) made.textContent = text;
  if (style) made.className = style;
  return made;
}

// A column is [title, style, function]. The function gets a row and returns a text or an element.
function table(id, columns, rows, none) {
  if (at(id).matches(":active")) return; // replacing a button that is being clicked loses the click
  const head = element("tr"), body = element("tbody");
  for (const [title, style] of columns) {
    head.append(element("th", title, typeof style === "string" ? style : ""));
  }
  for (const row of rows) {
    const line = element("tr");
    for (const [, style, value] of columns) {
      const shown = value(row);
      const cell = element("td", undefined, typeof style === "function" ? style(row) : style);
      cell.append(shown);
      line.append(cell);
    }
    body.append(line);
  }
  if (!rows.length) {
    at(id).replaceChildren(element("caption", none, "none"));
    return;
  }
  const top = element("thead");
  top.append(head);
  at(id).replaceChildren(top, body);
}

const namespace = new URLSearchParams(location.search).get("namespace") ?? "";
async function get(path, values = {}, options = {}) {
  const query = new URLSearchParams({ ...values, namespace });
  const answer = await fetch("api/" + path + "?" + query, options);
  const json = await answer.json();
  if (!answer.ok) throw new Error(json.detail || json.text || answer.statusText);
  return json;
}
// The server accepts changes only with this header, which pages of other origins cannot send.
const post = (path, values) =>
  get(path, values, { method: "POST", headers: { "X-Railgun": "1" } });

function counterSum(node, name) {
  let sum; // stays undefined if no daemon that has the counter answers
  for (const daemon of node.daemons) {
    for (const counter of daemon.counters) {
      if (counter.name === name) sum = (sum ?? 0) + counter.value;
    }
  }
  return sum;
}

const counterRate = (node, name) => rate(speed(name, counterSum(node, name)));

function showNode(node) {
  at("node").textContent = "node " + (node.node ?? "–") + " on " + location.host;
  const tiles = [
    ["records published / s", counterRate(node, "railgun_publish_records_total")],
    ["records delivered / s", counterRate(node, "railgun_delivered_records_total")],
    ["messages by topic / s", counterRate(node, "railgun_es_published_total")],
    ["connections", count(counterSum(node, "railgun_connections"))],
    ["streams", count(node.streams)],
    ["journal on disk", known(counterSum(node, "railgun_journal_disk_bytes"), size)],
  ];
  at("tiles").replaceChildren(...tiles.map(([name, value]) => {
    const tile = element("div", undefined, "tile");
    tile.append(element("b", value), name);
    return tile;
  }));
  const daemons = node.daemons.sort((a, b) => a.daemon < b.daemon ? -1 : 1);
  table("daemons", [
    ["name", "", d => d.daemon],
    ["state", d => d.state === "ready" ? "good" : "bad",
      d => d.state + (d.detail ? ": " + d.detail : "")],
    ["up", "number", d => known(d.uptime_ms, duration)],
    ["memory", "number", d => known(d.rss_bytes, size)],
    ["version", "", d => d.version ?? "–"],
    ["metrics", "", d => d.http ?? "–"],
  ], daemons, "no daemons");
}

function showState(text, isBad) {
  at("state").textContent = text;
  at("state").classList.toggle("bad", isBad);
}

function problem(reason) {
  if (!reason.streams.length) return reason.text;
  const rest = reason.stream_count > reason.streams.length ? ", …" : "";
  return reason.text + ": " + reason.streams.join(", ") + rest;
}

function showCluster(cluster) {
  const { state, reasons } = cluster.health;
  showState(state, state !== "ok");
  at("problems").hidden = !reasons.length;
  table("reasons", [
    ["state", () => "bad", r => r.state],
    ["problem", () => "prose", problem],
    ["remedy", () => "prose", r => r.remedy],
  ], reasons, "");
  const leads = new Map(cluster.leads.map(item => [item.node, item.streams]));
  table("nodes", [
    ["node", "number", n => n.node],
    ["name", "", n => n.name ?? ""],
    ["state", n => n.state === "up" && !n.drained ? "good" : "bad",
      n => n.state + (n.drained ? ", drained" : "")],
    ["catalogue", "", n => n.leads_catalog ? "leads" : n.votes ? "votes" : ""],
    ["replicated streams led", "number", n => count(leads.get(n.node))],
    ["version", "", n => n.version ?? "–"],
  ], cluster.nodes, "No nodes.");
}

function more(list) {
  return list.more ? " (the first " + list.items.length + ")" : "";
}

// A list of groups does not say which are paused or have dead letters, so ask about the first ones.
async function addDetails(groups) {
  await Promise.all(groups.items.slice(0, GROUPS_ASKED).map(async item => {
    if (item.lag === undefined) return; // the request would wait for a leader
    const answer = await get("group", { stream: item.name, group: item.group }).catch(() => ({}));
    item.details = answer.group;
  }));
}

// A button that asks first, and then sends a change of this group.
function button(text, path, item, question) {
  const made = element("button", text);
  made.addEventListener("click", async () => {
    if (!confirm(question)) return;
    made.disabled = true; // until the table is shown again
    try {
      await post(path, { stream: item.name, group: item.group });
    } catch (error) {
      alert(error.message);
    }
  });
  return made;
}

function groupButtons(item) {
  const all = element("span"), group = "the group " + item.group + " of " + item.name;
  if (!item.details) return all;
  all.append(item.details.paused
    ? button("Resume", "resume", item, "Resume " + group + "?")
    : button("Pause", "pause", item,
      "Pause " + group + "? Its consumers get no messages until you resume it."));
  if (item.details.dead) {
    all.append(button("Replay", "replay", item,
      "Deliver " + count(item.details.dead) + " dead letters to " + group + " again?"));
  }
  return all;
}

function showStreams(streams, groups, mayManage) {
  const lag = new Map();
  for (const group of groups.items) {
    if (group.lag === undefined) continue;
    lag.set(group.name, Math.max(lag.get(group.name) ?? 0, group.lag));
  }
  table("streams", [
    ["name" + more(streams), "", s => {
      const link = element("a", s.name);
      link.href = "#" + s.name; // hashchange shows its records
      return link;
    }],
    ["records", "number", s => known(s.records, count)],
    ["size", "number", s => known(s.bytes, size)],
    ["new / s", "number", s => rate(speed("stream " + s.name, s.next_offset))],
    ["largest lag", "number", s => known(lag.get(s.name), count)],
    ["description", "", s => s.description ?? ""],
  ], streams.items, "No streams. Create one: adminctl stream ensure NAME");
  table("groups", [
    ["stream" + more(groups), "", g => g.name],
    ["group", "", g => g.group],
    ["lag", "number", g => known(g.lag, count)],
    ["pending", "number", g => known(g.in_flight, count)],
    ["dead letters", "number", g => g.details ? count(g.details.dead) : "–"],
    ["members", "number", g => known(g.members, count)],
    ["paused by", "", g => g.details?.paused ? g.details.pause_reason ?? "?" : ""],
    ...(mayManage ? [["", "", groupButtons]] : []),
  ], groups.items, "No consumer groups.");
}

async function showTopics() {
  const list = await get("exchanges");
  const names = list.items.slice(0, EXCHANGES_ASKED).map(item => item.name ?? "");
  const all = await Promise.all(names.map(name => get("exchange", { name })));
  table("topics", [
    ["exchange", "", e => e.name || "(default)"],
    ["topics in use", "number", e => count(e.live_topics)],
    ["subscriptions", "number", e => count(e.subscriptions)],
    ["published / s", "number", e => rate(speed("exchange " + e.name, e.published ?? 0))],
    ["published", "number", e => count(e.published)],
    ["delivered", "number", e => count(e.delivered)],
    ["dropped", "number", e => count(e.dropped)],
  ], all.map(answer => answer.exchange), "No topics.");
}

let shown = { stream: "", first: 1 };
async function showRecords(stream, from) {
  shown.stream = stream;
  at("records-title").textContent = stream;
  if (!at("records").open) at("records").showModal();
  try {
    const page = await get("records", from === undefined ? { stream } : { stream, from });
    const base = page.base_offset ?? 0, times = page.times;
    shown.first = base;
    shown.start = page.first_offset ?? 1;
    const rows = (page.batch ? page.batch.records : []).map((record, i) => {
      const mark = times.filter(t => (t.after ?? 0) <= i).pop();
      return { record, offset: base + i, ts: mark && mark.ts_us };
    }).reverse();
    table("records-table", [
      ["offset", "number", r => count(r.offset)],
      ["time", "", r => time(r.ts)],
      ["key", "", r => r.record.key ?? ""],
      ["payload", "payload", r => r.record.payload ?? ""],
    ], rows, "No records.");
    at("older").disabled = !rows.length || base <= shown.start;
  } catch (error) {
    at("records-table").replaceChildren(element("caption", error.message, "none"));
  }
}

function showEvents(events) {
  table("events", [
    ["time", "", e => time(e.ts_us)],
    ["event", "", e => e.type],
    ["stream", "", e => e.stream ?? ""],
    ["group", "", e => e.group ?? ""],
    ["records", "", e => e.range ? count(e.range.first) + " – " + count(e.range.last) : ""],
    ["detail", "", e => e.detail ?? ""],
  ], events, "Nothing has happened.");
}

// Why the last look at streams and daemons has failed; "": it has not.
let failure = "";

// The state is asked for separately, so that it is shown while other requests wait or fail.
async function lookAtCluster() {
  if (!document.hidden) {
    try {
      const cluster = await get("cluster");
      showCluster(cluster);
      if (failure) showState(cluster.health.state + ", trying again: " + failure, true);
    } catch (error) {
      showState("trying again: " + error.message, true);
    }
  }
  setTimeout(lookAtCluster, PERIOD_MS);
}

async function look() {
  if (!document.hidden) {
    try {
      const prefix = at("prefix").value;
      const [node, streams, groups, access] = await Promise.all([
        get("node"), get("streams", { prefix }), get("groups", { prefix }),
        post("access").catch(() => ({})),
      ]);
      await addDetails(groups);
      showNode(node.node);
      showStreams(streams, groups, access.allowed);
      await showTopics();
      showEvents((await get("events")).events);
      failure = "";
    } catch (error) {
      failure = error.message;
      showState("trying again: " + failure, true);
    }
  }
  setTimeout(look, PERIOD_MS);
}

at("older").addEventListener("click",
  () => showRecords(shown.stream, Math.max(shown.start, shown.first - 50)));
at("newest").addEventListener("click", () => showRecords(shown.stream));
at("close").addEventListener("click", () => at("records").close());
at("records").addEventListener("close",
  () => history.replaceState(null, "", location.pathname + location.search));
function followHash() {
  if (location.hash.length > 1) showRecords(decodeURIComponent(location.hash.slice(1)));
}
addEventListener("hashchange", followHash);
at("namespace").value = namespace;
at("namespace").addEventListener("change", event => {
  location.search = new URLSearchParams({ namespace: event.target.value });
});
followHash();
lookAtCluster();
look();
