// A team's ordinary work with nats.js, for marker_test.py. The arguments are the team, its token,
// and a word that goes into each name and payload.
import assert from "node:assert/strict";
import { webcrypto } from "node:crypto";
import { jetstream } from "@nats-io/jetstream";
import { Kvm } from "@nats-io/kv";
import { Objm } from "@nats-io/obj";
import { connect } from "@nats-io/transport-node";

if (!("crypto" in globalThis)) Object.assign(globalThis, { crypto: webcrypto }); // for Node 18

const [team, token, word] = process.argv.slice(2);
const name = `${team}-${word}-js`;
const subject = `${team}.js.${word}`;
const nc = await connect({ servers: process.env.NATS, token, reconnectTimeWait: 20 });
const js = jetstream(nc, { timeout: 60_000 });
const jsm = await js.jetstreamManager();

await jsm.streams.add({ name, subjects: [subject] });
const bucket = await new Kvm(js).create(name);
// No pull expires during the test, so only a prompt recovery brings the second record.
const ordered = await (await js.consumers.get(name)).consume({ expires: 600_000 });
const readers = [ordered, await bucket.watch()].map((each) => each[Symbol.asyncIterator]());

/** @param {string} text */
async function writeAndRead(text) {
  await js.publish(subject, text);
  await bucket.put(word, text);
  for (const reader of readers) assert.equal((await reader.next()).value.string(), text);
  assert.equal((await bucket.get(word))?.string(), text);
}

await writeAndRead(`${word} before`);
const changes = nc.status();
void nc.reconnect();
for await (const { type } of changes) if (type === "reconnect") break;
await writeAndRead(`${word} after`);

const keys = [];
for await (const key of await bucket.keys()) keys.push(key);
assert.deepEqual(keys, [word]);

const store = await new Objm(js).create(name);
for (const text of ["old", word]) await store.putBlob({ name: word }, Buffer.from(text));
assert.equal(Buffer.from((await store.getBlob(word)) ?? []).toString(), word);
assert.equal((await store.list()).length, 1);
process.exit(0);
