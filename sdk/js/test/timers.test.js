// Timers: lost answers, older servers, and dates.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Writer } from "../dist/codec.js";
import { Code } from "../dist/node.js";
import { encodeRecord } from "../dist/records.js";
import { tableOf } from "../dist/timers.js";
import { clientFor, scriptedServer } from "./helpers.js";

/**
 * A stream whose server answers with these codes, and then with success.
 * @param {import("./helpers.js").Test} t
 * @param {(number | "hang up")[]} answers
 */
async function scripted(t, answers, takesJobs = true) {
  /** @type {string[]} */
  const requests = [];
  const server = await scriptedServer(t, () => ({ takesJobs }), (frame, send, socket) => {
    const { corr, timers } = frame, code = answers.shift();
    requests.push(JSON.stringify(timers));
    if (code === "hang up") socket.destroy();
    else if (code) send({ corr, error: { code } });
    else send({ corr, timersOk: { timers: [Object({ name: "t" })] } });
  });
  const client = await clientFor(t, server.address, { timeoutMs: 60000 });
  return { client, jobs: client.stream("jobs"), requests };
}

test("a change of a timer is repeated with the same name and ID", async (t) => {
  const { jobs, requests } = await scripted(t, ["hang up", Code.TIMEOUT, 0, "hang up"]);
  await jobs.schedule("x", { afterMs: 0.5 });
  await jobs.cancel("t");
  assert.deepEqual([requests.length, new Set(requests).size], [5, 2]);
});

test("a timer is not called refused while an earlier copy may be stored", async (t) => {
  const { jobs } = await scripted(t, [Code.DENIED, "hang up", Code.DENIED]);
  await assert.rejects(jobs.schedule("x", { afterMs: 1 }), { code: Code.DENIED });
  await assert.rejects(jobs.schedule("x", { afterMs: 1 }), { outcomeUnknown: true });
});

test("a server before 0.5.0 is refused at the handshake", async (t) => {
  await assert.rejects(scripted(t, [], false),
    { code: Code.VERSION, message: /older than version 0\.5\.0/ });
});

test("a negative delay is due at once", async (t) => {
  const { jobs, requests } = await scripted(t, []);
  for (const afterMs of [0, -0.5, -60000]) await jobs.schedule("x", { afterMs, id: "i" });
  assert.equal(new Set(requests).size, 1);
});

test("an item of a batch may have a priority of another kind", () => {
  const sizes = [undefined, "high", -1, 0.5, 1000, 3].map((priority) => {
    const out = new Writer();
    encodeRecord({}, out, "x", Object({ priority }));
    return out.size;
  });
  assert.deepEqual(sizes.map((size) => size - sizes[0]), [0, 0, 0, 0, 0, 2]);
});

test("no time is guessed", async (t) => {
  const { jobs } = await scripted(t, []);
  for (const when of [{ at: "2030-01-01 09:00" }, { at: new Date(NaN) }, { after: 1 }, {}]) {
    await assert.rejects(jobs.schedule("x", Object(when)), { code: Code.USAGE });
  }
});

test("each partition has a table of timers", () => {
  assert.deepEqual(["a", "a._p3"].map(tableOf), ["a._timers", "a._timers._p3"]);
});
