// The options of the calls that create, describe and delete streams, groups and exchanges.
import assert from "node:assert/strict";
import net from "node:net";
import { FrameReader } from "../../dist/codec.js";
import { bytesOf } from "../helpers.js";
import { allPartitions, signal, withTopic } from "./scene.js";

/** @typedef {import("./scene.js").Checks} Checks */
/** @typedef {import("./scene.js").Scene} Scene */
/** For each setting: its value, and the other settings that it needs. */
/** @typedef {Record<string, [value: unknown, needed?: object]>} Settings */

const DEAD = { stream: "dead" };
/** @type {Settings} */
const STREAM = {
  replicas: [1], maxAgeMs: [700_000], maxBytes: [7 << 20], maxRecords: [7], recordMaxBytes: [7000],
  description: ["d"], retention: ["acked"], retentionForce: [true, { retention: "acked" }],
  fence: ["f"], deleteGraceMs: [70000], labels: ["a=b"], subjects: ["options.x"], table: [true],
  perKey: [7], compactAfterMs: [70000, { perKey: 1 }], tombstoneMs: [70000, { table: true }],
  refuseWhenFull: [true, { maxRecords: 7 }], removeAcked: [true, { retention: "acked" }],
  recompress: [true], timers: [true], epochsAbove: [7n],
  dedup: [{
    mode: "required", windowMs: 70000, maxIds: 7000, rejectDuplicates: true, shrinkWhenFull: true,
    refresh: true,
  }],
};
/**
 * Gateways, mirrors and restores set these. A program's value is stored or refused.
 * @type {Settings}
 */
const STREAM_STATE = {
  restoring: [true], partitions: [2], belongsToQueue: [true], gateway: ["a=b"], restoredEnd: [7],
  copyOf: ["m"], frozen: ["frozen_yes"], mirror: [{ streams: "a" }], timersOf: ["a"], queue: [true],
  bindings: ["a"], awaits: ["*"], movedTo: ["a"], transient: [true],
};
/** @type {Settings} */
const GROUP = {
  mode: ["keyed"], maxInFlight: [7], maxInFlightMember: [7], maxHoles: [7], ackWaitMs: [70000],
  description: ["d"], maxDelayed: [7], backoffMs: [[7000]], backoffJitterPercent: [7],
  drainTimeoutMs: [7000], inactiveTtlMs: [700_000], onCrash: ["count"], isolateMs: [7000],
  maxWaiting: [7000, { mode: "keyed" }], filter: ["a.*"], labels: ["a=b"], priorities: [true],
  weights: [[1, 3], { priorities: true }], rate: [7], ratePerMs: [7000, { rate: 7 }],
  push: [{ url: "http://127.0.0.1:1/", format: "single" }, { mode: "exclusive" }],
  dlq: [{
    ...DEAD, maxFailed: 7, maxDistance: 7000, maxAgeMs: 700_000, onError: "park",
    breakerRatioPercent: 7, breakerWindowMs: 7000, breakerMin: 7,
  }],
};
/** @type {Settings} */
const GROUP_STATE = { gateway: ["a=b"], keptWhileDelayed: [true], copied: [true], queue: [true] };
/** @type {Settings} */
const EXCHANGE = { maxSubscriptions: [7], maxTopics: [7000], maxFanout: [7], description: ["d"] };
/** @type {Settings} */
const EXCHANGE_STATE = { gateway: ["a=b"], bindings: ["a"] };

/** @type {(spec: any, name: string, value: any) => void} */
function assertHas(spec, name, value) {
  const isNested = typeof value === "object" && !Array.isArray(value);
  assert.deepEqual(spec[name], isNested ? { ...spec[name], ...value } : value);
}

/**
 * @param {(scene: Scene) => Promise<object>} specOf
 * @param {Settings} settings
 * @param {Settings} state
 * @returns {Checks}
 */
function checksOf(specOf, settings, state) {
  /** @type {Checks} */
  const checks = {
    signal,
    async version(run) {
      await run();
      assert.equal((await run({ version: 7, description: "new" })).version, 7);
    },
    async ensure(run) {
      await assert.rejects(run({ ensure: "update_only" }), { codeName: "NOT_FOUND" });
    },
  };
  for (const [name, [value, needed]] of Object.entries({ ...settings, ...state })) {
    checks[name] = async (run, scene) => {
      const refusal = await run({ ...needed, [name]: value }).then(() => {}, (error) => error);
      if (!refusal) return assertHas(await specOf(scene), name, value);
      if (name in settings || refusal.code >= 600) throw refusal;
    };
  }
  return checks;
}

/**
 * The library has no call that describes an exchange.
 * @type {(scene: Scene) => Promise<object>}
 */
async function exchangeSpec({ node, name }) {
  const socket = net.connect(node.port, "127.0.0.1"), reader = new FrameReader();
  socket.write(bytesOf({ corr: 1, hello: { versionMin: 1, versionMax: 1 } }));
  socket.write(bytesOf({ corr: 2, describe: { kind: "exchange", name } }));
  for await (const bytes of socket) {
    for (const [{ corr, describeOk }] of reader.read(bytes)) {
      if (corr === 2) return describeOk?.exchange?.spec ?? {};
    }
  }
  return {};
}

/** @type {import("./scene.js").Rows} */
export const settingRows = {
  "Client.ensureStream": [
    async ({ client, name }, it) => (await client.ensureStream(`${name}-new`, it)).ensured, {
      ...checksOf(async ({ client, name }) => (await client.stream(`${name}-new`).info()).spec,
        STREAM, STREAM_STATE),
      async allowDataLoss(_, { client, name }) {
        const lower = { maxRecords: 1, version: 2 };
        await assert.rejects(client.ensureStream(name, lower));
        await client.ensureStream(name, { ...lower, allowDataLoss: true });
      },
      async allPartitions(_, scene) {
        const { client, name } = await withTopic(scene);
        const lower = { maxRecords: 1, version: 2, allowDataLoss: true };
        await assert.rejects(client.ensureStream(name, lower), { codeName: "BAD_REQUEST" });
        await client.ensureStream(name, { ...lower, allPartitions: true });
      },
    }],
  "Stream.ensureGroup": [({ stream }, it) => stream.ensureGroup("new", it), {
    ...checksOf(async ({ stream }) => (await stream.groupInfo("new")).spec, GROUP, GROUP_STATE),
    async start(run, { stream }) {
      await run({ start: 3 });
      assert.equal((await (await stream.consume({ group: "new" })).next())?.offset, 3n);
    },
    // No setting of a group removes records. But in a topic, the one option needs the other.
    async allowDataLoss(run, scene) {
      const topic = await withTopic(scene);
      await run({}, topic);
      await assert.rejects(run({ allowDataLoss: true }, topic), { codeName: "BAD_REQUEST" });
    },
    async allPartitions(run, scene) {
      await run({ allowDataLoss: true, allPartitions: true }, await withTopic(scene));
    },
  }],
  "Client.ensureExchange": [({ client, name }, it) => client.ensureExchange(name, it),
    checksOf(exchangeSpec, EXCHANGE, EXCHANGE_STATE)],
  "Client.deleteExchange": [async ({ client, name }, it) => {
    await client.ensureExchange(name);
    await client.deleteExchange(name, it);
    await assert.rejects(client.deleteExchange(name), { codeName: "NOT_FOUND" });
  }, { signal }],
  "Stream.info": [({ stream }, it) => stream.info(it), { signal }],
  "Stream.partitions": [({ stream }, it) => stream.partitions(it), { signal }],
  "Stream.delete": [({ stream }, it) => stream.delete(it), {
    allPartitions, signal,
    async now(run, { node, name }) {
      await run({ now: true });
      assert.throws(() => node.adminctl("stream", "undelete", name));
    },
  }],
};
