// Each scenario runs on `orrerydb/pglite` and on PGlite itself, and must give the same.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import fs from "node:fs";
import { PGlite as Peer } from "@electric-sql/pglite";
import { relations } from "drizzle-orm";
import * as pg from "drizzle-orm/pg-core";
import { drizzle } from "drizzle-orm/pglite";
import { Kysely, PGliteDialect } from "kysely";
import { jsonArrayFrom } from "kysely/helpers/postgres";
import { PGlite } from "orrerydb/pglite";

const DAY = new Date("2024-02-29T10:20:30.400Z");
const VALUES = [
  ["int", -7], ["bigint", 2n ** 60n], ["bigint", 5], ["float8", NaN], ["numeric", "1.50"], ["boolean", false], ["text", 5], ["text", null],
  ["text", "\ufeffé"], ["bytea", Uint8Array.of(0, 255)], ["date", DAY], ["timestamp", DAY], ["timestamptz", DAY], ["interval", "36 hours"],
  ["jsonb", []], ["jsonb", { a: [1, null] }], ["json", '{"a": 1}'], ["jsonb", true], ["int[]", [[1, null], [3, 4]]], ["int[]", []],
  ["text[]", ["", "NULL", null, 'a"b\\c', "{x, y}"]], ["jsonb[]", [{ a: "b" }]], ["timestamptz[]", [DAY]], ["bytea[]", [Uint8Array.of(1)]],
  ["timestamptz", Infinity], ["timestamp", "-infinity"], ["text", Buffer.from("hé")],
];
const report = ({ code, message, constraint, position }) => ({ code, message, constraint, position });
const codeOf = (error) => error.code;

const scenarios = {
  values: (db) => Promise.all(VALUES.map(([type, value]) => db.query(`select $1::${type} as value`, [value]))),

  statements: async (db) => [
    await db.exec("create table t (n int primary key); insert into t values (1), (2); update t set n = n + 2 returning n; table t"),
    await db.query(""),
    await db.sql`select n, ${"it's"} as word from t where n > ${3}`,
    await db.query("select n, n from t", [], { rowMode: "array", parsers: { 23: (text) => `#${text}` } }),
    await db.exec("insert into t values (9); insert into t values (3)").catch(report),
    await db.query("select m from t").catch(report),
    await db.query("/* it's */ copy t from '/dev/blob'", [], { blob: new Blob(["5\n6\n"]) }),
    await (await db.query("copy t to '/dev/blob'")).blob.text(),
  ],

  transactions: (db) => Promise.all([
    db.transaction(async (tx) => [await tx.query("delete from t"), void tx.rollback(), tx.closed]),
    db.transaction((tx) => tx.exec("delete from t; select 1 / 0").catch(codeOf)).catch(codeOf),
    db.transaction((tx) => Promise.all([7, 8].map((n) => tx.query("insert into t values ($1) returning n", [n])))),
    db.query("select sum(n) from t"),
  ]),

  async replacedListener(db) {
    const heard = [];
    const unlisten = await db.listen("swap", () => heard.push("old"));
    await Promise.all([db.listen("swap", () => heard.push("new")), unlisten()]);
    await db.exec("notify swap");
    return heard;
  },

  async messages(db) {
    const heard = [];
    const unlisten = await db.listen("News", (payload) => heard.push(payload));
    await db.exec("notify news, 'one'");
    await unlisten();
    await db.exec("notify news, 'two'; do $$ begin raise notice 'three'; end $$", { onNotice: ({ message }) => heard.push(message) });
    return heard;
  },

  async drizzle(client) {
    await client.exec(`create type mood as enum ('calm', 'glad');
      create table people (id serial primary key, moods mood[], born timestamptz, details jsonb);
      create table pets (name text primary key, owner int references people)`);
    const moods = pg.pgEnum("mood", ["calm", "glad"])().array();
    const people = pg.pgTable("people", { id: pg.serial().primaryKey(), moods, born: pg.timestamp({ withTimezone: true }), details: pg.jsonb() });
    const pets = pg.pgTable("pets", { name: pg.text(), owner: pg.integer() });
    const ofPeople = relations(people, ({ many }) => ({ pets: many(pets) }));
    const ofPets = relations(pets, ({ one }) => ({ person: one(people, { fields: [pets.owner], references: [people.id] }) }));
    const db = drizzle({ client, schema: { people, pets, ofPeople, ofPets } });
    await db.transaction(async (tx) => {
      const [{ id }] = await tx.insert(people).values({ moods: ["glad"], born: DAY, details: [{ a: 1 }] }).returning();
      await assert.rejects(tx.transaction((inner) => inner.insert(pets).values({ name: "stray", owner: 99 })));
      await tx.insert(pets).values({ name: "Rex", owner: id });
    }, { isolationLevel: "serializable" });
    return [await db.query.people.findMany({ with: { pets: true } }), await db.query.pets.findFirst({ with: { person: true } })];
  },

  async kysely(pglite) {
    const db = new Kysely({ dialect: new PGliteDialect({ pglite }) });
    const petsOf = (person) => jsonArrayFrom(person.selectFrom("pets").select("name").whereRef("owner", "=", "people.id")).as("pets");
    return [
      await db.transaction().execute((tx) => tx.updateTable("people").set({ details: { b: [] } }).execute()),
      await db.selectFrom("people").select(["born", "details", petsOf]).execute(),
      await db.introspection.getTables(),
    ];
  },
};

const databases = [new PGlite(), new Peer()];
for (const db of databases) await db.exec("set timezone = 'UTC'");
for (const [name, scenario] of Object.entries(scenarios)) {
  assert.deepEqual(await scenario(databases[0]), await scenario(databases[1]));
  console.log(`as PGlite: ${name}`);
}
for (const db of databases) await db.close();
await assert.rejects(databases[0].query("select 1"), { code: "57P03" });

const folder = fs.mkdtempSync("data-");
for (const script of ["create table kept ()", "table kept"]) {
  const db = new PGlite(folder);
  await db.exec(script);
  await db.close();
}
fs.writeFileSync(`${folder}/PG_VERSION`, "17");
await assert.rejects(PGlite.create(folder), { code: "0A000" });
await assert.rejects(PGlite.create({ database: "other" }), { code: "0A000" });
fs.rmSync(folder, { recursive: true });
