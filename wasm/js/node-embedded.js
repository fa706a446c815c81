// The entry point for esbuild with `--platform=node`.

import "./embedded.js";

export * from "./node-index.js";
