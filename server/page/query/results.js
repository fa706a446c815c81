// The results of a run: for each statement its rows as a table or a chart, and their export.

import { chart } from "../ui/chart.js";
import { openDialog } from "../ui/dialog.js";
import { badge, bar, button, empty, fill, h, muted, select, toggles } from "../ui/dom.js";
import { isNumeric, number, parseTime, shorten } from "../ui/format.js";
import { grid } from "../ui/grid.js";
import { download, toCsv, toJson } from "./export.js";

/** @import { Result } from "../api.js" */

const CELL_LENGTH_MAX = 300;
const BAR_COUNT_MAX = 100;
const POINT_COUNT_MAX = 5000;
const TOGGLE_COUNT_MAX = 6;

/** @param {Result} result */
export const commandTag = ({ command, row_count }) => `${command} ${row_count ?? ""}`.trim();

/** Begins with the last result. @param {Result[]} results */
export function resultsView(results) {
  const last = results.length - 1;
  const body = h("div", { class: "stack" }, ...resultView(results[last]));
  const labels = results.map((it, at) => `${at + 1}: ${commandTag(it)}`);
  const control = results.length > TOGGLE_COUNT_MAX ? select : toggles;
  const chooser = last > 0 && bar(control("Result", labels, last, (at) => fill(body, ...resultView(results[at]))));
  return h("div", { class: "stack" }, chooser, body);
}

/** @param {Result} result */
function resultView(result) {
  const notices = [result.notice, ...(result.notices ?? []).map((it) => `${it.severity}: ${it.message}`)].filter(Boolean).join("\n");
  const messages = notices && h("pre", { class: "code" }, notices);
  if (result.columns.length === 0) return [messages, empty(commandTag(result))];
  const table = rowTable(result);
  const body = h("div", { class: "stack" }, table);
  const file = result.isTruncated ? `first-${result.rows.length}-rows` : "result";
  const controls = bar(
    toggles("Show as", ["Table", "Chart"], 0, (at) => fill(body, at === 0 ? table : quickChart(result))),
    h("span", { class: "grow" }, result.isTruncated && badge(`Only the first ${number(result.rows.length)} rows are kept`, "warning")),
    button("Export CSV", () => download(`${file}.csv`, "text/csv", toCsv(result))),
    button("Export JSON", () => download(`${file}.json`, "application/json", toJson(result))),
  );
  return [messages, controls, body];
}

/** @param {Result} result */
function rowTable({ columns, rows }) {
  const shown = columns.map(({ name, type }, at) => ({
    title: name,
    subtitle: type,
    class: isNumeric(type) ? "number" : "",
    /** @param {Result["rows"][0]} row */
    cell({ [at]: value }) {
      if (value === null) return h("i", { class: "muted" }, "NULL");
      if (value.length <= CELL_LENGTH_MAX) return value;
      return button(shorten(value, 80), () => openDialog(name, h("pre", { class: "code" }, value)), { class: "plain link" });
    },
  }));
  return grid("Rows", shown, rows, { pageSize: 100 });
}

/** @param {Result} result */
function quickChart(result) {
  const names = result.columns.map((it) => it.name);
  const numeric = result.columns.flatMap((it, at) => (isNumeric(it.type) ? [at] : []));
  if (numeric.length === 0) return empty("A chart needs a numeric column.");
  let y = numeric[numeric.length - 1];
  let x = y === 0 && names.length > 1 ? 1 : 0;
  const body = h("div", {}, ...plot(result, x, y));
  const across = select("X axis", names, x, (at) => fill(body, ...plot(result, (x = at), y)));
  const values = numeric.map((it) => names[it]);
  const up = select("Y axis", values, numeric.length - 1, (at) => fill(body, ...plot(result, x, (y = numeric[at]))));
  return h("div", { class: "scroll" }, bar(up, muted("by"), across), body);
}

/** A line over times or numbers; bars over anything else. @param {Result} result @param {number} x @param {number} y */
function plot({ columns, rows }, x, y) {
  const scale = /^(date|timestamp[^[]*)$/.test(columns[x].type) ? "time" : isNumeric(columns[x].type) ? "number" : null;
  const taken = rows.slice(0, scale ? POINT_COUNT_MAX : BAR_COUNT_MAX).map((row) => [row[x] ?? "NULL", row[y] ?? "NULL"]);
  const points = taken
    .map(([place, text], at) => ({ x: scale === "time" ? parseTime(place) : scale ? Number(place) : at, y: Number(text), text }))
    .filter((it) => Number.isFinite(it.x) && Number.isFinite(it.y))
    .sort((a, b) => a.x - b.x);
  if (points.length === 0) return [empty("No values to draw.")];
  return [
    chart({ label: `${columns[y].name} by ${columns[x].name}`, points, axis: scale ?? taken.map((it) => it[0]), height: 260 }),
    points.length < rows.length && empty(`${number(points.length)} of ${number(rows.length)} rows are drawn.`),
  ];
}
