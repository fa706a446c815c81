// What can complete the word at the caret. It looks at neighbouring tokens only, so it works on unfinished statements.

import { KEYWORDS, isCode, tokenize } from "../ui/lexer.js";
import { split, statementAt } from "./script.js";

/** @import { Token } from "../ui/lexer.js" */
/** @import { Name, Relation, Schema } from "./schema.js" */

const OPTION_COUNT_MAX = 50;

/** The name that a token stands for. @param {Token | undefined} token */
function nameOf(token) {
  const text = token?.text ?? "";
  return text.startsWith('"') ? text.replace(/^"|"$/g, "").replaceAll('""', '"') : text.toLowerCase();
}

/** The options, each of which would replace the text from `start` to the caret. @param {Schema} schema @param {string} text @param {number} caret */
export function complete(schema, text, caret) {
  const before = tokenize(text.slice(0, caret));
  const kind = before.at(-1)?.kind ?? "space";
  if (["string", "comment", "number"].includes(kind)) return { start: caret, options: [] };
  const word = ["name", "keyword"].includes(kind) ? before.pop() : undefined;
  const prefix = nameOf(word).toLowerCase();
  const all = candidates(schema, before.filter(isCode), statementAt(split(text), caret)?.tokens ?? []);
  const matching = new Map(all.filter((it) => it.name.toLowerCase().startsWith(prefix)).map((it) => [it.sql, it]));
  return { start: word?.start ?? caret, options: [...matching.values()].slice(0, OPTION_COUNT_MAX) };
}

/** @param {Schema} schema @param {Token[]} before @param {Token[]} statement @returns {Name[]} */
function candidates({ relations, functions }, before, statement) {
  const inScope = mentioned(relations, statement);
  const previous = nameOf(before.at(-1));
  if (previous === ".") {
    const qualifier = nameOf(before.at(-2));
    return inScope.get(qualifier)?.columns ?? relations.filter((it) => it.schema === qualifier);
  }
  const tables = relations.map((it) => (it.isVisible ? it : { ...it, sql: `${it.schemaSql}.${it.sql}` }));
  const schemas = relations.map((it) => ({ name: it.schema, sql: it.schemaSql, detail: "schema" }));
  if (["from", "join", "update", "into", "table", "truncate"].includes(previous)) return [...tables, ...schemas];
  const keywords = [...KEYWORDS].map((name) => ({ name, sql: name, detail: "keyword" }));
  return [...[...inScope.values()].flatMap((it) => it.columns), ...keywords, ...tables, ...functions];
}

/** The relations that a statement names, by name and by alias. @param {Relation[]} relations @param {Token[]} tokens */
function mentioned(relations, tokens) {
  /** @type {Map<string, Relation>} */
  const found = new Map();
  const names = tokens.map(nameOf);
  names.forEach((name, at) => {
    const relation = relations.find((it) => it.name === name && (names[at - 1] === "." ? it.schema === names[at - 2] : it.isVisible));
    if (!relation) return;
    const alias = tokens.at(names[at + 1] === "as" ? at + 2 : at + 1);
    found.set(name, relation);
    if (alias?.kind === "name") found.set(nameOf(alias), relation);
  });
  return found;
}
