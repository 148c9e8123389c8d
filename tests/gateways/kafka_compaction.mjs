// kafkajs reads over removed offsets, and gets a record that follows a removed end.
import assert from "node:assert/strict";
import process from "node:process";
import kafkajs from "kafkajs";

const kafka = new kafkajs.Kafka({
  brokers: [process.env.KAFKA ?? ""],
  logLevel: kafkajs.logLevel.NOTHING,
});
const consumer = kafka.consumer({ groupId: "js", maxWaitTimeInMs: 50 });
const producer = kafka.producer();
const fetched = () => new Promise((resolve) => consumer.on(consumer.events.FETCH, resolve));
/** @type {string[]} */
const offsets = [];

await consumer.subscribe({ topic: "state", fromBeginning: true });
await consumer.run({
  eachMessage: async ({ message }) => {
    offsets.push(message.offset);
  },
});
while (offsets.length < 2) await fetched();
await fetched();
await producer.connect();
await producer.send({ topic: "state", messages: [{ key: "d", value: "x" }] });
while (offsets.length < 3) await fetched();
await producer.disconnect();
await consumer.disconnect();
assert.deepEqual(offsets, ["1", "4", "7"]);
