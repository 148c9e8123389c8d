// kafkajs logs in with SCRAM, and sees the topics of its user. Arguments: the user and the token.
import assert from "node:assert/strict";
import process from "node:process";
import kafkajs from "kafkajs";

const [username, password] = process.argv.slice(2);
/** @type {kafkajs.SASLOptions[]} */
const logins = [
  { mechanism: "scram-sha-256", username, password },
  { mechanism: "scram-sha-512", username, password },
];
for (const sasl of logins) {
  const brokers = [process.env.KAFKA ?? ""];
  const admin = new kafkajs.Kafka({ brokers, sasl, logLevel: kafkajs.logLevel.NOTHING }).admin();
  await admin.connect();
  assert.deepEqual(await admin.listTopics(), ["scores"]);
  await admin.disconnect();
}
