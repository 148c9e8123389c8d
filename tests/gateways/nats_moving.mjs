// A responder for nats_cluster_test.py. It prints each server to which it has moved.
import process from "node:process";
import { connect } from "@nats-io/transport-node";

const client = await connect({
  servers: process.argv[2] ?? "",
  timeout: 3000,
  maxReconnectAttempts: -1,
  reconnectTimeWait: 100,
});
client.subscribe("echo", { callback: (_, message) => void message.respond(message.data) });
await client.flush();
const events = client.status();
console.log("ready");
for await (const event of events) {
  if (event.type === "ldm") {
    console.log("ldm");
  } else if (event.type === "reconnect") {
    await client.flush();
    console.log(client.getServer());
  }
}
