// The nodes with their lag, this server's databases, and its continuous backup.

import { call, nullIfDenied, records, session } from "../api.js";
import { badge, empty, facts, h } from "../ui/dom.js";
import { duration, number } from "../ui/format.js";
import { grid, numberColumn, textColumn, timeColumn } from "../ui/grid.js";
import { card, panel } from "../ui/panel.js";

/** @import { Row } from "../api.js" */
/** @import { Column, GridState } from "../ui/grid.js" */
/** @typedef {{ name: string, connections: number, writable: boolean, following?: boolean, closed?: boolean }} Database */

const REFRESH_SECONDS = 5;

/** @type {Column<Row>[]} */
const NODES = [
  { title: "Node", class: "nowrap", cell: (row) => (row.is_this === "t" ? `${row.node} (this one)` : row.node) },
  { title: "Role", cell: ({ role }) => badge(role, role === "leader" ? "good" : "") },
  { title: "Contact", cell: ({ is_heard }) => is_heard && (is_heard === "t" ? "answers" : badge("no answer", "critical")) },
  textColumn("Address", "address"),
  textColumn("Zone", "zone"),
  numberColumn("Term", "term"),
  numberColumn("Log index", "log_index"),
  numberColumn("Lag, entries", "lag_entries"),
  textColumn("Flow", "flow"),
  timeColumn("Applied up to", "applied_time"),
];

/** @type {Column<Database>[]} */
const DATABASES = [
  { title: "Database", cell: (it) => it.name },
  { title: "State", cell: stateBadge },
  { title: "Connections", class: "number", cell: (it) => number(it.connections), key: (it) => it.connections },
];

const BACKUPS = [
  textColumn("Database", "name"),
  timeColumn("Newest base", "base"),
  timeColumn("Restorable up to", "through"),
  timeColumn("Last trial restore", "verified"),
];

export function clusterView() {
  const [nodeState, backupState, databaseState] = [{}, {}, {}];
  const server = panel(async () => {
    const status = await (await call("status").catch(nullIfDenied))?.json();
    if (!status)
      return card("Backups", empty("Backups and the server's status need a superuser, or a token of the server's configuration."));
    const about = facts({
      Version: status.version,
      Uptime: duration(1000 * status.uptime_seconds),
      Connections: number(status.connections),
    });
    const databases = h("div", {}, about, grid("Databases", DATABASES, status.databases, databaseState));
    return h("div", { class: "fields" }, backups(status.archive, backupState), card("This server", databases));
  }, REFRESH_SECONDS);
  const nodes = panel(async () => {
    const rows = await records("SELECT * FROM orrery.cluster ORDER BY node");
    if (rows.length === 0) return empty("This server is not part of a cluster.");
    const leads = rows.some((it) => it.is_this === "t" && it.role === "leader");
    return h("div", {}, grid("Members", NODES, rows, nodeState), !leads && empty("Only the leader knows how far the others lag."));
  }, REFRESH_SECONDS);
  return [session.user && card("Nodes", nodes), server];
}

/** @param {Database} database */
function stateBadge(database) {
  if (database.closed) return badge("closed");
  if (database.following) return badge("follows the leader", "good");
  return database.writable ? badge("writable", "good") : badge("read-only", "warning");
}

/** @param {{ state: string, alerts: Row[], databases: Row[] } | null} archive @param {GridState} state */
function backups(archive, state) {
  if (!archive) return card("Backups", empty("Continuous backup is off. Start the server with ", h("code", {}, "--archive LOCATION"), "."));
  const alerts = archive.alerts.map((it) => h("pre", { class: "error" }, [it.kind, it.database, it.message].filter(Boolean).join(": ")));
  const content = h("div", {}, ...alerts, grid("Archived databases", BACKUPS, archive.databases, state));
  return card("Backups", content, badge(archive.state, alerts.length > 0 ? "critical" : "good"));
}
