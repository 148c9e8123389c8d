// The JavaScript worker of worker_storm.py, which explains the jobs.
//
//     node worker.mjs PACKAGE SERVER GROUP
import { writeSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";

const [file, server, group] = process.argv.slice(2);
const { connect } = await import(file);
const client = await connect(server);
try {
  const consumer = await client.stream("jobs").consume({ group, maxWorkMs: 1000 });
  process.once("SIGTERM", () => consumer.drain());
  for await (const job of consumer) {
    if (job.text === "crash") process.kill(process.pid, "SIGKILL");
    if (job.text === "throw") throw new Error("a bad job");
    if (job.text === "hang" || job.text === "block") writeSync(1, "hangs\n");
    if (job.text === "block") Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    await pause(job.text === "hang" ? 3_600_000 : 2);
    writeSync(1, `${job.offset}\n`);
    job.ack();
  }
} finally {
  await client.close();
}
