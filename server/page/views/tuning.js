// What self-tuning advises and what it has decided, with apply, replay and revert.

import { statistics } from "../api.js";
import { actionButton, applyButton, openDialog } from "../ui/dialog.js";
import { badge, button, empty, explained, facts, h, muted } from "../ui/dom.js";
import { bytes, duration, counted, number, shorten } from "../ui/format.js";
import { actionColumn, grid, numberColumn, textColumn, timeColumn } from "../ui/grid.js";
import { codeBlock, highlight } from "../ui/lexer.js";
import { card, panel } from "../ui/panel.js";

/** @import { Row } from "../api.js" */
/** @import { Column } from "../ui/grid.js" */

/** @type {Record<string, string>} */
const TONES = { done: "good", "on trial": "warning", failed: "critical" };

const STATEMENT_LENGTH_MAX = 300;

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
  timeColumn("When", "at"),
  { title: "Decision", class: "wide", cell: told },
  { title: "State", cell: ({ state }) => badge(state, TONES[state ?? ""]) },
  actionColumn((row) => [
    button("Replay", () => openReplay(row), { "aria-label": `Replay decision ${row.id}` }),
    (row.state === "done" || row.state === "on trial") &&
      actionButton({
        verb: "Revert",
        subject: `decision ${row.id}`,
        sql: `REVERT DECISION ${row.id}`,
        note: `This takes back: ${row.summary}`,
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
  const schema = h("div", {}, empty("Finding schema advice scans the tables, so it runs on request."));
  const scan = () =>
    schema.replaceChildren(listing("Advised changes", SCHEMA_ADVICE, "SELECT * FROM orrery.schema_advice", "Nothing to change."));
  return [
    card("Decisions", decisionLog()),
    card("Index advice", indexes, actionButton({ verb: "Tune", subject: "now", sql: "TUNE", note })),
    card("Schema advice", schema, button("Scan tables", scan)),
  ];
}

/** The sentence, the statement that it is about, and the definition of the index, if there is one. @param {Row} decision */
function told({ summary, statement, action, kind }) {
  /** @param {string} label @param {string} sql */
  const line = (label, sql) => h("p", {}, muted(label), highlight(shorten(sql, STATEMENT_LENGTH_MAX)));
  const isDefinition = kind === "create index" || kind === "drop index";
  return h("div", {}, summary, statement && line("For: ", statement), isDefinition && action && line("It ran: ", action));
}

/** Routine decisions are folded away below the others. */
function decisionLog() {
  const notableState = { pageSize: 10 };
  const routineState = { pageSize: 10 };
  // The same element serves every reload, so it stays open.
  const folded = h("details", { class: "routine" });
  return panel(async () => {
    const rows = await statistics("SELECT * FROM orrery.decisions ORDER BY id DESC");
    const { t: routine = [], f: notable = [] } = Object.groupBy(rows, (row) => row.is_routine ?? "f");
    const title = h("summary", {}, counted(routine.length, "routine decision"), muted(", such as warming caches up"));
    folded.replaceChildren(title, grid("Routine decisions", DECISIONS, routine, routineState));
    const none = empty("No index, plan or setting has been changed yet.");
    return h("div", {}, notable.length > 0 ? grid("Decision log", DECISIONS, notable, notableState) : none, routine.length > 0 && folded);
  });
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
function openReplay({ id, summary, statement, reason, known, before_ms, predicted_ms, measured_ms }) {
  const scores = listing("Alternatives", ALTERNATIVES, `REPLAY DECISION ${id}`, "It had no alternatives.");
  const inputs = known && h("details", {}, h("summary", {}, "What was known"), h("pre", { class: "code" }, known));
  const times = Object.entries({ Before: before_ms, Predicted: predicted_ms, Measured: measured_ms });
  const evidence = facts({ ...Object.fromEntries(times.map(([name, millis]) => [name, millis && duration(millis)])), Evidence: reason });
  const replayed = card("Scored again; the lowest wins", scores);
  openDialog(`Decision ${id}`, h("p", {}, summary), statement && codeBlock(statement), evidence, replayed, inputs);
}
