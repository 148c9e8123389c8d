// The parts of kafka_groups_test.py that need kafkajs. The argument names one.
import assert from "node:assert/strict";
import { inspect } from "node:util";
import kafkajs from "kafkajs";

const kafka = new kafkajs.Kafka({
  brokers: [process.env.KAFKA ?? ""],
  logLevel: kafkajs.logLevel.NOTHING,
});
const admin = kafka.admin();

/** @param {() => boolean} condition */
async function waitFor(condition) {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 20));
}

/** @param {string} groupId */
function consumerOf(groupId) {
  return kafka.consumer({ groupId, heartbeatInterval: 100, maxWaitTimeInMs: 100 });
}

/** Print what follows the position of the group `relay`, and commit the first three records. */
async function relay() {
  const consumer = consumerOf("relay");
  /** @type {kafkajs.KafkaMessage[]} */
  const seen = [];
  await consumer.subscribe({ topic: "relay", fromBeginning: true });
  await consumer.run({ autoCommit: false, eachMessage: async (it) => void seen.push(it.message) });
  await waitFor(() => seen.length >= 3);
  const offset = String(Number(seen[2].offset) + 1);
  await consumer.commitOffsets([{ topic: "relay", partition: 0, offset }]);
  await consumer.disconnect();
  console.log(seen.map((message) => String(message.value)).join(" "));
}

/** Two workers share four partitions; then one takes them all. */
async function share() {
  const topic = "shared";
  const producer = kafka.producer();
  await admin.createTopics({ topics: [{ topic, numPartitions: 4 }] });
  await producer.connect();
  /** @param {string} value */
  const send = (value) =>
    producer.send({ topic, messages: [0, 1, 2, 3].map((partition) => ({ partition, value })) });
  const workers = [0, 1].map(() => ({
    consumer: consumerOf("workers"),
    owns: /** @type {number[]} */ ([]),
    seen: /** @type {string[]} */ ([]),
  }));
  const [a, b] = workers;
  for (const worker of workers) {
    const { consumer, seen } = worker;
    consumer.on(consumer.events.GROUP_JOIN, (event) => {
      worker.owns = event.payload.memberAssignment[topic];
    });
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({
      eachMessage: async (it) => void seen.push(`${it.message.value}${it.partition}`),
    });
  }
  await waitFor(() => a.owns.length === 2 && b.owns.length === 2);
  const [group] = (await admin.describeGroups(["workers"])).groups;
  assert.deepEqual([group.state, group.members.length], ["Stable", 2]);
  await assert.rejects(admin.deleteGroups(["workers"]));
  await send("x");
  await waitFor(() => a.seen.length === 2 && b.seen.length === 2);
  await b.consumer.disconnect();
  await waitFor(() => a.owns.length === 4);
  await send("y");
  await waitFor(() => a.seen.length >= 6);
  await a.consumer.disconnect();
  await producer.disconnect();
  assert.equal([...a.seen, ...b.seen].sort().join(" "), "x0 x1 x2 x3 y0 y1 y2 y3");
  const [{ partitions }] = await admin.fetchOffsets({ groupId: "workers", topics: [topic] });
  assert.equal(partitions.map((it) => it.offset).join(" "), "2 2 2 2");
}

/** kafkajs commits -2 for "earliest", and needs it back. */
async function reset() {
  await admin.resetOffsets({ groupId: "reset", topic: "reset", earliest: true });
  const [{ partitions }] = await admin.fetchOffsets({ groupId: "reset", topics: ["reset"] });
  console.log(partitions[0].offset);
}

/** Remove records, but none for an offset beyond the end. */
async function trim() {
  /** @param {string} offset */
  const before = (offset) =>
    admin.deleteTopicRecords({ topic: "trim", partitions: [{ partition: 0, offset }] });
  await admin.fetchTopicOffsets("trim"); // kafkajs needs the metadata
  await assert.rejects(before("4"), (error) => /OUT_OF_RANGE/.test(inspect(error, { depth: 9 })));
  await before("2");
  const [{ low, high }] = await admin.fetchTopicOffsets("trim");
  console.log(low, high);
}

/** @type {Record<string, () => Promise<void>>} */
const parts = { relay, share, reset, trim };
await admin.connect();
await parts[process.argv[2]]();
await admin.disconnect();
