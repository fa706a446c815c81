// What self-tuning advises and what it has decided, with apply, replay and revert.

import { statistics } from "../api.js";
import { actionButton, applyButton, openDialog } from "../ui/dialog.js";
import { badge, button, empty, explained, h } from "../ui/dom.js";
import { bytes, duration, number, shorten, time } from "../ui/format.js";
import { actionColumn, grid, numberColumn, textColumn } from "../ui/grid.js";
import { codeBlock, highlight } from "../ui/lexer.js";
import { card, panel } from "../ui/panel.js";

/** @import { Row } from "../api.js" */
/** @import { Column } from "../ui/grid.js" */

/** @type {Record<string, string>} */
const TONES = { done: "good", "on trial": "warning", failed: "critical" };

/** @param {Row} decision */
const summary = ({ subject, action }) => (!subject || action?.includes(subject) ? action : `${shorten(subject, 120)}: ${action}`);

/** @type {Column<Row>[]} */
const INDEX_ADVICE = [
  { title: "Advice", class: "wide", cell: (row) => explained(highlight(row.statement ?? ""), row.reason) },
  numberColumn("Speedup", "speedup", (it) => (it ? `${number(it)} ×` : "–")),
  numberColumn("Saves", "gain_ms", duration),
  numberColumn("Upkeep", "upkeep_ms", duration),
  numberColumn("Size", "bytes", bytes),
  actionColumn((row) => [applyButton("advice", `index advice for ${row.relation}`, row.statement, row.reason)]),
];

/** @type {Column<Row>[]} */
const SCHEMA_ADVICE = [
  { title: "Kind", cell: (row) => badge(row.kind) },
  textColumn("Table", "relation"),
  textColumn("Column", "column_name"),
  { title: "Advice", class: "wide", cell: (row) => explained(highlight(row.statement ?? ""), row.evidence) },
  actionColumn(({ relation, statement }) => [
    applyButton("schema-advice", `schema advice for ${relation}`, statement, "This may lock and rewrite the table. It has no revert."),
  ]),
];

/** @type {Column<Row>[]} */
const DECISIONS = [
  numberColumn("No.", "id", String),
  { title: "Kind", class: "nowrap", cell: (row) => explained(row.kind, time(row.at)) },
  { title: "Decision", class: "wide", cell: (row) => explained(summary(row), row.reason) },
  { title: "State", cell: ({ state }) => badge(state, TONES[state ?? ""]) },
  numberColumn("Before", "before_ms", duration),
  numberColumn("Predicted", "predicted_ms", duration),
  numberColumn("Measured", "measured_ms", duration),
  actionColumn((row) => [
    button("Replay", () => openReplay(row), { "aria-label": `Replay decision ${row.id}` }),
    (row.state === "done" || row.state === "on trial") &&
      actionButton({
        verb: "Revert",
        subject: `decision ${row.id}`,
        sql: `REVERT DECISION ${row.id}`,
        note: `This takes back: ${summary(row)}`,
      }),
  ]),
];

/** @type {Column<Row>[]} */
const ALTERNATIVES = [
  { title: "Alternative", class: "wide", cell: (row) => h("code", {}, row.alternative) },
  numberColumn("Score", "score"),
  { title: "Then", cell: (row) => row.won_then === "t" && badge("won", "good") },
  { title: "Now", cell: (row) => row.wins === "t" && badge("wins", "good") },
];

export function tuningView() {
  const note = "A round judges the indexes on trial and builds the advised ones. Each is a decision that you can revert.";
  const indexes = listing("Advised indexes", INDEX_ADVICE, "SELECT * FROM orrery.advice", "No index would pay for the logged statements.");
  const decisions = listing("Decision log", DECISIONS, "SELECT * FROM orrery.decisions ORDER BY id DESC", "Nothing has been decided yet.");
  const schema = h("div", {}, empty("Finding schema advice scans the tables, so it runs on request."));
  const scan = () =>
    schema.replaceChildren(listing("Advised changes", SCHEMA_ADVICE, "SELECT * FROM orrery.schema_advice", "Nothing to change."));
  return [
    card("Index advice", indexes, actionButton({ verb: "Tune", subject: "now", sql: "TUNE", note })),
    card("Schema advice", schema, button("Scan tables", scan)),
    card("Decisions", decisions),
  ];
}

/** @param {string} label @param {Column<Row>[]} columns @param {string} sql @param {string} none */
function listing(label, columns, sql, none) {
  const state = { pageSize: 10 };
  return panel(async () => {
    const rows = await statistics(sql);
    return rows.length > 0 ? grid(label, columns, rows, state) : empty(none);
  });
}

/** @param {Row} decision */
function openReplay({ id, subject, reason, known }) {
  const scores = listing("Alternatives", ALTERNATIVES, `REPLAY DECISION ${id}`, "It had no alternatives.");
  const inputs = known && h("details", {}, h("summary", {}, "What was known"), h("pre", { class: "code" }, known));
  openDialog(`Decision ${id}`, codeBlock(subject ?? ""), h("p", {}, reason), card("Scored again; the lowest wins", scores), inputs);
}
