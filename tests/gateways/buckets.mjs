// Key-value and object stores with nats.js. The arguments name tests; buckets_test.py runs them.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomBytes, webcrypto } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { Kvm } from "@nats-io/kv";
import { Objm } from "@nats-io/obj";
import { connect } from "@nats-io/transport-node";

// The object store of nats.js needs this global, which Node 18 lacks.
if (!("crypto" in globalThis)) Object.assign(globalThis, { crypto: webcrypto });

const patient = { timeout: 60_000 };
const servers = process.env.NATS ?? "";
const nc = await connect({ servers });
const js = jetstream(nc, patient);
const jsm = await jetstreamManager(nc, patient);
const kvm = new Kvm(js);
const objm = new Objm(js);

/** @param {string[]} words */
function adminctl(...words) {
  const all = ["--dir", process.env.NODE_DIR ?? "", ...words];
  return execFileSync(process.env.ADMINCTL ?? "", all, { encoding: "utf8" });
}

/** @param {string[]} words */
async function user(...words) {
  const token = /rgt1[\w.-]+/.exec(adminctl("user", "add", ...words))?.[0];
  return jetstream(await connect({ servers, token }), patient);
}

/** @template T @param {Promise<AsyncIterable<T>> | AsyncIterable<T>} source */
async function all(source, count = Infinity) {
  const items = [];
  for await (const item of await source) {
    if (items.push(item) === count) break;
  }
  return items;
}

/** @param {import("@nats-io/kv").KvEntry[]} entries */
const shown = (entries) => entries.map((e) => `${e.key}=${e.string() || e.operation}`).join(" ");

/** @type {Record<string, () => Promise<void>>} */
const tests = {
  async values() {
    const kv = await kvm.create("values", { history: 3 });
    assert.deepEqual([await all(kv.keys()), await kv.get("a")], [[], null]);
    for (const value of "1234") await kv.put("a", value);
    await assert.rejects(kv.create("a", "x"), { code: 10071, message: "wrong last sequence: 4" });
    assert.equal(await kv.update("b.x", "6", await kv.create("b.x", "5")), 6);
    await assert.rejects(kv.delete("b.x", { previousSeq: 5 }), { code: 10071 });
    for (const each of [kv, await kvm.open("values")]) {
      assert.equal((await each.get("a"))?.string(), "4");
      assert.equal((await each.get("a", { revision: 2 }))?.string(), "2");
      assert.equal(await each.get("a", { revision: 1 }), null);
    }
    const updates = await kv.watch({ include: "updates", key: ["a", "c"] });
    await kv.delete("a");
    await kv.put("c", "8");
    assert.equal(shown(await all(updates, 2)), "a=DEL c=8");
    assert.equal(shown(await all(kv.history({ key: "a" }))), "a=3 a=4 a=DEL");
    assert.deepEqual(await all(kv.keys()), ["b.x", "c"]);
    assert.deepEqual(await all(kv.keys(["a", "b.*"])), ["b.x"]);
    assert.equal(shown(await all(kv.watch(), 3)), "b.x=6 a=DEL c=8");
    assert.equal(shown(await all(kv.watch({ resumeFromRevision: 5 }), 2)), "b.x=5 b.x=6");
    await kv.purge("b.x");
    assert.equal(shown(await all(kv.history({ key: "b.x" }))), "b.x=PURGE");
    assert.equal(await kv.create("a", "again"), 10);
    const [status] = (await all(kvm.list())).filter((each) => each.bucket === "values");
    assert.deepEqual([status.values, status.history], [5, 3]);
    await kv.destroy();
    assert.equal(await (await kvm.create("values")).get("a"), null);
  },

  async pipelined() {
    const kv = await kvm.create("piped");
    await kv.put("taken", "");
    /** @param {Promise<number>[]} puts */
    const results = (puts) => Promise.all(puts.map((put) => put.catch((error) => error.code)));
    const puts = ["a", "taken", "b"].map((key) => kv.put(key, "", { previousSeq: 0 }));
    puts.push(kv.put("a", "later"));
    puts.push(...["c", "c"].map((key) => kv.put(key, "", { previousSeq: 0 })));
    assert.deepEqual(await results(puts), [2, 10071, 3, 4, 5, 10071]);
    await jsm.streams.update("KV_piped", { max_msgs: 5 });
    const more = ["d", "e", "a"].map((key) => kv.put(key, ""));
    assert.deepEqual(await results(more), [6, 10077, 7]);
  },

  async expiry() {
    assert.equal((await jsm.getAccountInfo()).api.level, 4);
    const kv = await kvm.create("expiry", { history: 2, markerTTL: 1000 });
    await kv.put("deleted", "1");
    await kv.delete("deleted");
    const watch = await kv.watch({ key: "lock" });
    await assert.rejects(kv.create("lock", "mine", "soon"), { code: 10165 });
    await kv.create("lock", "mine", "1s");
    assert.equal(shown(await all(watch, 2)), "lock=mine lock=PURGE");
    assert.deepEqual(await all(kv.keys()), []);
    while (await kv.get("lock")) await new Promise((done) => setTimeout(done, 50));
    assert.equal(shown(await all(kv.history())), "deleted=1 deleted=DEL");
    await assert.rejects((await kvm.create("lasting")).create("a", "", "1s"), { code: 10166 });
  },

  async objects() {
    const store = await objm.create("files");
    const data = randomBytes(3 << 20); // enough for flow control
    assert.deepEqual(await store.list(), []);
    await store.putBlob({ name: "a" }, randomBytes(200_000));
    await store.link("link", await store.putBlob({ name: "a" }, data));
    await store.putBlob({ name: "b" }, randomBytes(10));
    assert.ok(data.equals((await store.getBlob("link")) ?? Buffer.of()));
    await store.update("b", { name: "c" });
    assert.equal((await store.list()).map((each) => each.name).join(), "a,link,c");
    assert.equal((await store.delete("a")).purged, 24);
    assert.equal((await store.seal()).streamInfo.state.messages, 4);
    await assert.rejects(store.delete("c"), { code: 10109 });
    await assert.rejects(jsm.streams.purge("OBJ_files"), { code: 10109 });
    const unsealed = /** @type {object} */ ({ sealed: false });
    await assert.rejects(jsm.streams.update("OBJ_files", unsealed), { code: 10052 });
    assert.equal((await store.getBlob("c"))?.length, 10);
  },

  async rights() {
    await (await kvm.create("theirs")).put("a", "secret");
    const rules = ["allow pub,sub,consume,ensure stream:KV_mine", "allow sub topic:$KV.mine.#"];
    rules.push("deny pub topic:$KV.mine.fixed");
    const ruled = await user("ruled", ...rules.flatMap((rule) => ["--rule", rule]));
    const mine = await new Kvm(ruled).create("mine");
    await mine.put("a", "1");
    assert.deepEqual([await all(mine.keys()), (await mine.get("a"))?.string()], [["a"], "1"]);
    const { streams } = await ruled.jetstreamManager();
    const theirs = await new Kvm(ruled).open("theirs", { allow_direct: true });
    await assert.rejects(mine.put("fixed", ""), /no permission/);
    await assert.rejects(streams.deleteMessage("KV_mine", 1), /no permission/);
    await assert.rejects(streams.purge("KV_mine", { filter: "$KV.mine.a" }), /no permission/);
    await assert.rejects(theirs.put("a", ""), /no permission/);
    await assert.rejects(theirs.get("a"), /no permission/);
    await assert.rejects(theirs.keys(), /no permission/);
    const guest = await user("guest", "--role", "admin,write,consume", "--namespace", "guests");
    const own = await new Kvm(guest).create("theirs");
    assert.deepEqual([await own.get("a"), await own.create("a", "")], [null, 1]);
  },

  async names() {
    const kv = await kvm.create("names", { history: 2 });
    const deep = "w.".repeat(100);
    const keys = ["k".repeat(3000), `${deep}a.b`];
    for (const key of keys) {
      await kv.update(key, "2", await kv.create(key, "1"));
      assert.equal((await kv.get(key))?.string(), "2");
      assert.equal(shown(await all(kv.history({ key }))), `${key}=1 ${key}=2`);
    }
    assert.deepEqual(await all(kv.keys()), keys);
    for (const start of [deep, "w.".repeat(13)]) {
      assert.deepEqual(await all(kv.keys(`${start}>`)), [keys[1]]);
    }
    const filter = `$KV.names.${keys[0]}`;
    assert.equal((await jsm.streams.purge("KV_names", { filter })).purged, 2);
    const { state } = await jsm.streams.info("KV_names", { subjects_filter: ">" });
    assert.deepEqual(state.subjects, { [`$KV.names.${keys[1]}`]: 2 });

    const rule = "deny pub topic:$KV.names.#.fixed";
    const ruled = await user("long", "--role", "write", "--rule", rule);
    await ruled.publish(`$KV.names.${deep}free`);
    await assert.rejects(ruled.publish(`$KV.names.${deep}fixed`), /no permission/);

    const store = await objm.create("names");
    const name = "folder/".repeat(400);
    for (const byte of [1, 2]) await store.putBlob({ name }, Uint8Array.of(byte));
    assert.deepEqual([...await store.getBlob(name) ?? []], [2]);
    assert.deepEqual((await store.list()).map((info) => info.name), [name]);
    await store.delete(name);
    assert.deepEqual(await store.list(), []);
  },

  async largest() {
    const small = await kvm.create("small", { maxValueSize: 1024 });
    await small.put("key", randomBytes(1024));
    await assert.rejects(small.put("key", randomBytes(1025)), { code: 10054 });
    await assert.rejects(small.create("with-a-header", randomBytes(1024)), { code: 10054 });

    const value = randomBytes(1 << 20);
    const kv = await kvm.create("largest");
    const plain = nc.subscribe("$KV.largest.key");
    for (const key of ["key", "k".repeat(3000)]) {
      await kv.put(key, value);
      assert.ok(value.equals((await kv.get(key))?.value ?? Uint8Array.of()));
      assert.ok(value.equals((await all(kv.watch({ key }), 1))[0].value));
    }
    assert.ok(value.equals((await all(plain, 1))[0].data));
  },

  async filters() {
    for (const history of [1, 2]) {
      const kv = await kvm.create(`filters${history}`, { history });
      for (const key of ["k5000", "k4999"]) await kv.put(key, "1");
      const watcher = await kv.watch({ key: Array.from({ length: 5000 }, (_, i) => `k${i}`) });
      for (const key of ["k5000", "k0"]) await kv.put(key, "2");
      assert.equal(shown(await all(watcher, 2)), "k4999=1 k0=2");
    }
  },

  async markers() {
    const store = await objm.create("markers", { max_bytes: 2000 });
    for (let i = 0; i < 12; i++) {
      await store.putBlob({ name: `file${i}` }, randomBytes(1000));
      await store.delete(`file${i}`);
    }
    assert.deepEqual([await store.list(), (await store.info("file0"))?.deleted], [[], true]);
  },

  async quota() {
    const own = await user("small", "--namespace", "small", "--role", "admin,write,consume");
    const kv = await new Kvm(own).create("small");
    const store = await new Objm(own).create("small");
    for (const key of "ab") await kv.put(key, "x".repeat(2000));
    await store.putBlob({ name: "file" }, randomBytes(5000));
    adminctl("quota", "set", "small", "--bytes", "1k");
    await assert.rejects(kv.put("c", "1"));
    await store.delete("file");
    await kv.delete("a");
    await kv.purge("b");
    while (!await kv.put("c", "1").catch(() => 0)) await sleep(100);
  },

  // mirror_clients_test.py freezes and copies the streams between these two.
  async fillStill() {
    const kv = await kvm.create("still", { history: 3 });
    for (const pair of ["a1", "b2", "a3"]) await kv.put(pair[0], pair[1]);
    await (await objm.create("still")).putBlob({ name: "file" }, randomBytes(5_000_000));
  },

  async readStill() {
    const kv = await kvm.create("still", { history: 3 });
    assert.equal((await kv.get("a"))?.string(), "3");
    assert.deepEqual(await all(kv.keys()), ["b", "a"]);
    assert.equal(shown(await all(kv.history())), "a=1 b=2 a=3");
    assert.equal(shown(await all(kv.watch(), 2)), "b=2 a=3");
    const store = await objm.open("still");
    assert.deepEqual((await store.list()).map((each) => each.name), ["file"]);
    assert.equal((await store.getBlob("file"))?.length, 5_000_000);
  },

  async native() {
    adminctl("stream", "ensure", "KV_native", "--table", "--subjects", "$KV.native.*.#");
    const kv = await kvm.create("native");
    for (const key of "abc") await kv.put(key, "1");
    await kv.purge("a");
    adminctl("del", "KV_native", "$KV.native.b");
    assert.deepEqual(await all(kv.keys()), ["c"]);
    assert.equal(adminctl("get", "KV_native", "$KV.native.c").trim(), "1");
    assert.throws(() => adminctl("get", "KV_native", "$KV.native.a"));
  },
};

for (const name of process.argv.slice(2)) await tests[name]();
process.exit(0);
