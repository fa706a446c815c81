// This database's shards, each node's share of them, and the balancer's decisions, with revert.

import { records } from "../api.js";
import { actionButton } from "../ui/dialog.js";
import { badge, empty, explained, h, muted, searchBox } from "../ui/dom.js";
import { bytes, shorten } from "../ui/format.js";
import { actionColumn, grid, numberColumn, textColumn, timeColumn } from "../ui/grid.js";
import { card, panel } from "../ui/panel.js";

/** @import { Row } from "../api.js" */
/** @import { Column } from "../ui/grid.js" */

const REFRESH_SECONDS = 5;
const KEY_LENGTH_MAX = 60;

// The view repeats a shard's figures for each of its relations. The join adds the nodes that have no replica.
const BY_NODE = `WITH placed AS (SELECT DISTINCT shard, node, leader, bytes, operations_per_second FROM orrery.shards, unnest(replicas) node)
  SELECT node, count(shard) AS replicas, count(*) FILTER (WHERE leader = node) AS leads, coalesce(sum(bytes), 0) AS bytes,
    coalesce(sum(operations_per_second) FILTER (WHERE leader = node), 0) AS load
  FROM placed FULL JOIN (SELECT DISTINCT node FROM orrery.cluster) members USING (node) GROUP BY node ORDER BY node`;

const NODES = [
  textColumn("Node", "node"),
  numberColumn("Replicas", "replicas"),
  numberColumn("Leads", "leads"),
  numberColumn("Size", "bytes", bytes),
  numberColumn("Operations/s as leader", "load"),
];

/** @type {Column<Row>[]} */
const DECISIONS = [
  numberColumn("No.", "id", String),
  timeColumn("Time", "time"),
  { title: "Decision", class: "wide", cell: (row) => explained(row.action, row.reason) },
  actionColumn(({ id, action, can_revert }) => [
    can_revert === "t" &&
      actionButton({
        verb: "Revert",
        subject: `shard decision ${id}`,
        sql: `ALTER SYSTEM REVERT SHARD DECISION ${id}`,
        note: `This takes back: ${action}`,
      }),
  ]),
];

export function shardsView() {
  const [shardState, nodeState, decisionState] = [{ pageSize: 10 }, {}, { pageSize: 10 }];
  let filter = "";
  const shards = panel(async () => {
    const rows = await records("SELECT *, array_to_string(replicas, ', ') AS nodes FROM orrery.shards");
    if (rows.length === 0) return empty("This database has no shards. In a cluster, run ", h("code", {}, "ALTER TABLE … SHARD BY"), ".");
    const matches = rows.filter((it) => (it.relation ?? "").toLowerCase().includes(filter));
    const distinct = [...new Map(matches.map((it) => [it.shard, it])).values()];
    return matches.length > 0 ? grid("Shard map", shardColumns(matches), distinct, shardState) : empty("No relation matches.");
  }, REFRESH_SECONDS);
  const search = searchBox("Filter by relation", (text) => {
    filter = text;
    shards.reload();
  });
  const nodes = panel(async () => {
    const rows = await records(BY_NODE);
    return rows.length > 0 ? grid("Shards by node", NODES, rows, nodeState) : empty("This server is not part of a cluster.");
  }, REFRESH_SECONDS);
  const decisions = panel(async () => {
    const rows = await records("SELECT * FROM orrery.shard_decisions ORDER BY id DESC");
    return rows.length > 0 ? grid("Shard decisions", DECISIONS, rows, decisionState) : empty("Nothing has been decided yet.");
  }, REFRESH_SECONDS);
  return [card("Shards", shards, search), card("Nodes", nodes), card("Decisions", decisions)];
}

/** @param {Row[]} ranges @returns {Column<Row>[]} */
const shardColumns = (ranges) => [
  numberColumn("Shard", "shard", String),
  { title: "Ranges", class: "wide", cell: ({ shard }) => h("div", {}, ...ranges.filter((it) => it.shard === shard).map(range)) },
  { ...textColumn("Replicas", "nodes"), class: "nowrap" },
  textColumn("Leader", "leader"),
  numberColumn("Size", "bytes", bytes),
  numberColumn("Operations/s", "operations_per_second"),
  { title: "State", cell: state },
];

/** @param {Row} row */
function range({ relation, method, start_key, end_key }) {
  if (relation === null) return muted("no relation");
  /** A key may have several columns. @param {string | null} key @param {string} open */
  const bound = (key, open) => (key === null ? open : `(${shorten(key, KEY_LENGTH_MAX)})`);
  return h("div", {}, relation, muted(` by ${method} `), h("code", {}, `[${bound(start_key, "−∞")}, ${bound(end_key, "∞")})`));
}

/** @param {Row} row */
function state({ leader, is_changing }) {
  if (leader === null) return badge("no leader", "critical");
  return is_changing === "t" ? badge("changing", "warning") : badge("stable", "good");
}
