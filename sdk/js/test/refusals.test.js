// An option is obeyed or refused. What the server or a responder refuses is an error.
import assert from "node:assert/strict";
import { test } from "node:test";
import { clientFor, startNode, until } from "./helpers.js";

const node = startNode();

test("no call ignores an option, nor a field of a record", async (t) => {
  const client = await clientFor(t, node.address);
  const stream = await client.ensureStream("options", { timers: true });
  await stream.publishAll(["a", "b", "c"]);
  const consumer = await stream.consume({ group: "g", transactional: true, onDemand: true });
  const [message, second, third] = await consumer.pull(3, { waitMs: 60000 });
  /** @type {any} */
  const odd = { ifOffset: 1n };
  class Entity {
    payload = "x";
    ifOffset = 1n;
  }
  for (const call of [
    () => stream.publishBatch([{ payload: "x", ...odd }]),
    () => stream.publishBatch([new Entity()]),
    () => stream.publishBatch([{ ...message, payload: "x", ...odd }]),
    () => stream.publishAll([{ payload: "x", ...odd }]),
    () => stream.publishAll(["x"], odd),
    () => stream.publish("x", { ...message, ...odd }),
    () => stream.get("key", odd),
    () => stream.cancel("timer", odd),
    () => stream.revoke("timer", odd),
    () => stream.schedule("x", { afterMs: 1, ...odd }),
    () => stream.scheduleAll([{ payload: "x", afterMs: 1 }], odd),
    () => stream.scheduleAll([{ payload: "x", afterMs: 1 }, { payload: "x", afterMs: 1, ...odd }]),
    () => stream.timer("timer", odd),
    () => stream.timers(odd),
    () => stream.keys(odd),
    () => stream.remove({ key: "k", ...odd }),
    () => stream.partitions(odd),
    () => stream.groupInfo("g", odd),
    () => stream.ensureGroup("h", odd),
    () => stream.ensureGroup("h", { dlq: odd }),
    () => client.ensureStream("options", odd),
    () => client.ensureStream("options", { dedup: odd }),
    () => client.ensureExchange("options", odd),
    () => stream.delete(odd),
    () => stream.deleteGroup("g", odd),
    () => stream.setFloor("h", 1, odd),
    () => stream.info(odd),
    () => stream.watch(odd),
    () => client.flush(odd),
    () => consumer.run(() => {}, odd),
    () => consumer.next(odd),
    () => consumer.pull(1, odd),
    () => consumer.commit(second, [{ stream: "options", payload: "x", ...odd }]),
    () => consumer.commit(third, [{ stream: "options", cancel: "timer", ...odd }]),
    async () => message.nack(odd),
    async () => message.ack(odd),
  ]) {
    await assert.rejects(call, { codeName: "USAGE", message: /"ifOffset"/ }, String(call));
  }
  assert.equal((await stream.info()).nextOffset, 4n);
  assert.equal((await stream.publishBatch([message, { ...message, payload: "x" }])).count, 2);
});

test("many timers are set in one call, and a due job can be revoked", async (t) => {
  const jobs = await (await clientFor(t, node.address)).ensureStream("many", { timers: true });
  const names = Array.from({ length: 2500 }, (_, i) => `cart.${i}`);
  const timers = await jobs.scheduleAll(
    names.map((name, i) => ({ payload: "x".repeat(300), name, key: name, afterMs: i && 1e7 })));
  assert.deepEqual(timers.map(({ name }) => name), names);
  for await (const run of jobs.read({ follow: true })) {
    assert.ok(run.offset);
    break;
  }
  assert.deepEqual([await jobs.revoke("cart.0"), await jobs.revoke("cart.1")], [1, 0]);
  await assert.rejects(jobs.revoke("cart.0"), { codeName: "NOT_FOUND" });
  assert.equal((await jobs.timers()).length, names.length - 2);
});

test("a revoke fails while a full stream holds the run back", async (t) => {
  const jobs = await (await clientFor(t, node.address)).ensureStream("crowded",
    { timers: true, maxRecords: 1, refuseWhenFull: true });
  await jobs.publish("first");
  await jobs.schedule("x", { name: "once", key: "once", afterMs: 0 });
  while ((await jobs.timers()).length > 0);
  await assert.rejects(jobs.revoke("once"), { codeName: "TIMEOUT" });
});

test("other values fail without a version, and are ignored with a lower one", async (t) => {
  const stream = await (await clientFor(t, node.address)).ensureStream("versions");
  await stream.ensureGroup("g", { version: 3, rate: 5 });
  await stream.ensureGroup("g", { version: 2, rate: 10 });
  await stream.ensureGroup("g", { rate: 5 });
  await assert.rejects(stream.ensureGroup("g", { rate: 10 }),
    { codeName: "VERSION_CONFLICT", message: /rate/ });
});

test("a refused send fails the next flush or close, and does not wait for them", async (t) => {
  /** @type {unknown[]} */
  const told = [];
  const login = node.adminctl("user", "add", "shop", "--rule", "allow pub topic:orders.#");
  const client = await clientFor(t, login, { onError: (error) => told.push(error) });
  const denied = { codeName: "DENIED", message: /live\.ann/ };
  await client.send("live.ann", "paid");
  await until(() => told.length === 1);
  await assert.rejects(client.flush(), denied);
  await client.send("orders.new", "allowed");
  await client.flush();
  await client.send("live.ann", "paid");
  await assert.rejects(client.close(), denied);
});

test("the exception of a responder fails its request", async (t) => {
  const client = await clientFor(t, node.address, { onError: () => {} });
  const failed = { codeName: "RESPONDER_FAILED", cause: "no such article" };
  await client.respond("price", () => Promise.reject(new Error("no such article")));
  await assert.rejects(client.request("price", "fig", { timeoutMs: 60000 }), failed);
  await client.respond("price", () => "199");
  const replies = await client.requestMany("price", "fig", { maxReplies: 2, timeoutMs: 60000 });
  assert.equal((await replies.next())?.text, "199");
  await assert.rejects(replies.next(), failed);
});

for (const sync of [false, true]) {
  test(`an ack does not pass a publish; sync: ${sync}`, async (t) => {
    const client = await clientFor(t, node.address);
    const jobs = await client.ensureStream(`jobs-${sync}`);
    const results = await client.ensureStream(`results-${sync}`);
    await jobs.publish("job");
    node.adminctl("stream", "freeze", results.name);
    const consumer = await jobs.consume({ group: "g" });
    const job = /** @type {import("../dist/node.js").Message} */ (await consumer.next());
    const refused = assert.rejects(results.publish("result"), { codeName: "READ_ONLY" });
    if (sync) await assert.rejects(job.ack({ sync }), { codeName: "NOT_DELIVERED" });
    else job.ack();
    await refused;
    const again = await consumer.next();
    assert.deepEqual([again?.offset, again?.attempt, again?.failed], [1n, 2, 0]);

    node.adminctl("stream", "freeze", results.name, "--undo");
    void results.publish("result");
    if (sync) await again?.ack({ sync });
    else again?.ack();
    await consumer.close();
    assert.equal((await results.info()).nextOffset, 2n);
    await jobs.publish("next");
    assert.equal((await (await jobs.consume({ group: "g" })).next())?.offset, 2n);
  });
}

test("a failed publish gives back all that the ack covers", async (t) => {
  const client = await clientFor(t, node.address);
  const jobs = await client.ensureStream("jobs-strict");
  const results = await client.ensureStream("results-strict");
  await jobs.publishBatch(["a", "b", "c"]);
  node.adminctl("stream", "freeze", results.name);
  const consumer = await jobs.consume({ group: "g", mode: "exclusive" });
  const [first, , last] = [await consumer.next(), await consumer.next(), await consumer.next()];
  first?.ack();
  const refused = assert.rejects(results.publish("result of b and c"), { codeName: "READ_ONLY" });
  last?.ack();
  await refused;
  assert.equal((await consumer.next())?.offset, 2n);
  assert.equal((await consumer.next())?.offset, 3n);
});
