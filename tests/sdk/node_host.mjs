// node_host: runs js_driver.mjs in Node.js. The argument is the folder with node_modules/railgun.
import { createRequire } from "node:module";
import process from "node:process";
import { createInterface } from "node:readline";
import { pathToFileURL } from "node:url";
import { driver } from "./js_driver.mjs";

const entry = createRequire(`${process.argv[2]}/`).resolve("railgun");
const run = driver(await import(pathToFileURL(entry).href));
for await (const line of createInterface({ input: process.stdin })) {
  process.stdout.write(`${JSON.stringify(await run(JSON.parse(line)))}\n`);
}
