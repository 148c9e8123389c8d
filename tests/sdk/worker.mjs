// The JavaScript workers of worker_storm.py, which explains the jobs and the environment.
//
//     node worker.mjs PACKAGE run|loop|pair
import { work } from "./worker_job.mjs";

const [file, shape] = process.argv.slice(2);
const { RAILGUN_SERVER, STREAM, PLACES, LIMIT } = process.env;
const timeoutMs = Number(LIMIT) * 1000;
const { connect } = await import(file);
const client = await connect(RAILGUN_SERVER);
try {
  if (shape === "run") {
    const consumer = await client.stream(STREAM).consume({ group: "workers" });
    await consumer.run((job) => work(job.offset), { concurrency: Number(PLACES), timeoutMs });
  } else if (shape === "pair") {
    const stream = client.stream(STREAM), options = { concurrency: Number(PLACES) };
    const both = await Promise.all(["mails", "reports"].map((group) => stream.consume({ group })));
    await Promise.all(both.map((consumer) => consumer.run((job) => work(job.offset), options)));
  } else {
    const options = { group: "workers", maxWorkMs: timeoutMs };
    const consumer = await client.stream(STREAM).consume(options);
    process.once("SIGTERM", () => consumer.drain());
    for await (const job of consumer) {
      await work(job.offset);
      job.ack();
    }
  }
} finally {
  await client.close();
}
