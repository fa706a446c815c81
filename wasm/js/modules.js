// Loads the engine, once. It comes in two parts: what most programs run at their start, and the rest (`ci/wasm-bind/src/split.rs`).

import init, { initSync } from "./orrerydb_wasm.js";
import { isNode, nodePlatform, platform, unpacked } from "./platform.js";
import { linkRest, linkRestLater } from "./rest.js";

/** @import { Engine } from "./orrerydb_wasm.js" */

/** @type {Promise<Engine> | undefined} */
let first;

/** @returns {Promise<Engine>} */
async function loadFirst() {
  if (platform.modules !== undefined) return init({ module_or_path: unpacked(platform.modules.engine) });
  const url = new URL("./orrerydb_wasm_bg.wasm", import.meta.url);
  if (isNode && url.protocol === "file:") {
    const { readFileSync } = await nodePlatform();
    // `init` asks for the global `Response`, which makes Node load its HTTP client: a tenth of a cold start.
    return initSync({ module: await WebAssembly.compile(readFileSync(url)) });
  }
  return init({ module_or_path: fetch(url) });
}

/** @param {boolean} preload Whether to wait for the rest too. */
export async function loadEngine(preload) {
  const engine = await (first ??= loadFirst());
  // Only a worker may stop in the middle of a statement to fetch a file.
  const canFetchLater = platform.modules === undefined && !isNode && "XMLHttpRequest" in globalThis && !("document" in globalThis);
  if (canFetchLater && !preload) linkRestLater(engine);
  else await linkRest(engine);
  return engine;
}
