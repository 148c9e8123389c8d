// One step with nats.js, for operate_test.py: STEP TOKEN [NAME]. Prints the outcome or the error.
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";

const [step, token, name = ""] = process.argv.slice(2);
const timeout = 60_000;
try {
  const servers = process.env.NATS ?? "";
  const nc = await connect({ servers, token: token || undefined, reconnect: false, timeout });
  const js = jetstream(nc, { timeout });
  const jsm = await jetstreamManager(nc, { timeout, checkAPI: false });
  if (step === "create") {
    await jsm.streams.add({ name, subjects: [`${name}.>`], metadata: { team: "shop" } });
    await jsm.consumers.add(name, { durable_name: "w", ack_policy: "explicit", max_deliver: 7 });
  }
  if (step === "create" || step === "next") {
    const { seq } = await js.publish(`${name}.a`, "x");
    const consumer = await js.consumers.get(name, "w");
    const message = await consumer.next({ expires: timeout });
    await message?.ackAck();
    const { config } = await jsm.streams.info(name);
    const { max_deliver } = (await consumer.info()).config;
    console.log(seq, message?.seq, config.metadata?.team, max_deliver);
  }
  if (step === "core") {
    const subscription = nc.subscribe(name, { max: 1 });
    nc.publish(name, "x");
    for await (const message of subscription) console.log(message.string());
  }
} catch (error) {
  console.log(String(error));
}
process.exit(0);
