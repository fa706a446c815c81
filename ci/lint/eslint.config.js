// ESLint's recommended rules, and the globals that each file may use. Patterns start at the repository's root.

import js from "@eslint/js";
import { defineConfig } from "eslint/config";
import globals from "globals";
import typescript from "typescript-eslint";

/** Pages, and the npm package, which reaches Node only through `globalThis` and imports. */
const BROWSER = ["examples/vite/**", "server/page/**", "wasm/!(tests)/**"];
/** Node programs that send some of their functions to a browser. */
const BROWSER_DRIVERS = ["tests/clients/node/console/**", "wasm/tests/**"];

export default defineConfig(
  js.configs.recommended,
  { files: ["**/*.{ts,mts,cts}"], extends: [typescript.configs.recommended] },
  { ignores: BROWSER, languageOptions: { globals: globals.node } },
  { files: [...BROWSER, ...BROWSER_DRIVERS], languageOptions: { globals: globals.browser } },
);
