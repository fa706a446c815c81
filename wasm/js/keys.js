// The options that give the key of an encrypted database.
import { OrreryError } from "./error.js";
import { isNode, nodePlatform } from "./platform.js";

/** @import { Key } from "./calls.js" */
/** @import { KeyOptions } from "./index.js" */

/** @type {(keyof KeyOptions)[]} */
export const KEY_OPTIONS = ["key", "passphrase", "key_file", "key_command"];

/**
 * The name of the option that is given, and its bytes; null if there is none.
 * @param {KeyOptions} options
 * @returns {Promise<Key | null>}
 */
export async function keyOf(options) {
  const given = KEY_OPTIONS.filter((name) => name in options);
  if (given.length === 0) return null;
  if (given.length > 1) throw new OrreryError("22023", `give one of ${given.join(" and ")}`);
  const [name] = given;
  const value = options[name];
  // An undefined one is refused too: a variable that is not set must not make a database in clear.
  if (name === "key" ? !(value instanceof Uint8Array) : typeof value !== "string") {
    throw new OrreryError("22023", `${name} must be a ${name === "key" ? "Uint8Array" : "string"}`);
  }
  if (name === "key") return [name, /** @type {Uint8Array} */ (value)];
  if (name === "passphrase") return [name, new TextEncoder().encode(/** @type {string} */ (value))];
  if (!isNode) throw new OrreryError("0A000", `${name} needs Node`);
  try {
    return [name, (await nodePlatform()).readKey(name, value)];
  } catch (error) {
    throw new OrreryError("28K01", `${name}: ${/** @type {Error} */ (error).message}`);
  }
}
