// Objects and arrays as parameters of the types json and jsonb.

import { OrreryError } from "./error.js";

/** @param {unknown} value */
export function isStructured(value) {
  // A Map or an ArrayBuffer would become `{}`.
  return typeof value === "object" && (Array.isArray(value) || Object.prototype.toString.call(value) === "[object Object]");
}

/** A bigint becomes a string, since most readers of JSON would round such a number. @param {unknown} value */
export function toJson(value) {
  try {
    return JSON.stringify(value, (_, part) => (typeof part === "bigint" ? part.toString() : part));
  } catch (error) {
    throw new OrreryError("22023", `a parameter cannot be written as JSON: ${/** @type {Error} */ (error).message}`);
  }
}

/** @param {ArrayLike<unknown>} params @param {Uint32Array} places The indexes at which the statement asks for JSON. */
export function withJson(params, places) {
  return Array.from(params, (value, index) => (isStructured(value) && places.includes(index) ? toJson(value) : value));
}
