// Administrative calls: the timeout that they send, and what a lost answer means.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Code } from "../dist/node.js";
import { clientFor, scriptedServer } from "./helpers.js";

test("a change tells the server a shorter timeout than its own", async (t) => {
  /** @type {(number | undefined)[]} */
  const timeouts = [];
  const server = await scriptedServer(t, () => ({}), ({ corr, timeoutMs }, send) => {
    timeouts.push(timeoutMs);
    send({ corr, error: { code: Code.DENIED } });
  });
  const orders = (await clientFor(t, server.address, { timeoutMs: 600000 })).stream("orders");
  await assert.rejects(orders.delete(), { code: Code.DENIED });
  await assert.rejects(orders.info(), { code: Code.DENIED });
  const [change = 0, question] = timeouts;
  assert.ok(change > 300000 && change <= 599000, String(change));
  assert.equal(question, undefined);
});

test("a later refusal does not hide that an ensure may be done", async (t) => {
  let requests = 0;
  const server = await scriptedServer(t, () => ({}), ({ corr }, send, socket) => {
    if (requests++ === 0) socket.destroy();
    else send({ corr, error: { code: Code.NO_QUORUM, retryAfterMs: 600000 } });
  });
  const client = await clientFor(t, server.address);
  await assert.rejects(client.ensureStream("orders"), { outcomeUnknown: true });
  assert.equal(requests, 2);
});
