// Bytes and texts from outside, and servers that behave in rare ways. SEED chooses other inputs.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import process from "node:process";
import { test } from "node:test";
import { inspect } from "node:util";
import { FrameReader } from "../dist/codec.js";
import { tables } from "../dist/generated/wire.js";
import { checkTokenIsSafe, parseLogin } from "../dist/login.js";
import { Code, RailgunError, connect } from "../dist/node.js";
import { StoredRecord, decodeBatch } from "../dist/records.js";
import { bytesOf, clientFor, listen, randomFrom, scriptedServer, until } from "./helpers.js";

const random = randomFrom(Number(process.env.SEED ?? 1));
// Two records: the payload "a" with the key "k1", and one with only the header h: v.
const BATCH = Uint8Array.from(Buffer.from("0a070a01611a026b310a0822060a0168120176", "hex"));

/** @returns {any} */
function randomValue(/** @type {string | Record<number, string>} */ kind) {
  if (typeof kind !== "string") return Object.values(kind)[random(Object.keys(kind).length)];
  if (kind === "uint" || kind === "fixed") return 2 ** random(53) - random(2);
  if (kind === "big" || kind === "bigfixed") return 2n ** BigInt(1 + random(64)) - 1n;
  if (kind === "bool") return random(2) === 1;
  if (kind === "string") return "\uFEFFaé€😀".repeat(random(20));
  if (kind === "bytes") return Uint8Array.from({ length: random(200) }, () => random(256));
  const fields = tables[kind].filter(() => kind.endsWith("Info") || random(2));
  return Object.fromEntries(fields.map(([, name, inner, isList]) =>
    [name, isList ? [randomValue(inner), randomValue(inner)] : randomValue(inner)]));
}

function randomFrame() {
  const [, name, kind] = tables.Frame[random(tables.Frame.length)];
  return { channel: random(300), [name]: randomValue(kind) };
}

test("the example of the protocol's page is encoded byte for byte", () => {
  const frame = { channel: 1, ack: { ranges: [{ first: 1n, last: 2n }] } };
  assert.equal(Buffer.from(bytesOf(frame)).toString("hex"), "0a000000080132060a0408011002");
});

test("frames come back unchanged, however their bytes are cut", () => {
  const frames = Array.from({ length: 500 }, randomFrame);
  const bytes = new Uint8Array(Buffer.concat(frames.map(bytesOf)));
  const reader = new FrameReader();
  const found = [];
  for (let at = 0; at < bytes.length;) {
    const chunk = bytes.subarray(at, at += 1 + random(2 ** random(12)));
    for (const [frame] of reader.read(chunk)) found.push(frame);
  }
  assert.deepEqual(found, frames);
});

test("damaged bytes give a frame or the error PROTOCOL, and nothing else", () => {
  const deliver = { baseOffset: 7n, count: 2, skips: [0n, 3n], times: [{ tsUs: 1 }], batch: BATCH };
  const records = decodeBatch(deliver, () => new StoredRecord());
  assert.deepEqual(records.map((it) => [it.offset, it.text, it.key, it.headers]),
    [[7n, "a", "k1", {}], [11n, "", undefined, { h: "v" }]]);
  assert.throws(() => decodeBatch({ count: 1, batch: Uint8Array.of(10, 3, 10, 2, 97) },
    () => new StoredRecord()), { code: Code.PROTOCOL }, "the payload is longer than its record");
  let refused = 0;
  for (let round = 0; round < 6000; round++) {
    const bytes = bytesOf(round % 2 ? randomFrame() : { deliver });
    for (let left = 1 + random(3); left > 0; left--) {
      const at = random(bytes.length);
      bytes.fill([0, 128, 255, random(256)][random(4)], at, at + (random(4) ? 1 : 12));
    }
    try {
      for (const [frame] of new FrameReader().read(bytes)) {
        if (frame.deliver) decodeBatch(frame.deliver, () => new StoredRecord());
      }
    } catch (error) {
      assert.ok(error instanceof RailgunError && error.code === Code.PROTOCOL, String(error));
      refused++;
    }
  }
  assert.ok(refused > 2000);
});

test("connection strings are parsed, and never quoted in errors", () => {
  const ca = "a2".repeat(26);
  assert.deepEqual(parseLogin(`railgun://secret@a,[::1]:9/?ca=${ca}&namespace=shop`), {
    token: "secret", ca, namespace: "shop",
    addresses: [{ host: "a", port: 7470 }, { host: "::1", port: 9 }],
  });
  for (const rest of ["", "a@b", "a:0", "a:65536", "7470", "a/b", "a?ca=b", "a?x=1", "a b", "a,"]) {
    for (const text of [`railgun://secret@${rest}`, `railgun:/secret@${rest}`]) {
      assert.throws(() => parseLogin(text), (error) => error instanceof RailgunError
        && error.code === Code.USAGE && !error.message.includes("secret"), text);
    }
  }
});

test("a token is not sent unencrypted to another machine", () => {
  const login = parseLogin("railgun://secret@shop.example,127.0.0.1.example,127.0.0.1");
  const { addresses: [far, disguised, near] } = login;
  assert.throws(() => checkTokenIsSafe(login, far), { code: Code.AUTH_FAILED });
  assert.throws(() => checkTokenIsSafe(login, disguised), { code: Code.AUTH_FAILED });
  checkTokenIsSafe(login, near);
});

test("a server of another protocol is named as such", async (t) => {
  const { address } = await listen(t, (socket) => socket.write("HTTP/1.1 400 Bad Request\r\n\r\n"));
  await assert.rejects(connect(address), { code: Code.PROTOCOL, cause: /client port/ });
});

test("connecting to a silent server ends at its timeout, or with its signal", async (t) => {
  const stop = new AbortController();
  const silent = await listen(t, () => {});
  await assert.rejects(connect(silent.address, { connectTimeoutMs: 1 }), { code: Code.CLOSED });
  const aborting = await listen(t, () => stop.abort());
  await assert.rejects(connect(aborting.address, { signal: stop.signal }), { name: "AbortError" });
});

test("publishes stay within the window, and are repeated in order", async (t) => {
  /** @type {[number | undefined, boolean | undefined][]} */
  const seen = [];
  let connections = 0;
  const hello = () => (connections++, { takesNumbers: true, publishWindow: 2500 });
  const { address } = await scriptedServer(t, hello, ({ corr, publish }, send, socket) => {
    seen.push([publish?.number, publish?.again]);
    const baseOffset = BigInt(publish?.number ?? 0);
    if (connections > 1) send({ corr, publishOk: { baseOffset, count: 1 } });
    else if (seen.length === 2) setTimeout(() => socket.destroy(), 20);
  });
  const stream = (await clientFor(t, address)).stream("s");
  const results = await Promise.all(
    [300, 300, 2000].map((size) => stream.publishBatch(["x".repeat(size)])));
  assert.deepEqual(results.map((result) => result.offset), [1n, 2n, 3n]);
  assert.deepEqual(seen, [[1, undefined], [2, undefined], [1, true], [2, true], [3, undefined]]);
  await assert.rejects(stream.publish("x".repeat(3000)), { code: Code.TOO_LARGE });
});

test("a client leaves a node that is cut off, and one that stops", async (t) => {
  /** @type {string[]} */
  const peers = [];
  const first = await scriptedServer(t, () => ({ node: 1, reached: 0, peers }),
    (_, send) => send({ peers: { peers, cutOff: ["s"] } }));
  const second = await scriptedServer(t, () => ({ node: 2, reached: 1 }), ({ corr }, send) => {
    send({ goAway: { deadlineMs: 60000 } });
    setTimeout(send, 20, { corr, describeOk: { stream: { name: "s" } } });
  });
  peers.push(second.address);
  const client = await clientFor(t, first.address);
  assert.equal((await client.stream("s").info()).name, "s");
  await until(() => client.address === first.address);
});

test("a copy of a message is dropped when its acknowledgement is durable", async (t) => {
  const deliver = { baseOffset: 1n, count: 2, batch: BATCH };
  const { address } = await scriptedServer(t, () => ({}), (frame, send) => {
    const { channel, corr, consume, ack } = frame;
    if (consume) send({ channel, corr, consumeOk: {} });
    if (ack?.sync) send({ channel, groupEvent: { type: "rewound", range: { first: 1n } } });
    if (consume || ack?.sync) send({ channel, deliver });
    if (ack?.sync) send({ channel, corr, ackOk: {} });
  });
  const consumer = await (await clientFor(t, address)).stream("s").consume({ group: "g" });
  const [one, two] = [await consumer.next(), await consumer.next()];
  await one?.ack({ sync: true });
  assert.equal((await consumer.next())?.offset, 2n);
  await assert.rejects(async () => two?.ack({ sync: true }), { code: Code.NOT_DELIVERED });
});

test("printing an object does not show the token", async (t) => {
  const { address } = await scriptedServer(t, () => ({}),
    ({ channel, corr }, send) => send({ channel, corr, consumeOk: {} }));
  const client = await clientFor(t, address, { token: "secret" });
  const consumer = await client.stream("s").consume({ group: "g" });
  assert.doesNotMatch(inspect([client, consumer], { depth: Infinity }), /secret/);
});

test("a repeat that is refused for its own ID has an unknown outcome", async (t) => {
  const { address } = await scriptedServer(t, () => ({}), ({ corr, publish }, send, socket) => {
    const exceptions = [{ code: Code.DUPLICATE_ID }];
    if (!publish) send({ corr, ensureOk: { streamId: new Uint8Array(16) } });
    else if (!publish.again) socket.destroy();
    else if (publish.atomic === false) send({ corr, publishOk: { exceptions } });
    else send({ corr, error: exceptions[0] });
  });
  const stream = await (await clientFor(t, address)).ensureStream("s");
  await assert.rejects(stream.publish("x", { id: "a" }), { outcomeUnknown: true });
  await assert.rejects(stream.publishBatch([{ payload: "x", id: "a" }]), { outcomeUnknown: true });
});

test("the conditions of a publish are copied at once", async (t) => {
  const { address } = await scriptedServer(t, () => ({}), ({ corr, publish }, send) =>
    send({ corr, publishOk: { baseOffset: publish?.expect?.nextOffset, count: 1 } }));
  const stream = (await clientFor(t, address)).stream("s");
  const expect = { nextOffset: 0 };
  const offsets = ["a", "b"].map((text) => (expect.nextOffset++, stream.publish(text, { expect })));
  assert.deepEqual(await Promise.all(offsets), [1n, 2n]);
});
