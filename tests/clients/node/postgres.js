// node-postgres: parameters are texts without types, and a read of some rows ends with Flush.

import assert from "node:assert/strict";
import { once } from "node:events";
import pg from "pg";
import Cursor from "pg-cursor";

const client = new pg.Client();
await client.connect();
await client.query("CREATE TABLE t (n int PRIMARY KEY, big bigint, at timestamptz, bytes bytea, facts jsonb, tags text[], ok bool)");

const rest = ["9007199254740993", new Date(1e12), Buffer.from([0, 255]), { a: [1] }, ['é "x"', null], true];
const insert = { name: "insert", text: "INSERT INTO t VALUES ($1, $2, $3, $4, $5, $6, $7) RETURNING *", rowMode: "array" };
for (const n of [1, 2, 3]) assert.deepEqual((await client.query(insert, [n, ...rest])).rows, [[n, ...rest]]);
await assert.rejects(client.query(insert, [1, ...rest]), { code: "23505", constraint: "t_pkey", detail: "Key (n)=(1) already exists." });
await assert.rejects(client.query("SELECT 1; SELECT nothing FROM t"), { code: "42703", position: "18" });

const cursor = client.query(new Cursor("SELECT n FROM t WHERE n = ANY($1) ORDER BY n", [[1, 2, 3]]));
assert.deepEqual([await cursor.read(2), await cursor.read(2)], [[{ n: 1 }, { n: 2 }], [{ n: 3 }]]);
await cursor.close();
assert.equal((await client.query({ text: "SELECT n FROM t", rows: 2 })).rows.length, 3);

const notified = once(client, "notification");
await client.query("LISTEN news; NOTIFY news, 'hello'");
assert.equal((await notified)[0].payload, "hello");
await client.end();
