// The nats.js worker of tests/sdk/worker_storm.py, which explains the jobs. With JetStream's rules
// every delivery counts, so it takes one job at a time.
//
//     node jetstream_worker.mjs [create]
import { setTimeout as pause } from "node:timers/promises";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import { work } from "../sdk/worker_job.mjs";

const { RAILGUN_SERVER: servers = "", STREAM: stream = "" } = process.env;
const name = "workers";
const client = await connect({ servers: servers.split(","), reconnectTimeWait: 200 });
let isStopping = false;
process.once("SIGTERM", () => (isStopping = true));

if (process.argv[2] === "create") {
  const jsm = await jetstreamManager(client, { timeout: 60_000 });
  await jsm.streams.add({ name: stream, retention: "workqueue", num_replicas: 3 });
  const rules = { ack_wait: 1.5e9, max_deliver: 5 };
  await jsm.consumers.add(stream, { durable_name: name, ack_policy: "explicit", ...rules });
} else {
  const consumer = await jetstream(client).consumers.get(stream, name);
  while (!isStopping) {
    const job = await consumer.next({ expires: 1000 }).catch(() => pause(100));
    if (!job) continue;
    await work(job.seq);
    job.ack();
  }
}
await client.drain();
