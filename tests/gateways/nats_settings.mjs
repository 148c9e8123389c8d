// nats.js with the variables that `adminctl user add --for nats` prints. Lists the user's streams.
import process from "node:process";
import { connect } from "@nats-io/transport-node";

const { NATS_URL = "", NATS_USER, NATS_PASSWORD, NATS_CA } = process.env;
const client = await connect({
  servers: NATS_URL.split(","),
  user: NATS_USER,
  pass: NATS_PASSWORD,
  tls: NATS_CA ? { caFile: NATS_CA } : undefined,
});
console.log((await client.request("$JS.API.STREAM.NAMES", "", { timeout: 60000 })).string());
await client.close();
