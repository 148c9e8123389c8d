// The options of consumers, and of the calls that steer a group.
import assert from "node:assert/strict";
import { once } from "node:events";
import { offsetsOf, take, until } from "../helpers.js";
import { allPartitions, allowDataLoss, fails, gives, signal, streamId } from "./scene.js";

/** @typedef {import("./scene.js").Checks} Checks */
/** @typedef {import("./scene.js").Scene} Scene */

/**
 * The group "new" shows this value after the call.
 * @type {(options: object, shown: (info: any) => unknown, value: unknown) => Checks[string]}
 */
const groupHas = (options, shown, value) => async (run, { stream }) => {
  await run(options);
  assert.deepEqual(shown(await stream.groupInfo(Reflect.get(options, "group") ?? "new")), value);
};

/** @param {any} info */
const granted = ({ members: [member] }) => member.creditMessages + member.delivered;

/** @type {Checks} */
const CONSUME = {
  group: groupHas({ group: "other" }, (it) => it.members.length, 1),
  mode: groupHas({ mode: "keyed" }, (it) => it.spec.mode, "keyed"),
  filter: groupHas({ filter: "b" }, (it) => it.spec.filter, "b"),
  start: groupHas({ start: 3 }, (it) => it.floor, 2n),
  name: groupHas({ name: "n" }, (it) => it.members[0].consumer, "n"),
  priority: groupHas({ mode: "exclusive", priority: 7 }, (it) => it.members[0].priority, 7),
  ephemeral: groupHas({ ephemeral: true }, (it) => it.ephemeral, true),
  prefetch: groupHas({ prefetch: 3 }, granted, 3),
  prefetchBytes: groupHas({ prefetch: 3, prefetchBytes: 70000, start: "latest" },
    (it) => it.members[0].creditBytes, 70000),
  onDemand: groupHas({ onDemand: true }, granted, 0),
  strict: fails({ group: "g", mode: "keyed", strict: true }, "DIFFERS"),
  streamId, signal,
  async onGap(run, { stream }) {
    await stream.purge({ keep: 1 });
    await assert.rejects(run({ start: 1, group: "other" }), { codeName: "OUT_OF_RANGE" });
    assert.deepEqual(offsetsOf(await take(await run({ start: 1, onGap: "first" }), 1)), [4]);
  },
  async transactional(run) {
    const consumer = await run({ transactional: true });
    await consumer.commit(await take(consumer, 1));
  },
  async maxWorkMs(run) {
    const message = await (await run({ maxWorkMs: 1 })).next();
    await until(() => message.signal.aborted);
  },
  async onEvent(run) {
    /** @type {string[]} */
    const events = [];
    await run({ onEvent: (/** @type {any} */ { type }) => events.push(type) });
    await until(() => events.includes("up"));
  },
};

/** @type {(scene: Scene, count: number) => Promise<import("../../dist/node.js").Message[]>} */
async function held({ stream, name }, count) {
  await stream.ensureGroup("g", { version: 2, dlq: { stream: `${name}.dead` }, backoffMs: [1e6] });
  return take(await stream.consume({ group: "g", prefetch: 10 }), count);
}

/** @param {Scene} scene */
async function withDeadLetters(scene) {
  for (const message of await held(scene, 4)) message.nack({ reject: true });
  await until(async () => (await scene.stream.groupInfo("g")).dead === 4);
  return scene.stream;
}

/** @type {import("./scene.js").Rows} */
export const groupRows = {
  "Stream.consume": [({ stream }, it) => stream.consume({ group: "new", ...it }), CONSUME],
  "Source.next": [async ({ stream }, it) => (await stream.consume({ start: "latest" })).next(it),
    { timeoutMs: gives({ timeoutMs: 1 }, undefined), signal }],
  "Consumer.pull": [async ({ stream }, it) => {
    const pulled = (await stream.consume({ start: "latest", onDemand: true })).pull(1, it);
    await stream.schedule("late", { afterMs: 300 });
    return offsetsOf(await pulled);
  }, { waitMs: gives({ waitMs: 60000 }, [5]) }],
  "Consumer.run": [async ({ stream }, it) => {
    const consumer = await stream.consume({ group: "g" });
    /** @type {AbortSignal[]} */
    const begun = [];
    void consumer.run(({ signal }) => (begun.push(signal), once(signal, "abort")), it);
    await until(() => begun.length >= 3);
    return begun[0].aborted;
  }, { concurrency: gives({ concurrency: 3 }, false), timeoutMs: gives({ timeoutMs: 1 }, true) }],
  "Message.ack": [async (scene, it) => {
    await (await held(scene, 1))[0].ack(it);
    // adminctl blocks the event loop, so an ack that is not awaited could not be sent.
    return JSON.parse(scene.node.adminctl("group", "info", scene.name, "g", "-o", "json")).floor;
  }, { sync: gives({ sync: true }, 1) }],
  "Message.nack": [async (scene, it) => {
    const [message] = await held(scene, 4);
    await message.nack({ sync: true, ...it });
    return Reflect.get(message, "consumer");
  }, {
    async sync(run, { stream }) {
      await run();
      assert.equal((await stream.groupInfo("g")).delayed, 1);
    },
    delayMs: async (run) => assert.equal((await (await run({ delayMs: 0 })).next()).failed, 1),
    async uncounted(run) {
      assert.equal((await (await run({ delayMs: 0, uncounted: true })).next()).failed, 0);
    },
    async reject(run, { stream }) {
      await run({ reject: true });
      await until(async () => (await stream.deadLetters("g"))[0]?.reason === "REJECTED");
    },
    async reason(run, { stream }) {
      await run({ reject: true, reason: "why" });
      await until(async () => (await stream.deadLetters("g"))[0]?.lastError === "why");
    },
  }],

  "Stream.groupInfo": [({ stream }, it) => stream.groupInfo("g", it), { signal }],
  "Stream.pauseGroup": [({ stream }, it) => stream.pauseGroup("g", it), { signal }],
  "Stream.resumeGroup": [({ stream }, it) => stream.resumeGroup("g", it), { signal }],
  "Stream.deleteGroup": [({ stream }, it) => stream.deleteGroup("g", it),
    { allPartitions, allowDataLoss, signal }],
  "Stream.setFloor": [({ stream }, it) => stream.setFloor("new", 2, it), {
    note: groupHas({ note: "n" }, (it) => new TextDecoder().decode(it.note), "n"), streamId, signal,
  }],
  "Stream.seekGroup": [({ stream }, { to = "latest", ...it }) => stream.seekGroup("g", to, it), {
    streamId, allPartitions, allowDataLoss, signal,
    async onGap(run, { stream }) {
      await stream.purge({ keep: 1 });
      await assert.rejects(run({ to: 1 }), { codeName: "OUT_OF_RANGE" });
      assert.equal(await run({ to: 1, onGap: "first" }), 3n);
    },
  }],
  "Stream.releaseGroup": [({ stream }, it) => stream.releaseGroup("g", it), {
    async range(run, scene) {
      await held(scene, 4);
      assert.equal(await run({ range: { first: 2, last: 3 } }), 2);
    },
    async member(run, scene) {
      await held(scene, 4);
      await scene.stream.consume({ group: "g", onDemand: true });
      const { members } = await scene.stream.groupInfo("g");
      const [idle, busy] = members.sort((a, b) => a.inFlight - b.inFlight);
      assert.deepEqual([await run({ member: idle.member }), await run({ member: busy.member })],
        [0, 4]);
    },
    signal,
  }],
  "Stream.deadLetters": [
    async (scene, it) => offsetsOf(await (await withDeadLetters(scene)).deadLetters("g", it)),
    { after: gives({ after: 2n }, [3, 4]), limit: gives({ limit: 1 }, [1]), signal }],
  "Stream.replayDeadLetters": [({ stream }, it) => stream.replayDeadLetters("g", "all", it),
    { signal }],
  "Stream.dropDeadLetters": [({ stream }, it) => stream.dropDeadLetters("g", "all", it),
    { signal }],
};
