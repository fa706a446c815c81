// What commit ec3c1699 added to the npm package. It is never edited: if it fails, so do users' programs.

import assert from "node:assert/strict";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";
import test from "node:test";
import { open } from "orrerydb";
import { DecryptionError, Keyring, UnknownKeyError, generateKey } from "orrerydb/encryption";
import { FAULTS, SimulationFailure, replay, simulate } from "orrerydb/testing";

const SETUP = "create table t (id int primary key, n int); insert into t values (1, 0)";

const folder = fs.mkdtempSync(path.join(os.tmpdir(), "orrery-frozen-"));
process.chdir(folder);
process.on("exit", () => fs.rmSync(folder, { recursive: true }));

async function counter(context) {
  const db = await open("memory");
  context.after(() => db.close());
  await db.exec(SETUP);
  return db;
}

async function take(subscription, count) {
  const items = [];
  for await (const item of subscription) if (items.push(item) === count) break;
  return items;
}

test("vectors, functions and notices", async (context) => {
  const db = await counter(context);
  const vector = new Float32Array([1.5, -2]);
  await db.exec("create extension vector");
  assert.deepEqual(await db.query("select $1::vector as vector", [vector]), [{ vector }]);
  await db.createFunction("twice(int) returns int", (number) => 2 * number);
  await db.exec("do $$ begin raise warning '%', twice(21) using detail = 'd', hint = 'h'; end $$");
  const [{ severity, code, message, detail, hint }] = await db.takeNotices();
  assert.deepEqual([severity, code, message, detail, hint], ["WARNING", "01000", "42", "d", "h"]);
});

test("only a database in a browser's storage is shared", () => assert.rejects(open("memory", { shared: true }), { code: "0A000" }));

test("encrypted files", async () => {
  const key = generateKey();
  const removed = generateKey();
  fs.writeFileSync("key", Buffer.from(key).toString("hex"));
  const db = await open("secret.db", { key });
  await db.exec(SETUP);
  await db.addKey("spoken", { passphrase: "correct horse battery" });
  await db.addKey("removed", { key: removed });
  await db.removeKey("removed");
  await db.rotateKey();
  await db.close();
  await assert.rejects(open("secret.db", { key: removed }), { code: "28K02" });
  for (const options of [{ key_file: "key" }, { key_command: "cat key" }, { passphrase: "correct horse battery" }]) {
    const reopened = await open("secret.db", options);
    assert.deepEqual(await reopened.query("table t"), [{ id: 1, n: 0 }]);
    await reopened.close();
  }
});

test("change streams", async (context) => {
  const db = await counter(context);
  const stream = await db.subscribe("t", { snapshot: true });
  const snapshot = await take(stream, 3);
  assert.deepEqual([stream.closed, stream.position], [true, snapshot[2].position]);
  for (const sql of ["update t set n = 1", "delete from t", "insert into t values (2, 2)", "truncate t"]) await db.exec(sql);
  const changes = await take(await db.subscribe("t", { from: stream.position }), 4);
  assert.equal([...snapshot, ...changes].map((change) => change.operation).join(), "reset,read,ready,update,delete,insert,truncate");
  assert.deepEqual([changes[0].old.n, changes[0].new.n, changes[0].commitTime instanceof Date], [0, 1, true]);
  const onChange = (change) => Promise.reject(new Error(change.operation));
  const error = await new Promise((onError) => db.subscribe("t", { from: stream.position, onChange, onError }));
  assert.equal(error.message, "update");
  for (const method of ["close", Symbol.asyncDispose]) {
    const unused = await db.subscribe("t");
    await unused[method]();
    assert.equal(unused.closed, true);
  }
});

test("live queries", async (context) => {
  const db = await counter(context);
  const live = await db.liveQuery("select n from t where id = $1", [1]);
  const updates = live[Symbol.asyncIterator]();
  const { isFirst, rows, columns } = (await updates.next()).value;
  assert.deepEqual([isFirst, rows, columns[0].name], [true, [{ n: 0 }], "n"]);
  await db.exec("update t set n = 1");
  const { removed, added } = (await updates.next()).value;
  assert.deepEqual([removed, added, live.rows], [[{ index: 0, row: { n: 0 } }], [{ index: 0, row: { n: 1 } }], [{ n: 1 }]]);
  await live.close();
  const onUpdate = (update) => Promise.reject(new Error(`${update.rows.length} row`));
  const error = await new Promise((onError) => db.liveQuery("table t", [], { onUpdate, onError }));
  assert.equal(error.message, "1 row");
});

test("encrypted columns", async () => {
  const keys = { 1: Uint8Array.from(Array(32).keys()), 2: generateKey() };
  const stored = Buffer.from("AgAAAAGRxB/JnnQjiaylQ/mwTY/YisuvL5XaJ3O/tce7vxMvd4ZTZlpcqvq4sH3D7nHuMfaoktPikCykR3ZJ/Q==", "base64");
  const cipher = new Keyring(keys).column("customer.email", { searchable: true });
  assert.deepEqual([cipher.name, cipher.searchable, [...cipher.prefix]], ["customer.email", true, [2, 0, 0, 0, 2]]);
  assert.equal(await cipher.decryptText(stored), "ann@example.com");
  assert.deepEqual([...(await cipher.searchTokens("ann@example.com"))[0]], [...stored.subarray(0, 21)]);
  const older = await new Keyring(keys, { current: 1 }).column(cipher.name).encrypt("a", "row 1");
  const rotated = await cipher.rotate(older, "row 1");
  assert.deepEqual([older[4], rotated[4], ...(await cipher.decrypt(rotated, "row 1"))], [1, 2, 97]);
  await assert.rejects(cipher.decryptText(rotated, "row 2"), DecryptionError);
  await assert.rejects(new Keyring({ 2: keys[2] }).column(cipher.name).decrypt(stored), UnknownKeyError);
});

test("a simulation that passes", async () => {
  async function sleeper(db) {
    const start = db.now();
    await db.sleep(3_600_000);
    assert(db.now() >= start + 3_600_000 && db.random() < 1);
    return (await db.query("show transaction_isolation"))[0].transaction_isolation;
  }
  const faults = ["crash", "unknown_commit", "conflict", "disk_full", "failover"];
  assert(faults.every((fault) => FAULTS.includes(fault)));
  const summary = await simulate({
    setup: (db) => db.exec(SETUP),
    clients: [sleeper, (db) => db.query("select 1 / n from t"), () => Promise.reject(new RangeError())],
    invariant: (_db, [slept, divided]) => assert.deepEqual([slept.name, slept.value, divided.error.code], ["sleeper", "serializable", "22012"]),
    faults,
    maxFaults: 0,
    seed: 7,
    isolation: "serializable",
    tolerate: ["22012", RangeError],
    maxStatements: 50,
    checkDeterminism: false,
    timeout: 60_000,
  });
  assert.deepEqual([summary.seeds, summary.statements, summary.faults], [1, 2, 0]);
});

test("a simulation that fails, and its replay", async () => {
  const increment = (db) => db.transaction(async (txn) => txn.execute("update t set n = $1", [(await txn.query("table t"))[0].n + 1]));
  const invariant = async (db) => (await db.query("table t"))[0].n === 2;
  const failure = await simulate({ setup: SETUP, clients: { a: increment, b: increment }, invariant, seeds: 100 }).catch((error) => error);
  assert(failure instanceof SimulationFailure);
  assert.deepEqual([failure.anomaly, failure.clients, failure.statements, failure.faults], ["lost update", 2, 8, 0]);
  assert.equal(fs.readFileSync(failure.path, "utf8"), failure.file);
  const again = await replay(failure.file);
  assert.deepEqual([again.seed, again.traceHash, again.recordedHash], [String(failure.seed), failure.traceHash, failure.traceHash]);
  assert.deepEqual(again.clients, ["a", "b"]);
  assert.match(again.finding, /invariant failed/);
  const step = 1 + again.steps.findIndex((line) => line.includes("update t"));
  const [, client] = again.steps[step - 1].trim().split(/\s+/);
  const { columns, rows } = await again.query("select n from t", { step, client });
  assert.deepEqual([columns, rows], [["n"], [["1"]]]);
});
