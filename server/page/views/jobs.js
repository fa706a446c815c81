// The background jobs that have run on this node since the database was opened, failing ones first.

import { records } from "../api.js";
import { badge, empty, explained } from "../ui/dom.js";
import { counted, time } from "../ui/format.js";
import { grid, numberColumn, textColumn, timeColumn } from "../ui/grid.js";
import { card, panel } from "../ui/panel.js";

/** @import { Row } from "../api.js" */

const REFRESH_SECONDS = 5;
const JOBS = "SELECT * FROM orrery.jobs ORDER BY consecutive_failures DESC, name, relation";

/** @type {import("../ui/grid.js").Column<Row>[]} */
const COLUMNS = [
  { ...textColumn("Job", "name"), class: "nowrap" },
  textColumn("Table or view", "relation"),
  { title: "State", cell: state },
  numberColumn("Runs", "runs"),
  numberColumn("Failures", "failures"),
  timeColumn("Last success", "last_success"),
  { title: "Last error", class: "wide", cell: lastError },
];

/** @param {Row} job */
function state({ consecutive_failures: failures, running_since }) {
  if (failures !== "0") return badge(`${counted(failures, "failure")} in a row`, "critical");
  return running_since ? badge(`running since ${time(running_since)}`, "warning") : badge("healthy", "good");
}

/** Only the relation's owner and superusers get the message. @param {Row} job */
function lastError({ last_error, last_error_code, last_failure }) {
  return last_failure && explained(`${last_error ?? "The message is hidden from your role"} (${last_error_code})`, time(last_failure));
}

export function jobsView() {
  const gridState = {};
  const jobs = panel(async () => {
    const rows = await records(JOBS);
    return rows.length > 0 ? grid("Jobs", COLUMNS, rows, gridState) : empty("No job has run that your role may see.");
  }, REFRESH_SECONDS);
  return [card("Background jobs", jobs)];
}
