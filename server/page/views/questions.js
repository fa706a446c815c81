// The two questions with which the overview begins: is anything wrong, and what did self-tuning gain?

import { records, statistics } from "../api.js";
import { badge, h, muted } from "../ui/dom.js";
import { counted, duration, number, shorten } from "../ui/format.js";
import { highlight } from "../ui/lexer.js";
import { card, panel } from "../ui/panel.js";

/** @import { Row } from "../api.js" */
/** @import { Child } from "../ui/dom.js" */

const LISTED_COUNT_MAX = 4;
const REFRESH_SECONDS = 30;
const STATEMENT_LENGTH_MAX = 120;

/** Each row is something to look at, with the view that has its details. */
const PROBLEMS = `SELECT * FROM (
  SELECT severity, concat_ws(': ', kind, subject) AS what, message AS why, 'alerts' AS view FROM orrery.alerts WHERE state = 'firing' AND kind <> 'job'
  UNION ALL SELECT 'warning', concat_ws(' of ', 'the job ' || name, relation) || ' is failing', last_error, 'jobs'
    FROM orrery.jobs WHERE consecutive_failures > 0
  UNION ALL SELECT 'critical', 'node ' || node || ' does not answer', address, 'cluster' FROM orrery.cluster WHERE NOT is_heard
  UNION ALL SELECT 'warning', 'session ' || pid || ' has waited for a lock for over five seconds', query, 'sessions'
    FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock' AND query_start < now() - interval '5 seconds'
  ) AS problems ORDER BY severity <> 'critical', what`;
const ALERTS = `SELECT current_setting('orrery.tuning_alerts') = 'on' AND current_setting('orrery.tuning') <> 'off' AS is_watching, count(*) AS resolved
  FROM orrery.alerts WHERE resolved_at > now() - interval '7 days'`;
const TUNING = "SELECT current_setting('orrery.tuning') AS mode, (SELECT count(*) FROM orrery.advice) AS advised";

export function questions() {
  const health = card("Is anything wrong?", panel(problems, REFRESH_SECONDS));
  // Advice is computed whenever it is read, so this answer is not refreshed by itself.
  return h("div", { class: "questions" }, health, card("What did self-tuning gain?", panel(gains)));
}

/** @param {string} view @param {Child} text */
const link = (view, text) => h("a", { href: `#${view}` }, text);

/** @param {string} headline @param {string} tone @param {Child[]} items @param {Child[]} remarks */
function answer(headline, tone, items, ...remarks) {
  const list = items.length > 0 && h("ul", {}, ...items.slice(0, LISTED_COUNT_MAX).map((item) => h("li", {}, item)));
  const rest = items.length > LISTED_COUNT_MAX && `There are ${items.length - LISTED_COUNT_MAX} more. `;
  return h("div", { class: "answer" }, h("p", { class: `verdict ${tone}` }, headline), list, h("p", { class: "muted" }, rest, ...remarks));
}

async function problems() {
  const rows = await statistics(PROBLEMS);
  const [{ is_watching, resolved }] = await records(ALERTS);
  const past = resolved !== "0" && h("span", {}, link("alerts", counted(resolved, "alert")), " ended in the last seven days.");
  const blind = is_watching === "f" && "Alerts are switched off, so only jobs, nodes and lock waits were checked. ";
  if (rows.length === 0) {
    const checked = blind || "No alert is firing, no job is failing, and nobody has waited long for a lock. ";
    return answer(blind ? "Nothing was found." : "No, all is well.", blind ? "" : "good", [], checked, past);
  }
  const items = rows.map(({ severity, what, why, view }) =>
    h(
      "div",
      {},
      badge(severity, severity ?? ""),
      " ",
      link(view ?? "", shorten(what ?? "", STATEMENT_LENGTH_MAX)),
      h("p", { class: "muted" }, shorten(why ?? "", 2 * STATEMENT_LENGTH_MAX)),
    ),
  );
  return answer(`Yes, ${counted(rows.length, "thing")} to look at.`, rows[0].severity ?? "", items, blind, past);
}

async function gains() {
  const rows = await statistics("SELECT * FROM orrery.gains");
  const [{ mode, advised }] = await records(TUNING);
  const advice = advised !== "0" && h("span", {}, "It advises ", link("tuning", counted(advised, "new index", "new indexes")), ". ");
  const modes = { off: "Self-tuning is switched off. ", advise: "It builds indexes only when you tell it to. " };
  const remarks = [advice, (mode === "off" || mode === "advise") && modes[mode], link("tuning", "See its decisions.")];
  if (rows.length === 0) return answer("Nothing yet.", "", [], ...remarks);
  const saved = rows.reduce((sum, row) => sum + Number(row.saved_ms), 0);
  const headline = `About ${duration(Math.abs(saved))} ${saved < 0 ? "lost" : "saved"} on ${counted(rows.length, "statement")}.`;
  return answer(headline, saved < 0 ? "warning" : "good", rows.map(gain), ...remarks);
}

/** @param {Row} row */
function gain({ statement, before_ms, now_ms, calls }) {
  const factor = Number(before_ms) / Number(now_ms);
  const verdict = Number.isFinite(factor) && (factor >= 1 ? badge(`${number(factor)} × as fast`, "good") : badge("slower", "warning"));
  const figures = muted(`A call took ${duration(before_ms)} and now takes ${duration(now_ms)}, over ${counted(calls, "call")}. `);
  return h("div", {}, highlight(shorten(statement ?? "", STATEMENT_LENGTH_MAX)), h("p", {}, figures, verdict));
}
