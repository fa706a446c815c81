// SQL as tokens, by PostgreSQL's lexical rules, and its highlighting. An unclosed quote or comment runs to the end of the text.

import { h } from "./dom.js";

/** @typedef {{ kind: string, text: string, start: number }} Token */

export const KEYWORDS = new Set(
  `ADD ALL ALTER ANALYZE AND ANY ARRAY AS ASC ATOMIC BEGIN BETWEEN BY CALL CASCADE CASE CAST CHECK CHECKPOINT COLLATE COLUMN COMMIT
  CONCURRENTLY CONFLICT CONSTRAINT CREATE CROSS DATABASE DECISION DEFAULT DELETE DESC DISTINCT DO DROP ELSE END EXCEPT EXISTS EXPLAIN FALSE
  FETCH FILTER FOR FOREIGN FROM FULL FUNCTION GENERATED GRANT GROUP HAVING IF ILIKE IN INDEX INNER INSERT INTERSECT INTERVAL INTO IS JOIN
  KEY LATERAL LEFT LIKE LIMIT MATERIALIZED MERGE NATURAL NOT NOTHING NULL NULLS OF OFFSET ON ONLY OR ORDER OUTER OVER PARTITION PIN PLAN
  POLICY PRIMARY PROCEDURE RECURSIVE REFERENCES RENAME REPLACE REPLAY RESET RETURNING RETURNS REVERT REVOKE RIGHT ROLE ROLLBACK SCHEMA
  SELECT SEQUENCE SET SHOW SYSTEM TABLE TEMPORARY THEN TO TRANSACTION TRIGGER TRUE TRUNCATE TUNE TYPE UNION UNIQUE UNPIN UPDATE USING VACUUM
  VALUES VIEW WHEN WHERE WINDOW WITH`.split(/\s+/),
);

/** @type {[string, RegExp][]} */
const RULES = [
  ["space", /[ \t\r\n\f]+/y],
  ["comment", /--[^\r\n]*/y],
  ["string", /[eE]'(?:[^'\\]+|\\[^]?|''|'[ \t]*[\r\n]\s*')*'?/y],
  ["string", /(?:'[^']*'?)+/y],
  ["string", /(\$(?:[a-zA-Z_\x80-\uffff][\w\x80-\uffff]*)?\$)[^]*?(?:\1|$)/y],
  ["name", /(?:"[^"]*"?)+|[a-zA-Z_\x80-\uffff][\w$\x80-\uffff]*/y],
  ["number", /(?:\d+\.?\d*|[.$]\d+)(?:[eE][+-]?\d+)?/y],
];

/** A longer text is not highlighted, so that typing stays quick. */
const HIGHLIGHTED_LENGTH_MAX = 50_000;

/** @param {string} sql */
export function tokenize(sql) {
  const tokens = [];
  for (let start = 0; start < sql.length; start += tokens[tokens.length - 1].text.length) tokens.push(tokenAt(sql, start));
  return tokens;
}

/** @param {Token} token */
export const isCode = ({ kind }) => kind !== "space" && kind !== "comment";

/** @param {string} sql */
export function highlight(sql) {
  if (sql.length > HIGHLIGHTED_LENGTH_MAX) return h("code", {}, sql);
  const code = h("code");
  for (const { kind, text } of tokenize(sql)) {
    code.append(["space", "name", "symbol"].includes(kind) ? text : h("span", { class: `sql-${kind}` }, text));
  }
  return code;
}

/** @param {string} sql */
export const codeBlock = (sql) => h("pre", { class: "code" }, highlight(sql));

/** @param {string} sql @param {number} start @returns {Token} */
function tokenAt(sql, start) {
  if (sql.startsWith("/*", start)) return { kind: "comment", text: sql.slice(start, commentEnd(sql, start)), start };
  for (const [kind, pattern] of RULES) {
    pattern.lastIndex = start;
    const text = pattern.exec(sql)?.[0];
    if (text) return { kind: kind === "name" && KEYWORDS.has(text.toUpperCase()) ? "keyword" : kind, text, start };
  }
  return { kind: "symbol", text: sql[start], start };
}

/** Block comments nest. @param {string} sql @param {number} start */
function commentEnd(sql, start) {
  let depth = 0;
  for (const mark of sql.slice(start).matchAll(/\/\*|\*\//g)) {
    depth += mark[0] === "/*" ? 1 : -1;
    if (depth === 0) return start + mark.index + 2;
  }
  return sql.length;
}
