// Each option of each call takes effect on a real node, also inside batches. An option that the
// library's types have, and the tables in options/ lack, fails the test.
import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import ts from "typescript";
import { clientFor, startNode } from "./helpers.js";
import { groupRows } from "./options/groups.js";
import { recordRows } from "./options/records.js";
import { settingRows } from "./options/settings.js";
import { topicRows } from "./options/topics.js";

const node = startNode();
const ROWS = { ...recordRows, ...groupRows, ...topicRows, ...settingRows };
/** The types of the items of batches and commits. */
const ITEMS = ["NewRecord", "NewTimer", "Output", "Append", "CancelTimer", "When"];

/** For each call of the package that has options, and for each of ITEMS: the options' names. */
function declaredOptions() {
  const entry = fileURLToPath(new URL("../dist/node.d.ts", import.meta.url));
  const program = ts.createProgram([entry], { types: [], lib: ["lib.es2022.d.ts"] });
  const checker = program.getTypeChecker();
  /** @type {Record<string, Set<string>>} */
  const declared = {};
  /** @type {(owner: string, type: ts.Type) => void} */
  const add = (owner, type) => checker.getPropertiesOfType(checker.getNonNullableType(type))
    .forEach(({ name }) => (declared[owner] ??= new Set()).add(name));
  /** @type {(owner: string, symbol: ts.Symbol) => void} */
  const addCall = (owner, symbol) => checker.getTypeOfSymbol(symbol).getCallSignatures()
    .flatMap(({ parameters }) => parameters).filter(({ name }) => /^(options|spec)$/.test(name))
    .forEach((parameter) => add(owner, checker.getTypeOfSymbol(parameter)));
  const module = checker.getSymbolAtLocation(/** @type {ts.Node} */ (program.getSourceFile(entry)));
  for (const exported of checker.getExportsOfModule(/** @type {ts.Symbol} */ (module))) {
    const isAlias = exported.flags & ts.SymbolFlags.Alias;
    const symbol = isAlias ? checker.getAliasedSymbol(exported) : exported;
    const type = checker.getDeclaredTypeOfSymbol(symbol);
    if (ITEMS.includes(symbol.name)) add(symbol.name, type);
    if (symbol.flags & ts.SymbolFlags.Function) addCall(symbol.name, symbol);
    for (const method of symbol.flags & ts.SymbolFlags.Class ? type.getProperties() : []) {
      addCall(method.name === "next" ? "Source.next" : `${symbol.name}.${method.name}`, method);
    }
  }
  return declared;
}

test("the tables have all calls and all options", () => {
  const declared = declaredOptions();
  const callOf = (/** @type {string} */ row) => row.split(",")[0];
  assert.deepEqual(new Set(Object.keys(ROWS).map(callOf)), new Set(Object.keys(declared)));
  for (const [row, [, checks]] of Object.entries(ROWS)) {
    assert.deepEqual([row, Object.keys(checks).sort()], [row, [...declared[callOf(row)]].sort()]);
  }
});

let scenes = 0;
for (const [row, [call, checks]] of Object.entries(ROWS)) {
  for (const [option, check] of Object.entries(checks)) {
    test(`${row}: ${option} takes effect`, async (t) => {
      const client = await clientFor(t, node.address, { onError: () => {} });
      const name = `s${++scenes}`;
      const stream = await client.ensureStream(name, { timers: true });
      await stream.publishAll([..."abab"].map((key) => ({ key, payload: key })));
      await stream.ensureGroup("g");
      const own = { t, node, client, stream, name };
      await check((options = {}, scene = own) => call(scene, options), own);
    });
  }
}
