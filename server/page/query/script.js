// Splits a text into statements, and finds the place of an error in it.

import { isCode, tokenize } from "../ui/lexer.js";

/** @import { Token } from "../ui/lexer.js" */
/** @typedef {{ sql: string, start: number, tokens: Token[] }} Statement */

/** A semicolon ends a statement, except in parentheses and in BEGIN ATOMIC … END. @param {string} text @returns {Statement[]} */
export function split(text) {
  /** @type {Token[][]} */
  const groups = [[]];
  let [parentheses, blocks, previous] = [0, 0, ""];
  for (const token of tokenize(text).filter(isCode)) {
    const word = token.text.toUpperCase();
    if (word === "(") parentheses++;
    else if (word === ")" && parentheses > 0) parentheses--;
    else if ((word === "ATOMIC" && previous === "BEGIN") || (word === "CASE" && blocks > 0)) blocks++;
    else if (word === "END" && blocks > 0) blocks--;
    if (word === ";" && parentheses + blocks === 0) groups.push([]);
    else groups[groups.length - 1].push(token);
    previous = word;
  }
  return groups.flatMap((tokens) => {
    const last = tokens.at(-1);
    return last ? [{ sql: text.slice(tokens[0].start, last.start + last.text.length), start: tokens[0].start, tokens }] : [];
  });
}

/** @param {Statement[]} statements @param {number} caret @returns {Statement | undefined} */
export const statementAt = (statements, caret) => statements.findLast((it) => it.start <= caret) ?? statements[0];

/**
 * Removes BEGIN and COMMIT around a script, since a request is one transaction anyway. Any other transaction control stays,
 * so the server refuses it and commits nothing.
 * @param {Statement[]} statements
 */
export function unwrapTransaction(statements) {
  if (statements.length < 3) return statements;
  const [first, last] = [statements[0], statements[statements.length - 1]].map(({ tokens }) => tokens.map((it) => it.text).join(" "));
  const begin = /^(?:BEGIN(?: WORK| TRANSACTION)?|START TRANSACTION)( .+)?$/i.exec(first);
  if (!begin || !/^(COMMIT|END)( WORK| TRANSACTION)?$/i.test(last)) return statements;
  const modes = begin[1] ? [{ ...statements[0], sql: `SET TRANSACTION${begin[1]}` }] : [];
  return [...modes, ...statements.slice(1, -1)];
}

/**
 * An error's offset in the text, and its line with a caret below, as psql shows it.
 * @param {string} text @param {Statement} statement @param {number} position in code points, from 1
 */
export function locate(text, { sql, start }, position) {
  const offset = start + [...sql].slice(0, Math.max(position - 1, 0)).join("").length;
  const before = text.slice(0, offset).split("\n");
  const head = `LINE ${before.length}: ${before[before.length - 1].slice(-60)}`;
  return { offset, excerpt: `${head}${text.slice(offset, offset + 60).split("\n")[0]}\n${head.replace(/[^\t]/gu, " ")}^` };
}
