// Many readers and consumers on one client, and data that is far too large.
import assert from "node:assert/strict";
import process from "node:process";
import { test } from "node:test";
import { Consumer } from "../dist/consumer.js";
import { clientFor, scriptedServer, startNode, until } from "./helpers.js";

const node = startNode();
const MANY = 100;

test("each reader that follows waits in the server", async (t) => {
  let waiting = 0, others = 0;
  const server = await scriptedServer(t, () => ({}), ({ corr, read }, send) => {
    if (read?.waitMs) return void waiting++;
    others++;
    send({ corr, readOk: { nextOffset: 1n, endOffset: 1n } });
  });
  const client = await clientFor(t, server.address);
  for (let i = 0; i < MANY; i++) void (await client.stream("s").read({ follow: true })).next();
  await until(() => waiting === MANY || others > MANY);
  assert.deepEqual({ waiting, others }, { waiting: MANY, others: MANY });
});

test("an answer costs nothing for the consumers that it does not concern", async (t) => {
  const client = await clientFor(t, node.address);
  const idle = await client.ensureStream("idle"), busy = await client.ensureStream("busy");
  await Promise.all(Array.from({ length: MANY }, () => idle.consume({ group: "g" })));
  const pump = t.mock.method(Object(Consumer.prototype), "pump");
  let ticks = 2; // the client's timer visits all consumers
  const ticker = setInterval(() => ticks++, 50);
  for (let i = 0; i < 200; i++) await busy.publish("x");
  clearInterval(ticker);
  assert.ok(pump.mock.callCount() <= MANY * ticks, `${pump.mock.callCount()} in ${ticks} ticks`);
});

test("what is too large is refused before it is copied, and the limit is named", async (t) => {
  const client = await clientFor(t, node.address);
  const stream = await client.ensureStream("large", { timers: true });
  const huge = new Uint8Array(500e6), large = huge.subarray(0, 1e6);
  const headers = Object.fromEntries(Array.from({ length: 33 }, (_, i) => [`h${i}`, "v"]));
  /** @type {[() => Promise<unknown>, RegExp][]} */
  const calls = [
    [() => stream.publish(huge), /1048576 bytes/],
    [() => stream.publish("x", { key: huge }), /1048576 bytes/],
    [() => stream.publish("x", { headers: { huge } }), /16 KiB/],
    [() => stream.publish("x", { headers }), /32 headers/],
    [() => stream.publish("x", { id: "i".repeat(129) }), /128 bytes/],
    [() => stream.publish("x", { id: "é".repeat(65) }), /128 bytes/],
    [() => stream.publish("x", { fence: huge }), /the server takes/],
    [() => stream.publishBatch(Array(500).fill(large)), /4194304 bytes/],
    [() => stream.append("k", Array(500).fill(large), { ifOffset: 0 }), /4194304 bytes/],
    [() => stream.schedule(huge, { afterMs: 1 }), /1048576 bytes/],
    [() => stream.get(huge), /the server takes/],
    [() => client.send("topic", huge), /1048576 bytes/],
  ];
  for (const [call, message] of calls) {
    const before = process.memoryUsage().arrayBuffers;
    await assert.rejects(call, { codeName: "TOO_LARGE", message }, String(call));
    assert.ok(process.memoryUsage().arrayBuffers - before < 50e6, String(call));
  }
});
