// "railgun/push": batches, signatures and answers.
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { Answer, fetchReceiver, nodeReceiver, readBatch, verify } from "../dist/push.js";
import { all, clientFor, startNode, until } from "./helpers.js";

const { Request } = globalThis;
const node = startNode();
const [secret, other] = ["a", "b"].map((it) => `whsec_${Buffer.alloc(32, it).toString("base64")}`);
const BODY = '{"stream": "s", "stream_id": "id", "epoch": 1, "from": 5, "next": 7, "records": []}';

/** The headers of a request that was signed `ageMs` ago. */
function signed(body = BODY, { secrets = [secret], ageMs = 0 } = {}) {
  const seconds = Math.round((Date.now() - ageMs) / 1000);
  const sums = secrets.map((it) => createHmac("sha256", Buffer.from(it.slice(6), "base64"))
    .update(`id.${seconds}.${body}`).digest("base64"));
  const signature = sums.map((sum) => `v1,${sum}`).join(" ");
  return { "webhook-id": "id", "webhook-timestamp": `${seconds}`, "Webhook-Signature": signature };
}

/**
 * @param {import("../dist/push.js").BatchHandler} handler
 * @param {Partial<import("../dist/push.js").ReceiverOptions>} [options]
 */
async function post(handler, options, body = BODY, headers = signed(body)) {
  const receive = fetchReceiver(handler, { secret, onError: () => {}, ...options });
  return receive(new Request("http://127.0.0.1/", { method: "POST", body, headers }));
}

test("a receiver gets the records of a real push, and moves it to its position", async (t) => {
  const stream = await (await clientFor(t, node.address))
    .ensureStream("orders", { table: true, perKey: 0 });
  const bytes = Uint8Array.of(0, 255);
  await stream.publishBatch([
    { payload: "skipped", key: "a" },
    { payload: "ä", key: "k", id: "i", headers: { h: "v" }, eventMs: 7, priority: 3, ttlMs: 1e9 },
    { payload: bytes, key: bytes, id: bytes, headers: [["h", bytes]], replaces: true },
    { payload: "", key: "gone", isNull: true },
  ]);
  /** @type {import("../dist/push.js").Position} */
  let position = { streamId: null, next: 2 };
  /** @type {import("../dist/push.js").StoredRecord[]} */
  const received = [];
  const server = createServer(nodeReceiver((batch) => {
    const answer = batch.check(position);
    if (answer) return answer;
    received.push(...batch.records);
    position = batch;
  }, { secret }));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  await stream.ensureGroup("shop",
    { mode: "exclusive", push: { url: `http://127.0.0.1:${port}/`, secret } });
  await until(() => position.next === 5n);
  /** @param {import("../dist/push.js").StoredRecord} it */
  const fields = (it) => ({ ...it, size: 0, ofTable: [it.ttlMs, it.replaces] });
  assert.deepEqual(received.map(fields), (await all(stream.read({ start: 2 }))).map(fields));
  assert.equal(position.streamId?.replaceAll("-", ""),
    Buffer.from(stream.ensured?.streamId ?? []).toString("hex"));
});

test("only a recent request with a matching signature is verified", async () => {
  await verify(BODY, signed(BODY, { secrets: [other, secret] }), { secret });
  await verify(Buffer.from(BODY), signed(), { secret: [other, secret] });
  assert.equal((await readBatch(BODY, signed(), { secret })).next, 7n);
  for (const headers of [
    {}, signed("{}"), signed(BODY, { secrets: [other] }), signed(BODY, { ageMs: 600_000 }),
    signed(BODY, { ageMs: -600_000 }), { ...signed(), "webhook-id": "other" },
    { ...signed(), "webhook-timestamp": "soon" }, { ...signed(), "Webhook-Signature": "v1,!" },
  ]) {
    await assert.rejects(verify(BODY, headers, { secret }), { codeName: "AUTH_FAILED" });
    const response = await post(() => assert.fail(), {}, BODY, /** @type {any} */ (headers));
    assert.equal(response.status, 401);
  }
  await assert.rejects(verify(JSON.parse(BODY), signed(), { secret }), { codeName: "USAGE" });
  for (const wrong of /** @type {any[]} */ ([undefined, "", "whsec_", "whsec_YQ==", []])) {
    assert.throws(() => nodeReceiver(() => {}, { secret: wrong }), { codeName: "USAGE" });
  }
});

test("what a handler returns or throws becomes the answer", async () => {
  /** @type {[import("../dist/push.js").BatchHandler, number, object][]} */
  const cases = [
    [() => {}, 200, {}],
    [(batch) => batch.check({ streamId: "id", next: 5 }), 200, {}],
    [(batch) => batch.check({ streamId: undefined, next: "3" }), 409, { expected: 3 }],
    [() => Answer.accepted(6n), 200, { accepted: 6 }],
    [() => Answer.pause("wrong"), 410, { error: "wrong" }],
    [() => Promise.reject(new Error("no database")), 500, { error: "no database" }],
  ];
  for (const [handler, status, body] of cases) {
    const response = await post(handler);
    assert.deepEqual([response.status, await response.json()], [status, body]);
  }
  assert.equal((await post((batch) => batch.check({ streamId: "old", next: 5 }))).status, 410);
  assert.equal((await post(/** @type {any} */ (() => ({ accepted: 5 })))).status, 500);
  assert.equal((await post(() => {}, {}, "a single payload")).status, 400);
  const wait = await post(() => Answer.retryAfter(1500));
  assert.deepEqual([wait.status, wait.headers.get("retry-after")], [503, "2"]);
});

test("each option of a receiver takes effect", async () => {
  const old = signed(BODY, { ageMs: 600_000 });
  await verify(BODY, old, { secret, toleranceMs: 900_000 });
  await readBatch(BODY, old, { secret, toleranceMs: 900_000 });
  assert.equal((await post(() => {}, { toleranceMs: 900_000 }, BODY, old)).status, 200);
  /** @type {any[]} */
  const errors = [];
  const response = await post(() => {}, { maxBytes: 10, onError: (error) => errors.push(error) });
  assert.deepEqual([response.status, errors[0].codeName], [413, "TOO_LARGE"]);
});

test("a receiver leaves an answer alone that other code has sent", async (t) => {
  let handled = false;
  const receive = nodeReceiver(() => { handled = true; }, { secret });
  const server = createServer((request, response) => {
    receive(request, response);
    response.writeHead(503).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  const post = { method: "POST", body: BODY, headers: signed() };
  assert.equal((await globalThis.fetch(`http://127.0.0.1:${port}/`, post)).status, 503);
  await until(() => handled);
});
