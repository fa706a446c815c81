// How the package finds its other files. `embedded.js` replaces this for a bundler that copies none.

/** @typedef {typeof import("./node-platform.js")} NodePlatform */
/** @typedef {{ engine: string, rest: string, collation: string }} Modules All are in base64, and the first two are compressed by gzip. */

export const isNode = globalThis.process?.versions?.node !== undefined;

/** @type {{ node?: NodePlatform, modules?: Modules, workerSource?: string }} */
export const platform = {};

/** @returns {Promise<NodePlatform>} */
export async function nodePlatform() {
  // The name is computed, so that no bundler takes Node's modules into a page.
  const name = ["./node", "platform.js"].join("-");
  return (platform.node ??= await import(/* webpackIgnore: true */ /* @vite-ignore */ name));
}

/** The low byte of each character. @param {string} text */
export function bytesOfBinary(text) {
  const bytes = new Uint8Array(text.length);
  for (let index = 0; index < text.length; index++) bytes[index] = text.charCodeAt(index);
  return bytes;
}

/** @param {string} part One of the engine's in {@link Modules}. */
export function unpacked(part) {
  return new Response(new Blob([bytesOfBinary(atob(part))]).stream().pipeThrough(new DecompressionStream("gzip"))).arrayBuffer();
}
