import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { ignores: ["page.js", "cluster.js", "browser/*.js"], languageOptions: { globals: globals.node } },
  // What runs in a browser is copied here to be linted.
  { files: ["page.js", "cluster.js", "browser/*.js"], languageOptions: { globals: globals.browser } },
];
