// The entry point for Node. Its static import lets bundlers and file tracers find what `platform.js` hides from them.

import * as node from "./node-platform.js";
import { platform } from "./platform.js";

platform.node = node;

export * from "./index.js";
