// The current figures, and each metric over time with its forecast.

import { call, nullIfDenied, records, session, statistics } from "../api.js";
import { chart } from "../ui/chart.js";
import { bar, empty, facts, h, muted, select, toggles } from "../ui/dom.js";
import { bytes, duration, number, percent } from "../ui/format.js";
import { card, panel } from "../ui/panel.js";

/** @import { Row } from "../api.js" */
/** @import { Chart } from "../ui/chart.js" */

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
const EVENTS = `SELECT 1000 * extract(epoch FROM at) AS x, text
  FROM (SELECT since, message FROM orrery.alerts UNION ALL SELECT at, action FROM orrery.decisions) AS events (at, text)
  WHERE at > now() - $1 * interval '1 hour' AND at <= now() ORDER BY at DESC LIMIT 30`;
const DATABASE_FIGURES = `SELECT pg_database_size(current_database()) AS size, count(*) AS sessions,
  count(*) FILTER (WHERE wait_event_type = 'Lock') AS waiting FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()`;

let range = RANGES[1];

export function overviewView() {
  if (!session.user) return [currentFigures()];
  const graphs = panel(async () => {
    const rows = await statistics(SERIES, null, range.stepSeconds, range.hours);
    if (rows.length === 0) return empty(`No history yet. This range gets a point every ${duration(1000 * range.stepSeconds)}.`);
    const marks = (await statistics(EVENTS, range.hours)).map((event) => ({ x: Number(event.x), text: String(event.text) }));
    const span = [rows[0], rows[rows.length - 1], ...marks].map(({ x }) => Number(x));
    return h("div", { class: "graphs" }, ...GRAPHS.map((it) => card(it.title, graph(it, rows, range.stepSeconds, { span, marks }))));
  }, 60);
  const labels = RANGES.map((it) => it.label);
  const ranges = toggles("Range", labels, RANGES.indexOf(range), (at) => {
    range = RANGES[at];
    graphs.reload();
  });
  return [currentFigures(), bar(ranges, muted("Dashed: the forecast, with its measured mean error. Vertical lines: alerts and decisions.")), graphs, panel(tableLoad)];
}

/** A week of the calls of a statement or table. @param {"statement_calls" | "table_calls"} metric @param {string | null} subject */
export async function callsGraph(metric, subject) {
  const rows = await statistics(SERIES, subject, WEEK.stepSeconds, WEEK.hours);
  const hours = new Set(rows.filter((it) => it.metric === metric && it.is_forecast === "f").map((it) => Number(it.x)));
  // An hour without calls has no row.
  const step = 1000 * WEEK.stepSeconds;
  for (let x = Math.min(...hours); x < Date.now(); x += step) {
    if (!hours.has(x)) rows.push({ metric, x: String(x), value: "0", error: null, is_forecast: "f" });
  }
  rows.sort((a, b) => Number(a.x) - Number(b.x));
  return graph({ metric, title: "Calls a second", format: number }, rows, WEEK.stepSeconds);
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

async function tableLoad() {
  const sql = "SELECT subject FROM orrery.metrics_history WHERE metric = 'table_calls' GROUP BY 1 ORDER BY sum(value) DESC";
  const tables = (await records(sql)).map((it) => String(it.subject));
  const list = select("Table", tables, 0, () => calls.reload());
  /** @type {ReturnType<typeof panel>} */
  const calls = panel(() => callsGraph("table_calls", list.value));
  return tables.length > 0 && card("Calls a second by table, over a week", calls, list);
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
