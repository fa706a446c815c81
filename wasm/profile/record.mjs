// `node record.mjs PACKAGE` runs what programs usually do at their start, on a package whose module is instrumented. It prints the
// numbers of the functions that have run. They become the part of the engine that a page loads first.

import fs from "node:fs";
import os from "node:os";
import path from "node:path";
import process from "node:process";
import { pathToFileURL } from "node:url";

/** @typedef {{ query(sql: string, params?: unknown[]): Promise<unknown> }} Queries */
/** @typedef {Queries & { exec(sql: string): Promise<unknown>, transaction(body: (inner: Queries) => unknown): Promise<unknown> }} Client */

/** @param {string} name */
const fromPackage = (name) => import(pathToFileURL(path.resolve(process.argv[2], name)).href);
const { open } = await fromPackage("node-index.js");
const { PGlite } = await fromPackage("pglite.js");
const { loadEngine } = await fromPackage("modules.js");

const STATEMENTS = fs.readFileSync(new URL("./statements.sql", import.meta.url), "utf8").split(/;\n/).filter((sql) => sql.trim() !== "");
const BASIC_TESTS = [
  "select/basic", "select/order_limit", "dml/by_key", "dml/insert", "dml/update", "dml/delete", "dml/on_conflict", "joins/inner", "joins/left",
  "constraints/unique", "aggregates/group_by", "subqueries/basic",
];
const INSERT = "insert into notes (owner, title, done, due, score, details, picture) values ($1, $2, $3, $4, $5, $6, $7)";
const VALUES = [1, "a note", false, new Date(0), 1.5, { tags: ["a"] }, Uint8Array.of(1)];
const MISTAKES = ["selec 1", "select nothing", "table nowhere", "insert into people (email) values ('ann@example.org')"];

/** Both interfaces have these calls. @param {Client} db */
async function useTables(db) {
  for (let round = 0; round < 8; round++) {
    await db.query(`${INSERT} returning *`, VALUES);
    await db.query("select * from notes where id = $1", [round]);
    await db.query("select * from notes where owner = $1 and title like $2 order by due desc limit $3", [1, "a%", 10]);
    await db.transaction((transaction) => transaction.query("update notes set done = $1 where id = $2", [true, round]));
    await db.query("delete from notes where id = $1", [round]);
  }
  await db.query("select email, count(*) from people join notes on owner = people.id group by 1 order by 2");
  await Promise.allSettled(MISTAKES.map((sql) => db.query(sql)));
}

/** @template {Client} T @param {T} db */
async function start(db) {
  for (const sql of STATEMENTS) await db.exec(sql);
  await useTables(db);
  return db;
}

await (await start(new PGlite())).close();

for (const name of BASIC_TESTS) {
  const db = await open("memory");
  const test = fs.readFileSync(new URL(`../../tests/slt/${name}.slt`, import.meta.url), "utf8");
  // Only what runs counts here. Some of the statements are meant to fail.
  await Promise.allSettled(Array.from(test.matchAll(/^(?:statement|query) .*\n([^]*?)\n(?:----|\n)/gm), ([, sql]) => db.query(sql)));
  await db.close();
}

const folder = fs.mkdtempSync(path.join(os.tmpdir(), "orrery-profile-"));
fs.mkdirSync(`${folder}/closed`);
const db = await start(await open(`${folder}/closed/db`));
for (const sql of STATEMENTS.filter((sql) => sql.startsWith("select"))) await db.query(sql);
await db.execute(INSERT, VALUES);
await (await db.prepare("select $1::int")).query([1]);
// A tab is seldom closed cleanly, so the next start recovers from the log.
fs.cpSync(`${folder}/closed`, `${folder}/killed`, { recursive: true });
await db.close();
for (const how of ["closed", "killed"]) {
  const again = await open(`${folder}/${how}/db`);
  await useTables(again);
  await again.close();
}
fs.rmSync(folder, { recursive: true });

const marks = Object.entries(await loadEngine(true)).filter(([name, mark]) => /^ran\d+$/.test(name) && mark.value === 1);
console.log(marks.map(([name]) => name.slice("ran".length)).join("\n"));
