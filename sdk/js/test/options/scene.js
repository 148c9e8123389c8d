// What the tables of options share. A row has a call, and for each of the call's options a check
// that the option takes effect. options.test.js runs the checks.
import assert from "node:assert/strict";

/**
 * Each check has a scene of its own. Its stream has timers, the group "g", and four records with
 * the keys a, b, a, b.
 * @typedef {object} Scene
 * @property {import("../helpers.js").Test} t
 * @property {ReturnType<typeof import("../helpers.js").startNode>} node
 * @property {import("../../dist/node.js").Client} client
 * @property {import("../../dist/node.js").Stream} stream
 * @property {string} name The name of the stream, and of a topic.
 */
/** @typedef {(scene: Scene, options: any) => Promise<any>} Call */
/** @typedef {(options?: any, scene?: Scene) => Promise<any>} Run Makes the row's call. */
/** @typedef {Record<string, (run: Run, scene: Scene) => Promise<any>>} Checks */
/** @typedef {Record<string, [Call, Checks]>} Rows */

export const LONG = { timeoutMs: 60000 };

/**
 * The call with these options has this result.
 * @type {(options: object, result: unknown) => Checks[string]}
 */
export const gives = (options, result) => async (run) => {
  assert.deepEqual(await run(options), result);
};

/** @type {(options: object, codeName: string) => Checks[string]} */
export const fails = (options, codeName) => (run) => assert.rejects(run(options), { codeName });

/** @type {Checks[string]} */
export const signal = (run) =>
  assert.rejects(run({ signal: AbortSignal.abort(new Error("stop")) }), { message: "stop" });

export const streamId = fails({ streamId: new Uint8Array(16).fill(1) }, "STREAM_CHANGED");

/**
 * The same scene with a Kafka topic, which has the group "g" and no records.
 * @param {Scene} scene
 */
export async function withTopic(scene) {
  const stream = scene.client.stream(`${scene.name}-topic`);
  scene.node.adminctl("stream", "ensure", stream.name, "--partitions", "2");
  await stream.ensureGroup("g");
  return { ...scene, stream, name: stream.name };
}

/** @type {Checks[string]} */
export async function allPartitions(run, scene) {
  const topic = await withTopic(scene);
  await assert.rejects(run({}, topic), { codeName: "BAD_REQUEST" });
  await run({ allPartitions: true }, topic);
}

/**
 * The call would make a queue drop records that nobody has processed.
 * @type {Checks[string]}
 */
export async function allowDataLoss(run, { client, stream }) {
  const queue = /** @type {const} */ ({ retention: "interest", version: 2, allowDataLoss: true });
  await client.ensureStream(stream.name, queue);
  await assert.rejects(run());
  await run({ allowDataLoss: true });
}
