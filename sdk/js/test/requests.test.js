// Requests: their deadlines, overload, failing handlers, and the choice of a node.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { orderOf, parseLogin } from "../dist/login.js";
import { ServerClock } from "../dist/server_clock.js";
import {
  block, clientFor, listen, program, proxyTo, scriptedServer, startNode, take, until,
} from "./helpers.js";

/** @typedef {import("./helpers.js").Frame} Frame */

const node = startNode();
const LONG = { timeoutMs: 60000 };

test("a request shows its time left, and its signal aborts at the deadline", async (t) => {
  const client = await clientFor(t, node.address);
  const subscription = await client.subscribe("left");
  await client.send("left", "");
  const reply = client.request("left", "", LONG);
  const [plain, request] = await take(subscription, 2);
  assert.deepEqual([plain.timeLeftMs, plain.signal.aborted], [Infinity, false]);
  assert.ok(request.timeLeftMs > 0 && request.timeLeftMs < Infinity && !request.signal.aborted);
  await request.reply("");
  await reply;

  const late = assert.rejects(client.request("left", "", { timeoutMs: 1500 }));
  const [short] = await take(subscription, 1);
  await Promise.all([late, until(() => short.signal.aborted)]);
  assert.deepEqual([short.timeLeftMs, short.signal.reason.name], [0, "TimeoutError"]);
});

for (const [stall, code] of [
  ["a blocked event loop", "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5000)"],
  ["a stopped process", 'process.kill(process.pid, "SIGSTOP")'],
]) {
  test(`no handler begins for the requests that have expired during ${stall}`, async (t) => {
    const client = await clientFor(t, node.address);
    const responder = program(t, node.address, `await client.respond("stall", ({ text }) => {
      console.log(text);
      if (text === "stall") ${code};
      return text;
    });
    console.log("ready");`);
    await responder.line();
    const first = client.request("stall", "stall", LONG);
    assert.equal(await responder.line(), "stall");
    await Promise.all(Array.from({ length: 20 },
      () => assert.rejects(client.request("stall", "expired", { timeoutMs: 100 }))));
    await new Promise((resolve) => setTimeout(resolve, 500)); // the clocks' offset is not exact
    const fresh = client.request("stall", "fresh", LONG);
    responder.child.kill("SIGCONT");
    assert.equal(await responder.line(), "fresh");
    await Promise.all([first, fresh]);
  });
}

/**
 * A client whose server delivers requests with the given times left, of a timeout of 100 s.
 * @param {import("./helpers.js").Test} t
 * @param {{clockMs?: number}} [hello]
 */
async function scriptedRequests(t, hello = { clockMs: 1_000_000 }) {
  /** @type {(frame: Frame) => void} */
  let toClient;
  const server = await scriptedServer(t, () => hello, ({ corr, channel, esSubscribe }, send) => {
    if (!esSubscribe) return;
    toClient = send;
    send({ corr, channel, esSubscribeOk: {} });
  });
  const client = await clientFor(t, server.address);
  /** @type {(channel: number, ...leftMs: number[]) => void} */
  const deliver = (channel, ...leftMs) => toClient({ channel, esDeliver: {
    messages: leftMs.map((ms) => ({
      topic: String(ms), replyTo: Uint8Array.of(1), timeoutMs: 100_000, dueMs: 1_000_000 + ms,
    })),
  } });
  return { client, deliver };
}

test("a request that would be answered too late gives way, but only to another", async (t) => {
  const { client, deliver } = await scriptedRequests(t);
  const subscription = await client.subscribe("#");
  deliver(1, -1, 30_000, 30_001, 90_000, 30_002);
  const [first] = await take(subscription, 1);
  const now = performance.now.bind(performance);
  t.mock.method(performance, "now", () => now() + 10_000); // the handler takes 10 s
  await first.reply("");
  const topics = [first, ...await take(subscription, 2)].map(({ topic }) => topic);
  assert.deepEqual(topics, ["30000", "90000", "30002"]);
});

test("without the server's clock, a request has no deadline", async (t) => {
  const { client, deliver } = await scriptedRequests(t, {});
  const subscription = await client.subscribe("#");
  deliver(1, -5000);
  assert.equal((await subscription.next())?.timeLeftMs, Infinity);
});

test("no handler begins late because another subscription's handler has blocked", async (t) => {
  const { client, deliver } = await scriptedRequests(t);
  /** @type {number[]} */
  const left = [];
  for (let i = 0; i < 2; i++) {
    await client.respond("#", ({ topic, timeLeftMs }) => {
      left.push(topic === "90000" ? Infinity : timeLeftMs);
      if (topic === "1000") block(1100);
    });
  }
  for (const channel of [1, 2]) deliver(channel, 1000);
  deliver(2, 90_000);
  await until(() => left.includes(Infinity));
  assert.ok(left.length <= 2 && !left.includes(0), String(left));
});

test("each Pong corrects the offset of the server's clock; a check pings once a second", (t) => {
  let now = 500, pings = 0;
  t.mock.method(performance, "now", () => now);
  const clock = new ServerClock(() => pings++);
  clock.observe(100);
  assert.equal(clock.leftMs(1100), 1000);
  clock.observe(100, 400); // it agrees
  assert.equal(clock.leftMs(1100), 1000);
  clock.observe(300, 490); // the greeting was read late
  assert.equal(clock.leftMs(1100), 800);
  clock.observe(50, 490); // the own clock has run ahead
  assert.equal(clock.leftMs(1100), 1040);
  for (now of [500, 1499, 1500]) clock.check();
  assert.equal(pings, 2);
});

test("a handler's timeout fails its request, aborts its signal and frees its place", async (t) => {
  /** @type {any[]} */
  const errors = [];
  const client = await clientFor(t, node.address, { onError: (error) => errors.push(error) });
  await client.respond("hang", async ({ text, signal }) => {
    if (text === "forever") await new Promise(() => {});
    if (text === "signal") await once(signal, "abort");
    return text;
  }, { concurrency: 1, timeoutMs: 200 });
  for (const text of ["forever", "signal"]) {
    await assert.rejects(client.request("hang", text, LONG),
      { codeName: "RESPONDER_FAILED", cause: "the handler took too long" });
  }
  assert.equal((await client.request("hang", "quick", LONG)).text, "quick");
  assert.deepEqual(errors.map(({ name }) => name), ["TimeoutError", "TimeoutError"]);
});

test("a reply does not wait until all handlers that block the event loop have ended", async (t) => {
  const client = await clientFor(t, node.address);
  const responder = program(t, node.address, `const requests = await client.subscribe("busy");
    console.log("ready");
    const [first, second] = [await requests.next(), await requests.next()];
    for (const [request, ms] of [[first, 20], [second, Infinity]]) {
      void request.reply("done");
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    }`);
  await responder.line();
  const replies = await Promise.all([1, 2].map(() => client.request("busy", "", LONG)));
  assert.deepEqual(replies.map(({ text }) => text), ["done", "done"]);
});

test("a deleted exchange takes no more requests", async (t) => {
  const client = await clientFor(t, node.address);
  const ask = () => client.request("any", "", { exchange: "short", ...LONG });
  await client.ensureExchange("short");
  await assert.rejects(ask(), { codeName: "NO_RESPONDERS" });
  await client.deleteExchange("short");
  await assert.rejects(ask(), { codeName: "NOT_FOUND" });
});

test("clients spread over the given hosts, unless they ask for the listed order", async (t) => {
  const hosts = [(await proxyTo(t, node.port)).address, node.address];
  /** @param {string} server */
  async function chosen(server) {
    const clients = await Promise.all(Array.from({ length: 40 }, () => clientFor(t, server)));
    return new Set(clients.map(({ address }) => address));
  }
  assert.deepEqual(await chosen(`${hosts}`), new Set(hosts));
  assert.deepEqual(await chosen(`${hosts}?order=listed`), new Set([hosts[0]]));
  assert.deepEqual(await chosen(`railgun://${hosts}/?order=listed`), new Set([hosts[0]]));
  const refusing = await listen(t, (socket) => socket.destroy());
  assert.deepEqual(await chosen(`${refusing.address},${node.address}`), new Set([node.address]));
  assert.deepEqual(orderOf(parseLogin("railgun://b,a/?order=listed&namespace=n")),
    [{ host: "b", port: 7470 }, { host: "a", port: 7470 }]);
  for (const text of ["a,b?order=other", "railgun://a,b/?order=other", "?order=listed"]) {
    assert.throws(() => parseLogin(text), { codeName: "USAGE" });
  }
});

test("a handler's result that is no payload is a failure", async (t) => {
  const client = await clientFor(t, node.address, { onError() {} });
  await client.respond("odd", ({ text }) => JSON.parse(text));
  for (const text of ["{}", "7", "null"]) {
    await assert.rejects(client.request("odd", text, LONG), { codeName: "RESPONDER_FAILED" });
  }
});
