// Neon's driver in both modes, and Drizzle over each. The arguments are the HTTPS port's address, and an API key of ann.

import assert from "node:assert/strict";
import { once } from "node:events";
import { Client, neon, neonConfig, Pool } from "@neondatabase/serverless";
import { eq } from "drizzle-orm";
import { drizzle as overHttp } from "drizzle-orm/neon-http";
import { drizzle as overWebSocket } from "drizzle-orm/neon-serverless";
import { jsonb, pgTable, serial, timestamp } from "drizzle-orm/pg-core";
import ws from "ws";

const [address, authToken] = process.argv.slice(2);
Object.assign(neonConfig, { fetchEndpoint: `https://${address}/sql`, wsProxy: `${address}/v2`, webSocketConstructor: ws });
const url = `postgresql://ann:p%40ss@${address}/shop?sslmode=require`;
const [sql, pool] = [neon(url), new Pool({ connectionString: url })];

const values = [7, "é'\"", [1, null], { k: [true] }, new Date(1e12), Buffer.from([0, 255]), null, true, "9007199254740993"];
const text = "SELECT $1::int, $2, $3::int[], $4::jsonb, $5::timestamptz, $6::bytea, $7::date, $8::bool, $9::int8";
assert.deepEqual(await sql.query(text, values, { arrayMode: true }), [values]);
assert.deepEqual((await pool.query({ text, values, rowMode: "array" })).rows, [values]);

await sql`CREATE TABLE posts (id serial PRIMARY KEY, body jsonb, at timestamptz)`;
const twice = sql.transaction([sql`INSERT INTO posts VALUES (${9})`, sql`INSERT INTO posts VALUES (${9})`]);
await assert.rejects(twice, { code: "23505", constraint: "posts_pkey" });
const modes = { isolationLevel: "Serializable", readOnly: true, deferrable: true };
const results = await sql.transaction([sql`SHOW transaction_isolation`, sql`TABLE posts`], modes);
assert.deepEqual(results, [[{ transaction_isolation: "serializable" }], []]);
await assert.rejects(sql.transaction([sql`DELETE FROM posts`], modes), { code: "25006" });
assert.deepEqual(await neon(`postgresql://ann@${address}/shop`, { authToken })`SELECT user`, [{ user: "ann" }]);
await assert.rejects(neon(`postgresql://bob@${address}/shop`, { authToken })`SELECT 1`, { code: "42501" });

const posts = pgTable("posts", { id: serial().primaryKey(), body: jsonb(), at: timestamp({ withTimezone: true }) });
for (const db of [overHttp(sql), overWebSocket(pool)]) {
  const post = { body: { a: 1 }, at: new Date(1e12) };
  const [{ id }] = await db.insert(posts).values(post).returning();
  assert.deepEqual(await db.select().from(posts).where(eq(posts.id, id)).limit(1), [{ id, ...post }]);
}
await assert.rejects(overWebSocket(pool).transaction((tx) => tx.delete(posts).then(() => tx.rollback())), /Rollback/);
const db = overHttp(sql);
assert.equal((await db.batch([db.delete(posts)]))[0].rowCount, 2);

const large = "0123456789".repeat(200_000);
assert.ok((await pool.query("SELECT $1 AS large", [large])).rows[0].large === large);
await pool.end();

neonConfig.pipelineConnect = false;
await assert.rejects(new Client(url.replace("p%40ss", "wrong")).connect(), { code: "28P01" });
const listener = new Client(url);
await listener.connect();
await listener.query("LISTEN news");
const [[heard]] = await Promise.all([once(listener, "notification"), sql`NOTIFY news, 'hello'`]);
assert.equal(heard.payload, "hello");
await listener.end();
