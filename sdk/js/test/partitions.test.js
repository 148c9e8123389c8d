// The name of a Kafka topic means all its partitions.
import assert from "node:assert/strict";
import { test } from "node:test";
import { clientFor, startNode, take } from "./helpers.js";

const node = startNode();
const KEYS = Array.from({ length: 30 }, (_, number) => `k${number}`).sort();
let topics = 0;

/** @param {import("./helpers.js").Test} t */
async function filledTopic(t) {
  const client = await clientFor(t, node.address, { onError: () => {} });
  const topic = client.stream(`t${++topics}`);
  node.adminctl("stream", "ensure", topic.name, "--partitions", "3");
  const offsets = await Promise.all(KEYS.map((key) => topic.publish(key, { key })));
  return { client, topic, offsets };
}

test("publishes and reads cover all partitions", async (t) => {
  const { topic, offsets } = await filledTopic(t);
  const records = [];
  for await (const record of topic.read()) records.push(record);
  assert.deepEqual(records.map(({ text }) => text).sort(), KEYS);
  assert.equal(new Set(records.map(({ partition }) => partition)).size, 3);
  assert.deepEqual((await topic.keys()).sort(), KEYS);
  const watcher = await topic.watch();
  assert.equal((await watcher.catchUp()).length, KEYS.length);
  for (const { text: key, offset, partition } of records) {
    assert.equal(offset, offsets[KEYS.indexOf(key)]);
    assert.equal((await topic.get(key))?.partition, partition);
    assert.equal((await topic.partition(partition).get(key))?.offset, offset);
    assert.equal((await topic.publishBatch([{ key, payload: "new" }])).partition, partition);
    assert.equal((await watcher.next())?.key, key);
  }
  await assert.rejects(topic.read({ start: 2 }), { codeName: "BAD_REQUEST" });
  await assert.rejects(topic.delete(), { codeName: "BAD_REQUEST" });
  await topic.delete({ allPartitions: true });
  await assert.rejects(topic.partition(2).info(), { codeName: "STREAM_DELETED" });
});

test("a reader follows a plain stream into new partitions", async (t) => {
  const client = await clientFor(t, node.address);
  const stream = await client.ensureStream(`t${++topics}`);
  await stream.publish("old");
  const reader = await stream.read({ follow: true });
  assert.equal((await reader.next())?.text, "old");
  node.adminctl("stream", "set", stream.name, "--partitions", "3");
  for (const number of [0, 1, 2]) await stream.partition(number).publish("new");
  const records = [await reader.next(), await reader.next(), await reader.next()];
  assert.deepEqual(records.map((it) => `${it?.partition}:${it?.offset}`).sort(),
    ["0:2", "1:1", "2:1"]);
});

for (const mode of /** @type {const} */ (["shared", "keyed", "exclusive"])) {
  test(`a worker does the jobs of all partitions: ${mode}`, async (t) => {
    const { topic } = await filledTopic(t);
    await topic.ensureGroup("g", { mode, backoffMs: [1] });
    const consumer = await topic.consume({ group: "g" });
    /** @type {number[][]} */
    const done = [[], [], []];
    await consumer.run(({ partition, offset, failed }) => {
      if (offset === 2n && !failed) throw new Error("not yet");
      done[partition].push(Number(offset));
      if (done.flat().length === KEYS.length) void consumer.drain();
    }, { concurrency: 4 });
    for (const offsets of done) {
      if (mode !== "exclusive") offsets.sort((a, b) => a - b);
      assert.deepEqual(offsets, offsets.map((_, index) => index + 1));
    }
    assert.equal((await topic.groupInfo("g")).lag, 0);
  });
}

test("strict order holds within each partition", async (t) => {
  const { topic } = await filledTopic(t);
  const consumer = await topic.consume({ group: "g", mode: "exclusive" });
  const held = await take(consumer, KEYS.length);
  const [first, second, third] = [0, 1, 2].map((n) => held.filter((it) => it.partition === n));
  third.at(-1)?.ack();
  first[0].nack({ delayMs: 0 });
  second[1].nack({ delayMs: 0 });
  const again = await take(consumer, first.length + second.length - 1);
  assert.equal((await topic.partition(0).groupInfo("g")).floor, 0n);
  for (const before of [first, second.slice(1)]) {
    const after = again.filter((it) => it.partition === before[0].partition);
    assert.deepEqual(after.map((it) => it.offset), before.map((it) => it.offset));
    await after.at(-1)?.ack({ sync: true });
  }
  assert.equal((await topic.groupInfo("g")).lag, 0);
});

test("commits work in each partition", async (t) => {
  const { client, topic } = await filledTopic(t);
  const copy = await client.ensureStream("copy");
  const consumer = await topic.consume({ group: "g", transactional: true });
  await Promise.all((await take(consumer, KEYS.length))
    .map((message) => consumer.commit(message, [{ ...message, stream: copy.name }])));
  assert.deepEqual((await copy.keys()).sort(), KEYS);
});
