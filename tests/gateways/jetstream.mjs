// JetStream with nats.js. The argument names one test; jetstream_test.py runs them.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect, headers } from "@nats-io/transport-node";

/** @typedef {import("@nats-io/jetstream").JsMsg} Message */
/** @typedef {import("@nats-io/jetstream").Consumer} Consumer */

const PATIENCE = 60_000;
const SECOND = 1e9;
const servers = process.env.NATS ?? "";
const nc = await connect({ servers });
const js = jetstream(nc, { timeout: PATIENCE });
const jsm = await jetstreamManager(nc, { timeout: PATIENCE });

/** @param {string[]} words */
function adminctl(...words) {
  const all = ["--dir", process.env.NODE_DIR ?? "", ...words];
  return execFileSync(process.env.ADMINCTL ?? "", all, { encoding: "utf8" });
}

/** Create a stream, and publish "1", "2", ... to these subjects below its name.
 * @param {string} name @param {string[]} words */
async function fill(name, ...words) {
  await jsm.streams.add({ name, subjects: [`${name}.>`] });
  await Promise.all(words.map((word, i) => js.publish(`${name}.${word}`, `${i + 1}`)));
}

/** @param {string} stream @param {string} name @param {object} more */
async function durable(stream, name, more = {}) {
  await jsm.consumers.add(stream, { durable_name: name, ack_policy: "explicit", ...more });
  return js.consumers.get(stream, name);
}

/** @param {AsyncIterable<Message>} source @param {number} count */
async function collect(source, count) {
  const messages = [];
  for await (const message of source) {
    if (messages.push(message) === count) break;
  }
  return messages;
}

/** @param {Consumer} consumer @param {number} count */
async function take(consumer, count) {
  return collect(await consumer.fetch({ max_messages: count, expires: PATIENCE }), count);
}

/** @param {Message[]} messages */
const sequences = (messages) => messages.map((message) => message.seq);

/** @param {() => Promise<boolean>} condition */
async function until(condition) {
  while (!(await condition())) await new Promise((done) => setTimeout(done, 20));
}

/** Send a pull request by hand. Returns the payloads, and the status that ends it.
 * @param {string} consumer @param {object} request */
async function pull(consumer, request) {
  const inbox = `_INBOX.raw.${Math.floor(Math.random() * 1e9)}`;
  const subscription = nc.subscribe(inbox);
  const seen = [];
  nc.publish(`$JS.API.CONSUMER.MSG.NEXT.${consumer}`, JSON.stringify(request), { reply: inbox });
  for await (const message of subscription) {
    const code = message.headers?.code ?? 0;
    seen.push(code === 0 ? message.string() : code);
    if (code > 100) break;
  }
  return seen;
}

/** Add a user, and connect as that user.
 * @param {string[]} words */
function login(...words) {
  const token = /rgt1[\w.-]+/.exec(adminctl("user", "add", ...words))?.[0];
  return connect({ servers, token });
}

/** @param {string[]} words */
async function user(...words) {
  return jetstreamManager(await login(...words), { timeout: PATIENCE });
}

/** @type {Record<string, () => Promise<void>>} */
const tests = {
  async streams() {
    /** @type {Partial<import("@nats-io/jetstream").StreamConfig> & {name: string}} */
    const config = {
      name: "a~b",
      subjects: ["a.*", "b.>"],
      storage: "memory",
      max_msgs: 50,
      max_age: 3600 * SECOND,
      metadata: { owner: 'a "b"\n' },
    };
    const made = await jsm.streams.add(config);
    assert.equal(JSON.stringify({ ...made.config, ...config }), JSON.stringify(made.config));
    assert.equal((await jsm.streams.add(config)).created, made.created);
    await assert.rejects(jsm.streams.add({ ...config, max_msgs: 6 }), { code: 10058 });
    await assert.rejects(jsm.streams.add({ name: "other", subjects: ["*.x"] }), { code: 10065 });
    assert.match(adminctl("stream", "ls"), /a\.b/);
    assert.equal(await jsm.streams.find("b.x.y"), "a~b");
    const changed = await jsm.streams.update("a~b", { subjects: ["c"], max_msgs: -1 });
    assert.deepEqual([changed.config.subjects, changed.config.max_msgs], [["c"], -1]);
    await assert.rejects(js.publish("a.x"));
    for (let i = 0; i < 6; i++) await js.publish("c");
    assert.equal((await jsm.streams.purge("a~b", { seq: 3 })).purged, 2);
    assert.equal((await jsm.streams.purge("a~b", { keep: 1 })).purged, 3);
    assert.equal((await jsm.streams.purge("a~b")).purged, 1);
    const listed = (await jsm.streams.list().next()).find((info) => info.config.name === "a~b");
    assert.deepEqual([listed?.state.messages, listed?.state.last_seq], [0, 6]);
    assert.ok((await jsm.getAccountInfo()).streams >= 1);
    assert.ok(await jsm.streams.delete("a~b"));
    await assert.rejects(jsm.streams.info("a~b"), { code: 10059 });
  },

  async publish() {
    await fill("pub");
    const subscription = nc.subscribe("pub.>", { max: 1 });
    const extra = headers();
    extra.set("Colour", "red");
    const first = await js.publish("pub.a", "one", { msgID: "m", headers: extra });
    assert.deepEqual([first.stream, first.seq, first.duplicate], ["pub", 1, false]);
    for await (const message of subscription) assert.equal(message.string(), "one");
    const long = { msgID: "x".repeat(300) };
    const acks = await Promise.all([
      js.publish("pub.a", "other", { msgID: "m" }),
      js.publish("pub.b", "two", long),
      js.publish("pub.b", "two", long),
    ]);
    assert.equal(`${acks.map((ack) => [ack.seq, ack.duplicate])}`, "1,true,2,false,2,true");
    /** @param {object} expect */
    const expecting = (expect) => js.publish("pub.a", "three", { expect });
    await assert.rejects(expecting({ lastSequence: 1 }), { code: 10071, message: /: 2$/ });
    await assert.rejects(expecting({ lastMsgID: "m" }), { code: 10070 });
    await assert.rejects(expecting({ streamName: "else" }), { code: 10060 });
    await assert.rejects(expecting({ lastSubjectSequence: 9 }), { code: 10071 });
    assert.equal((await expecting({ lastMsgID: long.msgID, streamName: "pub" })).seq, 3);
    nc.publish("pub.c", "four");
    assert.equal((await expecting({ lastSequence: 4 })).seq, 5);
    const read = adminctl("read", "pub", "-f", "%k=%p ");
    assert.equal(read, "pub.a=one pub.b=two pub.a=three pub.c=four pub.a=three ");
    assert.equal((await jsm.streams.getMessage("pub", { seq: 1 }))?.header.get("Colour"), "red");
    assert.equal((await jsm.streams.getMessage("pub", { last_by_subj: "pub.b" }))?.seq, 2);
    assert.equal((await jsm.direct.getMessage("pub", { last_by_subj: "pub.c" }))?.string(), "four");
    assert.equal(await jsm.streams.getMessage("pub", { seq: 6 }), null);
    const large = new Uint8Array(900_000); // together, more than the publish window
    await Promise.all(Array.from({ length: 24 }, () => js.publish("pub.large", large)));
  },

  async refusals() {
    await fill("no", "a");
    const refused = { code: 10052, message: /is not supported by Railgun/ };
    for (const more of [
      { mirror: { name: "no" } },
      { sources: [{ name: "no" }] },
      { republish: { src: "x", dest: "y" } },
      { subject_transform: { src: "x", dest: "y" } },
      { duplicate_window: 31 * 86400 * SECOND },
      { metadata: { long: "x".repeat(9000) } },
    ]) {
      await assert.rejects(jsm.streams.add({ name: "refused", ...more }), refused);
    }
    await assert.rejects(jsm.streams.add({ name: 'a"b' }), /invalid stream name/);
    await assert.rejects(durable("no", "c", { ack_policy: "flow_control" }), refused);
    const copies = jsm.streams.add({ name: "copies", num_replicas: 3 });
    await assert.rejects(copies, { code: 10074 });
    for (const subject of ["NOTHING", "STREAM.CREATE.x", "CONSUMER.CREATE.no"]) {
      const answer = await nc.request(`$JS.API.${subject}`, "{[", { timeout: PATIENCE });
      assert.match(answer.string(), /"error"/);
    }
    await assert.rejects(jsm.consumers.info("no", "c"), { code: 10014 });
  },

  async acknowledgements() {
    await fill("ack", "a", "a", "a", "a");
    const consumer = await durable("ack", "work", { max_deliver: 2 });
    const [one, two, three, four] = await take(consumer, 4);
    assert.deepEqual([one.subject, one.info.pending, four.info.pending], ["ack.a", 3, 0]);
    assert.ok(Math.abs(one.time.getTime() - Date.now()) < 10 * PATIENCE);
    assert.ok(await one.ackAck({ timeout: PATIENCE }));
    two.term();
    three.nak(50);
    four.working();
    four.nak();
    const again = await take(consumer, 2);
    assert.deepEqual(sequences(again).sort(), [3, 4]);
    assert.deepEqual([again[0].info.deliveryCount, again[1].info.deliverySequence], [2, 6]);
    again.forEach((message) => message.nak());
    await js.publish("ack.a", "5");
    const [five] = await take(consumer, 1);
    assert.equal(five.seq, 5);
    await five.ackAck({ timeout: PATIENCE });
    const info = await consumer.info();
    assert.deepEqual([info.ack_floor.stream_seq, info.num_ack_pending], [5, 0]);
    assert.match(adminctl("group", "info", "ack", "work", "-o", "json"), /"floor": ?5\b/);

    const all = await durable("ack", "all", { ack_policy: "all" });
    await (await take(all, 3))[2].ackAck({ timeout: PATIENCE });
    assert.equal((await all.info()).ack_floor.stream_seq, 3);
    const slow = await durable("ack", "slow", { ack_wait: SECOND / 5, max_ack_pending: 1 });
    assert.deepEqual(sequences(await take(slow, 2)), [1, 1]);
    const once = await durable("ack", "once", { max_deliver: 1 });
    (await take(once, 1))[0].nak(); // no_wait looks beyond the message that is given up
    assert.deepEqual((await pull("ack.once", { no_wait: true, max_bytes: 999 }))[0], "2");
  },

  async late() {
    /** Acknowledge on a new connection. Returns whether that was confirmed.
     * @param {Message} message */
    async function elsewhere(message, word = "+ACK") {
      const other = await connect({ servers });
      const { reply } = /** @type {any} */ (message);
      const answer = other.request(reply, word, { timeout: PATIENCE });
      return answer.then(Boolean, () => false).finally(() => other.close());
    }
    /** @param {string} name */
    const info = (name) => JSON.parse(adminctl("group", "info", "late", name, "-o", "json"));
    await fill("late", "a", "a", "a", "a");
    const slow = await durable("late", "slow", { ack_wait: SECOND / 10 });
    const [one, two, three] = await take(slow, 3);
    await until(async () => info("slow").in_flight === 0);
    one.ack();
    const hasty = await connect({ servers }); // it does not wait for anything but PONG
    hasty.publish(/** @type {any} */ (two).reply, "+ACK");
    await hasty.drain();
    await until(async () => info("slow").floor === 2);
    assert.ok(await elsewhere(three, "-NAK"));
    const [again] = await take(slow, 1);
    assert.deepEqual([again.seq, again.info.deliveryCount], [3, 2]);
    const unseen = { reply: /** @type {any} */ (three).reply.replace(".1.3.", ".1.4.") };
    assert.equal(await elsewhere(/** @type {any} */ (unseen)), false);

    // another connection holds it; then the consumer and the stream are created again
    const old = await take(await durable("late", "c"), 3);
    assert.ok(await elsewhere(old[0]));
    assert.equal(info("c").floor, 1);
    await jsm.consumers.delete("late", "c");
    const newer = await take(await durable("late", "c"), 3);
    await assert.rejects(old[1].ackAck({ timeout: PATIENCE }));
    assert.equal(await elsewhere(old[2]), false);
    assert.equal(info("c").in_flight, 3);
    await jsm.streams.delete("late");
    await fill("late", "a", "a", "a");
    const newest = await take(await durable("late", "c"), 3);
    assert.equal(await elsewhere(newer[0]), false);
    const [was, is] = [newer[0], newest[0]].map((each) => /** @type {any} */ (each).reply);
    const digits = /\d{3}\.\d+$/; // as if the IDs of both groups ended alike
    const alike = { reply: was.replace(digits, digits.exec(is)?.[0]) };
    assert.equal(await elsewhere(/** @type {any} */ (alike)), false);
    assert.equal(info("c").in_flight, 3);

    const all = await durable("late", "all", { ack_policy: "all", ack_wait: SECOND / 10 });
    const batch = await take(all, 2);
    await until(async () => info("all").in_flight === 0);
    assert.ok(await elsewhere(batch[1]));
    assert.equal(info("all").floor, 2);
  },

  async held() {
    await fill("held", "a");
    const [message] = await take(await durable("held", "c", { ack_wait: 600 * SECOND }), 1);
    console.log(/** @type {any} */ (message).reply);
  },

  async finish() {
    assert.deepEqual(await pull("held.c", { no_wait: true }), [404]);
    await nc.request(process.argv[3], "+ACK", { timeout: PATIENCE });
    assert.equal((await jsm.consumers.info("held", "c")).ack_floor.stream_seq, 1);
  },

  async settings() {
    await fill("set", "a", "a");
    const backoff = [SECOND / 10, 600 * SECOND];
    const consumer = await durable("set", "c", { backoff, max_ack_pending: 1 });
    const [, second] = await take(consumer, 2);
    const info = () => JSON.parse(adminctl("group", "info", "set", "c", "-o", "json"));
    await until(async () => info().delayed === 1);
    assert.deepEqual(await pull("set.c", { no_wait: true }), [404]); // it holds back the next one
    second.nak();
    const [third] = await take(consumer, 1);
    assert.equal(third.info.deliveryCount, 3);
    await third.ackAck({ timeout: PATIENCE });
    assert.equal(info().floor, 1);

    await jsm.streams.add({ name: "asked", no_ack: true });
    const service = nc.subscribe("asked", { max: 1 });
    const answer = nc.request("asked", "?", { timeout: PATIENCE });
    await until(async () => (await jsm.streams.info("asked")).state.messages === 1);
    for await (const message of service) message.respond("!");
    assert.equal((await answer).string(), "!");

    assert.ok((await jsm.consumers.pause("set", "c", new Date(Date.now() + 3600_000))).paused);
    assert.ok((await jsm.consumers.update("set", "c", { max_deliver: 9 })).paused);
    assert.deepEqual(await pull("set.c", { expires: SECOND / 5 }), [408]);
    const waiting = take(consumer, 1);
    assert.equal((await jsm.consumers.resume("set", "c")).paused, false);
    assert.deepEqual(sequences(await waiting), [2]);
    adminctl("group", "pause", "set", "c");
    assert.ok((await jsm.consumers.info("set", "c")).paused);
  },

  async pulls() {
    await fill("pull", "a", "a", "a");
    const consumer = await durable("pull", "c", { ack_wait: 600 * SECOND });
    assert.deepEqual(await pull("pull.c", { batch: 9, max_bytes: 80 }), ["1", 409]);
    assert.deepEqual(await pull("pull.c", { batch: 9, no_wait: true }), ["2", "3", 404]);
    assert.deepEqual(await pull("pull.c", { no_wait: true }), [404]);
    const idle = await pull("pull.c", { expires: SECOND / 2, idle_heartbeat: SECOND / 10 });
    assert.deepEqual([idle[0], idle.at(-1)], [100, 408]);
    // a pull that has expired takes nothing from another worker
    const other = await connect({ servers });
    await js.publish("pull.a", "4");
    const [four] = await take(await jetstream(other).consumers.get("pull", "c"), 1);
    assert.deepEqual([four.seq, four.info.deliveryCount], [4, 1]);
    await four.ackAck({ timeout: PATIENCE });
    await other.close();
    // what was taken for a pull without a listener goes back in order
    const inbox = nc.subscribe("gone");
    nc.publish("$JS.API.CONSUMER.MSG.NEXT.pull.c", '{"batch":999}', { reply: "gone" });
    await until(async () => (await consumer.info()).num_waiting === 1);
    inbox.unsubscribe();
    for (let i = 0; i < 5; i++) await js.publish("pull.a");
    assert.deepEqual(sequences(await take(consumer, 5)), [5, 6, 7, 8, 9]);
    const waiting = pull("pull.c", {});
    await consumer.delete();
    assert.deepEqual(await waiting, [409]);
  },

  async consumers() {
    await fill("con", "a", "b", "a", "c", "b", "d");
    const filtered = await durable("con", "f:1", { filter_subjects: ["con.a", "con.c"] });
    assert.equal((await filtered.info()).num_pending, 3);
    const messages = await take(filtered, 3);
    assert.deepEqual([sequences(messages), messages[2].info.pending], [[1, 3, 4], 0]);
    await durable("con", "f:1", { filter_subjects: ["con.a", "con.c"] });
    await assert.rejects(durable("con", "f:1"), { code: 10148 });
    const updated = await jsm.consumers.update("con", "f:1", { max_deliver: 3 });
    assert.equal(updated.config.max_deliver, 3);
    const time = new Date(messages[0].time.getTime() + 3_599_000).toISOString();
    /** @type {[object, number[]][]} */
    const starts = [
      [{ deliver_policy: "last" }, [6]],
      [{ deliver_policy: "last", filter_subject: "con.b" }, [5]],
      [{ deliver_policy: "by_start_sequence", opt_start_seq: 5 }, [5, 6]],
      [{ deliver_policy: "by_start_time", opt_start_time: time.replace("Z", "+01:00") }, [1]],
      [{ deliver_policy: "by_start_time", opt_start_time: new Date(0).toISOString() }, [1]],
      [{ deliver_policy: "last_per_subject", filter_subject: "con.*" }, [3, 4, 5, 6]],
    ];
    for (const [i, [config, wanted]] of starts.entries()) {
      const consumer = await durable("con", `s${i}`, config);
      assert.deepEqual(sequences(await take(consumer, wanted.length)), wanted);
    }
    const latest = await durable("con", "new", { deliver_policy: "new" });
    await js.publish("con.a");
    assert.deepEqual(sequences(await take(latest, 1)), [7]);
    const names = (await jsm.consumers.list("con").next()).map((info) => info.name);
    assert.deepEqual(names, ["f:1", "new", "s0", "s1", "s2", "s3", "s4", "s5"]);
    const brief = { ack_policy: /** @type {const} */ ("explicit"), inactive_threshold: SECOND };
    await jsm.consumers.add("con", brief);
    await until(async () => (await jsm.streams.info("con")).state.consumer_count === 8);
  },

  async queue() {
    await jsm.streams.add({ name: "jobs", subjects: ["jobs.*"], retention: "workqueue" });
    await Promise.all(Array.from({ length: 1500 }, () => js.publish("jobs.a")));
    const config = { durable_name: "w", ack_policy: /** @type {const} */ ("explicit") };
    await Promise.all([jsm.consumers.add("jobs", config), jsm.consumers.add("jobs", config)]);
    await fill("race");
    /** @param {string} to */
    const racer = (to) =>
      jsm.consumers
        .add("race", { durable_name: "p", ack_policy: "none", deliver_subject: to })
        .catch(() => jsm.consumers.info("race", "p"));
    for (const info of await Promise.all([racer("first"), racer("second")])) {
      assert.equal(info.config.deliver_subject, "first");
    }
    const seen = new Set();
    for await (const message of await (await js.consumers.get("jobs", "w")).consume()) {
      message.ack();
      if (seen.add(message.seq).size === 1500) break;
    }
    await until(async () => (await jsm.streams.info("jobs")).state.messages === 0);
  },

  async retention() {
    await jsm.streams.add({ name: "wq", subjects: ["wq.>"], retention: "workqueue" });
    await assert.rejects(durable("wq", "a", { ack_policy: "none" }), { code: 10084 });
    await assert.rejects(durable("wq", "a", { deliver_policy: "new" }), { code: 10101 });
    await durable("wq", "a", { filter_subject: "wq.a.>" });
    await durable("wq", "b", { filter_subjects: ["wq.a", "wq.b.*"] });
    await assert.rejects(durable("wq", "c"), { code: 10099 });
    await assert.rejects(durable("wq", "c", { filter_subject: "wq.*.x.y" }), { code: 10100 });
    // what exceeds max_deliver is kept, and so is what no filter matches
    await jsm.consumers.update("wq", "a", { max_deliver: 1 });
    for (const word of ["a.x", "a.x", "c"]) await js.publish(`wq.${word}`, word);
    const worker = await js.consumers.get("wq", "a");
    for (const message of await take(worker, 2)) message[message.seq === 1 ? "nak" : "ack"]();
    await pull("wq.a", { no_wait: true }); // "b" never asks, and must not keep the others' jobs
    await until(async () => /unmatched_offset +3/.test(adminctl("stream", "info", "wq")));
    assert.equal(adminctl("read", "wq-dead", "-f", "%p"), "a.x");

    await jsm.streams.add({ name: "int", subjects: ["int.*"], retention: "interest" });
    const earlier = await durable("int", "a", { filter_subject: "int.a" });
    await js.publish("int.a");
    await (await take(earlier, 1))[0].ackAck();
    await earlier.delete(); // its successor must not get that message again
    await until(async () => (await jsm.streams.info("int")).state.messages === 0);
    const interested = await durable("int", "a", { filter_subject: "int.a" });
    const inMemory = { name: "lags", filter_subject: "int.b", inactive_threshold: 600 * SECOND };
    await jsm.consumers.add("int", { ack_policy: "none", ...inMemory });
    const lagging = await js.consumers.get("int", "lags");
    for (const word of ["b", "b", "o", "a"]) await js.publish(`int.${word}`);
    const ordered = await js.consumers.get("int", { filter_subjects: ["int.o"] });
    assert.ok(await ordered.next({ expires: PATIENCE }));
    await durable("int", "idle", { filter_subject: "int.c" });
    (await take(interested, 1))[0].ack();
    await take(lagging, 1);
    await until(async () => (await jsm.streams.info("int")).state.first_seq > 2);
    assert.equal((await jsm.streams.info("int")).state.first_seq, 3);
    assert.deepEqual(sequences(await take(lagging, 1)), [3]);
    await until(async () => (await jsm.streams.info("int")).state.messages === 0);

    await fill("history", "a");
    await durable("history", "gives-up", { max_deliver: 2 });
    for (const retention of ["workqueue", "interest"]) {
      const change = /** @type {object} */ ({ retention });
      await assert.rejects(jsm.streams.update("history", change), /change of retention/);
    }
    adminctl("stream", "ensure", "gentle", "--set", "retention=acked");
    await jsm.streams.update("gentle", { description: "changed" });
    const forced = /"retention_force": ?"?true/;
    assert.match(adminctl("stream", "info", "wq", "-o", "json"), forced);
    assert.doesNotMatch(adminctl("stream", "info", "gentle", "-o", "json"), forced);
  },

  async refilter() {
    await jsm.streams.add({ name: "re", subjects: ["re.>"], retention: "workqueue" });
    const worker = await durable("re", "w", { filter_subject: "re.mail", ack_wait: 600 * SECOND });
    const words = ["sms", "mail", "fax", "mail", "sms", "mail"];
    for (const word of words) await js.publish(`re.${word}`);
    const [done, atWork, failed] = await take(worker, 3);
    await done.ackAck({ timeout: PATIENCE });
    failed.nak();
    const [again] = await take(worker, 1);
    await jsm.consumers.update("re", "w", { filter_subject: "re.>" });
    const waited = await take(worker, 3);
    assert.deepEqual(sequences(waited), [1, 3, 5]);
    assert.deepEqual(await pull("re.w", { no_wait: true }), [404]);
    // a job that has failed comes again, although the filter has become narrow
    adminctl("group", "set", "re", "w", "filter=re.mail");
    await until(async () => (await worker.info()).config.filter_subjects?.[0] === "re.mail");
    await js.publish("re.sms");
    waited[0].nak();
    const [owed] = await take(worker, 1);
    assert.deepEqual([owed.seq, owed.info.deliveryCount], [1, 2]);
    for (const each of [atWork, again, ...waited.slice(1)]) {
      await each.ackAck({ timeout: PATIENCE });
    }
    assert.deepEqual(await pull("re.w", { no_wait: true }), [404]);
    adminctl("group", "set", "re", "w", "filter=re.mail,re.sms");
    for await (const { seq } of await worker.consume()) if (seq === 7) break;
  },

  async givenUp() {
    const subjects = ["MAX_DELIVERIES", "MSG_TERMINATED"].map(
      (kind) => `$JS.EVENT.ADVISORY.CONSUMER.${kind}.up.>`,
    );
    await jsm.streams.add({ name: "told", subjects });
    await jsm.streams.add({ name: "up", subjects: ["up.>"], retention: "workqueue", max_msgs: 9 });
    const stranger = await login("stranger", "--role", "read", "--namespace", "strangers");
    const unheard = stranger.subscribe("$JS.EVENT.>");
    const heard = subjects.map((subject) => nc.subscribe(subject, { max: 1 }));
    await Promise.all([nc.flush(), stranger.flush()]);
    const extra = headers();
    extra.set("Colour", "red");
    for (const job of ["1", "2", "3"]) await js.publish("up.a", job, { headers: extra });
    const poor = await user("poor", "--rule", "allow consume stream:up");
    await poor.consumers.add("up", { durable_name: "w", ack_policy: "explicit", max_deliver: 1 });
    const worker = await poor.jetstream().consumers.get("up", "w");
    const [one, two, three] = await take(worker, 3);
    one.term("bad");
    two.nak();
    await three.ackAck({ timeout: PATIENCE });
    const waiting = take(worker, 1);
    const stored = await take(await durable("told", "c"), 2);
    const texts = [];
    for (const one of heard) for await (const message of one) texts.push(message.string());
    assert.deepEqual(texts.sort(), stored.map((message) => message.string()).sort());
    const told = stored.map((message) => JSON.parse(message.string()));
    assert.deepEqual(
      told.map((it) => [it.stream, it.consumer, it.stream_seq, it.deliveries, it.reason]),
      [
        ["up", "w", 1, 1, "bad"],
        ["up", "w", 2, 1, undefined],
      ],
    );
    await stranger.flush();
    assert.equal(unheard.getReceived(), 0);

    await until(async () => (await jsm.streams.info("up")).state.messages === 0);
    const reader = await user("reader", "--rule", "allow sub stream:up");
    const job = await reader.streams.getMessage("up", { seq: 2 });
    assert.deepEqual([job?.subject, job?.string(), job?.header.keys()], ["up.a", "2", ["Colour"]]);
    assert.equal(job?.time.getTime(), two.time.getTime());
    assert.equal(await reader.streams.getMessage("up", { seq: 3 }), null);
    await assert.rejects(poor.streams.getMessage("up", { seq: 2 }), /no permission/);

    const limit = async () => (await jsm.streams.info("up-dead")).config.max_msgs;
    assert.equal(await limit(), 9);
    adminctl("stream", "set", "up-dead", "--max-records", "20");
    await poor.consumers.add("up", { durable_name: "w", ack_policy: "explicit", max_deliver: 1 });
    assert.equal(await limit(), 20); // a worker that starts removes nothing
    await jsm.streams.update("up", { max_msgs: 7 });
    assert.equal(await limit(), 7);
    assert.ok(!(await jsm.streams.names().next()).includes("up-dead"));
    await jsm.streams.delete("up-dead"); // the consumer goes on
    await js.publish("up.a", "4");
    (await waiting)[0].term();
    await until(async () => (await jsm.streams.info("up")).state.first_seq === 5);
    assert.equal((await jsm.streams.getMessage("up", { seq: 4 }))?.string(), "4");
    const { messages: shown } = (await jsm.streams.info("up")).state;
    assert.deepEqual([shown, (await jsm.streams.purge("up")).purged], [0, 0]);
    assert.equal(await jsm.streams.getMessage("up", { seq: 4 }), null);
    await jsm.streams.delete("up");
    await assert.rejects(limit(), { code: 10059 });

    // a user's own stream of that name is left alone
    await jsm.streams.add({ name: "up-dead", max_msgs: 3 });
    await jsm.streams.add({ name: "up", retention: "workqueue" });
    const config = { ack_policy: /** @type {const} */ ("explicit"), max_deliver: 1 };
    await assert.rejects(poor.consumers.add("up", config), /no permission/);
    await jsm.consumers.add("up", config);
    await jsm.streams.delete("up");
    assert.equal(await limit(), 3);
  },

  async wording() {
    await fill("word", "a", "a", "a", "a");
    const info = () => JSON.parse(adminctl("group", "info", "word", "c", "-o", "json"));
    const messages = await take(await durable("word", "c", { ack_policy: "all" }), 4);
    const replies = messages.map((message) => /** @type {any} */ (message).reply);
    await nc.request(replies[1], "+TERM", { timeout: PATIENCE });
    assert.equal(info().floor, 2);
    await nc.request(replies[2], "-NAK 0.5h", { timeout: PATIENCE });
    await nc.request(replies[3], "-NAK 9m1.5s", { timeout: PATIENCE });
    assert.equal(info().delayed, 2);
  },

  async recreated() {
    await fill("anew", "a");
    const [old] = await take(await durable("anew", "c"), 1);
    await jsm.consumers.delete("anew", "c");
    await jsm.streams.add({ name: "filler" });
    const others = Array.from({ length: 999 }, (_, i) => `c${i}`); // the IDs now end alike
    for (let i = 0; i < others.length; i += 111) {
      await Promise.all(others.slice(i, i + 111).map((name) => durable("filler", name)));
    }
    await jsm.streams.delete("filler");
    const [fresh] = await take(await durable("anew", "c"), 1);
    await assert.rejects(old.ackAck({ timeout: PATIENCE }));
    assert.deepEqual([fresh.seq, fresh.info.deliveryCount, fresh.info.pending], [1, 1, 0]);
    assert.ok(await fresh.ackAck({ timeout: PATIENCE }));
  },

  async ephemeral() {
    await fill("eph", "a");
    const quick = await connect({ servers, reconnectTimeWait: 50, maxReconnectAttempts: -1 });
    const theirs = jetstream(quick, { timeout: PATIENCE });
    const config = { name: "tail", inactive_threshold: 600 * SECOND };
    await (await theirs.jetstreamManager()).consumers.add("eph", { ack_policy: "none", ...config });
    const ordered = await theirs.consumers.getPushConsumer("eph");
    const { name } = await ordered.info();
    const sources = [await theirs.consumers.get("eph", "tail"), ordered];
    const readers = [];
    for (const source of sources) readers.push((await source.consume())[Symbol.asyncIterator]());
    for (const reader of readers) assert.equal((await reader.next()).value.seq, 1);
    for (const each of ["tail", name]) {
      await until(async () => (await jsm.consumers.info("eph", each)).ack_floor.stream_seq === 1);
    }
    await quick.reconnect();
    for await (const { type } of quick.status()) if (type === "reconnect") break;
    await js.publish("eph.a");
    for (const reader of readers) {
      const { seq, info } = (await reader.next()).value;
      assert.deepEqual([seq, info.deliverySequence], [2, 2]);
    }
    // a user who may only consume can remove a reader, but no other consumer
    const modest = await user("modest", "--rule", "allow consume stream:eph");
    await durable("eph", "kept", { ack_policy: "none" });
    assert.ok(await modest.consumers.delete("eph", "tail"));
    await assert.rejects(modest.consumers.delete("eph", "kept"), /no permission/);
  },

  async reading() {
    await jsm.streams.add({ name: "news", subjects: ["news.*"], retention: "interest" });
    const fast = await durable("news", "fast");
    const config = { name: "slow_1", num_replicas: 1, inactive_threshold: 600 * SECOND };
    await jsm.consumers.add("news", { ack_policy: "none", ...config });
    for (const word of ["a", "b"]) await js.publish(`news.${word}`, word);
    for (const message of await take(fast, 2)) await message.ackAck({ timeout: PATIENCE });
    const slow = await js.consumers.get("news", "slow_1");
    await take(slow, 1);
    await until(async () => (await slow.info()).ack_floor.stream_seq === 1);
  },

  async readOn() {
    await until(async () => (await jsm.streams.info("news")).state.first_seq > 1);
    assert.deepEqual(await pull("news.slow_1", { batch: 9, no_wait: true }), ["b", 404]);
  },

  async everybody() {
    const count = 300;
    await fill("all", ...Array.from({ length: count }, () => "a"));
    const connections = await Promise.all([0, 1, 2].map(() => connect({ servers })));
    const readers = connections.map((each, i) =>
      each.subscribe(i < 2 ? "show.all" : "show.*")[Symbol.asyncIterator](),
    );
    await Promise.all(connections.map((each) => each.flush()));
    const config = { durable_name: "p", deliver_subject: "show.all", max_ack_pending: 100 };
    await jsm.consumers.add("all", { ack_policy: "explicit", ...config });
    for (let seq = 1; seq <= count; seq++) {
      for (const [i, reader] of readers.entries()) {
        const { value } = await reader.next();
        assert.deepEqual([value.subject, value.string()], ["all.a", `${seq}`]);
        if (i === seq % 3) value.respond("+ACK");
      }
    }
    await until(async () => (await jsm.consumers.info("all", "p")).ack_floor.stream_seq === count);
    // a native publisher cannot pretend that a message has another subject
    const forged = ["-H", "nats:subjects=all.a $JS.ACK.all.p.1.1.1.1.0", "-H", "nats:headers="];
    adminctl("es", "pub", "show.other", "forged", ...forged);
    adminctl("es", "pub", "show.other", "plain");
    assert.equal((await readers[2].next()).value.string(), "plain");
    // when the one that takes the messages leaves, another goes on
    const members = () =>
      JSON.parse(adminctl("group", "info", "all", "p", "-o", "json")).members.filter(
        (/** @type {{consumer: string}} */ member) => member.consumer.startsWith("nats push"),
      );
    const newcomer = await connect({ servers });
    readers.push(newcomer.subscribe("show.all")[Symbol.asyncIterator]());
    await until(async () => members().length === 3);
    await Promise.all(connections.slice(0, 2).map((each) => each.close()));
    await until(async () => members().length === 1);
    await js.publish("all.b", "last", { msgID: "m" });
    for (const reader of readers.slice(2)) {
      const { value } = await reader.next();
      assert.deepEqual([value.subject, value.headers.get("Nats-Msg-Id")], ["all.b", "m"]);
    }
  },

  async limits() {
    await fill("lim", "other");
    await durable("lim", "c", { filter_subject: "lim.none", max_waiting: 60_000 });
    const next = "$JS.API.CONSUMER.MSG.NEXT.lim.c";
    const answers = nc.subscribe("limits.*")[Symbol.asyncIterator]();
    nc.publish(next, "{}", { reply: `limits.${"x".repeat(300)}` });
    assert.equal((await answers.next()).value.headers.code, 400);
    for (let i = 0; i <= 1024; i++) nc.publish(next, "{}", { reply: `limits.${i}` });
    const { value } = await answers.next();
    assert.deepEqual([value.subject, value.headers.code], ["limits.1024", 409]);
    await jsm.consumers.delete("lim", "c");
    const large = new Uint8Array(900_000);
    await Promise.all(Array.from({ length: 20 }, () => js.publish("lim.large", large)));
    await js.publish("lim.other");
    const counted = await durable("lim", "d", { filter_subject: "lim.large" });
    assert.equal((await counted.info()).num_pending, 20); // however large they are
    // a record that does not fit ends a request with max_bytes, and no other
    const heads = { filter_subject: "lim.large", ack_wait: 600 * SECOND };
    await durable("lim", "e", heads);
    await durable("lim", "f", { ...heads, headers_only: true });
    assert.equal((await pull("lim.e", { batch: 9, max_bytes: 2_000_000 })).length, 3);
    assert.equal((await pull("lim.f", { batch: 99, no_wait: true })).length, 21);
  },

  async native() {
    adminctl("stream", "ensure", "plain");
    adminctl("pub", "plain", "hello");
    adminctl("group", "ensure", "plain", "g");
    const [message] = await take(await js.consumers.get("plain", "g"), 1);
    assert.deepEqual([message.subject, message.string()], ["plain", "hello"]);
    await jsm.streams.update("plain", { subjects: ["plain"] });
    assert.equal((await js.publish("plain", "first", { msgID: "1" })).duplicate, false);
    assert.equal((await js.publish("plain", "other", { msgID: "1" })).duplicate, true);
    adminctl("stream", "set", "plain", "--dedup", "off");
    await assert.rejects(js.publish("plain", "", { msgID: "2" }), /deduplication/);
  },

  async dead() {
    await fill("dead", "a", "a", "a");
    adminctl("group", "ensure", "dead", "g", "--set", "dlq.stream=dead-letters");
    const [one, two] = await take(await js.consumers.get("dead", "g"), 2);
    one.term();
    const next = nc.subscribe("next", { max: 1 });
    two.next("next");
    for await (const message of next) assert.equal(message.string(), "3");
    await until(async () => adminctl("read", "dead-letters", "-f", "%p") === "1");
    await until(async () => (await jsm.consumers.info("dead", "g")).ack_floor.stream_seq === 2);

    // with backoff, the last attempt does not fail when it is delivered
    await fill("last", "a");
    const consumer = await durable("last", "g", { backoff: [600 * SECOND] });
    adminctl("group", "set", "last", "g", "--dlq", "last-letters", "--dlq-max-failed", "2");
    (await take(consumer, 1))[0].nak();
    const [last] = await take(consumer, 1);
    last.working();
    assert.deepEqual(await pull("last.g", { no_wait: true }), [404]);
    assert.equal(JSON.parse(adminctl("group", "info", "last", "g", "-o", "json")).in_flight, 1);
  },

  async rights() {
    await fill("mine", "a");
    await fill("theirs", "a");
    const ruled = await user("ruled", "--rule", "allow pub,consume stream:mine");
    assert.deepEqual(await ruled.streams.names().next(), ["mine"]);
    assert.equal((await ruled.jetstream().publish("mine.a")).seq, 2);
    await assert.rejects(ruled.jetstream().publish("theirs.a"), /no permission/);
    await assert.rejects(ruled.streams.info("theirs"), /no permission/);
    await assert.rejects(ruled.streams.delete("mine"), /no permission/);
    await ruled.consumers.add("mine", { durable_name: "c", ack_policy: "explicit" });
    assert.equal((await take(await ruled.jetstream().consumers.get("mine", "c"), 2)).length, 2);
    const denied = await user("denied", "--role", "write", "--rule", "deny pub topic:theirs.b.#");
    await assert.rejects(denied.jetstream().publish("theirs.b.c"), /no permission/);
    assert.equal((await denied.jetstream().publish("theirs.a")).seq, 2);
    const worker = await denied.jetstream().consumers.get("mine", "c");
    await assert.rejects(take(worker, 1), /no permission: no rule allows it/);
    const guest = await user("guest", "--role", "admin,write", "--namespace", "guests");
    await guest.streams.add({ name: "own", subjects: ["mine.>"] });
    assert.equal((await guest.jetstream().publish("mine.a")).stream, "own");
    assert.equal((await js.publish("mine.a")).stream, "mine");
  },

  async restart() {
    await fill("crash", "a");
    const worker = (await (await durable("crash", "c")).consume())[Symbol.asyncIterator]();
    const reader = (await (await js.consumers.get("crash")).consume())[Symbol.asyncIterator]();
    await (await worker.next()).value.ackAck({ timeout: PATIENCE });
    assert.equal((await reader.next()).value.seq, 1);
    await jsm.consumers.add("crash", {
      name: "new",
      ack_policy: "none",
      deliver_policy: "new",
      inactive_threshold: 600 * SECOND,
    });
    const batch = await durable("crash", "batch", { ack_wait: 600 * SECOND });
    await (await take(batch, 1))[0].ackAck({ timeout: PATIENCE });
    const [held] = await take(await durable("crash", "held", { ack_wait: 600 * SECOND }), 1);
    // this also makes it durable that `held` was delivered
    await (await take(await durable("crash", "last"), 1))[0].ackAck({ timeout: PATIENCE });
    const status = JSON.parse(adminctl("status", "-o", "json"));
    const logd = status.daemons.find((/** @type {{daemon: string}} */ d) => d.daemon === "logd-0");
    process.kill(logd.pid, "SIGKILL");
    await until(() => js.publish("crash.a", "2", { msgID: "2" }).then(Boolean, () => false));
    assert.ok(await held.ackAck({ timeout: PATIENCE }));
    assert.ok((await pull("crash.batch", { batch: 9, no_wait: true })).includes("2"));
    assert.deepEqual(await pull("crash.new", { batch: 9, no_wait: true, expires: 60 * SECOND }), [
      "2",
      404,
    ]);
    assert.equal((await worker.next()).value.seq, 2);
    assert.equal((await reader.next()).value.seq, 2);
  },

  async resumed() {
    await fill("again", "a");
    const quick = await connect({ servers, reconnectTimeWait: 50, maxReconnectAttempts: -1 });
    const consumer = await jetstream(quick, { timeout: PATIENCE }).consumers.get("again");
    const messages = await consumer.consume({ expires: 600_000 });
    const reader = messages[Symbol.asyncIterator]();
    void (async () => {
      for await (const { type } of messages.status()) assert.notEqual(type, "heartbeats_missed");
    })();
    assert.equal((await reader.next()).value.seq, 1);
    // other connections cannot pull from it, so they must not find it
    const { name } = await consumer.info();
    await assert.rejects(jsm.consumers.info("again", name), { code: 10014 });
    await quick.reconnect();
    for (const seq of [2, 3, 4]) {
      await js.publish("again.a");
      assert.equal((await reader.next()).value.seq, seq);
    }
  },

  async ordered() {
    await fill("ord", ...Array.from({ length: 600 }, (_, i) => (i % 2 === 0 ? "a" : "b")));
    const wanted = Array.from({ length: 300 }, (_, i) => 2 * i + 1);
    const consumer = await js.consumers.get("ord", { filter_subjects: "ord.a" });
    assert.deepEqual(sequences(await collect(await consumer.consume(), 300)), wanted);
    const pushed = await js.consumers.getPushConsumer("ord", { filter_subjects: "ord.a" });
    assert.deepEqual(sequences(await collect(await pushed.consume(), 300)), wanted);
  },

  async push() {
    await fill("push", "a", "a");
    const other = await connect({ servers });
    const early = other.subscribe("to.workers", { queue: "q", max: 2 });
    await other.flush();
    await jsm.consumers.add("push", {
      durable_name: "p",
      ack_policy: "explicit",
      deliver_subject: "to.workers",
      deliver_group: "q",
    });
    for await (const message of early) await other.request(message.reply ?? "", "+ACK");
    assert.equal((await jsm.consumers.info("push", "p")).ack_floor.stream_seq, 2);
    await js.publish("push.a", "3");
    const late = await js.consumers.getPushConsumer("push", "p");
    assert.deepEqual(sequences(await collect(await late.consume(), 1)), [3]);

    // only the exact subject and queue group count; its subscriptions take turns
    const config = { ack_policy: "none", deliver_subject: "to.both", deliver_group: "q" };
    const monitor = await connect({ servers });
    const watching = [monitor.subscribe("to.>"), monitor.subscribe("to.both")];
    const counts = [0, 0, 0];
    for (const i of counts.keys()) {
      other.subscribe("to.both", {
        queue: "q",
        callback: (_, message) => void (counts[i] += message.reply ? 1 : 0),
      });
    }
    await Promise.all([monitor.flush(), other.flush()]);
    for (const count of [1, 2]) {
      await jsm.consumers.add("push", { durable_name: "both", .../** @type {object} */ (config) });
      await until(async () => counts.every((each) => each === count));
      const moving = jsm.consumers.update("push", "both", { deliver_subject: "to.other" });
      await assert.rejects(moving, { code: 10013 });
      await jsm.consumers.delete("push", "both");
    }
    assert.ok(watching.every((each) => each.getReceived() === 0));
    await monitor.close();
    await other.close();
  },
};

await tests[process.argv[2]]();
await nc.close();
process.exit(0);
