// nats.js for header_routes.py. Each line of the input is a request, and gets one line as answer.
import { createInterface } from "node:readline";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect, headers } from "@nats-io/transport-node";

/** @typedef {[string, string][]} Pairs */
/** @typedef {import("@nats-io/transport-node").Msg} Message */
/** @typedef {import("@nats-io/transport-node").MsgHdrs} Headers */

const timeout = 60_000;
const nc = await connect({ servers: process.argv[2] ?? "" });
const js = jetstream(nc, { timeout });
const jsm = await jetstreamManager(nc, { timeout });
/** @type {AsyncIterator<Message> | undefined} */
let inbox;
/** @type {Message | undefined} */
let last;

/** @param {Pairs} pairs */
function headersOf(pairs) {
  const all = headers();
  for (const [name, value] of pairs) all.append(name, value);
  return all;
}

/** @param {Headers | undefined} all */
function pairsOf(all) {
  return [...(all ?? [])].flatMap(([name, values]) => values.map((value) => [name, value]));
}

/** @type {Record<string, (name: string, pairs: Pairs) => Promise<unknown>>} */
const operations = {
  store: (name, pairs) => js.publish(name, "x", { headers: headersOf(pairs) }),
  async consume(name) {
    const consumer = await js.consumers.get(name);
    return pairsOf((await consumer.next())?.headers);
  },
  get: async (name) => pairsOf((await jsm.streams.getMessage(name, { seq: 1 }))?.header),
  async subscribe(name) {
    inbox = nc.subscribe(name, { max: 1 })[Symbol.asyncIterator]();
    await nc.flush();
  },
  async receive() {
    last = (await inbox?.next())?.value;
    return pairsOf(last?.headers);
  },
  publish: async (name, pairs) => nc.publish(name, "x", { headers: headersOf(pairs) }),
  reply: async (_, pairs) => last?.respond("x", { headers: headersOf(pairs) }),
  request: async (name, pairs) =>
    pairsOf((await nc.request(name, "x", { headers: headersOf(pairs), timeout })).headers),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [operation, name, pairs] = JSON.parse(line);
  console.log(JSON.stringify((await operations[operation]?.(name, pairs)) ?? null));
}
await nc.close();
