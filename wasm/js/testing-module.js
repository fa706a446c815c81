// The simulator's WASM module (`sim/wasm`), compiled at its first use. It imports nothing.

import { readArguments, writeParams } from "./codec.js";
import { OrreryError } from "./error.js";

/** @import { Params, PlainError } from "./calls.js" */
/** @import { Exports, JsonError, Simulator } from "./testing-commands.js" */

/** @type {Promise<WebAssembly.Module> | null} */
let compiling = null;

async function compile() {
  const url = new URL("./testing.wasm", import.meta.url);
  if (url.protocol === "file:") return WebAssembly.compile(await (await import("node:fs/promises")).readFile(url));
  return WebAssembly.compile(await (await fetch(url)).arrayBuffer());
}

/** @param {JsonError} plain */
export function revive(plain) {
  const fields = Object.fromEntries(Object.entries(plain).filter(([, value]) => value !== null));
  return OrreryError.revive(/** @type {JsonError & PlainError} */ (fields));
}

/** A fresh instance, for one test or one replay. @returns {Promise<Simulator>} */
export async function instantiate() {
  const { exports } = /** @type {{ exports: Exports }} */ (await WebAssembly.instantiate(await (compiling ??= compile()), {}));
  /** @param {number} count */
  const read = (count) => readArguments(exports.memory, exports.orrery_answer(), count);
  return {
    /** @param {string | object} command @param {Params} values */
    call(command, values = []) {
      const length = writeParams(exports.memory, { room: exports.orrery_room }, [JSON.stringify(command), ...values]);
      try {
        exports.orrery_call(length);
      } catch {
        // A trap has left its reason as the answer.
      }
      const { value, error } = JSON.parse(read(1)[0]);
      if (error !== undefined) throw revive(error);
      return value;
    },
    /** The values that came with the last answer. */
    values: (count) => read(1 + count).slice(1),
  };
}
