// Change streams and live queries in Node.

import assert from "node:assert/strict";
import { test } from "node:test";
import { open } from "orrerydb";

async function shop(context) {
  const db = await open("memory");
  context.after(() => db.close());
  await db.exec("create table t (id integer primary key, a text); insert into t values (1, 'one')");
  return db;
}

function reader(subscription) {
  const iterator = subscription[Symbol.asyncIterator]();
  return async () => (await iterator.next()).value;
}

test("a stream gives a snapshot, then changes, and resumes", async (context) => {
  const db = await shop(context);
  const next = reader(await db.subscribe("t", { snapshot: true }));
  assert.deepEqual([(await next()).operation, (await next()).new, (await next()).operation], ["reset", { id: 1, a: "one" }, "ready"]);
  const waiting = next();
  await db.exec("begin; update t set a = null; delete from t; commit");
  const { commitTime, position, ...change } = await waiting;
  assert.deepEqual(change, { operation: "update", old: { id: 1, a: "one" }, new: { id: 1, a: null } });
  assert.equal(commitTime.getUTCFullYear() > 2000, true);
  const resumed = await db.subscribe("t", { from: position });
  for await (const { operation } of resumed) {
    assert.equal(operation, "delete");
    break;
  }
  assert.equal(resumed.closed, true);
  await assert.rejects(db.subscribe("t", { from: "yesterday" }), { code: "22023" });
});

test("a stream keeps its role over an export, and ends with its table", async (context) => {
  const db = await shop(context);
  await db.exec("alter table t set (changes = '1h'); create role clerk; grant select (id) on t to clerk; set role clerk");
  const next = reader(await db.subscribe("t"));
  await db.exec("reset role; insert into t values (2, 'two')");
  await db.export();
  assert.deepEqual((await next()).new, { id: 2 });
  const failed = new Promise((onError) => db.subscribe("t", { onChange() {}, onError }).then(() => db.exec("drop table t")));
  assert.equal((await failed).code, "42P01");
});

test("a live query keeps its order, and waits out a locked table", async (context) => {
  const db = await shop(context);
  await assert.rejects(db.liveQuery("select nothing from t"), { code: "42703" });
  const next = reader(await db.liveQuery("select id from t where id < $1 order by id desc", [10]));
  const first = await next();
  assert.deepEqual([first.isFirst, first.rows], [true, [{ id: 1 }]]);
  await db.exec("insert into t values (0), (2), (20)");
  const transaction = await db.begin();
  await transaction.exec("lock table t");
  const waiting = next();
  await new Promise(setImmediate);
  await transaction.commit();
  const { rows, added } = await waiting;
  assert.deepEqual([rows, added.map((it) => it.index)], [[{ id: 2 }, { id: 1 }, { id: 0 }], [0, 2]]);
  assert.equal(rows[1], first.rows[0]);
  await db.exec("delete from t where id > 0");
  assert.deepEqual((await next()).rows, [{ id: 0 }]);
  const last = next();
  await db.close();
  assert.equal(await last, undefined);
});

test("a slow callback gets one update for all that it missed", async (context) => {
  const db = await shop(context);
  const counts = [];
  await new Promise((done, onError) => {
    const onUpdate = async ({ rows }) => {
      if (counts.push(rows[0].count) > 1) return done();
      for (const id of [2, 3, 4]) await db.execute("insert into t values ($1)", [id]);
    };
    db.liveQuery("select count(*) from t", [], { onUpdate, onError });
  });
  assert.deepEqual(counts, [1, 4]);
});

test("only a browser shares", () => assert.rejects(open("memory", { shared: true }), { code: "0A000" }));
