// For the library, its tests, and the JavaScript elsewhere in the repository.
import { fileURLToPath } from "node:url";
import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import typescript from "typescript-eslint";

const folder = fileURLToPath(new URL(".", import.meta.url));
const SHARED_GLOBALS = [
  "AbortController", "AbortSignal", "TextDecoder", "TextEncoder", "URL", "clearInterval",
  "clearTimeout", "console", "fetch", "performance", "setImmediate", "setInterval", "setTimeout",
];

export default defineConfig(
  { ignores: ["**/dist/", "**/generated/"] },
  js.configs.recommended,
  {
    languageOptions: { globals: Object.fromEntries(SHARED_GLOBALS.map((name) => [name, false])) },
    rules: {
      eqeqeq: ["error", "always", { null: "ignore" }],
      "max-len": ["error", 100],
      "max-lines-per-function": ["error", 80],
      "prefer-const": "error",
    },
  },
  {
    files: ["**/*.ts"],
    extends: [typescript.configs.recommendedTypeChecked],
    languageOptions: {
      parserOptions: { projectService: true, tsconfigRootDir: folder },
    },
    rules: {
      // The reason of an AbortSignal may be anything.
      "@typescript-eslint/prefer-promise-reject-errors": "off",
      "@typescript-eslint/only-throw-error": "off",
      // A function is also `async` so that it rejects and does not throw.
      "@typescript-eslint/require-await": "off",
    },
  },
);
