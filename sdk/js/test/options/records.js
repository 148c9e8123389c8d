// The options of the calls that write, read and remove records and timers.
import assert from "node:assert/strict";
import { all, offsetsOf, take } from "../helpers.js";
import { allPartitions, fails, gives, signal, streamId } from "./scene.js";

/** @typedef {import("./scene.js").Checks} Checks */
/** @typedef {import("./scene.js").Scene} Scene */

const FIELDS = {
  key: "k", id: "i", headers: { a: "b" }, eventMs: 7, isNull: true, ttlMs: 700_000, replaces: true,
  priority: 7,
};

/**
 * Each of these fields is in the record that the call has written to a table.
 * @type {(...names: string[]) => Checks}
 */
const stored = (...names) => Object.fromEntries(names.map((name) => [name, async (run, scene) => {
  const stream = await scene.client.ensureStream(`${scene.name}-table`, { table: true, perKey: 0 });
  const value = Reflect.get(FIELDS, name);
  await run({ [name]: value }, { ...scene, stream });
  assert.deepEqual(Reflect.get((await all(stream.read()))[0], name), value);
}]));
const RECORD = stored(...Object.keys(FIELDS));

/** @type {Checks} */
const NEW_RECORD = {
  ...RECORD,
  async payload(run, { stream }) {
    await run({ payload: "new" });
    assert.equal((await all(stream.read())).at(-1)?.text, "new");
  },
};

/** @type {Checks} */
const CONDITIONS = {
  streamId, signal,
  async fence(run, scene) {
    const stream = await scene.client.ensureStream(`${scene.name}-fenced`, { fence: "f" });
    await stream.publishBatch([..."aba"].map((key) => ({ key, payload: key })), { fence: "f" });
    await assert.rejects(run({ fence: "other" }, { ...scene, stream }), { codeName: "FENCED" });
    await run({ fence: "f" }, { ...scene, stream });
  },
};

/** @type {Checks[string]} */
async function expect(run) {
  for (const wrong of [{ nextOffset: 4 }, { lastId: "x" }, { keyOffset: 1 }, "noRecords"]) {
    await assert.rejects(run({ expect: wrong }), { codeName: "WRONG_OFFSET" });
  }
  await run({ expect: { nextOffset: 5 } });
  await run({ expect: "someRecords" });
}

/** @type {Checks[string]} */
const detailed = async (run) => assert.equal((await run({ detailed: true })).lastOffset, 5n);

/** @type {(scene: Scene, output: any) => Promise<void>} */
async function commit({ client, name, stream }, output) {
  const consumer = await client.stream(name).consume({ group: "g", transactional: true });
  await consumer.commit(await take(consumer, 1), [{ stream: stream.name, ...output }]);
}

/** @type {(output: object) => Checks[string]} */
const unknownStream = (output) => fails({ ...output, stream: "unknown" }, "ENSURE_FIRST");

const ifOffset = fails({ ifOffset: 1 }, "WRONG_OFFSET");
const AT = new Date("2090-01-01");

/**
 * The call has set the timer "t", with a `when` of `{ name: "t", at: AT }` unless changed.
 * @type {(options: object, shown: (timer: any) => unknown, value: unknown) => Checks[string]}
 */
const timerHas = (options, shown, value) => async (run, { stream }) => {
  await run(options);
  assert.deepEqual(shown(await stream.timer(Reflect.get(options, "name") ?? "t")), value);
};

/** @type {Checks} */
const WHEN = {
  name: timerHas({ name: "other" }, (it) => it.name, "other"),
  at: timerHas({ at: new Date("2091-01-01") }, (it) => it.due, new Date("2091-01-01")),
  afterMs: timerHas({ at: undefined, afterMs: 1e11 },
    (it) => Math.round((it.due - Date.now()) / 1e9), 100),
  everyMs: timerHas({ everyMs: 7000 }, (it) => it.everyMs, 7000),
  cron: timerHas({ cron: "30 2 * * *" }, (it) => it.cron, "30 2 * * *"),
  zone: timerHas({ cron: "30 2 * * *", zone: "Asia/Tokyo" }, (it) => it.zone, "Asia/Tokyo"),
};

/** @type {(name: string) => Checks[string]} */
const runHas = (name) => async (run, scene) => {
  const stream = await scene.client.ensureStream(`${scene.name}-table`,
    { table: true, timers: true });
  const value = Reflect.get(FIELDS, name);
  await run({ at: new Date(1), key: "own", [name]: value }, { ...scene, stream });
  const [record] = await take(await stream.read({ follow: true }), 1);
  assert.deepEqual(name === "headers" ? { a: record.headers.a } : Reflect.get(record, name), value);
};

/** @type {Checks} */
const TIMER = {
  ...WHEN,
  ...Object.fromEntries(["key", "headers", "priority", "ttlMs", "replaces"]
    .map((name) => [name, runHas(name)])),
  async id(run, { stream }) {
    for (let i = 0; i < 2; i++) await run({ id: "once", name: undefined });
    assert.equal((await stream.timers()).length, 1);
  },
};

/** @type {Checks} */
const READ = {
  start: gives({ start: 4 }, [4]), filter: gives({ filter: "b" }, [4]),
  key: gives({ key: "a" }, [3]), streamId, signal,
};

/** @type {import("./scene.js").Rows} */
export const recordRows = {
  "Stream.publish": [({ stream }, it) => stream.publish("", { key: "a", ...it }),
    { ...RECORD, ...CONDITIONS, expect, detailed }],
  "Stream.publish, alone": [
    ({ stream }, it) => stream.publish("", { key: "a", detailed: true, ...it }),
    { ...RECORD, ...CONDITIONS, expect, detailed }],
  "Stream.publishBatch": [({ stream }, it) => stream.publishBatch([{ payload: "", key: "a" }], it),
    { ...CONDITIONS, expect }],
  "Stream.publishAll": [({ stream }, it) => stream.publishAll([""], it), { signal }],
  "Stream.append": [({ stream }, it) => stream.append("a", [""], { ifOffset: 3, ...it }),
    { ...CONDITIONS, detailed, ifOffset }],
  "NewRecord, in publishBatch": [
    ({ stream }, it) => stream.publishBatch([{ payload: "", key: "a", ...it }]), NEW_RECORD],
  "NewRecord, in publishAll": [
    ({ stream }, it) => stream.publishAll([{ payload: "", key: "a", ...it }]), NEW_RECORD],
  "NewRecord, in append": [
    ({ stream }, it) => stream.append("k", [{ payload: "", ...it }], { ifOffset: 0 }), NEW_RECORD],
  "NewRecord, in the append of a commit": [
    (scene, it) => commit(scene, { key: "k", ifOffset: 0, records: [{ payload: "", ...it }] }),
    NEW_RECORD],
  "Output": [(scene, it) => commit(scene, { payload: "", key: "a", ...it }), {
    ...NEW_RECORD, stream: unknownStream({}),
    timer: timerHas({ timer: { name: "t", at: AT } }, (it) => it.due, AT),
  }],
  "Append": [(scene, it) => commit(scene, { key: "a", ifOffset: 3, records: [""], ...it }), {
    stream: unknownStream({}), key: fails({ key: "b" }, "WRONG_OFFSET"),
    ifOffset,
    async records(run, { stream }) {
      await run({ records: ["5", "6"] });
      assert.deepEqual(offsetsOf(await stream.history("a")), [6, 5, 3, 1]);
    },
  }],
  "CancelTimer": [commit, {
    stream: unknownStream({ cancel: "t" }),
    async cancel(run, { stream }) {
      await stream.schedule("", { name: "t", at: AT });
      await run({ cancel: "t" });
      assert.deepEqual(await stream.timers(), []);
    },
  }],
  "Stream.put": [({ stream }, it) => stream.put("a", "", it),
    { ...stored("id", "headers", "ttlMs"), ifOffset, signal }],
  "Stream.deleteKey": [({ stream }, it) => stream.deleteKey("a", it), { ifOffset, signal }],

  "Stream.schedule": [({ stream }, it) => stream.schedule("", { name: "t", at: AT, ...it }),
    { ...TIMER, signal }],
  "NewTimer": [({ stream }, it) => stream.scheduleAll([{ payload: "", name: "t", at: AT, ...it }]),
    { ...TIMER, payload: timerHas({ payload: "new" }, (it) => it.record.text, "new") }],
  "When, in a commit": [
    (scene, it) => commit(scene, { payload: "", timer: { name: "t", at: AT, ...it } }), WHEN],
  "Stream.scheduleAll": [({ stream }, it) => stream.scheduleAll([{ payload: "", at: AT }], it),
    { signal }],
  "Stream.cancel": [({ stream }, it) => stream.cancel("t", it), { signal }],
  "Stream.revoke": [({ stream }, it) => stream.revoke("a", it), { signal }],
  "Stream.timer": [({ stream }, it) => stream.timer("t", it), { signal }],
  "Stream.timers": [async ({ stream }, it) => {
    await stream.scheduleAll([{ payload: "", at: AT }, { payload: "", at: AT }]);
    return (await stream.timers(it)).length;
  }, { limit: gives({ limit: 1 }, 1), signal }],

  "Stream.read": [
    async ({ stream }, it) => offsetsOf(await all(stream.read({ start: 3, ...it }))), {
      ...READ, lastPerKey: gives({ start: 1, lastPerKey: true }, [3, 4]),
      async follow(_, { stream }) {
        const reader = await stream.read({ start: "latest", follow: true });
        await stream.publish("5");
        assert.equal((await reader.next())?.text, "5");
      },
    }],
  "Stream.watch": [
    async ({ stream }, it) => offsetsOf(await (await stream.watch(it)).catchUp()), READ],
  "Stream.history": [async ({ stream }, it) => offsetsOf(await stream.history("a", it)),
    { last: gives({ last: 1 }, [3]), streamId, signal }],
  "Stream.get": [({ stream }, it) => stream.get("a", it), { signal }],
  "Stream.keys": [({ stream }, it) => stream.keys(it),
    { filter: gives({ filter: "b" }, ["b"]), signal }],

  "Stream.remove": [async ({ stream }, it) => {
    await stream.remove(it.signal ? { key: "a", ...it } : it);
    return offsetsOf(await all(stream.read()));
  }, {
    offsets: gives({ offsets: [1, { first: 3, last: 4 }] }, [2]), key: gives({ key: "a" }, [2, 4]),
    filter: gives({ filter: "b" }, [1, 3]), before: gives({ key: "b", before: 3 }, [1, 3, 4]),
    keep: gives({ key: "a", keep: 1 }, [2, 3, 4]), signal,
  }],
  "Stream.erase": [async ({ stream }, it) => {
    await stream.erase(it.signal ? { key: "a", ...it } : it);
    return offsetsOf(await all(stream.read()));
  }, {
    offsets: gives({ offsets: [1, { first: 3, last: 4 }] }, [2]), key: gives({ key: "a" }, [2, 4]),
    filter: gives({ filter: "b" }, [1, 3]), wait: gives({ key: "a", wait: true }, [2, 4]), signal,
  }],
  "Stream.purge": [({ stream }, it) => stream.purge({ keep: 0, ...it }), {
    before: gives({ before: 2, keep: undefined }, 1), keep: gives({ keep: 1 }, 3),
    streamId, allPartitions, signal,
    async forgetIds(run, { stream }) {
      await stream.publish("x", { id: "i" });
      await run({ forgetIds: true });
      assert.equal(await stream.publish("x", { id: "i" }), 6n);
    },
  }],
};
