// Prepared statements through mysql2. test_mysql.py passes the options of the connection.
import assert from "node:assert/strict";
import mysql from "mysql2/promise";

const options = { ...JSON.parse(process.argv[2]), timezone: "Z", supportBigNumbers: true };
const db = await mysql.createConnection(options);
const rows = async (sql, values = []) => (await db.execute(sql, values))[0];

await db.query(`CREATE TABLE t (id int AUTO_INCREMENT PRIMARY KEY, small smallint, big bigint, r real, d float8, price numeric(8,2),
  flag boolean, name text UNIQUE, data bytea, born date, at timestamp, zoned timestamptz, clock time, doc jsonb, absent int)`);
const at = new Date("2024-02-29T01:02:03.456Z");
const row = {
  small: -3, big: "9007199254740993", r: 0.5, d: 0.1, price: 19.9, flag: true, name: "é'\\😀", data: Buffer.from([0, 255, 39]),
  born: new Date("1969-12-31"), at, zoned: at, clock: "23:59:58.000123", doc: { a: ["é"] }, absent: null,
};
const insert = `INSERT INTO t (${Object.keys(row)}) VALUES (${Object.keys(row).map(() => "?")})`;
assert.equal((await rows(insert, Object.values(row))).insertId, 1);
const expected = [{ id: 1, ...row, price: "19.90", flag: 1 }];
// Later executions take the fast path.
for (let round = 0; round < 4; round++) {
  assert.deepEqual(await rows("SELECT * FROM t WHERE id = ?", [1]), expected);
  assert.deepEqual((await db.query("SELECT * FROM t WHERE name = ? AND data = ?", [row.name, row.data]))[0], expected);
  assert.equal((await rows("INSERT INTO t (small) VALUES (?)", [round])).insertId, round + 2);
  assert.deepEqual(await rows("SELECT LAST_INSERT_ID()"), [{ "LAST_INSERT_ID()": round + 2 }]);
}
assert.deepEqual(await rows("SELECT * FROM t WHERE id = ?", [1.4]), []);
assert.deepEqual(await rows("SELECT id FROM t ORDER BY id LIMIT ?, ?", [1, 2]), [{ id: 2 }, { id: 3 }]);
assert.deepEqual(await rows("SELECT ? + ? AS sum", [1, 2.5]), [{ sum: 3.5 }]);
await assert.rejects(rows(insert, Object.values(row)), { code: "ER_DUP_ENTRY" });

await db.beginTransaction();
assert.equal((await rows("DELETE FROM t WHERE id > ?", [1])).affectedRows, 4);
await assert.rejects(db.prepare("SELECT * FROM missing"), { code: "ER_NO_SUCH_TABLE" });
await db.commit();
await db.query("ALTER TABLE t ADD more int DEFAULT 7");
assert.equal((await rows("SELECT * FROM t WHERE id = ?", [1]))[0].more, 7);

for (const restart of [() => db.reset(), () => db.changeUser(options)]) {
  await db.beginTransaction();
  await db.query("DELETE FROM t");
  await restart();
  assert.deepEqual((await db.query("SELECT count(*) AS n, LAST_INSERT_ID() AS id FROM t"))[0], [{ n: 1, id: 0 }]);
}
await assert.rejects(db.changeUser({ password: "wrong" }), { code: "ER_ACCESS_DENIED_ERROR" });
db.destroy();
