// What only JavaScript has: signals, loops, handlers, the event loop, and the end of the process.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { inspect } from "node:util";
import { Code } from "../dist/node.js";
import { clientFor, program, proxyTo, scriptedServer, startNode, until } from "./helpers.js";

/** @typedef {import("./helpers.js").Test} Test */
/** @typedef {import("../dist/node.js").Stream} Stream */

const node = startNode();
let streams = 0;

/**
 * A new stream with the records "1" to `count`.
 * @param {Test} t
 * @param {number} count
 * @param {import("../dist/node.js").ConnectOptions} [options]
 */
async function filled(t, count, options, server = node.address) {
  const client = await clientFor(t, server, options);
  const stream = await client.ensureStream(`s${++streams}`, { dedup: { mode: "optional" } });
  await stream.publishAll(Array.from({ length: count }, (_, i) => String(i + 1)));
  return { client, stream };
}

/** What group "g" delivers next, and how often that has failed. @param {Stream} stream */
async function nextOf(stream) {
  for await (const { text, failed } of stream.consume({ group: "g" })) return [text, failed];
}

/** @param {number} ms */
const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

test("the process stays until an awaited erasure is done", async (t) => {
  const { stream } = await filled(t, 1);
  const child = program(t, node.address,
    `console.log(await client.stream("${stream.name}").erase({ offsets: [1], wait: true }));`);
  assert.equal(await child.line(), "1");
  await child.succeeds();
});

test("a program that does not close ends when its work is done, also with TLS", async (t) => {
  const { stream } = await filled(t, 0);
  const file = `${node.folder}/token`;
  const login = node.adminctl("user", "add", "shop", "--role", "write,consume");
  const local = login.replace(/@[^/]*/, `@${node.address}`);
  writeFileSync(file, `\uFEFF${local}\r\n\r\n`);
  await program(t, `file:${file}`, `const stream = client.stream("${stream.name}");
    await client.subscribe("idle");
    const consumer = await stream.consume({ group: "g" });
    for (let i = 1; i <= 5000; i++) stream.publish(String(i));
    (await consumer.next()).ack();`).succeeds();
  assert.equal((await stream.info()).records, 5000);
  assert.equal((await nextOf(stream))?.[0], "2");
});

test("a publish that fails unobserved makes the program fail", async (t) => {
  const careless = program(t, node.address, `client.stream("none").publish("x")`);
  const { status, errors } = await careless.ended;
  assert.equal(status, 1);
  assert.match(errors, /ENSURE_FIRST.*adminctl stream ensure/);
});

test("Ctrl-C with drain lets the handler finish, and gives the rest back", async (t) => {
  const { stream } = await filled(t, 3);
  const worker = program(t, node.address, `
    const consumer = await client.stream("${stream.name}").consume({ group: "g" });
    await consumer.run(() => new Promise((resolve) => {
      const work = setInterval(() => {}, 1000);
      process.once("SIGINT", () => {
        consumer.drain();
        clearInterval(work);
        setTimeout(resolve, 20);
      });
      console.log("working");
    }));`);
  await worker.line();
  worker.child.kill("SIGINT");
  await worker.succeeds();
  assert.deepEqual(await nextOf(stream), ["2", 0]);
});

test("a waiting loop keeps the process alive through an outage, until Ctrl-C", async (t) => {
  const { stream } = await filled(t, 1);
  const proxy = await proxyTo(t, node.port);
  const follower = program(t, proxy.address, `const stream = client.stream("${stream.name}");
    for await (const message of stream.consume({ group: "g" })) {
      await message.ack({ sync: true });
      console.log(message.text);
    }`);
  assert.equal(await follower.line(), "1");
  proxy.refuses = true;
  proxy.cut();
  await until(() => proxy.refused >= 6);
  await stream.publish("2");
  proxy.refuses = false;
  assert.equal(await follower.line(), "2");
  follower.child.kill("SIGINT");
  assert.equal((await follower.ended).status, "SIGINT");
});

test("during an outage a program waits for its publishes before it ends", async (t) => {
  const { stream } = await filled(t, 0);
  const proxy = await proxyTo(t, node.port);
  const writer = program(t, proxy.address, `console.log("connected");
    while (client.address) await new Promise((resolve) => setTimeout(resolve, 5));
    client.stream("${stream.name}").publish("x");`);
  await writer.line();
  proxy.refuses = true;
  proxy.cut();
  await until(() => proxy.refused >= 6);
  proxy.refuses = false;
  await writer.succeeds();
  assert.equal((await stream.info()).records, 1);
});

test("break and exceptions leave the group, and send the acknowledgements", async (t) => {
  const { stream } = await filled(t, 5);
  for await (const message of stream.consume({ group: "g" })) {
    message.ack();
    if (message.text === "2") break;
  }
  await assert.rejects(async () => {
    for await (const message of stream.consume({ group: "g" })) throw new Error(message.text);
  }, { message: "3" });
  await until(async () => (await stream.groupInfo("g")).members.length === 0);
  assert.deepEqual(await nextOf(stream), ["3", 0]);
});

test("an exception in a handler is reported, and its message comes again in order", async (t) => {
  /** @type {unknown[]} */
  const seen = [];
  const { stream } = await filled(t, 3, { onError: (error) => seen.push(String(error)) });
  await stream.ensureGroup("g", { mode: "exclusive", backoffMs: [1] });
  const consumer = await stream.consume({ group: "g" });
  await consumer.run(({ text, failed }) => {
    if (text === "2" && failed === 0) throw new Error("bad\0 luck");
    if (seen.push(text) === 4) void consumer.drain();
  }, { concurrency: 4 });
  assert.deepEqual(seen, ["1", "Error: bad\0 luck", "2", "3"]);
  assert.equal((await stream.groupInfo("g")).floor, 3n);
});

test("after a refused nack in strict order, no message is skipped", async (t) => {
  const { stream } = await filled(t, 3);
  const consumer = await stream.consume({ group: "g", mode: "exclusive" });
  const [one] = [await consumer.next(), await consumer.next()];
  await assert.rejects(async () => one?.nack({ reject: true, sync: true }),
    { code: Code.BAD_CONFIG });
  await one?.ack({ sync: true });
  assert.equal((await consumer.next())?.text, "2");
});

test("a rejection without a dead-letter stream ends the loop with an error", async (t) => {
  const { stream } = await filled(t, 1);
  const consumer = await stream.consume({ group: "g" });
  await assert.rejects(async () => {
    for await (const message of consumer) message.nack({ reject: true });
  }, { code: Code.BAD_CONFIG });
  assert.equal((await (await stream.consume({ group: "g" })).next())?.text, "1");
});

test("one signal ends many loops and calls, but running handlers finish", async (t) => {
  const { client, stream } = await filled(t, 2);
  const stop = new AbortController();
  const { signal } = stop;
  const silent = await client.subscribe("silent");
  const consumer = await stream.consume({ group: "g", signal });
  const readers = await Promise.all(Array.from({ length: 40 },
    () => stream.read({ start: "latest", follow: true, signal })));
  const waits = Promise.allSettled([
    ...readers.map((reader) => reader.next()),
    (await client.subscribe("none", { signal })).next(),
    client.request("silent", "?", { signal, timeoutMs: 600000 }),
    consumer.run(async () => {
      await silent.next();
      stop.abort();
      await stream.info();
    }),
  ]);
  for (const result of await waits) {
    assert.deepEqual(result, { status: "rejected", reason: signal.reason });
  }
  await assert.rejects(stream.publish("late", { signal }), { name: "AbortError" });
  await assert.rejects(stream.consume({ signal }), { name: "AbortError" });
  assert.deepEqual(await nextOf(stream), ["2", 0]);
  assert.equal((await stream.info()).records, 2);
});

test("closing ends all loops, also during an outage, and later calls are refused", async (t) => {
  const proxy = await proxyTo(t, node.port);
  const { client, stream } = await filled(t, 0, {}, proxy.address);
  const sources = [stream.consume(), stream.read({ follow: true }), client.subscribe("x")];
  const loops = (await Promise.all(sources)).map((source) => source.next());
  proxy.refuses = true;
  proxy.cut();
  await until(() => proxy.refused > 0);
  await Promise.all([client.close(), client.close()]);
  assert.deepEqual(await Promise.all(loops), [undefined, undefined, undefined]);
  for (const call of [stream.publish("x"), stream.info(), client.send("x", ""), stream.read()]) {
    await assert.rejects(call, { code: Code.CLOSED });
  }
});

test("a lost answer is repeated only if message IDs make that safe", async (t) => {
  const proxy = await proxyTo(t, node.port);
  const { stream } = await filled(t, 0, {}, proxy.address);
  const direct = (await clientFor(t, node.address)).stream(stream.name);
  proxy.dropsAnswers = true;
  const withId = stream.publishBatch([{ payload: "a", id: "a" }]);
  const without = assert.rejects(stream.publish("b"), { code: Code.TIMEOUT, outcomeUnknown: true });
  await until(async () => (await direct.info()).records === 2);
  proxy.cut();
  proxy.dropsAnswers = false;
  await without;
  assert.equal((await withId).offset, 1n);
  assert.equal((await direct.info()).records, 2);
});

test("a loop that computes all the time does not starve the event loop", async (t) => {
  const { stream } = await filled(t, 40);
  const direct = await clientFor(t, node.address);
  let isAnswered = false;
  for await (const message of stream.consume({ group: "g", prefetch: 40 })) {
    if (message.text === "1") void direct.stream(stream.name).info().then(() => isAnswered = true);
    if (isAnswered) return;
    assert.notEqual(message.text, "40");
    block(10 * Number(message.text));
  }
});

test("a blocked event loop does not make answers late", async (t) => {
  const { address } = await scriptedServer(t, () => ({}), ({ corr }, send) => {
    send({ corr, publishOk: { baseOffset: 1n, count: 1 } });
    block(1300);
  });
  const published = (await clientFor(t, address, { timeoutMs: 1000 })).stream("s").publish("x");
  assert.equal(await published, 1n);
});

test("publishAll takes no more records while the node does not answer", async (t) => {
  const proxy = await proxyTo(t, node.port);
  const { stream } = await filled(t, 0, {}, proxy.address);
  const direct = (await clientFor(t, node.address)).stream(stream.name);
  let taken = 0;
  proxy.dropsAnswers = true;
  const failed = assert.rejects(stream.publishAll((function* () {
    while (++taken < 1000) yield new Uint8Array(100000);
  })()), { code: Code.TIMEOUT });
  await until(async () => (await direct.info()).records >= 40);
  const most = taken;
  proxy.dropsAnswers = false;
  proxy.cut();
  await failed;
  assert.ok(most < 45, String(most));
});

test("slow receivers hold bounded memory", async (t) => {
  const { stream } = await filled(t, 0);
  await program(t, node.address, `const stream = client.stream("${stream.name}");
    const sources = await Promise.all(
      [stream.consume(), stream.read({ follow: true }), client.subscribe("flood")]);
    const payload = new Uint8Array(20000);
    await stream.publishAll(Array(3000).fill(payload));
    for (let i = 0; i < 3000; i++) await client.send("flood", payload);
    for (const source of sources) await source.next();
    await stream.info();
    gc(), gc();
    if (process.memoryUsage().arrayBuffers > 45e6) throw new Error("too much memory");`,
  "--expose-gc").succeeds();
});

test("what has ended is freed, also without close", async (t) => {
  const { stream } = await filled(t, 1);
  await program(t, node.address, `const stream = client.stream("${stream.name}");
    const { signal } = new AbortController();
    await client.respond("echo", (request) => request.payload, { signal });
    const used = async (opening, breaks) => {
      const source = await opening;
      for await (const item of source) if (breaks) break;
      return new WeakRef(source);
    };
    const gone = [
      await used(stream.read({ signal })), await used(stream.consume({ signal }), true),
      await used(client.requestMany("echo", "x", { maxReplies: 1, signal })),
    ];
    await stream.info();
    gc();
    if (gone.some((it) => it.deref())) throw new Error(String(gone.map((it) => !it.deref())));
    await client.close();`, "--expose-gc").succeeds();
});

test("publishes beyond bufferBytes are refused, not queued", async (t) => {
  const { stream } = await filled(t, 0, { bufferBytes: 1000 });
  const stored = stream.publish("x".repeat(1000));
  await assert.rejects(stream.publish("y"), { code: Code.AGAIN });
  await stream.ready();
  assert.deepEqual([await stored, await stream.publish("z")], [1n, 2n]);
});

test("a responder goes on after an exception and after a lost connection", async (t) => {
  const proxy = await proxyTo(t, node.port);
  /** @type {unknown[]} */
  const seen = [];
  const server = await clientFor(t, proxy.address, { onError: (error) => seen.push(error) });
  const client = await clientFor(t, node.address);
  await server.respond("double", (request) => String(2 * Number(request.json())),
    { prefetch: 64, onEvent: ({ type }) => seen.push(type) });
  await assert.rejects(client.request("double", "{", { timeoutMs: 60000 }),
    { codeName: "RESPONDER_FAILED" });
  assert.ok(seen[0] instanceof SyntaxError);
  proxy.cut();
  await until(() => seen.includes("up"));
  for (let i = 0; i < 200; i++) {
    assert.equal((await client.request("double", `${i}`, { timeoutMs: 60000 })).json(), 2 * i);
  }
});

test("a client answers its own requests, however many are open", async (t) => {
  const client = await clientFor(t, node.address);
  const subscription = await client.subscribe("self", { prefetch: 20000 });
  const replies = Array.from({ length: 12400 },
    () => client.request("self", "", { timeoutMs: 60000 }).catch((error) => error.code));
  await (await subscription.next())?.reply("yes");
  assert.equal((await replies[0]).text, "yes");
});

test("wrong arguments are refused, and harm nothing else", async (t) => {
  const { client, stream } = await filled(t, 0);
  /** @type {any} */
  const loose = stream;
  const bytes = Uint8Array.of(1, 2, 3, 4);
  const good = stream.publish(new DataView(bytes.buffer, 1, 2), { headers: [["__proto__", "é"]] });
  bytes.fill(0); // it was copied
  const calls = [
    loose.publish({ a: 1 }), loose.publish(), loose.publish("x", { key: 7 }),
    loose.publish("x", { headers: { a: undefined } }), loose.publish("x", { expect: 5 }),
    loose.publish("x", { expect: { nextOffset: -1 } }), loose.publishBatch("text"),
    loose.consume("g"), loose.consume({ mode: "fast" }), loose.consume({ prefetch: 0 }),
    loose.read({ start: new Date(NaN) }), loose.ensureGroup("g", { ackWait: 5 }),
    stream.get(""), stream.get(new Uint8Array()), loose.get(null), stream.read({ key: "" }),
    client.subscribe("x", { group: "" }),
    client.send("x", loose.none), client.request("x", "", { timeoutMs: NaN }),
  ];
  await Promise.all(calls.map((call, i) => assert.rejects(call, { code: Code.USAGE }, `${i}`)));
  assert.equal(await good, 1n);
  const record = await (await stream.read()).next();
  assert.deepEqual([record?.payload, Object.entries(record?.headers ?? {})],
    [Uint8Array.of(2, 3), [["__proto__", "é"]]]);
});

test("a name whose first address is dead works, also with TLS", async (t) => {
  const login = node.adminctl("user", "add", "far", "--role", "write");
  const named = `localhost:${node.port}`;
  for (const server of [named, login.replace(/@[^/]*/, `@${named}`)]) {
    await program(t, node.address, `
      (await import("node:dns")).default.lookup = (name, options, done) => setImmediate(done, null,
        [{ address: "127.0.0.2", family: 4 }, { address: "127.0.0.1", family: 4 }]);
      await connect("${server}", { connectTimeoutMs: 60000 });`).succeeds();
  }
});

test("an aborted reader does not end as if it had read everything", async (t) => {
  const { stream } = await filled(t, 3);
  const stop = new AbortController();
  const reader = await stream.read({ signal: stop.signal });
  await reader.next();
  stop.abort();
  await assert.rejects(reader.next(), { name: "AbortError" });
});

test("a member of a topic's group gets a burst that fits into the server's queue", async (t) => {
  const client = await clientFor(t, node.address);
  const member = await client.subscribe("burst", { group: "g" });
  for (let i = 1; i <= 10000; i++) await client.send("burst", String(i));
  await client.ensureStream("burst"); // the server has taken all messages before it
  let last;
  for (let i = 1; i <= 10000; i++) assert.ok(last = await member.next({ timeoutMs: 60000 }));
  assert.equal(last?.text, "10000");
});

test("misspelt options and wrong handlers are refused before they have an effect", async (t) => {
  const { client, stream } = await filled(t, 1);
  const wrong = /** @param {unknown} value */ (value) => /** @type {never} */ (value);
  const consumer = await stream.consume({ group: "g" });
  for (const call of [
    () => stream.publish("x", wrong("key")),
    () => stream.publish("x", wrong({ expectOffset: 1 })),
    () => stream.publishBatch(["x"], wrong({ id: "a" })),
    () => stream.consume(wrong({ groupId: "g" })),
    () => stream.read(wrong({ from: 1 })),
    () => client.send("t", "x", wrong({ header: {} })),
    () => client.request("t", "x", wrong({ timeout: 1 })),
    () => client.subscribe("t", wrong({ queue: "q" })),
    () => client.subscribe("t", wrong(() => 0)),
    () => client.respond("t", wrong({})),
    () => consumer.run(wrong({})),
    () => consumer.run(() => {}, wrong({ timeout: 60 })),
    () => clientFor(t, node.address, wrong({ timeout: 1 })),
  ]) await assert.rejects(call, { code: Code.USAGE });
  await consumer.close();
  assert.deepEqual(await nextOf(stream), ["1", 0]);
  assert.equal(await stream.publish("x"), 2n);
});

test("a record can be logged, and passed on as the options of a publish", async (t) => {
  const { stream } = await filled(t, 0);
  await stream.publish("pear", { key: "fruit" });
  const record = await stream.get("fruit");
  assert.match(JSON.stringify(record), /"offset":1,.*"key":"fruit".*"text":"pear"/);
  assert.match(inspect(record), /text: 'pear'/);
  assert.equal(await stream.publish("copy", record), 2n);
});

test("a copy has the bytes of key, ID and headers, however a record is passed on", async (t) => {
  const { client, stream } = await filled(t, 0);
  const bytes = Uint8Array.of(0, 255, 200);
  await stream.publish("x", { key: bytes, id: bytes, headers: [["via", "a"], ["via", bytes]] });
  const consumer = await stream.consume({ group: "g", transactional: true });
  const message = await consumer.next();
  assert.ok(message);
  const { keyBytes, idBytes, rawHeaders, headers } = message;
  /** @type {((to: Stream) => Promise<unknown>)[]} */
  const ways = [
    (to) => to.publishAll(stream.read()),
    (to) => to.publish("y", message),
    (to) => to.publish("y", { ...message, expect: { nextOffset: 1n } }),
    (to) => to.publishBatch([{ ...message, payload: "y" }]),
    (to) => to.publish("y", { key: keyBytes, id: idBytes, headers }),
    (to) => consumer.commit(message, [{ ...message, stream: to.name }]),
  ];
  for (const way of ways) {
    const to = (await filled(t, 0)).stream;
    await way(to);
    const copy = await to.get(bytes);
    assert.deepEqual([copy?.idBytes, copy?.rawHeaders], [idBytes, rawHeaders], String(way));
  }
  const subscription = await client.subscribe("copies");
  await client.send("copies", "y", { ...message });
  const sent = await subscription.next();
  assert.deepEqual([sent?.keyBytes, sent?.rawHeaders], [keyBytes, rawHeaders]);
  headers.via = "b";
  await stream.publish("y", { ...message, key: "own", id: undefined, headers });
  const changed = await stream.get("own");
  assert.deepEqual([changed?.id, changed?.headers], [undefined, { via: "b" }]);
});

test("a commit that the library refuses counts as a failure, never as an ack", async (t) => {
  const { client, stream } = await filled(t, 4);
  const dlq = { stream: `${stream.name}.dead`, maxFailed: 1 };
  await stream.ensureGroup("g", { dlq });
  const consumer = await stream.consume({ group: "g", transactional: true });
  /** @type {any[]} */
  const wrong = [[{ stream: "a b", payload: "" }], [{ stream: "a", payload: 7 }], 7, [null]];
  void consumer.run((message) => assert.rejects(consumer.commit(message, wrong.pop())));
  await until(async () => (await client.stream(dlq.stream).info()).records === 4);
});

test("a commit without an answer says that it must not be repeated", async (t) => {
  const proxy = await proxyTo(t, node.port);
  const { stream } = await filled(t, 1, {}, proxy.address);
  const consumer = await stream.consume({ group: "g", transactional: true });
  const message = await consumer.next();
  assert.ok(message);
  proxy.dropsAnswers = true;
  const failed = assert.rejects(consumer.commit(message),
    { code: Code.TIMEOUT, remedy: /never repeat a commit: take the next message/ });
  const direct = (await clientFor(t, node.address)).stream(stream.name);
  await until(async () => (await direct.groupInfo("g")).floor === 1n);
  proxy.cut();
  proxy.dropsAnswers = false;
  await failed;
});

test("joining a group with another mode or filter is never silent", async (t) => {
  const { stream } = await filled(t, 0);
  await stream.ensureGroup("g", { filter: "a" });
  await stream.consume({ group: "g", mode: "shared", filter: "a" });
  await assert.rejects(stream.consume({ group: "g", mode: "keyed" }),
    { codeName: "DIFFERS", message: /mode: is shared, wanted keyed/ });
  await assert.rejects(stream.consume({ group: "g", filter: "b" }),
    { codeName: "DIFFERS", message: /filter: / });
});

test("several pulls may wait at once, each for its own time", async (t) => {
  const { stream } = await filled(t, 0);
  const consumer = await stream.consume({ group: "g", onDemand: true });
  const pulls = Promise.all([2, 1, 2].map((count) => consumer.pull(count, { waitMs: 60000 })));
  assert.deepEqual(await consumer.pull(1, { waitMs: 10 }), []);
  await stream.publishAll(["1", "2", "3", "4", "5"]);
  assert.deepEqual((await pulls).map((batch) => batch.map(({ text }) => text).join("")),
    ["12", "3", "45"]);
});

for (const stop of ["client.close()", "process.kill(process.pid)"]) {
  test(`a responder answers what it has begun after ${stop}`, async (t) => {
    const client = await clientFor(t, node.address);
    const responder = program(t, node.address, `await client.respond("last", async () => {
      ${stop};
      await new Promise((resolve) => setTimeout(resolve, 200));
      return "done";
    });`);
    await until(() => client.request("last", "", { timeoutMs: 60000 }).then(
      ({ text }) => text === "done", (error) => assert.equal(error.code, Code.NO_RESPONDERS)));
    assert.equal((await responder.ended).status, 0);
  });
}

test("a responder that is drained answers all that it has received", async (t) => {
  const [server, client] = [await clientFor(t, node.address), await clientFor(t, node.address)];
  let begun = 0;
  let mayAnswer = false;
  const responder = await server.respond("slow", async ({ text }) => {
    begun++;
    await until(() => mayAnswer);
    return text;
  }, { concurrency: 2 });
  const witness = await server.subscribe("sent");
  const replies = Promise.all([..."123"].map(
    async (text) => (await client.request("slow", text, { timeoutMs: 60000 })).text));
  await until(() => begun === 2);
  await client.send("sent", "");
  await witness.next();
  const stopped = responder.drain().then(() => server.close());
  await until(() => client.request("slow", "", { timeoutMs: 50 })
    .catch((error) => error.code === Code.NO_RESPONDERS));
  mayAnswer = true;
  assert.deepEqual(await replies, [..."123"]);
  await stopped;
});

test("a record may have a time of its own, and be null", async (t) => {
  const { stream } = await filled(t, 0);
  await stream.publish("x", { eventMs: 0 });
  await stream.publishBatch([{ payload: "", isNull: true }, { payload: "", eventMs: 2 ** 42 }]);
  await assert.rejects(stream.publish("x", { isNull: true }), /no payload/);
  const found = [];
  for await (const record of stream.read()) found.push([record.eventMs, record.isNull]);
  assert.deepEqual(found, [[0, false], [undefined, true], [2 ** 42, false]]);
});

test("labels, subjects, and a floor with its note are kept", async (t) => {
  const client = await clientFor(t, node.address);
  const stream = await client.ensureStream("texts", { subjects: "texts.#", labels: "a=b" });
  const { spec } = await stream.info();
  assert.deepEqual([spec.subjects, spec.labels], ["texts.#", "a=b"]);
  await stream.publishBatch(["1", "2"]);
  await stream.setFloor("g", 1, { note: "half" });
  const { floor, note } = await stream.groupInfo("g");
  assert.deepEqual([floor, Buffer.from(note).toString()], [1n, "half"]);
});

test("a consumer on demand gets only what it pulls", async (t) => {
  const { stream } = await filled(t, 5);
  const consumer = await stream.consume({ group: "g", onDemand: true, prefetch: 4 });
  /** @param {number} waitMs */
  const pull = async (waitMs) => (await consumer.pull(3, { waitMs })).map((each) => each.text);
  assert.deepEqual(await pull(60000), ["1", "2", "3"]);
  assert.equal((await stream.groupInfo("g")).inFlight, 3);
  assert.deepEqual(await pull(10), ["4", "5"]);
  await stream.publish("6");
  assert.deepEqual(await nextOf(stream), ["6", 0]);
});

test("topics with any characters, noEcho, wait, and a reply topic", async (t) => {
  const client = await clientFor(t, node.address);
  const asked = await client.subscribe("ann@example:80.ä", { policy: "wait", prefetch: 2 });
  const deaf = await client.subscribe("#", { noEcho: true });
  const answers = await client.subscribe("answers");
  for (const text of "123") await client.send("ann@example:80.ä", text, { replyTopic: "answers" });
  for (const text of "123") await (await asked.next())?.reply(text);
  assert.equal(await deaf.next({ timeoutMs: 0 }).then((it) => it?.isRequest ?? false), false);
  for (const text of "123") assert.equal((await answers.next())?.text, text);
  for (const topic of ["a b", "a.*", "a.>", "a..b", "\ud800", "ä".repeat(128)]) {
    await assert.rejects(client.send(topic, ""), { code: Code.BAD_REQUEST });
  }
});
