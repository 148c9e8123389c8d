// Event sourcing: appends, a key's history, saved positions, and steering a group.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { test } from "node:test";
import {
  all, clientFor, offsetsOf, proxyTo, scriptedServer, startNode, take, until,
} from "./helpers.js";

const node = startNode();
let streams = 0;

/**
 * @param {import("./helpers.js").Test} t
 * @param {string[]} payloads
 * @param {string} server
 */
async function filled(t, payloads = [], server = node.address) {
  /** @type {unknown[]} */
  const errors = [];
  const client = await clientFor(t, server, { onError: (error) => errors.push(error) });
  const stream = await client.ensureStream(`s${++streams}`);
  await stream.publishAll(payloads);
  return { client, stream, errors };
}

/** @param {bigint} keyOffset */
const conflictAt = (keyOffset) => (/** @type {any} */ error) =>
  error.codeName === "WRONG_OFFSET" && error.details.keyOffset === keyOffset;

test("an append is stored only at the key's offset, and all or nothing of it", async (t) => {
  const { stream } = await filled(t, ["other"]);
  await assert.rejects(stream.append("ann", ["x"], { ifOffset: 1 }), conflictAt(0n));
  const opened = await stream.append("ann", ["opened", { payload: "paid", key: "ann" }],
    { ifOffset: 0 });
  assert.equal(opened, 3n);
  await stream.append("bob", ["opened"], { ifOffset: 0n });
  const [first, second] = [1, 2].map(() => stream.append("ann", ["a", "b"], { ifOffset: opened }));
  await assert.rejects(second, conflictAt(6n));
  assert.equal(await first, 6n);
  assert.deepEqual((await all(stream.read({ start: 2 }))).map(({ key }) => key),
    ["ann", "ann", "bob", "ann", "ann"]);
  /** @type {any[][]} */
  const wrong = [
    ["ann", ["x"], {}], ["ann", ["x"], { ifOffset: undefined }], ["ann", ["x"], { ifOffset: -1 }],
    ["", ["x"], { ifOffset: 0 }], ["ann", [], { ifOffset: 6 }], ["ann", "x", { ifOffset: 6 }],
    ["ann", [{ payload: "x", key: "bob" }], { ifOffset: 6 }],
  ];
  for (const [key, records, options] of wrong) {
    await assert.rejects(stream.append(key, records, options), { codeName: "USAGE" });
  }
});

test("a publish, a batch and an append say whether they were duplicates", async (t) => {
  const { stream } = await filled(t);
  const pair = (/** @type {string} */ id) => [1, 2].map((n) => ({ payload: "x", id: id + n }));
  for (const isDuplicate of [false, true]) {
    const results = [
      await stream.publish("x", { id: "single", detailed: true }),
      await stream.publishBatch(pair("batch")),
      await stream.append("ann", pair("append"), { ifOffset: 0, detailed: true }),
    ];
    assert.deepEqual(results.map((it) => [it.offset, it.lastOffset, it.isDuplicate]),
      [[1n, 1n, isDuplicate], [2n, 3n, isDuplicate], [4n, 5n, isDuplicate]]);
  }
  assert.equal(await stream.append("ann", pair("append"), { ifOffset: 0 }), 5n);
});

test("history has the last records of one key, newest first", async (t) => {
  const { stream } = await filled(t);
  await stream.publishAll([..."abaabbbb"].map((key) => ({ key, payload: key })));
  assert.deepEqual(offsetsOf(await stream.history("a")), [4, 3, 1]);
  assert.deepEqual(offsetsOf(await stream.history("a", { last: 2 })), [4, 3]);
  assert.deepEqual(offsetsOf(await stream.history("a", { last: 9 })), [4, 3, 1]);
  assert.deepEqual(await stream.history("c", { last: 2 }), []);
});

test("in run, the conflict of a commit's append is a retry, and no failure", async (t) => {
  const { client, stream: commands, errors } = await filled(t, ["pay"]);
  const [events, mail] = await Promise.all(["events", "mail"].map((it) => client.ensureStream(it)));
  const consumer = await commands.consume({ group: "g", transactional: true });
  /** @type {number[][]} */
  const attempts = [];
  await consumer.run(async (message) => {
    attempts.push([message.attempt, message.failed]);
    const ifOffset = (await events.get("ann"))?.offset ?? 0n;
    if (attempts.length === 1) await events.append("ann", ["rival"], { ifOffset });
    await consumer.commit(message, [
      { stream: "mail", payload: "receipt" },
      { stream: "events", key: "ann", ifOffset, records: ["paid", "closed"] },
    ]);
    void consumer.drain();
  });
  assert.deepEqual([attempts, errors], [[[1, 0], [2, 0]], []]);
  assert.deepEqual((await events.history("ann")).map(({ text }) => text),
    ["closed", "paid", "rival"]);
  assert.deepEqual(offsetsOf(await all(mail.read())), [1]);
});

test("a commit has one append, and no other output to that stream", async (t) => {
  const { stream } = await filled(t, ["1", "2", "3"]);
  const consumer = await stream.consume({ group: "g", transactional: true });
  const append = { stream: stream.name, key: "k", ifOffset: 0, records: ["x"] };
  const wrong = [
    [append, { ...append, stream: "other" }], [append, { stream: stream.name, payload: "x" }],
    [{ ...append, ifOffset: -1 }],
  ];
  for (const [index, message] of (await take(consumer, 3)).entries()) {
    await assert.rejects(consumer.commit(message, wrong[index]), { codeName: "USAGE" });
  }
});

test("a server that would ignore an append's offset, or a saved offset, is refused", async (t) => {
  const server = await scriptedServer(t, () => ({}), ({ corr, channel, consume }, send) => {
    if (!consume) return;
    send({ corr, channel, consumeOk: {} });
    send({ channel, deliver: { baseOffset: 1n, count: 1, batch: Uint8Array.of(0x0a, 0) } });
  });
  const stream = (await clientFor(t, server.address)).stream("s");
  await assert.rejects(stream.consume({ group: "g", streamId: new Uint8Array(16), start: 1 }),
    { codeName: "UNSUPPORTED" });
  const consumer = await stream.consume({ group: "g", transactional: true });
  const append = { stream: "s", key: "k", ifOffset: 0, records: ["x"] };
  await assert.rejects(consumer.commit(await take(consumer, 1), [append]),
    { codeName: "UNSUPPORTED" });
});

test("a consumer continues at its saved position, and is moved there only once", async (t) => {
  const proxy = await proxyTo(t, node.port);
  const { client, stream } = await filled(t, ["1", "2", "3"], proxy.address);
  const first = await stream.consume({ group: "g" });
  const { streamId } = first;
  assert.deepEqual(streamId, stream.ensured?.streamId);
  for (const message of await take(first, 3)) await message.ack({ sync: true });
  await first.close();

  const uuid = Buffer.from(streamId ?? []).toString("hex")
    .replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  const second = await stream.consume({ group: "g", streamId: uuid, start: 2n });
  const again = await take(second, 2);
  assert.deepEqual(offsetsOf(again), [2, 3]);
  for (const message of again) await message.ack({ sync: true });
  proxy.cut();
  node.adminctl("pub", stream.name, "4");
  assert.deepEqual(offsetsOf(await take(second, 1)), [4]);
  await second.close();

  await assert.rejects(stream.consume({ group: "g", streamId, start: 9 }),
    { codeName: "OUT_OF_RANGE" });
  await assert.rejects(stream.consume({ group: "g", streamId: new Uint8Array(), start: 2 }),
    { codeName: "USAGE" });
  await stream.delete();
  await client.ensureStream(stream.name);
  await assert.rejects(stream.consume({ group: "g", streamId, start: 1 }),
    { codeName: "STREAM_CHANGED" });
});

for (const mode of /** @type {const} */ (["shared", "exclusive", "relaxed", "keyed"])) {
  test(`after a seek, an older ack is refused, and a new one counts: ${mode}`, async (t) => {
    const { stream } = await filled(t, ["1"]);
    const consumer = await stream.consume({ group: "g", mode });
    const [old] = await take(consumer, 1);
    assert.equal(await stream.seekGroup("g", "first"), 0n);
    const [fresh] = await take(consumer, 1);
    await assert.rejects(old.ack({ sync: true }));
    if (old.epoch) assert.ok(fresh.epoch && fresh.epoch > old.epoch);
    await fresh.ack({ sync: true });
    assert.equal((await stream.groupInfo("g")).floor, 1n);
  });
}

test("a group is paused and resumed", async (t) => {
  const { stream } = await filled(t, ["1"]);
  await stream.ensureGroup("g");
  assert.deepEqual([await stream.pauseGroup("g"), await stream.pauseGroup("g")], [true, false]);
  assert.equal((await stream.groupInfo("g")).paused, true);
  assert.deepEqual([await stream.resumeGroup("g"), await stream.resumeGroup("g")], [true, false]);
  assert.deepEqual(offsetsOf(await take(await stream.consume({ group: "g" }), 1)), [1]);
});

test("a purge must say what stays", async (t) => {
  const { stream } = await filled(t, ["1", "2"]);
  for (const options of [{}, { before: 0 }, { before: 2, keep: 1 }]) {
    await assert.rejects(stream.purge(options), { codeName: "USAGE" });
  }
  assert.equal(await stream.purge({ keep: 0 }), 2);
});

test("dead letters are listed beyond one page, replayed and dropped", async (t) => {
  const { stream } = await filled(t, Array(1003).fill("x"));
  const dlqStream = `${stream.name}.dead`;
  await stream.ensureGroup("g", { dlq: { stream: dlqStream } });
  const consumer = await stream.consume({ group: "g", prefetch: 2000 });
  for (const message of await take(consumer, 1003)) message.nack({ reject: true, reason: "bad" });
  await until(async () => (await stream.groupInfo("g")).dead === 1003);
  const letters = await stream.deadLetters("g");
  assert.equal(letters.length, 1003);
  assert.deepEqual({ ...letters[0], failed: 0 }, {
    offset: 1n, dlqStream, dlqOffset: 1n, reason: "REJECTED", attempts: 1, failed: 0,
    lastError: "bad",
  });
  assert.deepEqual(await stream.replayDeadLetters("g", [1, { first: 3n, last: 4n }]),
    { replayed: 3, expired: 0 });
  assert.deepEqual(offsetsOf(await take(consumer, 3)).sort(), [1, 3, 4]);
  assert.equal(await stream.dropDeadLetters("g", []), 0);
  assert.equal(await stream.dropDeadLetters("g", "all"), 1000);
  assert.deepEqual(await stream.deadLetters("g"), []);
});
