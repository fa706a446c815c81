// The entry point for esbuild, which copies no file that a URL names: the modules and the worker become part of the bundle.

import { collation, engine, rest, workerSource } from "./embedded-files.js";
import { platform } from "./platform.js";

platform.modules = { engine, rest, collation };
platform.workerSource = workerSource;

export * from "./index.js";
