// Firing and resolved alerts, each with what to do about it.

import { records, statistics } from "../api.js";
import { applyButton } from "../ui/dialog.js";
import { badge, bar, empty, explained, h, muted } from "../ui/dom.js";
import { time } from "../ui/format.js";
import { grid, textColumn, timeColumn } from "../ui/grid.js";
import { codeBlock } from "../ui/lexer.js";
import { card, panel } from "../ui/panel.js";

/** @import { Row } from "../api.js" */

/** @type {import("../ui/grid.js").Column<Row>[]} */
const RESOLVED = [
  { ...textColumn("Kind", "kind"), class: "nowrap" },
  { title: "Alert", class: "wide", cell: (row) => explained(row.subject, row.message) },
  timeColumn("Since", "since"),
  timeColumn("Resolved", "resolved_at"),
];

export function alertsView() {
  const state = {};
  const alerts = panel(async () => {
    const rows = await statistics("SELECT * FROM orrery.alerts ORDER BY resolved_at DESC, severity = 'critical' DESC, since DESC");
    const [firing, resolved] = ["firing", "resolved"].map((wanted) => rows.filter((it) => it.state === wanted));
    return h(
      "div",
      { class: "fields" },
      card("Firing", firing.length > 0 ? h("div", {}, ...firing.map(firingAlert)) : empty("No alert is firing.")),
      resolved.length > 0 && card("Resolved", grid("Resolved alerts", RESOLVED, resolved, state)),
    );
  }, 15);
  return [alerts];
}

/** The number beside the link. A failure is left for the view to report. */
export function alertCount() {
  const sql = "SELECT severity FROM orrery.alerts WHERE state = 'firing'";
  const count = panel(async () => {
    const rows = await records(sql).catch(() => []);
    return rows.length > 0 && badge(String(rows.length), rows.some((it) => it.severity === "critical") ? "critical" : "warning");
  }, 60);
  count.replaceChildren();
  return count;
}

/** @param {Row} alert */
function firingAlert({ id, kind, severity, subject, message, advice, statement, since, due_at }) {
  const title = h("h3", { class: "grow" }, subject ? `${kind}: ${subject}` : kind);
  return h(
    "article",
    { class: "alert fields" },
    bar(badge(severity, severity ?? ""), title, due_at && badge(`due ${time(due_at)}`), muted(`since ${time(since)}`)),
    h("p", {}, message),
    h("p", { class: "muted" }, advice),
    statement && bar(codeBlock(statement), applyButton("alerts", `the advice of alert ${id}`, statement, advice)),
  );
}
