// A result as a CSV or JSON file. Numbers are copied as text, so they keep every digit.

import { h } from "../ui/dom.js";
import { isNumeric } from "../ui/format.js";

/** @import { Result } from "../api.js" */

const JSON_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i;
/** What a spreadsheet would evaluate. */
const FORMULA = /^([\t\r\n]|\s*[=+\-@＝＋－＠])/;
const DOWNLOAD_MS = 60_000;

/** RFC 4180. As in COPY, NULL is an empty field and the empty text is "". @param {Result} result */
export function toCsv({ columns, rows }) {
  /** @param {string} text */
  const quote = (text) => `"${FORMULA.test(text) ? "'" : ""}${text.replaceAll('"', '""')}"`;
  const lines = rows.map((row) => row.map((value, at) => (value === null ? "" : isNumeric(columns[at].type) ? value : quote(value))));
  return [columns.map((it) => quote(it.name)), ...lines].map((it) => `${it.join(",")}\r\n`).join("");
}

/** A list of objects. A repeated column name gets a suffix. @param {Result} result */
export function toJson({ columns, rows }) {
  const taken = new Set();
  const keys = columns.map(({ name }) => {
    let key = name;
    for (let suffix = 2; taken.has(key); suffix++) key = `${name}_${suffix}`;
    taken.add(key);
    return JSON.stringify(key);
  });
  const objects = rows.map((row) => `{${row.map((value, at) => `${keys[at]}:${jsonValue(value, columns[at].type)}`).join(",")}}`);
  return `[${objects.join(",\n")}]\n`;
}

/** @param {string} name @param {string} type @param {string} text */
export function download(name, type, text) {
  const href = URL.createObjectURL(new Blob([text], { type }));
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS);
}

/** @param {string | null} value @param {string} type */
function jsonValue(value, type) {
  if (value === null) return "null";
  if (type === "boolean") return String(value === "t");
  return /^jsonb?$/.test(type) || (isNumeric(type) && JSON_NUMBER.test(value)) ? value : JSON.stringify(value);
}
