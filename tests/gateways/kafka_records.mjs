// kafkajs, as an idempotent producer with gzip, gets back exactly what it has sent.
import assert from "node:assert/strict";
import process from "node:process";
import kafkajs from "kafkajs";

const kafka = new kafkajs.Kafka({
  brokers: [process.env.KAFKA ?? ""],
  logLevel: kafkajs.logLevel.NOTHING,
});
const messages = [
  { key: "ann", value: "one", timestamp: "1000", headers: { a: "1", b: "" } },
  { key: "", value: "", timestamp: "0", headers: {} },
  { key: null, value: null, timestamp: "4102444800000", headers: {} },
];

const producer = kafka.producer({ idempotent: true });
await producer.connect();
const compression = kafkajs.CompressionTypes.GZIP;
const [sent] = await producer.send({ topic: "js", messages, compression });
assert.equal(sent.baseOffset, "0");
await producer.disconnect();

const consumer = kafka.consumer({ groupId: "js", maxWaitTimeInMs: 50 });
await consumer.subscribe({ topic: "js", fromBeginning: true });
/** @type {kafkajs.KafkaMessage[]} */
const read = await new Promise((resolve) => {
  consumer.run({ eachBatch: async ({ batch }) => resolve(batch.messages) });
});
await consumer.disconnect();
assert.deepEqual(
  read.map(({ key, value, timestamp, headers }) => ({
    key: key?.toString() ?? null,
    value: value?.toString() ?? null,
    timestamp,
    headers: Object.fromEntries(Object.entries(headers ?? {}).map(([k, v]) => [k, String(v)])),
  })),
  messages,
);
