// One job of worker_storm.py, for its workers in Node.js.
import { once } from "node:events";
import { connect } from "node:net";

/** @param {number} offset */
export async function work(offset) {
  const storm = connect(Number(process.env.PORT), "127.0.0.1");
  storm.write(`${process.env.WORKER} ${offset}\n`);
  const answer = String(await once(storm, "data"));
  if (answer === "block\n") Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  storm.destroy();
  if (answer !== "done\n") throw new Error("a bad job");
}
