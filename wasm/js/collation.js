// Sort keys for `src/collation.rs`. The tables are loaded in the middle of the first statement that needs them, so synchronously.

import { bytesOfBinary, platform } from "./platform.js";

/**
 * @typedef {{
 *   memory: WebAssembly.Memory, buffer(length: number): number, new_collator(): number, sort_key(collator: number): number,
 * }} Tables
 */

/** @type {Tables} */
let tables;
/** @type {Map<string, number>} */
const collators = new Map();

function readModule() {
  if (platform.modules !== undefined) return bytesOfBinary(atob(platform.modules.collation));
  const url = new URL("./collation.wasm", import.meta.url);
  if (platform.node !== undefined) return platform.node.readFileSync(url);
  const request = new XMLHttpRequest();
  request.open("GET", url, false);
  // A page's main thread gets only text from a synchronous request. This encoding keeps each byte in a character's low bits.
  request.overrideMimeType("text/plain; charset=x-user-defined");
  request.send();
  if (request.status !== 200) throw new Error(`${url} answered with the status ${request.status}`);
  return bytesOfBinary(request.responseText);
}

/** @param {number} length */
function buffer(length) {
  // The call may move the memory.
  const address = tables.buffer(length) >>> 0;
  return new Uint8Array(tables.memory.buffer, address, length);
}

/** A collator's number, 0 for an unknown locale, or why the tables did not load. @param {string} tag */
export function collatorFor(tag) {
  try {
    tables ??= /** @type {Tables} */ (new WebAssembly.Instance(new WebAssembly.Module(readModule())).exports);
  } catch (error) {
    return String(error);
  }
  if (!collators.has(tag)) {
    const bytes = new TextEncoder().encode(tag);
    buffer(bytes.length).set(bytes);
    collators.set(tag, tables.new_collator());
  }
  return collators.get(tag);
}

/** The key is valid until the next call. @param {number} collator @param {Uint8Array} text */
export function sortKey(collator, text) {
  buffer(text.length).set(text);
  return buffer(tables.sort_key(collator));
}
