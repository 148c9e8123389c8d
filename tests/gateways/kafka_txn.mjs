// kafkajs commits, aborts, fences, commits an offset, and passes aborted records at the end.
import assert from "node:assert/strict";
import process from "node:process";
import kafkajs from "kafkajs";

const kafka = new kafkajs.Kafka({
  brokers: [process.env.KAFKA ?? ""],
  logLevel: kafkajs.logLevel.NOTHING,
});
const start = () => kafka.producer({ transactionalId: "js", idempotent: true });
const old = start();
const producer = start();
const consumer = kafka.consumer({ groupId: "js", maxWaitTimeInMs: 50 });

/**
 * @param {import("kafkajs").Producer} from
 * @param {string} value
 * @param {string} offset
 */
async function write(from, value, offset) {
  await from.connect();
  const transaction = await from.transaction();
  await transaction.send({ topic: "js", messages: [{ value }] });
  const topics = [{ topic: "js", partitions: [{ partition: 0, offset }] }];
  await transaction.sendOffsets({ consumerGroupId: "js", topics });
  return transaction;
}

await (await write(old, "consumed", "0")).commit();
const fenced = await write(old, "fenced", "0");
await (await write(producer, "kept", "1")).commit();
await assert.rejects(fenced.commit(), { type: "INVALID_PRODUCER_EPOCH" });
await producer.disconnect(); // so the next offset must be confirmed
await (await write(producer, "aborted", "3")).abort();

/** @type {string[]} */
const values = [];
const atEnd = new Promise((resolve) => {
  consumer.on(consumer.events.END_BATCH_PROCESS, ({ payload }) => {
    if (payload.offsetLag === "0") resolve(payload.lastOffset);
  });
});
await consumer.subscribe({ topic: "js", fromBeginning: true });
await consumer.run({
  eachMessage: async ({ message }) => {
    values.push(String(message.value));
  },
});
assert.deepEqual([await atEnd, values], ["3", ["kept"]]);
await Promise.all([old, producer, consumer].map((each) => each.disconnect()));
