// The server's sessions, and who blocks whom in this database, with cancel and terminate.

import { records } from "../api.js";
import { actionButton } from "../ui/dialog.js";
import { badge, empty, h } from "../ui/dom.js";
import { duration, shorten } from "../ui/format.js";
import { actionColumn, grid, numberColumn, textColumn } from "../ui/grid.js";
import { highlight } from "../ui/lexer.js";
import { card, panel } from "../ui/panel.js";

/** @import { Row } from "../api.js" */
/** @import { Column } from "../ui/grid.js" */

const SESSIONS = `SELECT pid, usename, datname, application_name, state, wait_event_type, left(query, 1000) AS query,
  1000 * extract(epoch FROM clock_timestamp() - xact_start) AS age_ms,
  CASE WHEN wait_event_type = 'Lock' THEN array_to_string(pg_blocking_pids(pid), ', ') END AS blockers
  FROM pg_stat_activity WHERE pid <> pg_backend_pid() ORDER BY xact_start, pid`;
const INDENT_MAX = 8;

/** @type {Column<Row>[]} */
const COLUMNS = [
  { title: "Session", class: "nowrap", cell: ({ pid, indent }) => (indent ? `${indent}└ ${pid}` : pid) },
  { title: "State", cell: stateBadge },
  textColumn("User", "usename"),
  textColumn("Database", "datname"),
  textColumn("Application", "application_name"),
  numberColumn("Transaction", "age_ms", duration),
  { title: "Last statement", class: "wide", cell: (row) => highlight(row.query ?? "") },
  actionColumn((row) => [
    row.state === "active" && signalButton("Cancel", row, "Its running statement fails. The session stays."),
    signalButton("Terminate", row, "Its transaction is rolled back and its connection closed."),
  ]),
];

export function sessionsView() {
  const [chainState, listState] = [{}, {}];
  const unsorted = COLUMNS.map((it) => ({ ...it, key: undefined }));
  const sessions = panel(async () => {
    const rows = await records(SESSIONS);
    const chains = blockingOrder(rows);
    const waits =
      chains.length > 0 ? grid("Lock waits", unsorted, chains, chainState) : empty("No session of this database waits for a lock.");
    const all = rows.length > 0 ? grid("Sessions", COLUMNS, rows, listState) : empty("No other sessions.");
    return h("div", { class: "fields" }, card("Who blocks whom", waits), card("All sessions", all));
  }, 3);
  return [sessions];
}

/** Each blocker, followed by those that wait for it. A session appears once, also in a deadlock. @param {Row[]} sessions */
function blockingOrder(sessions) {
  const edges = sessions.flatMap((waiter) => (waiter.blockers?.split(", ") ?? []).map((blocker) => ({ blocker, waiter })));
  const byBlocker = Map.groupBy(edges, (it) => it.blocker);
  const seen = new Set();
  /** @param {Row} row @param {number} depth @returns {Row[]} */
  function visit(row, depth) {
    if (seen.has(row)) return [];
    seen.add(row);
    const waiters = (byBlocker.get(String(row.pid)) ?? []).flatMap((it) => visit(it.waiter, depth + 1));
    return [{ ...row, indent: "\u2003".repeat(Math.min(depth, INDENT_MAX)) }, ...waiters];
  }
  const roots = sessions.filter((it) => !it.blockers && byBlocker.has(String(it.pid)));
  return [...roots, ...sessions.filter((it) => it.blockers)].flatMap((it) => visit(it, 0));
}

/** @param {Row} session */
function stateBadge({ state, blockers, wait_event_type }) {
  if (wait_event_type === "Lock") return badge(`waits for ${shorten(blockers || "a lock", 20)}`, "critical");
  return state && badge(state, state === "active" ? "good" : state === "idle" ? "" : "warning");
}

/** @param {"Cancel" | "Terminate"} verb @param {Row} session @param {string} note */
function signalButton(verb, { pid }, note) {
  const sql = `SELECT pg_${verb.toLowerCase()}_backend(${pid}) AS signalled`;
  async function run() {
    const [{ signalled }] = await records(sql);
    if (signalled !== "t") throw new Error("The session has already ended.");
  }
  // In a dialog, a plain "Cancel" reads as "do nothing".
  const label = verb === "Cancel" ? "Cancel its statement" : verb;
  return actionButton({ verb, label, subject: `session ${pid}`, sql, note, run });
}
