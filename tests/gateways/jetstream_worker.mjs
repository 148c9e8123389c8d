// The nats.js worker of tests/sdk/worker_storm.py, which explains the jobs. With JetStream's rules
// every delivery counts, so it takes one job at a time.
//
//     node jetstream_worker.mjs SERVERS CONSUMER [create]
import { writeSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";

const [servers, name, create] = process.argv.slice(2);
const client = await connect({ servers: servers.split(","), reconnectTimeWait: 200 });
let isStopping = false;
process.once("SIGTERM", () => (isStopping = true));

if (create) {
  const jsm = await jetstreamManager(client, { timeout: 60_000 });
  await jsm.streams.add({ name: "tasks", retention: "workqueue", num_replicas: 3 });
  const rules = { ack_wait: 1.5e9, max_deliver: 5 };
  await jsm.consumers.add("tasks", { durable_name: name, ack_policy: "explicit", ...rules });
} else {
  const consumer = await jetstream(client).consumers.get("tasks", name);
  while (!isStopping) {
    const job = await consumer.next({ expires: 1000 }).catch(() => pause(100));
    if (!job) continue;
    const kind = job.string();
    if (kind === "crash") process.kill(process.pid, "SIGKILL");
    if (kind === "throw") throw new Error("a bad job");
    if (kind === "hang" || kind === "block") writeSync(1, "hangs\n");
    await pause(kind === "good" ? 2 : 3_600_000);
    writeSync(1, `${job.seq}\n`);
    job.ack();
  }
}
await client.drain();
