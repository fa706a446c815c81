// The statement log, and for one statement its figures, its calls over time and its plans.

import { records, statistics } from "../api.js";
import { actionButton, openDialog } from "../ui/dialog.js";
import { badge, bar, button, empty, facts, fill, h, meter, searchBox } from "../ui/dom.js";
import { bytes, duration, number, percent, shorten, time } from "../ui/format.js";
import { actionColumn, grid, numberColumn } from "../ui/grid.js";
import { codeBlock, highlight } from "../ui/lexer.js";
import { card, panel } from "../ui/panel.js";
import { callsGraph } from "./overview.js";
import { openInEditor } from "./query.js";

/** @import { Row } from "../api.js" */
/** @import { Column } from "../ui/grid.js" */

/** Most of these are the console's own. */
const READS_CATALOG = /\bFROM\s+(pg_|orrery\s*\.|information_schema\s*\.)/i;

export function statementsView() {
  /** @type {Row[]} */
  let rows = [];
  const state = { sortedBy: "Total" };
  const list = h("div");
  const search = searchBox("Filter statements", show);
  const withCatalog = h("input", { type: "checkbox", onchange: show });

  function show() {
    const counted = rows.filter((it) => withCatalog.checked || !READS_CATALOG.test(it.statement ?? ""));
    const total = counted.reduce((sum, it) => sum + Number(it.total_ms), 0);
    const found = counted.filter((it) => (it.statement ?? "").toLowerCase().includes(search.value.trim().toLowerCase()));
    fill(list, found.length > 0 ? grid("Statements", columns(total), found, state) : empty("No statements."));
  }

  const log = panel(async () => {
    rows = await records("SELECT * FROM orrery.statements");
    show();
    return list;
  });
  return [card("Statement log", log, h("label", {}, withCatalog, " Catalog queries"), search)];
}

/** @param {number} totalMs @returns {Column<Row>[]} */
const columns = (totalMs) => [
  {
    title: "Statement",
    class: "wide",
    cell: (row) => button(highlight(shorten(row.statement ?? "(hidden)", 180)), () => openStatement(row), { class: "plain" }),
  },
  {
    title: "Share",
    class: "number",
    cell: (row) => h("div", {}, percent(Number(row.total_ms) / totalMs), meter(Number(row.total_ms) / totalMs)),
  },
  numberColumn("Total", "total_ms", duration),
  numberColumn("Calls", "calls"),
  numberColumn("Mean", "mean_ms", duration),
  numberColumn("p95", "p95_ms", duration),
  numberColumn("Rows", "rows"),
  numberColumn("Scanned", "rows_scanned"),
  numberColumn("Errors", "errors"),
];

/** @param {Row} row */
function openStatement(row) {
  const sql = row.statement ?? "";
  const figures = facts({
    Fastest: duration(row.min_ms),
    Slowest: duration(row.max_ms),
    Memory: bytes(row.memory_bytes),
    Spilled: bytes(row.spilled_bytes),
    "Rows a call": number(Number(row.rows) / Number(row.calls)),
    "First seen": time(row.first_seen),
    "Last seen": time(row.last_seen),
  });
  const edit = button("Copy to the editor", () => {
    dialog.close();
    openInEditor(sql);
  });
  const [plans, calls] = [panel(() => planList(row.id)), panel(() => callsGraph("statement_calls", row.id))];
  const dialog = openDialog(`Statement ${row.id}`, codeBlock(sql), figures, card("Plans", plans), card("Calls a second", calls), bar(edit));
}

/** @param {string | null} statement */
async function planList(statement) {
  const rows = await statistics("SELECT * FROM orrery.plans WHERE statement_id = $1 ORDER BY last_seen DESC", statement);
  /** @type {Column<Row>[]} */
  const shown = [
    { title: "Plan", class: "wide", cell: (row) => h("code", {}, row.plan) },
    { title: "State", cell: (row) => row.state && badge(row.state) },
    numberColumn("Calls", "calls"),
    numberColumn("Median", "median_ms", duration),
    actionColumn(({ id, state }) => {
      const verb = state === "pinned" ? "Unpin" : "Pin";
      return [actionButton({ verb, subject: `plan ${id}`, sql: `${verb.toUpperCase()} PLAN ${id}` })];
    }),
  ];
  return rows.length > 0 ? grid("Plans of the statement", shown, rows) : empty("No plans are logged for this statement.");
}
