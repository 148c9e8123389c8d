// A program that moves to Railgun. Arguments: an address, and a step. See mirror_nats_test.py.
import assert from "node:assert/strict";
import { webcrypto } from "node:crypto";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { Kvm } from "@nats-io/kv";
import { Objm } from "@nats-io/obj";
import { connect } from "@nats-io/transport-node";

if (!("crypto" in globalThis)) Object.assign(globalThis, { crypto: webcrypto });

const [servers, step] = process.argv.slice(2);
const nc = await connect({ servers });
const js = jetstream(nc, { timeout: 60_000 });
const jsm = await jetstreamManager(nc, { timeout: 60_000 });
const picture = Uint8Array.from({ length: 400_000 }, (_, i) => i % 251);
const kinds = /** @type {const} */ (["limits", "workqueue", "interest"]);
const durable_name = "b\u00fcro";

// It declares everything at each start.
for (const name of kinds) {
  await jsm.streams.add({ name, subjects: [`${name}.>`], retention: name });
  await jsm.consumers.add(name, { durable_name, ack_policy: "explicit", max_deliver: 5 });
}
const bucket = await new Kvm(js).create("prices", { history: 3 });
const files = await new Objm(js).create("files");

/** @param {string} stream */
async function take(stream, name = durable_name) {
  const message = await (await js.consumers.get(stream, name)).next();
  assert(message);
  return message;
}

if (step === "before") {
  for (const name of kinds) {
    const ids = Array.from({ length: 100 }, (_, i) => `${i + 1}`);
    await Promise.all(ids.map((msgID) => js.publish(`${name}.a`, msgID, { msgID })));
    await (await take(name)).ackAck();
  }
  await jsm.consumers.add("limits", {
    durable_name: "late",
    deliver_policy: "new",
    ack_policy: "all",
  });
  await bucket.put("old", "kept");
  await bucket.put("gone", "soon");
  await files.putBlob({ name: "picture" }, picture.subarray(9));
} else if (step === "during") {
  for (let round = 0; round < 8; round++) {
    await Promise.all(Array.from({ length: 50 }, (_, i) => bucket.put(`k${i % 5}`, `${round}`)));
  }
  await bucket.delete("k0");
  await bucket.purge("gone");
  await files.putBlob({ name: "picture" }, picture);
  for (const name of kinds) await (await take(name)).ackAck();
  await take("workqueue");
  await (await take("workqueue")).ackAck();
  await jsm.streams.deleteMessage("limits", 4, false);
} else {
  for (const name of kinds) {
    assert.equal((await take(name)).string(), "3");
    assert.equal((await take(name)).seq, name === "interest" ? 4 : 5);
    assert((await js.publish(`${name}.a`, "", { msgID: "100" })).duplicate);
    assert.equal((await js.publish(`${name}.a`)).seq, 101);
  }
  assert.equal((await take("limits", "late")).seq, 101);
  assert.equal(await bucket.update("old", "changed", 1), 405);
  await bucket.create("k0", "again");
  assert.deepEqual(await files.getBlob("picture"), picture);
}
await nc.close();
