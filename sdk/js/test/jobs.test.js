// Who has failed: workers that crash, hang, block the event loop, or leave in order.
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { Writer } from "../dist/codec.js";
import { Code } from "../dist/node.js";
import { encodeRecord } from "../dist/records.js";
import { clientFor, program, scriptedServer, startNode, until } from "./helpers.js";

/** @typedef {import("./helpers.js").Test} Test */
/** @typedef {import("./helpers.js").Frame} Frame */
/** @typedef {import("../dist/node.js").Stream} Stream */
/** @typedef {import("../dist/node.js").Message} Message */
/** @typedef {import("../dist/node.js").Consumer} Consumer */

const node = startNode();
let streams = 0;

/**
 * A stream with these jobs. In its group "g", one failure makes a dead letter.
 * @param {Test} t
 * @param {string[]} jobs
 * @param {import("../dist/node.js").GroupSpec} [spec]
 */
async function queueOf(t, jobs, spec) {
  const client = await clientFor(t, node.address, { onError: assert.ifError });
  const stream = await client.ensureStream(`s${++streams}`);
  const dlq = { stream: `${stream.name}.dead`, maxFailed: 1 };
  await stream.ensureGroup("g", { dlq, ...spec });
  await stream.publishAll(jobs);
  // The floor passes a dead letter a moment before it counts as dying, so wait for `least` of them.
  const dead = async (least = 1) => {
    await until(async () => {
      const { floor, dying, dead } = await stream.groupInfo("g");
      return floor === BigInt(jobs.length) && !dying && (dead ?? 0) >= least;
    });
    const texts = [];
    for await (const { text } of client.stream(dlq.stream).read()) texts.push(text);
    return texts;
  };
  return { client, stream, dead };
}

/** @param {Consumer} consumer */
const take = async (consumer) => /** @type {Message} */ (await consumer.next());

function oneJob() {
  const batch = new Writer();
  encodeRecord({}, batch, "job", undefined);
  return { baseOffset: 1n, count: 1, batch: batch.view() };
}

/**
 * A consumer of a scripted server, with the frames that it has sent.
 * @param {Test} t
 * @param {import("../dist/generated/wire.js").GroupSpec} [spec]
 */
async function scripted(t, spec) {
  /** @type {Frame[]} */
  const frames = [];
  /** @type {(frame: Frame) => void} */
  let send = () => {};
  const { address } = await scriptedServer(t, () => ({}), (frame, answer) => {
    const { corr, channel } = frame;
    send = (body) => answer({ channel, ...body });
    if (frame.consume) send({ corr, consumeOk: { spec } });
    else if (frames.push(frame) && frame.ack?.sync) send({ corr, ackOk: {} });
  });
  const client = await clientFor(t, address);
  const consumer = await client.stream("s").consume({ group: "g", prefetch: 10000 });
  const deliver = (/** @type {number} */ first, count = 1, skip = 0n) => {
    const batch = new Writer();
    for (let i = 0; i < count; i++) encodeRecord({}, batch, "job", undefined);
    const skips = Array.from({ length: count }, () => skip);
    send({ deliver: { baseOffset: BigInt(first), count, skips, batch: batch.view() } });
  };
  const settled = () => frames.flatMap(({ ack }) =>
    [...ack?.ranges ?? [], ...ack?.nacks?.map(({ range }) => range) ?? []]);
  return { consumer, frames, deliver, settled, send };
}

test("a job that kills its worker at once becomes the only dead letter, with TLS", async (t) => {
  const { stream, dead } = await queueOf(t, ["1", "bad", "3"]);
  const login = node.adminctl("user", "add", "worker", "--role", "consume");
  const done = dead();
  for (let crashes = 0; ; crashes++) {
    assert.ok(crashes < 10);
    const worker = program(t, login.replace(/@[^/]*/, `@${node.address}`), `
      for await (const message of client.stream("${stream.name}").consume({ group: "g" })) {
        if (message.text === "bad") process.kill(process.pid, "SIGKILL");
        message.ack();
      }`);
    if (await Promise.race([worker.ended.then(() => false), done])) break;
  }
  assert.deepEqual(await done, ["bad"]);
});

/** @param {Message} message */
function check({ text }) {
  if (text === "bad") throw new Error("bad job");
}

/**
 * Starts a worker again and again, until `done` resolves.
 * @param {Test} t
 * @param {Promise<unknown>} done
 * @param {string} code
 */
async function restartUntil(t, done, code) {
  for (let starts = 0; starts < 12; starts++) {
    const { ended } = program(t, node.address, code);
    if (await Promise.race([ended.then(() => false), done])) return done;
  }
  assert.fail("the worker crashes for ever");
}

for (const [name, work] of Object.entries({
  "a loop": `for await (const message of stream.consume({ group: "g" })) {
      check(message);
      message.ack();
    }`,
  "a program that closes its client": `try {
      const consumer = await stream.consume({ group: "g" });
      for (let message; (message = await consumer.next()); message.ack()) check(message);
    } finally {
      await client.close();
    }`,
  "a program that pulls batches": `
    const consumer = await stream.consume({ group: "g", onDemand: true });
    try {
      for (;;) {
        const batch = await consumer.pull(3, { waitMs: 50 });
        batch.forEach(check);
        for (const message of batch) message.ack();
      }
    } finally {
      await consumer[Symbol.asyncDispose]();
    }`,
})) {
  test(`a job whose exception ends ${name} becomes the only dead letter`, async (t) => {
    const { stream, dead } = await queueOf(t, ["1", "bad", "3"]);
    assert.deepEqual(await restartUntil(t, dead(), `
      const stream = client.stream("${stream.name}");
      ${check}
      ${work}`), ["bad"]);
  });
}

for (const [ending, failed] of Object.entries({
  "break": 0, "await client.close()": 0, "process.exit(0)": 0, "process.exit(1)": 1,
  "throw new Error()": 1, "await client.close(); process.kill(process.pid)": 0,
  'process.kill(process.pid, "SIGINT"); await new Promise(() => setInterval(() => {}, 1000))': 0,
})) {
  test(`a loop that ends with ${ending} counts ${failed} failures`, async (t) => {
    const { stream } = await queueOf(t, ["1"], { onCrash: "count", dlq: undefined });
    await program(t, node.address, `try {
        for await (const _ of client.stream("${stream.name}").consume({ group: "g" })) { ${ending} }
      } finally {
        await client.close();
      }`).ended;
    const { attempt, failed: counted } = await take(await stream.consume({ group: "g" }));
    assert.deepEqual([attempt, counted], [2, failed]);
  });
}

test("a program that goes on after break gets its message back first, uncounted", async (t) => {
  const { stream } = await queueOf(t, ["1", "2"], { onCrash: "count", dlq: undefined });
  for (let attempt = 1; attempt <= 6; attempt++) {
    for await (const message of stream.consume({ group: "g" })) {
      assert.deepEqual([message.text, message.attempt, message.failed], ["1", attempt, 0]);
      await Promise.reject(new Error("not due")).catch(() => new Promise(setImmediate));
      break;
    }
  }
});

for (const [name, around] of Object.entries({ "starts again": "for (;;)", "ends with 0": "" })) {
  for (const fails of ["check(message)", "await pause().then(() => check(message))"]) {
    test(`a job becomes a dead letter if its program catches and ${name}: ${fails}`, async (t) => {
      const dlq = { stream: `s${streams + 1}.dead`, maxFailed: 2 };
      const { stream, dead } = await queueOf(t, ["1", "bad", "3"], { dlq, backoffMs: [1] });
      assert.deepEqual(await restartUntil(t, dead(), `
        ${check}
        const pause = () => new Promise(setImmediate);
        ${around} try {
          for await (const message of client.stream("${stream.name}").consume({ group: "g" })) {
            ${fails};
            message.ack();
          }
        } catch {}`), ["bad"]);
    });
  }
}

for (const [name, failure] of Object.entries({
  uncaughtException: "setImmediate(() => { throw new Error(); })",
  unhandledRejection: "Promise.reject(new Error())",
  catch: "Promise.reject(new Error()).catch(() => end(client))",
})) {
  test(`a worker that closes in ${name} has failed at its job`, async (t) => {
    const { stream, dead } = await queueOf(t, ["1", "bad", "3"]);
    assert.deepEqual(await restartUntil(t, dead(), `
      const consumer = await client.stream("${stream.name}").consume({ group: "g" });
      const end = (what) => what.close().then(() => process.exit(1));
      process.once("${name}", () => end(consumer));
      await consumer.run(({ text }) => text === "bad" && new Promise(() => ${failure}));
    `), ["bad"]);
  });
}

test("a program that listens for SIGTERM decides itself, and the next one ends it", async (t) => {
  const { stream } = await queueOf(t, ["1"], { onCrash: "count", dlq: undefined });
  const worker = program(t, node.address, `
    const stop = () => process.kill(process.pid, "SIGTERM");
    process.once("SIGTERM", () => consumer.drain(1).then(stop));
    const consumer = await client.stream("${stream.name}").consume({ group: "g" });
    setInterval(() => {}, 1000);
    await consumer.run(() => new Promise(stop));`);
  assert.equal((await worker.ended).status, "SIGTERM");
  assert.equal((await take(await stream.consume({ group: "g" }))).failed, 0);
});

// By chance, rule 4 could blame the mail at its fourth crash. So the mail is quick by then.
test("the crash of another queue is no failure", async (t) => {
  const mails = await queueOf(t, ["1"]), images = await queueOf(t, ["bad"]);
  assert.deepEqual(await restartUntil(t, Promise.all([mails.dead(0), images.dead()]), `
    for (const name of ["${mails.stream.name}", "${images.stream.name}"]) {
      (await client.stream(name).consume({ group: "g" })).run(async ({ text, attempt }) => {
        if (text !== "bad" && attempt > 3) return;
        await new Promise((resolve) => setTimeout(resolve, text === "bad" ? 100 : 600));
        if (text === "bad") process.exit(1);
      });
    }`), [[], ["bad"]]);
});

test("a consumer reports a second consumer before that one can get a message", async (t) => {
  /** @type {string[]} */
  const seen = [];
  const { address } = await scriptedServer(t, () => ({}), ({ corr, channel, ...frame }, answer) => {
    if (frame.extend?.amongOthers) seen.push("among others");
    if (frame.consume && seen.push("consume")) answer({ corr, channel, consumeOk: {} });
  });
  await program(t, address, `
    for (const name of ["mails", "images"]) await client.stream(name).consume({ group: "g" });
    process.kill(process.pid, "SIGKILL");`).ended;
  assert.deepEqual(seen, ["consume", "among others", "consume"]);
});

test("a cut connection of a living program is no failure", async (t) => {
  const { stream } = await queueOf(t, ["1"], { dlq: undefined });
  let cut = () => {};
  const [host, port] = node.address.split(":");
  const proxy = net.createServer((near) => {
    const far = net.connect(Number(port), host);
    near.on("error", () => {}).pipe(far).on("error", () => {}).pipe(near);
    cut = () => void far.end();
  }).listen(0, host).unref();
  await once(proxy, "listening");
  const client = await clientFor(t,
    `${host}:${/** @type {net.AddressInfo} */ (proxy.address()).port}`);
  const consumer = await client.stream(stream.name).consume({ group: "g" });
  for (let cuts = 0; cuts < 5; cuts++) {
    assert.equal((await take(consumer)).failed, 0);
    await client.stream(stream.name).info();
    cut();
  }
});

test("a handler may block for many heartbeats within ackWaitMs", async (t) => {
  const { stream } = await queueOf(t, ["1", "2"], { ackWaitMs: 600000 });
  const worker = program(t, node.address, `
    const hasty = await connect(undefined, { heartbeatMs: 400 });
    for await (const message of hasty.stream("${stream.name}").consume({ group: "g" })) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2000);
      await message.ack({ sync: true });
      if (message.text === "2") break;
    }`);
  await worker.succeeds();
});

test("workers that drain never blame the job at work", async (t) => {
  const { stream } = await queueOf(t, ["1"]);
  for (let round = 0; round < 3; round++) {
    const looping = await stream.consume({ group: "g" });
    for await (const { text } of looping) if (text) await looping.drain(1);
    const running = await stream.consume({ group: "g" });
    await running.run(({ text }) => text && running.drain(1));
    const draining = await stream.consume({ group: "g" });
    check(await take(draining));
    await draining.drain(1);
  }
  for await (const { text, failed } of stream.consume({ group: "g" })) {
    return assert.deepEqual([text, failed], ["1", 0]);
  }
});

test("a handler that hangs keeps only its own message, and gets more afterwards", async (t) => {
  const { stream } = await queueOf(t, ["1", "2", "3"], { ackWaitMs: 1000, dlq: undefined });
  const hung = await stream.consume({ group: "g", prefetch: 3 });
  const own = await take(hung);
  const other = await stream.consume({ group: "g" });
  for (let count = 0; count < 2; count++) {
    const message = await take(other);
    assert.equal(message.failed, 0);
    message.ack();
  }
  await other.close();
  own.ack();
  await stream.publish("4");
  for (let message; (message = await take(hung)).text !== "4";) message.ack();
});

for (const mode of /** @type {const} */ (["shared", "exclusive"])) {
  test(`after maxWorkMs a job has failed, and others go on: ${mode}`, async (t) => {
    const { stream, dead } = await queueOf(t, ["bad", "2", "3"], { mode });
    let events = 0;
    const hung = await stream.consume({
      group: "g", maxWorkMs: 50, onEvent: ({ type }) => events += Number(type === "deadline"),
    });
    await take(hung);
    void (await stream.consume({ group: "g" })).run(check);
    assert.deepEqual([await dead(), events], [["bad"], 1]);
  });
}

for (const mode of /** @type {const} */ (["shared", "exclusive"])) {
  test(`after maxWorkMs, only the job of a batch that hangs has failed: ${mode}`, async (t) => {
    const { stream, dead } = await queueOf(t, ["1", "bad", "3"], { mode });
    const consumer = await stream.consume({ group: "g", maxWorkMs: 1000 });
    await Promise.all([take(consumer), take(consumer), take(consumer)]);
    void (async () => {
      for await (const message of consumer) {
        if (message.text === "bad") message.nack({ reject: true });
        else message.ack();
      }
    })();
    assert.deepEqual(await dead(), ["bad"]);
  });
}

test("after maxWorkMs, each handler that hangs has failed at once", async (t) => {
  const { stream, dead } = await queueOf(t, ["1", "2"]);
  const consumer = await stream.consume({ group: "g", maxWorkMs: 50 });
  const done = new AbortController();
  void consumer.run(() => once(done.signal, "abort"), { concurrency: 2 });
  assert.deepEqual(await dead(2), ["1", "2"]);
  done.abort();
});

test("a handler that blocks the event loop too long condemns no other job", async (t) => {
  const { stream, dead } = await queueOf(t, ["bad", "2", "3"],
    { ackWaitMs: 300, dlq: { stream: `s${streams + 1}.dead`, maxFailed: 2 } });
  program(t, node.address, `
    const consumer = await client.stream("${stream.name}").consume({ group: "g" });
    const cell = new Int32Array(new SharedArrayBuffer(4));
    await consumer.run(({ text }) => text === "bad" && Atomics.wait(cell, 0, 0, 1500));`);
  assert.deepEqual((await dead(0)).filter((text) => text !== "bad"), []);
});

test("an old message never settles a newer delivery", async (t) => {
  const { consumer, deliver, settled } = await scripted(t);
  deliver(1, 3);
  const [nacked, acked, confirmed] = [await take(consumer), await take(consumer),
    await take(consumer)];
  confirmed.ack();
  deliver(1, 3); // as a new leader does
  await take(consumer);
  nacked.nack();
  acked.ack();
  await assert.rejects(confirmed.ack({ sync: true }), { code: Code.NOT_DELIVERED });
  await consumer.close();
  assert.deepEqual(settled().filter((range) => range?.first === 1n), []);
});

test("no frame has more ranges than the server takes", async (t) => {
  const { consumer, frames, deliver } = await scripted(t,
    { mode: "exclusive", ackWaitMs: 2000 });
  deliver(1, 5000, 1n);
  const first = await take(consumer);
  for (let i = 1; i < 5000; i++) await take(consumer);
  await until(() => frames.some(({ extend }) => extend));
  first.nack();
  await consumer.close();
  const counts = frames.map(({ ack, extend }) => (ack?.nacks ?? extend?.ranges ?? []).length);
  assert.ok(frames.some(({ ack }) => ack) && Math.max(...counts) <= 4096);
});

for (const how of ["drain, loss", "loss, drain", "loss, abort"]) {
  test(`a consumer that leaves returns to its job first: ${how}`, async (t) => {
    /** @type {Frame[]} */
    const frames = [];
    let letReturn = () => {};
    const server = await scriptedServer(t, () => ({}), (frame, send) => {
      const { corr, channel, consume } = frame;
      frames.push(frame);
      if (!consume) return;
      letReturn = () => send({ corr, channel, consumeOk: { token: 7n, kept: !!consume.comeback } });
      if (consume.comeback) return;
      letReturn();
      send({ channel, deliver: oneJob() });
    });
    const client = await clientFor(t, server.address), stop = new AbortController();
    const consumer = await client.stream("s").consume({ group: "g", signal: stop.signal });
    const job = await take(consumer);
    if (how === "drain, loss") void consumer.drain();
    server.cut();
    await until(() => frames.some(({ consume }) => consume?.comeback));
    if (how === "loss, abort") stop.abort();
    const drained = consumer.drain();
    job.ack();
    letReturn();
    await drained;
    assert.deepEqual(frames.flatMap(({ ack }) => ack?.ranges ?? []), [{ first: 1n, last: 1n }]);
  });
}

test("a free place beside a suspect asks for more, but collects no batch", async (t) => {
  /** @type {unknown[]} */
  const told = [];
  const { address } = await scriptedServer(t, () => ({}), (frame, send) => {
    const { corr, channel } = frame;
    if (frame.extend?.inHandler) told.push(frame.extend.busy ? "busy" : "asks");
    if (frame.ack) told.push("done");
    if (!frame.consume) return;
    send({ corr, channel, consumeOk: {} });
    send({ channel, deliver: { ...oneJob(), announce: true, isolateMs: 20000 } });
  });
  const consumer = await (await clientFor(t, address)).stream("s").consume({ group: "g" });
  void consumer.run(() => until(() => told.length === 3), { concurrency: 2 });
  await until(() => told.length === 4);
  assert.deepEqual(told, ["asks", "busy", "asks", "done"]);
});

for (const options of [{}, { onDemand: true }, { transactional: true }]) {
  const [kind = "plain"] = Object.keys(options);
  test(`a timeout frees the place, and the late job has no say: ${kind}`, async (t) => {
    const { stream } = await queueOf(t, ["1"], { dlq: undefined, backoffMs: [1] });
    /** @type {unknown[]} */
    const seen = [];
    const client = await clientFor(t, node.address, { onError: (it) => seen.push(String(it)) });
    const consumer = await client.stream(stream.name).consume({ group: "g", ...options });
    /** @type {Message} */
    let late;
    await consumer.run((message) => {
      seen.push(message.failed);
      if (message.failed === 2) return void consumer.drain();
      late?.ack();
      if (late) consumer.commit(late).catch(() => {});
      late = message;
      return message.failed ? pause(1e6, 0, { signal: message.signal }) : new Promise(() => {});
    }, { timeoutMs: 20 });
    const tooLong = "TimeoutError: the handler took too long: offset 1";
    assert.deepEqual(seen, [0, tooLong, 1, tooLong, 2]);
    assert.equal((await stream.groupInfo("g")).floor, 1n);
  });
}

test("whatever a handler throws keeps its text", async (t) => {
  const { consumer, frames, deliver, settled } = await scripted(t);
  t.mock.method(console, "error", () => {});
  const thrown = ["text", 7, { message: "inner" }, { code: 1 }, new RangeError(), null];
  deliver(1, thrown.length);
  void consumer.run(() => Promise.reject(thrown.shift()));
  await until(() => settled().length === 6);
  assert.deepEqual(frames.flatMap(({ ack }) => ack?.nacks ?? []).map(({ reason }) => reason),
    ["text", "7", "inner", '{"code":1}', "RangeError", "null"]);
});

for (const [name, code, status] of [
  ["run returns", "await work(); await client.close();", 0],
  ["a loop around run ends", "for (;;) await work();", "SIGTERM"],
  ["a program with other work ends", "setInterval(() => {}, 1000); await work();", "SIGTERM"],
]) {
  test(`SIGTERM lets the jobs finish, and then ${name}`, async (t) => {
    const { stream } = await queueOf(t, ["1", "2"]);
    const worker = program(t, node.address, `const stream = client.stream("${stream.name}");
      const work = async () => (await stream.consume({ group: "g" })).run(async () => {
        process.kill(process.pid, "SIGTERM");
        setImmediate(() => process.kill(process.pid, "SIGTERM")); // as npm does
        do await stream.info(); while (process.listenerCount("SIGTERM") > 0);
      });
      ${code}`);
    assert.deepEqual(await worker.ended, { status, errors: "" });
    const { text, attempt } = await take(await stream.consume({ group: "g" }));
    assert.deepEqual([text, attempt], ["2", 1]);
  });
}

test("after a job that blocks, SIGTERM comes before the next job", async (t) => {
  const { stream } = await queueOf(t, ["1", "2", "3"]);
  await program(t, node.address, `
    const consumer = await client.stream("${stream.name}").consume({ group: "g", prefetch: 3 });
    await consumer.run(() => {
      process.kill(process.pid, "SIGTERM");
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    });`).succeeds();
  assert.equal((await stream.groupInfo("g")).floor, 1n);
});

for (const [name, spec, kill] of /** @type {const} */ ([
  ["a second SIGTERM", {}, "setInterval"],
  ["the group's limit", { drainTimeoutMs: 50 }, "setTimeout"],
])) {
  test(`${name} ends the drain of a job that hangs`, async (t) => {
    const { stream } = await queueOf(t, ["1"], spec);
    const worker = program(t, node.address, `setInterval(() => {}, 1000);
      const consumer = await client.stream("${stream.name}").consume({ group: "g" });
      await consumer.run(() => new Promise(() => ${kill}(() => process.kill(process.pid), 20)));
      process.exit(0);`);
    assert.equal((await worker.ended).status, kill === "setInterval" ? "SIGTERM" : 0);
  });
}

/** @type {Record<string, (from: Consumer, job: () => Promise<void>) => Promise<void>>} */
const SHAPES = {
  "a handler": (from, job) => from.run(async () => job()),
  "a loop": async (from, job) => {
    for await (const message of from) await job().then(() => message.ack());
  },
  "a program that calls next": async (from, job) => {
    for (let message; (message = await take(from)); message.ack()) await job();
  },
};
for (const [name, work] of Object.entries(SHAPES)) {
  test(`a drain waits for ${name}, unless that waits for the drain`, async (t) => {
    const { stream } = await queueOf(t, ["1"]);
    const now = performance.now.bind(performance);
    let hours = 0, hasBegun = false;
    const time = setInterval(() => hours++, 100);
    performance.now = () => now() + hours * 3600000;
    t.after(() => (clearInterval(time), Reflect.deleteProperty(performance, "now")));
    const waiting = await stream.consume({ group: "g" });
    await work(waiting, () => stream.info().then(() => waiting.drain()));
    const working = await stream.consume({ group: "g" });
    const done = work(working, async () => {
      const end = hours + 4;
      hasBegun = true;
      await until(() => hours >= end);
    });
    await until(() => hasBegun);
    await Promise.all([working.drain(), done]);
    assert.equal((await stream.groupInfo("g")).floor, 1n);
  });
}

test("a job that awaits a drain waits for other jobs, and not for the limit", async (t) => {
  const { stream } = await queueOf(t, ["drains", "works"]);
  const consumer = await stream.consume({ group: "g" });
  let hasBegun = false, isDone = false;
  await consumer.run(async ({ offset }) => {
    if (offset === 1n) {
      await until(() => hasBegun);
      await consumer.drain(3600000);
      assert.ok(isDone);
    } else {
      hasBegun = true;
      for (let i = 0; i < 200; i++) await stream.info();
      isDone = true;
    }
  }, { concurrency: 2 });
  assert.equal((await stream.groupInfo("g")).lag, 1);
});

for (const groupEvent of /** @type {const} */ ([
  { type: "paused" }, { type: "breaker" }, { type: "gap", isWithdrawn: true },
])) {
  test(`what is not begun goes back: ${groupEvent.type}`, async (t) => {
    const { consumer, deliver, settled, send } = await scripted(t);
    deliver(1, 3);
    await take(consumer);
    send({ groupEvent });
    await until(() => settled().length > 0);
    assert.deepEqual(settled(), [{ first: 2n, last: 3n }]);
    assert.equal(await consumer.next({ timeoutMs: 0 }), undefined);
  });
}

test("a long job gives back what is ahead, and that comes again in order", async (t) => {
  const jobs = Array.from({ length: 200 }, (_, i) => String(i));
  const { stream } = await queueOf(t, jobs);
  const consumer = await stream.consume({ group: "g" });
  for (const job of jobs) {
    const message = await take(consumer);
    assert.deepEqual([message.text, message.attempt], [job, 1]);
    if (job === "50") await until(async () => (await stream.groupInfo("g")).inFlight === 1);
    message.ack();
  }
});

test("mode and filter must fit only when a consumer opens", async (t) => {
  /** @type {unknown[]} */
  const strict = [];
  const server = await scriptedServer(t, () => ({}), ({ corr, channel, consume }, send) => {
    if (consume && strict.push(Boolean(consume.strict))) send({ corr, channel, consumeOk: {} });
  });
  const client = await clientFor(t, server.address);
  await client.stream("s").consume({ group: "g", mode: "shared", strict: true });
  server.cut();
  await until(() => strict.length === 2);
  assert.deepEqual(strict, [true, false]);
});

test("a worker finds the partitions of a Kafka topic", async (t) => {
  const client = await clientFor(t, node.address);
  const second = await client.ensureStream("wide._p1");
  const topic = await client.ensureStream("wide", { partitions: 2 });
  assert.deepEqual(await topic.partitions(), ["wide._p0", "wide._p1"]);
  assert.deepEqual(await second.partitions(), ["wide._p1"]);
});
