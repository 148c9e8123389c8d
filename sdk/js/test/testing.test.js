// Nodes for tests.
import assert from "node:assert/strict";
import { existsSync, symlinkSync } from "node:fs";
import process from "node:process";
import { test } from "node:test";
import { connect } from "../dist/node.js";
import { startCluster, startNode } from "../dist/testing.js";
import { clientFor, program, until } from "./helpers.js";

const adminctl = `${process.env.RAILGUN_BIN ?? "../../build/debug/bin"}/adminctl`;

test("a cluster goes on without a node, and is gone after close", async (t) => {
  const cluster = await startCluster({ adminctl });
  const client = await clientFor(t, cluster.address);
  const orders = await client.ensureStream("orders");
  await orders.publish("pear");
  await cluster.nodes[0].kill();
  await orders.publish("plum");
  assert.equal(cluster.amqpUrl, `amqp://guest:guest@${cluster.amqp.split(",")[1]}/%2F`);
  assert.equal(await cluster.adminctl("--timeout", "60s", "read", "orders"), "pear\nplum\n");
  await cluster.nodes[0].start();
  await client.close();
  await cluster.close();
  assert.ok(!existsSync(cluster.nodes[0].dir));
  await assert.rejects(cluster.nodes[0].start(), /has ended/);
});

test("a socket may have a long path, and a forgotten node ends with its program", async (t) => {
  const node = await startNode({ adminctl });
  t.after(() => node.close());
  const deep = `${node.dir}/${"x".repeat(200)}`;
  await assert.rejects(connect(`unix:${deep}/clients-0.sock`), /ENOENT/);
  symlinkSync("run", deep);
  const forgetful = program(t, `unix:${deep}/clients-0.sock`, `
    const { startNode } = await import("${new URL("../dist/testing.js", import.meta.url)}");
    console.log((await startNode(${JSON.stringify({ adminctl })})).dir);`);
  const folder = await forgetful.line();
  await forgetful.succeeds();
  await until(() => !existsSync(folder));
});

test("a start that fails says why", async () => {
  await assert.rejects(startNode({ adminctl, args: ["--detach"] }), /does not work with --detach/);
  await assert.rejects(startNode({ adminctl: `${adminctl}-missing` }), /RAILGUN_ADMINCTL/);
});
