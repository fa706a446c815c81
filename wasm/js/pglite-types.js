// Between JavaScript's values and PostgreSQL's text, with the results that PGlite gives.

import { OrreryError } from "./error.js";
import { toJson } from "./json.js";

/** @typedef {(text: string) => unknown} Parser */
/** @typedef {(value: unknown) => string} Serializer */

const UTF_8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export const types = {
  BOOL: 16, BYTEA: 17, INT8: 20, INT2: 21, INT4: 23, TEXT: 25, OID: 26, JSON: 114, FLOAT4: 700, FLOAT8: 701, BPCHAR: 1042,
  VARCHAR: 1043, DATE: 1082, TIME: 1083, TIMESTAMP: 1114, TIMESTAMPTZ: 1184, INTERVAL: 1186, NUMERIC: 1700, UUID: 2950, JSONB: 3802,
};

/** @type {Parser} */
function parseDate(text) {
  if (text.endsWith("infinity")) return text.startsWith("-") ? -Infinity : Infinity;
  // A Date would swap the day and the month of some other styles.
  if (!/^\d{4,}-/.test(text)) throw new OrreryError("0A000", `the date ${text} cannot be parsed: set DateStyle to ISO, or give a parser`);
  // Only the ISO form is read alike by all engines, and with years below 100.
  return new Date(text.replace(/^\d{5,}/, (year) => `+${year.padStart(6, "0")}`).replace(" ", "T").replace(/(T.*[+-]\d\d)$/, "$1:00"));
}

/** @type {Record<number, Parser>} */
export const PARSERS = {
  [types.BOOL]: (text) => text === "t",
  [types.BYTEA]: (text) => new Uint8Array(text.length / 2 - 1).map((_, at) => parseInt(text.slice(2 * at + 2, 2 * at + 4), 16)),
  [types.INT8]: (text) => (Number.isSafeInteger(Number(text)) ? Number(text) : BigInt(text)),
  [types.INT2]: Number,
  [types.INT4]: Number,
  [types.OID]: Number,
  [types.FLOAT4]: Number,
  [types.FLOAT8]: Number,
  [types.JSON]: JSON.parse,
  [types.JSONB]: JSON.parse,
  [types.DATE]: parseDate,
  [types.TIMESTAMP]: parseDate,
  [types.TIMESTAMPTZ]: parseDate,
};

/** For all types without a serializer of their own. @type {Serializer} */
export function serializeScalar(value) {
  if (value instanceof Date) return value.toISOString();
  if (value instanceof Uint8Array) return `\\x${Array.from(value, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
  if (Array.isArray(value) || ArrayBuffer.isView(value) || Object(value).toString === Object.prototype.toString) {
    throw new OrreryError("42804", "an object or array was given for a parameter that is neither JSON nor an array");
  }
  return String(value);
}

/** @type {Serializer} */
const serializeJson = (value) => (typeof value === "string" ? value : toJson(value));
/** @type {Serializer} */
const serializeDate = (value) => serializeScalar(typeof value === "number" && Number.isFinite(value) ? new Date(value) : value);
/** @type {Serializer} */
const serializeText = (value) => (value instanceof Uint8Array ? UTF_8.decode(value) : serializeScalar(value));

/** @type {Record<number, Serializer>} */
export const SERIALIZERS = {
  [types.TEXT]: serializeText,
  [types.VARCHAR]: serializeText,
  [types.BPCHAR]: serializeText,
  [types.JSON]: serializeJson,
  [types.JSONB]: serializeJson,
  [types.DATE]: serializeDate,
  [types.TIMESTAMP]: serializeDate,
  [types.TIMESTAMPTZ]: serializeDate,
};

/** @param {unknown} array @param {Serializer} serializeElement @returns {string} */
export function serializeArray(array, serializeElement) {
  if (!Array.isArray(array)) return serializeScalar(array);
  const elements = Array.from(array, (element) => {
    if (element === null || element === undefined) return "NULL";
    if (Array.isArray(element)) return serializeArray(element, serializeElement);
    return `"${serializeElement(element).replace(/["\\]/g, "\\$&")}"`;
  });
  return `{${elements.join(",")}}`;
}

/** @param {string} text @param {Parser} parseElement */
export function parseArray(text, parseElement) {
  /** The arrays that are open, inside one that receives the result. @type {unknown[][]} */
  const open = [[]];
  // Bounds such as "[0:1]=" are skipped.
  for (const [token] of text.slice(text.indexOf("{")).matchAll(/[{}]|"[^"\\]*(?:\\.[^"\\]*)*"|[^{},]+/gs)) {
    const innermost = open[open.length - 1];
    if (token === "{") open.push([]);
    else if (token === "}") open[open.length - 2].push(open.pop());
    else if (token === "NULL") innermost.push(null);
    else innermost.push(parseElement(token.startsWith('"') ? token.slice(1, -1).replace(/\\(.)/gs, "$1") : token));
  }
  return open[0][0];
}
