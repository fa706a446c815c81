import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { ignores: ["page.js", "page/**", "browser/*.js"], languageOptions: { globals: globals.node } },
  // What runs in a browser is copied here to be linted. The console's tests run partly in one.
  { files: ["page.js", "page/**/*.js", "console/*.js", "browser/*.js"], languageOptions: { globals: globals.browser } },
];
