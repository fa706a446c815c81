// Reads the catalog for the tree and for completion. The server quotes the names, since it knows which words are reserved.

import { transaction, withBuiltinHint } from "../api.js";

/** @typedef {{ name: string, sql: string, detail: string }} Name */
/** @typedef {Name & { schema: string, schemaSql: string, isVisible: boolean, columns: Name[], indexes: Name[] }} Relation */
/** @typedef {{ relations: Relation[], functions: Name[] }} Schema */

const RELATIONS = "pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace";
const IS_LISTED = `c.relkind IN ('r', 'p', 'v', 'm', 'f') AND n.nspname <> 'information_schema' AND n.nspname !~ '^pg_'
  AND has_schema_privilege(n.oid, 'USAGE')`;
const STATEMENTS = [
  `SELECT c.oid, c.relname, quote_ident(c.relname), CASE c.relkind WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view' ELSE 'table' END,
    n.nspname, quote_ident(n.nspname), pg_table_is_visible(c.oid) FROM ${RELATIONS} WHERE ${IS_LISTED} ORDER BY n.nspname, c.relname`,
  `SELECT c.oid, a.attname, quote_ident(a.attname), format_type(a.atttypid, a.atttypmod) FROM ${RELATIONS}
    JOIN pg_catalog.pg_attribute a ON a.attrelid = c.oid WHERE ${IS_LISTED} AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum`,
  `SELECT i.indrelid, c.relname, quote_ident(c.relname), CASE WHEN i.indisprimary THEN 'primary key' WHEN i.indisunique THEN 'unique'
    ELSE 'index' END FROM pg_catalog.pg_index i JOIN pg_catalog.pg_class c ON c.oid = i.indexrelid ORDER BY 2`,
  "SELECT DISTINCT proname FROM pg_catalog.pg_proc WHERE proname ~ '^[a-z][a-z0-9_]*$' ORDER BY 1",
];

/** @returns {Promise<Schema>} */
export async function loadSchema() {
  const results = await transaction(STATEMENTS.map(withBuiltinHint));
  const [relations, columns, indexes, functions] = results.map(({ rows }) => rows.map((row) => row.map(String)));
  /** @type {Map<string, Relation>} */
  const byOid = new Map();
  for (const [oid, name, sql, detail, schema, schemaSql, visible] of relations) {
    byOid.set(oid, { name, sql, detail, schema, schemaSql, isVisible: visible === "t", columns: [], indexes: [] });
  }
  for (const [oid, name, sql, detail] of columns) byOid.get(oid)?.columns.push({ name, sql, detail });
  for (const [oid, name, sql, detail] of indexes) byOid.get(oid)?.indexes.push({ name, sql, detail });
  return { relations: [...byOid.values()], functions: functions.map(([name]) => ({ name, sql: `${name}(`, detail: "function" })) };
}
