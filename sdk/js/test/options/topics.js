// The options of a connection, and of topics and requests.
import assert from "node:assert/strict";
import { once } from "node:events";
import { Subscription } from "../../dist/subscription.js";
import { all, clientFor, listen, proxyTo, take, until } from "../helpers.js";
import { LONG, fails, signal } from "./scene.js";

/** @typedef {import("./scene.js").Checks} Checks */
/** @typedef {import("./scene.js").Scene} Scene */
/** @typedef {import("../../dist/node.js").TopicMessage} TopicMessage */

/** @type {(scene: Scene, options?: object) => Promise<import("../../dist/node.js").Client>} */
const another = ({ t, node }, options) => clientFor(t, node.address, options);

/** @type {Checks} */
const CONNECT = {
  signal,
  token: fails({ token: "wrong" }, "AUTH_FAILED"),
  async name(run, { name, stream }) {
    await (await run({ name: "shop" })).stream(name).consume({ group: "g" });
    assert.equal((await stream.groupInfo("g")).members[0].consumer, "shop");
  },
  async namespace(run, { name }) {
    await assert.rejects(async () => (await run({ namespace: "other" })).stream(name).info(),
      { codeName: "NOT_FOUND" });
  },
  async connectTimeoutMs(_, { t }) {
    const silent = await listen(t, () => {});
    await assert.rejects(clientFor(t, silent.address, { connectTimeoutMs: 1 }), /no answer/);
  },
  async timeoutMs(_, { t, node, name }) {
    const proxy = await proxyTo(t, node.port);
    const client = await clientFor(t, proxy.address, { timeoutMs: 100 });
    proxy.dropsAnswers = true;
    await assert.rejects(client.stream(name).info(), { codeName: "TIMEOUT" });
  },
  async heartbeatMs(_, { t, node }) {
    const proxy = await proxyTo(t, node.port);
    await clientFor(t, proxy.address, { heartbeatMs: 200 });
    assert.equal(proxy.requests()[0].hello?.heartbeatMs, 200);
    await until(() => proxy.requests().some(({ ping }) => ping));
  },
  async onState(_, { t, node }) {
    const proxy = await proxyTo(t, node.port);
    /** @type {boolean[]} */
    const states = [];
    await clientFor(t, proxy.address, { onState: ({ up }) => states.push(up) });
    proxy.cut();
    await until(() => String(states) === "false,true");
  },
  async onError(run, { name }) {
    /** @type {unknown[]} */
    const errors = [];
    const client = await run({ onError: (/** @type {unknown} */ error) => errors.push(error) });
    await client.respond(name, () => Promise.reject("thrown"));
    await assert.rejects(client.request(name, "", LONG));
    assert.deepEqual(errors, ["thrown"]);
  },
  async bufferBytes(run, { name }) {
    const stream = (await run({ bufferBytes: 1 })).stream(name);
    void stream.publish("x");
    await assert.rejects(stream.publish("y"), { codeName: "AGAIN" });
  },
};

/**
 * A subscriber gets this value from the call.
 * @type {(options: any, shown: (it: TopicMessage) => unknown, value: unknown) => Checks[string]}
 */
const arrives = (options, shown, value) => async (run, { client, name }) => {
  const { exchange } = options;
  if (exchange) await client.ensureExchange(exchange);
  /** @type {unknown[]} */
  const seen = [];
  await client.respond(name, (message) => (seen.push(shown(message)), ""), { exchange });
  await run(options);
  await until(() => seen.length > 0);
  assert.deepEqual(seen, [value]);
};

/** @type {Checks} */
const SEND = {
  exchange: arrives({ exchange: "other" }, () => true, true),
  key: arrives({ key: "k" }, (it) => it.key, "k"),
  headers: arrives({ headers: { a: "b" } }, (it) => it.headers, { a: "b" }),
  rawHeaders: arrives({ rawHeaders: [["a", Uint8Array.of(98)]] }, (it) => it.headers, { a: "b" }),
};

/** @type {Checks} */
const REQUEST = {
  ...SEND, signal,
  timeoutMs: arrives({ timeoutMs: 500_000 }, (it) => Math.round(it.timeLeftMs / 100_000), 5),
};

/**
 * Subscribes with the options and room for one message, and sends the numbers up to 20 before it
 * takes any. The server then has to drop some. Returns the first `count` messages that arrive.
 * @type {(options: object, count: number) => (run: import("./scene.js").Run, scene: Scene)
 *   => Promise<string[]>}
 */
const flooded = (options, count) => async (run, { client, name }) => {
  const source = await run({ prefetch: 1, ...options });
  for (let i = 1; i <= 20; i++) await client.send(name, String(i).padEnd(1000));
  await client.flush();
  return (await take(source, count)).map((/** @type {any} */ { text }) => text.trim());
};

/** @type {(run: import("./scene.js").Run, options: object) => Promise<any[]>} */
const pair = async (run, options) =>
  [await run({ group: "g", ...options }), await run({ group: "g", ...options })];

/**
 * Sends 20 messages with one key. Returns how many each of the subscriptions has got.
 * @type {(scene: Scene, sources: any[]) => Promise<number[]>}
 */
async function shares({ client, name }, sources) {
  for (let i = 0; i < 20; i++) await client.send(name, "", { key: "k" });
  const counts = sources.map(() => 0);
  await until(async () => {
    for (const [index, source] of sources.entries()) {
      while (await source.next({ timeoutMs: 0 })) counts[index]++;
    }
    return counts[0] + counts[1] >= 20;
  });
  return counts;
}

/** @type {Checks} */
const SUBSCRIBE = {
  signal,
  async exchange(run, { client, name }) {
    await client.ensureExchange("other");
    const source = await run({ exchange: "other" });
    await client.send(name, "default");
    await client.send(name, "other", { exchange: "other" });
    assert.equal((await source.next()).text, "other");
  },
  async group(run, scene) {
    const [first, second] = await shares(scene, await pair(run, {}));
    assert.ok(first + second === 20 && first > 0 && second > 0);
  },
  async stickyByKey(run, scene) {
    assert.ok((await shares(scene, await pair(run, { stickyByKey: true }))).includes(20));
  },
  async noEcho(run, scene) {
    const source = await run({ noEcho: true });
    await scene.client.send(scene.name, "own");
    await scene.client.flush();
    await (await another(scene)).send(scene.name, "other");
    assert.equal((await source.next()).text, "other");
  },
  // A single node has no member that is farther away, so the server must only be told.
  async preferNear(run, scene) {
    assert.equal((await requestOf(run, scene, { group: "g", preferNear: true })).preferNear, true);
  },
  async name(run, scene) {
    assert.equal((await requestOf(run, scene, { name: "n" })).consumer, "n");
  },
  async policy(run, scene) {
    const texts = await flooded({ maxMessages: 2, policy: "drop_new" }, 3)(run, scene);
    assert.deepEqual(texts, ["1", "2", "3"]);
  },
  async maxMessages(run, scene) {
    assert.deepEqual(await flooded({ maxMessages: 2 }, 3)(run, scene), ["1", "19", "20"]);
  },
  async maxBytes(run, scene) {
    assert.notEqual((await flooded({ maxBytes: 5000 }, 2)(run, scene))[1], "2");
  },
  async prefetch(run, scene) {
    const texts = await flooded({ prefetch: 2, maxMessages: 1 }, 3)(run, scene);
    assert.deepEqual(texts, ["1", "2", "20"]);
  },
  async onEvent(run, scene) {
    /** @type {string[]} */
    const events = [];
    const onEvent = (/** @type {any} */ { type }) => events.push(type);
    await flooded({ maxMessages: 1, onEvent }, 2)(run, scene);
    await until(() => events.includes("dropped"));
  },
};

/**
 * The EsSubscribe that the node has accepted.
 * @type {(run: import("./scene.js").Run, scene: Scene, options: object) => Promise<any>}
 */
async function requestOf(run, scene, options) {
  const proxy = await proxyTo(scene.t, scene.node.port);
  await run(options, { ...scene, client: await clientFor(scene.t, proxy.address) });
  return proxy.requests().find(({ esSubscribe }) => esSubscribe)?.esSubscribe;
}

/**
 * Starts a responder whose handlers end only with their signals, and sends it 100 messages.
 * @type {(start: (scene: Scene, handler: any, options: object) => Promise<unknown>) => Checks}
 */
function running(start) {
  /** @type {(options: object, areAborted: boolean) => Checks[string]} */
  const check = (options, areAborted) => async (_, scene) => {
    /** @type {TopicMessage[]} */
    const begun = [];
    await start(scene, (/** @type {TopicMessage} */ it) =>
      once(begun[begun.push(it) - 1].signal, "abort").then(() => {}), options);
    for (let i = 0; i < 100; i++) await scene.client.send(scene.name, "");
    await until(() => begun.length === 100);
    assert.equal(begun[0].signal.aborted, areAborted);
  };
  return {
    concurrency: check({ concurrency: 100 }, false), timeoutMs: check({ timeoutMs: 1 }, true),
  };
}

/**
 * Calls `respond`, but leaves the messages in its subscription, for the checks of `subscribe`.
 * @type {import("./scene.js").Call}
 */
async function respond({ t, client, name }, options) {
  t.mock.method(Subscription.prototype, "run", async () => {}, { times: 1 });
  return client.respond(name, () => {}, options);
}

/** @type {import("./scene.js").Rows} */
export const topicRows = {
  "connect": [another, CONNECT],
  "Client.flush": [({ client }, it) => client.flush(it), { signal }],
  "Client.send": [({ client, name }, it) => client.send(name, "", it), {
    ...SEND,
    async replyTopic(run, { client, name }) {
      const inbox = await client.subscribe(`${name}.inbox`);
      await client.respond(name, () => "answer");
      await run({ replyTopic: `${name}.inbox` });
      assert.equal((await inbox.next())?.text, "answer");
    },
  }],
  "Client.request": [({ client, name }, it) => client.request(name, "", { ...LONG, ...it }),
    REQUEST],
  "Client.requestMany": [
    ({ client, name }, it) => all(client.requestMany(name, "", { ...LONG, maxReplies: 1, ...it })),
    {
      ...REQUEST,
      async maxReplies(run, { client, name }) {
        for (let i = 0; i < 3; i++) await client.respond(name, () => "");
        assert.equal((await run({ maxReplies: 2 })).length, 2);
      },
    }],
  "TopicMessage.reply": [async ({ client, name }, it) => {
    await client.respond(name, (request) => request.reply("", it));
    return client.request(name, "", LONG);
  }, { headers: async (run) => assert.equal((await run({ headers: { a: "b" } })).headers.a, "b") }],
  "Client.subscribe": [({ client, name }, it) => client.subscribe(name, it), SUBSCRIBE],
  "Client.respond": [respond, {
    ...SUBSCRIBE, ...running(({ client, name }, handler, it) => client.respond(name, handler, it)),
  }],
  "Subscription.run": [async () => {}, running(async ({ client, name }, handler, it) => {
    void (await client.subscribe(name)).run(handler, it);
  })],
};
