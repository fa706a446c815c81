// Drizzle over a pool of node-postgres: upserts, nested transactions, and relations as lateral joins of JSON.

import assert from "node:assert/strict";
import { gt, relations, sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/node-postgres";
import { integer, pgEnum, pgTable, serial, text } from "drizzle-orm/pg-core";
import pg from "pg";

const mood = pgEnum("mood", ["sad", "fine"]);
const author = pgTable("author", { id: serial().primaryKey(), name: text().unique(), mood: mood() });
const book = pgTable("book", { author: integer(), pages: integer() });
const ofAuthor = relations(author, ({ many }) => ({ books: many(book) }));
const ofBook = relations(book, ({ one }) => ({ by: one(author, { fields: [book.author], references: [author.id] }) }));

const pool = new pg.Pool();
const db = drizzle(pool, { schema: { author, book, ofAuthor, ofBook } });
await db.execute(sql`CREATE TYPE mood AS ENUM ('sad', 'fine');
  CREATE TABLE author (id serial PRIMARY KEY, name text UNIQUE, mood mood);
  CREATE TABLE book (author int REFERENCES author, pages int)`);

await db.transaction(async (outer) => {
  const [ann] = await outer.insert(author).values([{ name: "Ann", mood: "sad" }, { name: "Bob" }]).returning();
  const orphan = outer.transaction((inner) => inner.insert(book).values({ author: 99 }));
  await assert.rejects(orphan, (error) => error.cause.code === "23503");
  await outer.insert(book).values([40, 30, 20, 10].map((pages) => ({ author: ann.id, pages })));
});
await db.insert(author).values({ name: "Ann" }).onConflictDoUpdate({ target: author.name, set: { mood: "fine" } });

const books = { columns: { pages: true }, where: gt(book.pages, 10), orderBy: book.pages, limit: 2 };
assert.deepEqual(await db.query.author.findMany({ with: { books }, orderBy: author.id }), [
  { id: 1, name: "Ann", mood: "fine", books: [{ pages: 20 }, { pages: 30 }] },
  { id: 2, name: "Bob", mood: null, books: [] },
]);
await pool.end();
