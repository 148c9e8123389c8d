// The load and the checker of jetstream_storm_test.py. It answers each line of input with a line:
// "progress" when all programs have got further, "check" when nothing is wrong, and "nodes" with
// the servers of the clients.
import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";

/** @typedef {import("@nats-io/jetstream").JsMsg} Message */

const PATIENCE = 90_000;
const SECOND = 1e9;
const TIMEOUT = 2000;
const SERVERS = ["10.9.0.1", "10.9.0.2", "10.9.0.3"];
const PULLS = { expires: 2000, idle_heartbeat: 1000, max_messages: 50 };

/** The payload of each acknowledged publish. @type {Map<number, string>} */
const published = new Map();
/** The newest sequence that each program has finished. @type {Map<string, number>} */
const newest = new Map();
/** For each ordered consumer, the payloads. @type {string[][]} */
const copies = [];
const confirmed = { pull: new Set(), push: new Set() };
let isPublishing = true;
let repeats = 0;

/** @template T @param {() => Promise<T>} attempt @returns {Promise<T>} */
async function insist(attempt) {
  for (const end = Date.now() + PATIENCE; ; await pause(100)) {
    try {
      return await attempt();
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

/** Returns what was missing last. @param {() => Promise<unknown[]>} missing */
async function until(missing) {
  const end = Date.now() + PATIENCE;
  let last = "nothing";
  for (let left; (left = await missing()).length !== 0; await pause(50)) {
    last = `${left}`;
    assert.ok(Date.now() < end, `no progress: ${last}`);
  }
  return last;
}

/** @param {import("@nats-io/jetstream").JetStreamClient} js @param {string} name */
async function publish(js, name) {
  newest.set(name, 0);
  for (let i = 0; isPublishing; await pause(100)) {
    const ids = [`${name} ${i++}`, `${name} ${i++}`, `${name} ${i++}`];
    const sending = ids.map((msgID) => insist(() => js.publish("s.a", msgID, { msgID })));
    for (const [n, { seq }] of (await Promise.all(sending)).entries()) {
      assert.ok(!published.has(seq), `two publishes have the sequence ${seq}`);
      published.set(seq, ids[n]);
      newest.set(name, seq);
    }
  }
}

/** A confirmed message is never acknowledged again. If that was lost, the floor stops there.
 * @param {"pull" | "push"} group @param {string} name */
function worker(group, name) {
  newest.set(`${name} ${group}`, 0);
  return (/** @type {Message} */ message) => {
    repeats += message.redelivered ? 1 : 0;
    if (confirmed[group].has(message.seq)) return;
    const note = () => {
      confirmed[group].add(message.seq);
      newest.set(`${name} ${group}`, message.seq);
    };
    message.ackAck().then(note, () => {});
  };
}

/** @param {string} name */
function reader(name) {
  /** @type {string[]} */
  const copy = [];
  copies.push(copy);
  newest.set(name, 0);
  return (/** @type {Message} */ message) => {
    assert.equal(message.seq, copy.push(message.string()), `${name} skips or repeats`);
    newest.set(name, message.seq);
  };
}

const clients = await Promise.all(
  SERVERS.map((_, i) =>
    connect({
      servers: [...SERVERS.slice(i), ...SERVERS.slice(0, i)],
      noRandomize: true,
      maxReconnectAttempts: -1,
      reconnectTimeWait: 200,
      pingInterval: 1000,
      timeout: TIMEOUT,
    }),
  ),
);
const jsm = await insist(() => jetstreamManager(clients[0], { timeout: TIMEOUT }));
const config = { name: "s", subjects: ["s.*"], num_replicas: 3, duplicate_window: 3600 * SECOND };
const durable = { ack_policy: /** @type {const} */ ("explicit"), ack_wait: 3 * SECOND };
const pushed = { deliver_subject: "to", deliver_group: "q" };
await insist(() => jsm.streams.add(config));
await insist(() => jsm.consumers.add("s", { durable_name: "pull", ...durable }));
await insist(() => jsm.consumers.add("s", { durable_name: "push", ...durable, ...pushed }));
/** @type {Promise<void>[]} */
const publishers = [];
for (const [i, client] of clients.entries()) {
  const js = jetstream(client, { timeout: TIMEOUT });
  const pull = await insist(() => js.consumers.get("s", "pull"));
  const push = await insist(() => js.consumers.getPushConsumer("s", "push"));
  const ordered = await insist(() => js.consumers.get("s"));
  await pull.consume({ ...PULLS, callback: worker("pull", `${i}`) });
  await push.consume({ callback: worker("push", `${i}`) });
  await ordered.consume({ ...PULLS, callback: reader(`${i} ordered`) });
  publishers.push(publish(js, `${i} publisher`));
}

/** @type {Record<string, () => Promise<unknown>>} */
const commands = {
  async nodes() {
    return clients.map((client) => client.getServer().split(":")[0].at(-1)).join(" ");
  },

  async progress() {
    const goal = Math.max(...newest.values()) + 30;
    return until(async () => [...newest.keys()].filter((name) => (newest.get(name) ?? 0) < goal));
  },

  async check() {
    isPublishing = false;
    await Promise.all(publishers);
    const { state } = await insist(() => jsm.streams.info("s"));
    assert.deepEqual([state.messages, state.last_seq], [published.size, published.size]);
    await until(async () => copies.map((copy) => copy.length).filter((n) => n < published.size));
    const log = Array.from({ length: published.size }, (_, i) => published.get(i + 1));
    for (const copy of copies) assert.deepEqual(copy, log);
    for (const group of ["pull", "push"]) {
      await until(async () => {
        const floor = (await insist(() => jsm.consumers.info("s", group))).ack_floor.stream_seq;
        return floor < published.size ? [group, floor] : [];
      });
    }
    return `${published.size} records; ${repeats} deliveries were repeated`;
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  console.log(await commands[line]());
}
process.exit(0);
