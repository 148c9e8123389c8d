// ruff: lints the Python files of the command line. Debian 12 has no ruff, so this calls the build
// that its makers publish on npm.
import { readFileSync } from "node:fs";
import process from "node:process";
import { PositionEncoding, Workspace } from "@astral-sh/ruff-wasm-nodejs";

const settings = {
  "target-version": "py311",
  lint: {
    select: ["E4", "E7", "E9", "F", "W", "B", "PLE"],
    ignore: ["B007", "B023", "B904", "B905"], // they refuse correct code
  },
};
// This build does not see the names of files, so it cannot know what a stub may do.
const ALLOWED_IN_STUBS = ["F821"];

const workspace = new Workspace(settings, PositionEncoding.Utf32);
for (const file of process.argv.slice(2)) {
  for (const { code, message, start_location } of workspace.check(readFileSync(file, "utf8"))) {
    if (!file.endsWith(".pyi") || !ALLOWED_IN_STUBS.includes(code)) {
      process.stdout.write(`${file}:${start_location.row}: ${code} ${message}\n`);
      process.exitCode = 1;
    }
  }
}
