// Writes src/generated: the types and field tables of common/wire/client.proto, and the errors of
// common/base/err.h. Fails on a line that it does not understand. Also marks dist/cjs as CommonJS.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";

/** @typedef {{name: string, type: string, number: number, list: boolean, doc: string}} Field */

// Frames for operators and gateways, which the library never sends.
const UNUSED = /^(cluster|access|verify|restore|settle|watch|events|lock|pending|dedup)/;
// These 64-bit fields are `bigint`. The others are counts, sizes and times, which fit a `number`.
const BIG = new RegExp("offset$|epoch|identity|_kept$|^forgotten_below$|"
  + "^(first|last|floor|up_to|before|shipped|behind|member|producer|skips|token)$");

/** @param {string} path */
const read = (path) => readFileSync(new URL(path, import.meta.url), "utf8");
/** @param {string} name */
const camel = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());

/** @type {Map<string, Field[]>} */
const messages = new Map();
/** @type {Map<string, Record<number, string>>} */
const enums = new Map();

function parse() {
  /** @type {string[]} */
  const scopes = [];
  let above = "";
  for (const line of read("../../../common/wire/client.proto").split("\n")) {
    const [code, ...comment] = line.split("//").map((part) => part.trim());
    const doc = `${above} ${comment.join("//")}`.trim();
    const scope = scopes.at(-1) ?? "";
    above = code === "" && comment.length > 0 ? doc : "";
    let found;
    if ((found = /^(message|enum|oneof) (\w+) \{(\})?$/.exec(code))) {
      const name = found[1] === "oneof" ? scope : scope + found[2];
      if (found[1] === "message") messages.set(name, []);
      if (found[1] === "enum") enums.set(name, {});
      if (!found[3]) scopes.push(name);
    } else if (code === "}") {
      scopes.pop();
    } else if ((found = /^(\w+) = (\d+);$/.exec(code))) {
      const word = found[1].replace(/^(MODE|ORDER|DEDUP|AT|GAP|EVENT|KIND|FORMAT)_/, "");
      Object.assign(enums.get(scope) ?? {}, { [found[2]]: word.toLowerCase() });
    } else if ((found = /^(optional |repeated )?([\w.]+) (\w+) = (\d+)( \[.*\])?;$/.exec(code))) {
      const [, label, type, name, number] = found;
      if (scope === "Frame" && UNUSED.test(name)) continue;
      const list = label === "repeated ";
      messages.get(scope)?.push({ name, type, number: Number(number), list, doc });
    } else if (!/^(syntax .*|package .*)?$/.test(code)) {
      throw new Error(`client.proto: cannot read this line: ${line}`);
    }
  }
}

/**
 * The field's type in TypeScript, and its kind for codec.ts.
 * @param {string} owner
 * @param {Field} field
 * @returns {[string, string | Record<number, string>]}
 */
function typeOf(owner, { name, type }) {
  const words = enums.get(owner + type) ?? enums.get(type.replace(".", ""));
  if (words) return [Object.values(words).map((word) => `"${word}"`).join(" | "), words];
  if (type === "bytes" || type === "RecordBatch") return ["Uint8Array", "bytes"];
  if (type === "bool") return ["boolean", type];
  if (type === "string") return [type, type];
  if (type === "uint64") return BIG.test(name) ? ["bigint", "big"] : ["number", "uint"];
  if (type === "uint32") return ["number", "uint"];
  if (type === "fixed64") return BIG.test(name) ? ["bigint", "bigfixed"] : ["number", "fixed"];
  if (!messages.has(type)) throw new Error(`client.proto: unknown type ${type}`);
  return [type, type];
}

function wire() {
  const used = new Set(["Frame", "Record"]);
  let types = "";
  let tables = "";
  for (const name of used) {
    types += `export interface ${name} {\n`;
    tables += `  ${name}: [\n`;
    for (const field of messages.get(name) ?? []) {
      const [type, kind] = typeOf(name, field);
      if (messages.has(type)) used.add(type);
      const mark = name.endsWith("Info") ? "" : "?"; // codec.ts fills in their absent fields
      if (field.doc) types += `  /** ${field.doc} */\n`;
      types += `  ${camel(field.name)}${mark}: ${type}${field.list ? "[]" : ""};\n`;
      tables += `    ${JSON.stringify([field.number, camel(field.name), kind, field.list])},\n`;
    }
    types += "}\n";
    tables += "  ],\n";
  }
  return `import type { Tables } from "../codec.js";\n${types}`
    + `export const tables: Tables = {\n${tables}};\n`;
}

function errors() {
  const text = read("../../../common/base/err.h").replace(/\\\n/g, "").replace(/"\s+"/g, "");
  const rows = [...text.matchAll(/X\((\d+), (\w+), (\w+),\s+(".*?"),\s+(".*?")\)/g)];
  return `export const Code = {\n${rows.map((row) => `  ${row[2]}: ${row[1]},\n`).join("")}`
    + "} as const;\n/** Name, class, meaning and remedy of each code. */\n"
    + "export const errors: Record<number, [string, string, string, string] | undefined> = {\n"
    + rows.map((row) => `  ${row[1]}: ["${row[2]}", "${row[3]}", ${row[4]}, ${row[5]}],\n`).join("")
    + "};\n";
}

parse();
mkdirSync(new URL("../src/generated", import.meta.url), { recursive: true });
for (const [name, text] of [["wire", wire()], ["codes", errors()]]) {
  const file = new URL(`../src/generated/${name}.ts`, import.meta.url);
  writeFileSync(file, `// Written by generate.js. Do not edit.\n${text}`);
}
mkdirSync(new URL("../dist/cjs", import.meta.url), { recursive: true });
writeFileSync(new URL("../dist/cjs/package.json", import.meta.url), '{ "type": "commonjs" }\n');
