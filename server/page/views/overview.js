// Whether anything is wrong and what self-tuning has gained, then the current figures, and each metric over time with its forecast.

import { call, nullIfDenied, records, session, statistics } from "../api.js";
import { chart } from "../ui/chart.js";
import { bar, button, empty, facts, h, muted, select, toggles } from "../ui/dom.js";
import { bytes, duration, number, percent } from "../ui/format.js";
import { card, panel } from "../ui/panel.js";
import { SharedAxis } from "../ui/plot.js";
import { questions } from "./questions.js";

/** @import { Row } from "../api.js" */
/** @import { Chart, Mark } from "../ui/chart.js" */

const RANGES = [
  { label: "6 hours", hours: 6, stepSeconds: 300 },
  { label: "2 days", hours: 48, stepSeconds: 300 },
  { label: "Week", hours: 168, stepSeconds: 3600 },
  { label: "5 weeks", hours: 840, stepSeconds: 3600 },
];
const WEEK = RANGES[2];
const GRAPHS = [
  { metric: "statements", title: "Statements a second", format: number },
  { metric: "active_statements", title: "Statements running at once", format: number },
  { metric: "latency_ms", title: "Mean latency", format: duration },
  { metric: "errors", title: "Errors a second", format: number },
  { metric: "page_reads", title: "Page reads a second", format: number },
  { metric: "connections", title: "Connections", format: number },
  { metric: "memory_bytes", title: "Memory", format: bytes },
  { metric: "database_bytes", title: "Database size", format: bytes },
  { metric: "disk_free_bytes", title: "Free disk space", format: bytes },
];
const SERIES = `SELECT metric, 1000 * extract(epoch FROM at) AS x, value, NULL::float8 AS error, false AS is_forecast
  FROM orrery.metrics_history WHERE subject IS NOT DISTINCT FROM $1::text AND step_seconds = $2
    AND at > now() - $3 * interval '1 hour' AND at <= now()
  UNION ALL SELECT metric, 1000 * extract(epoch FROM at), value, error, true
  FROM orrery.forecasts WHERE subject IS NOT DISTINCT FROM $1::text AND at < now() + $3 * interval '30 minutes' ORDER BY 2`;
const EVENTS = `SELECT 1000 * extract(epoch FROM at) AS x, kind, text
  FROM (SELECT since, 'alert', concat_ws(': ', kind, subject, message) FROM orrery.alerts
    UNION ALL SELECT at, 'decision', summary FROM orrery.decisions WHERE NOT is_routine) AS events (at, kind, text)
  WHERE at > now() - $1 * interval '1 hour' AND at <= now() ORDER BY at DESC LIMIT 100`;
const HOURS_RECORDED = "SELECT extract(epoch FROM now() - min(at)) / 3600 AS hours FROM orrery.metrics_history WHERE subject IS NULL";
const TABLES = "SELECT subject FROM orrery.metrics_history WHERE metric = 'table_calls' GROUP BY 1 ORDER BY sum(value) DESC";
const DATABASE_FIGURES = `SELECT pg_database_size(current_database()) AS size, count(*) AS sessions,
  count(*) FILTER (WHERE wait_event_type = 'Lock') AS waiting FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()`;

/** The user's choice, which outlasts the view. @type {typeof WEEK | undefined} */
let chosenRange;
let chosenTable = "";

export function overviewView() {
  if (!session.user) return [currentFigures()];
  const shared = new SharedAxis();
  const zoomOut = button("Zoom out", () => shared.zoomTo(null), { hidden: true });
  shared.addEventListener("zoom", () => (zoomOut.hidden = !shared.zoom));
  const graphs = panel(async () => {
    const range = chosenRange ?? (await fittingRange());
    const labels = RANGES.map(({ label }) => label);
    const ranges = toggles("Range", labels, RANGES.indexOf(range), (index) => {
      chosenRange = RANGES[index];
      shared.zoomTo(null);
      graphs.reload();
    });
    return h("div", { class: "fields" }, bar(ranges, zoomOut, legend()), await history(range, shared));
  }, 60);
  return [questions(), currentFigures(), graphs];
}

/** The shortest range that holds all history, up to a week. */
async function fittingRange() {
  const [{ hours }] = await records(HOURS_RECORDED);
  return RANGES.find((range) => range.hours >= Math.min(Number(hours), WEEK.hours)) ?? WEEK;
}

function legend() {
  const entries = { alert: "Alert", decision: "Decision", forecast: "Forecast, with its usual error" };
  const keys = Object.entries(entries).map(([kind, text]) => h("span", { class: `key of-${kind}` }, text));
  return h("p", { class: "legend muted" }, ...keys, muted("Drag over a chart to zoom all."));
}

/** All charts, on one axis. @param {typeof WEEK} range @param {SharedAxis} shared */
async function history(range, shared) {
  const rows = await statistics(SERIES, null, range.stepSeconds, range.hours);
  if (rows.length === 0) return empty(`No history yet. This range gets a point every ${duration(1000 * range.stepSeconds)}.`);
  const events = await statistics(EVENTS, range.hours);
  /** @type {Mark[]} */
  const marks = events.map(({ x, kind, text }) => ({ x: Number(x), kind: kind === "alert" ? kind : "decision", text: text ?? "" }));
  const times = [rows[0], rows[rows.length - 1], ...marks].map(({ x }) => Number(x));
  // A single point still needs an axis with some width.
  shared.whole = { min: Math.min(...times), max: Math.max(...times, Math.min(...times) + 1000 * range.stepSeconds) };
  const cards = GRAPHS.map((spec) => card(spec.title, graph(spec, rows, range.stepSeconds, { shared, marks })));
  return h("div", { class: "graphs" }, ...cards, await tableLoad(range, { shared, marks }));
}

/**
 * The calls of a statement or table, which are recorded by the hour.
 * @param {"statement_calls" | "table_calls"} metric @param {string | null} subject @param {Partial<Chart>} shared
 */
export async function callsGraph(metric, subject, range = WEEK, shared = {}) {
  const rows = await statistics(SERIES, subject, WEEK.stepSeconds, range.hours);
  const hours = new Set(rows.filter((it) => it.metric === metric && it.is_forecast === "f").map((it) => Number(it.x)));
  // An hour without calls has no row.
  const step = 1000 * WEEK.stepSeconds;
  for (let x = Math.min(...hours); x < Date.now(); x += step) {
    if (!hours.has(x)) rows.push({ metric, x: String(x), value: "0", error: null, is_forecast: "f" });
  }
  rows.sort((a, b) => Number(a.x) - Number(b.x));
  return graph({ metric, title: "Calls a second", format: number }, rows, WEEK.stepSeconds, shared);
}

/** @param {typeof GRAPHS[0]} spec @param {Row[]} rows @param {number} stepSeconds @param {Partial<Chart>} shared */
function graph({ metric, title, format }, rows, stepSeconds, shared = {}) {
  const own = rows.filter((it) => it.metric === metric && it.value !== null);
  if (own.length === 0) return empty("Nothing recorded yet.");
  const [points, forecast] = ["f", "t"].map((flag) =>
    own.filter((it) => it.is_forecast === flag).map((it) => ({ x: Number(it.x), y: Number(it.value), error: Number(it.error) })),
  );
  return chart({ ...shared, label: title, points, forecast, format, axis: "time", step: 1000 * stepSeconds });
}

/** @param {typeof WEEK} range @param {Partial<Chart>} shared */
async function tableLoad(range, shared) {
  const tables = (await records(TABLES)).map(({ subject }) => String(subject));
  if (tables.length === 0) return null;
  const list = select("Table", tables, Math.max(tables.indexOf(chosenTable), 0), (index) => {
    chosenTable = tables[index];
    calls.reload();
  });
  /** @type {ReturnType<typeof panel>} */
  const calls = panel(() => callsGraph("table_calls", list.value, range, shared));
  return card("Calls a second by table", calls, list);
}

/** The whole server's figures if the token may read its metrics, else the database's. */
function currentFigures() {
  /** @type {Record<string, number>} */
  let earlier = {};
  let mayReadMetrics = true;
  return panel(async () => {
    const response = mayReadMetrics && (await call("metrics").catch(nullIfDenied));
    if (!response) {
      mayReadMetrics = false;
      const [{ size, sessions, waiting }] = await records(DATABASE_FIGURES);
      return facts({ Connections: sessions, "Waiting for locks": waiting, "Database size": bytes(size) }, "tiles");
    }
    /** @type {Record<string, number>} */
    const sums = { seconds: performance.now() / 1000 };
    for (const [, name, value] of (await response.text()).matchAll(/^orrery_(\w+).* (\S+)$/gm))
      sums[name] = (sums[name] ?? 0) + Number(value);
    const tiles = serverFigures(sums, earlier);
    earlier = sums;
    return facts(tiles, "tiles");
  }, 3);
}

/** @param {Record<string, number>} sums @param {Record<string, number>} earlier */
function serverFigures(sums, earlier) {
  /** Unknown across a restart. @param {string} name */
  const added = (name) => (sums[name] >= earlier[name] ? sums[name] - earlier[name] : NaN);
  const statements = added("statement_duration_seconds_count");
  return {
    Connections: number(sums.connections),
    "Statements / s": number(statements / added("seconds")),
    "Mean latency": duration((1000 * added("statement_duration_seconds_sum")) / statements),
    "Commits / s": number(added("commits_total") / added("seconds")),
    "Cache hits": percent(sums.cache_hits_total / (sums.cache_hits_total + sums.cache_misses_total)),
    "Waiting for locks": number(sums.lock_waits),
    Log: bytes(sums.log_bytes),
    Checkpoints: number(sums.checkpoints_total),
  };
}
