// nats.js against the address in NATS: wildcards, headers, requests, a refusal, and drain.
import assert from "node:assert/strict";
import process from "node:process";
import { connect, headers } from "@nats-io/transport-node";

const client = await connect({ servers: process.env.NATS });
client.subscribe("js.echo.*", {
  queue: "workers",
  callback: (_, message) => void message.respond(message.data, { headers: message.headers }),
});
const sent = headers();
sent.append("Trace", "1");
sent.append("Trace", "2");
const texts = Array.from({ length: 64 }, (_, i) => `text ${i}`);
const replies = await Promise.all(
  texts.map((text) => client.request("js.echo.a", text, { headers: sent, timeout: 60000 })),
);
assert.deepEqual(
  replies.map((reply) => reply.string()),
  texts,
);
assert.deepEqual(replies[0].headers?.values("Trace"), ["1", "2"]);
await assert.rejects(client.request("js.nobody", "", { timeout: 60000 }), /no responders/);
await assert.rejects(client.request("js.#", "", { timeout: 60000 }), /Permissions Violation/);

const all = client.subscribe("js.many.>");
for (const text of texts) {
  client.publish("js.many.a.b", text);
}
await all.drain();
assert.equal(all.getReceived(), texts.length);
await client.drain();
