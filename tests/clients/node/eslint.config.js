import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { ignores: ["page.js", "cluster.js"], languageOptions: { globals: globals.node } },
  // The server's page and the cluster's, which are copied here to be linted.
  { files: ["page.js", "cluster.js"], languageOptions: { globals: globals.browser } },
];
