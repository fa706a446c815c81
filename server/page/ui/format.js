// Figures, times and names as text. The values of a query's result never pass through here: they are shown as the server wrote them.

/** @typedef {string | number | null | undefined} Figure */

const SIGNIFICANT = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const WHOLE = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

/** @param {(value: number) => string} format @returns {(value: Figure) => string} */
const ifKnown = (format) => (value) => (value === null || !Number.isFinite(Number(value)) ? "–" : format(Number(value)));

/** @param {Record<string, number>} units their sizes, ascending */
const inUnits = (units) =>
  ifKnown((value) => {
    const [name, size] = Object.entries(units).findLast((it) => it[1] <= Math.abs(value)) ?? Object.entries(units)[0];
    return value === 0 ? "0" : `${number(value / size)} ${name}`;
  });

export const number = ifKnown((value) => (Math.abs(value) < 1000 ? SIGNIFICANT : WHOLE).format(value));
export const compact = ifKnown(COMPACT.format);
export const percent = ifKnown((share) => `${number(Math.round(1000 * share) / 10)} %`);
export const bytes = inUnits({ B: 1, kB: 1e3, MB: 1e6, GB: 1e9, TB: 1e12 });
/** Takes milliseconds. */
export const duration = inUnits({ µs: 1e-3, ms: 1, s: 1e3, min: 6e4, h: 36e5, days: 864e5 });

/** A count with its noun, as in "2 alerts". @param {Figure} count @param {string} one */
export const counted = (count, one, several = `${one}s`) => `${number(count)} ${Number(count) === 1 ? one : several}`;

/** Milliseconds since 1970 of a date or timestamp in SQL's ISO style, or NaN. Without a zone it is local. @param {string} text */
export function parseTime(text) {
  const parts = /^(\d{4}-\d\d-\d\d)(?: ([\d:.]+)(?:([+-]\d\d)(:\d\d)?)?)?$/.exec(text);
  if (!parts) return NaN;
  const [, day, clock = "00:00", zone, zoneMinutes = ":00"] = parts;
  return Date.parse(`${day}T${clock}${zone ? zone + zoneMinutes : ""}`);
}

/** In the browser's time zone. @param {Figure} value a timestamp, or milliseconds since 1970 */
export function time(value) {
  const at = typeof value === "number" ? value : parseTime(value ?? "");
  // Swedish dates are ISO 8601.
  return Number.isNaN(at) ? String(value ?? "–") : new Date(at).toLocaleString("sv");
}

/** @param {string} text @param {number} length */
export const shorten = (text, length) => (text.length > length ? `${text.slice(0, length)}…` : text);

/** @param {string} type */
export const isNumeric = (type) => /^(smallint|integer|bigint|oid|real|double precision|numeric(\(.*\))?)$/.test(type);

/** @param {string} name */
export const quoteName = (name) => `"${name.replaceAll('"', '""')}"`;

/** @param {string} text */
export const quoteText = (text) => `${text.includes("\\") ? "E" : ""}'${text.replace(/['\\]/g, "$&$&")}'`;
