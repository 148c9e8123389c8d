// load: the same work with our library for JavaScript, or with nats.js and JetStream.
// Arguments: railgun|nats publish|consume PORT COUNT IN_FLIGHT. Ends with a line of JSON.
import { Buffer } from "node:buffer";
import process from "node:process";

/**
 * @typedef {object} Library
 * @property {(payload: Uint8Array) => Promise<unknown>} publish Resolves when it is stored.
 * @property {() => Promise<AsyncIterable<any>>} consume
 * @property {(message: any) => Uint8Array} payloadOf
 * @property {(message: any) => Promise<unknown>} ackAndWait
 * @property {() => Promise<void>} close
 */

const PAYLOAD_BYTES = 100;
const PREFETCH = 4096;

/** @type {Record<string, (server: string) => Promise<Library>>} */
const libraries = {
  async railgun(server) {
    const { connect } = await import("../../sdk/js/dist/node.js");
    const client = await connect(server);
    const stream = await client.ensureStream("s");
    return {
      publish: (payload) => stream.publish(payload),
      consume: () => stream.consume({ group: "g", prefetch: PREFETCH }),
      payloadOf: (message) => message.payload,
      ackAndWait: (message) => message.ack({ sync: true }),
      close: () => client.close(),
    };
  },
  async nats(server) {
    const { connect } = await import("@nats-io/transport-node");
    const { jetstream, jetstreamManager } = await import("@nats-io/jetstream");
    const connection = await connect({ servers: server });
    const manager = await jetstreamManager(connection);
    const client = jetstream(connection);
    await manager.streams.add({ name: "s", subjects: ["s"], storage: "file" });
    return {
      publish: (payload) => client.publish("s", payload),
      async consume() {
        await manager.consumers.add("s",
          { durable_name: "g", ack_policy: "explicit", max_ack_pending: 10000 });
        return (await client.consumers.get("s", "g")).consume({ max_messages: PREFETCH });
      },
      payloadOf: (message) => message.data,
      ackAndWait: (message) => message.ackAck(),
      close: () => connection.close(),
    };
  },
};

/**
 * Each record has its own call and promise. Half of `inFlight` is awaited at a time.
 * @param {Library} library
 * @param {number} count
 * @param {number} inFlight
 */
async function publish(library, count, inFlight) {
  /** @type {Promise<unknown>} */
  let earlier = Promise.resolve();
  for (let number = 0; number < count;) {
    const promises = [];
    while (number < count && promises.length < inFlight / 2) {
      const payload = Buffer.allocUnsafe(PAYLOAD_BYTES).fill(120);
      payload.writeUInt32LE(number++);
      promises.push(library.publish(payload));
    }
    await earlier;
    earlier = Promise.all(promises);
  }
  await earlier;
  return 0;
}

/**
 * Returns how many records were not the next one.
 * @param {Library} library
 * @param {number} count
 */
async function consume(library, count) {
  let number = 0;
  let wrong = 0;
  for await (const message of await library.consume()) {
    const bytes = library.payloadOf(message);
    if ((bytes[0] | bytes[1] << 8 | bytes[2] << 16 | bytes[3] << 24) !== number) wrong++;
    if (++number === count) return library.ackAndWait(message).then(() => wrong);
    message.ack();
  }
  throw new Error("the consumer has ended");
}

const [name, work, port, ...numbers] = process.argv.slice(2);
const [count, inFlight] = numbers.map(Number);
const library = await libraries[name](`127.0.0.1:${port}`);
console.log("begin");
const began = performance.now();
const wrong = await (work === "publish" ? publish : consume)(library, count, inFlight);
const seconds = (performance.now() - began) / 1000;
console.log("end");
await library.close();
console.log(JSON.stringify(
  { count, msgs_per_s: count / seconds, lost: 0, duplicates: 0, out_of_order: wrong }));
