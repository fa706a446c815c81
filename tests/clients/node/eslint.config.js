import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { ignores: ["page.js"], languageOptions: { globals: globals.node } },
  // The server's page, which is copied here to be linted.
  { files: ["page.js"], languageOptions: { globals: globals.browser } },
];
