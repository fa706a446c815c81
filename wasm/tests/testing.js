// `orrerydb/testing` in Node: `testing.js SHELL MANUAL`. SHELL is the native `orrery`.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import fs from "node:fs";
import test from "node:test";
import { open } from "orrerydb";
import { SimulationFailure, replay, simulate } from "orrerydb/testing";

const [shell, manual] = process.argv.slice(2);
const setup = "CREATE TABLE t (n int PRIMARY KEY, key text UNIQUE)";

test("the manual's example passes, and fails without its lock", () => {
  const run = (program, seeds) => {
    fs.writeFileSync("example.js", program);
    return spawnSync(process.execPath, ["example.js"], { encoding: "utf8", env: { ...process.env, ORRERY_SEEDS: seeds } });
  };
  const [, program] = fs.readFileSync(manual, "utf8").match(/## JavaScript.*?```js\n(.*?)```/s);
  assert.equal(run(program, "4").status, 0);
  assert.match(run(program.replace(" FOR UPDATE", ""), "200").stdout, /lost update at seed \d+: 2 clients, 8 statements/);
});

test("a retry is found, and its file replays here and natively", async () => {
  const payments = (hasKey) => {
    async function pay(db, key = hasKey ? `${db.random()}` : null) {
      try {
        await db.execute("INSERT INTO t SELECT count(*), $1 FROM t ON CONFLICT (key) DO NOTHING", [key]);
      } catch {
        const before = db.now();
        await db.sleep(3_600_000);
        assert(db.now() >= before + 3_600_000);
        await pay(db, key);
      }
    }
    const invariant = async (db, results) => assert.equal((await db.query("TABLE t")).length, results.length);
    return simulate({ setup, clients: [pay, pay], invariant, faults: ["crash", "unknown_commit"], seeds: hasKey ? 15 : 200 });
  };
  assert((await payments(true)).faults > 0);
  const failure = await payments(false).catch((error) => error);
  assert(failure instanceof SimulationFailure && failure.cause instanceof assert.AssertionError, failure);
  assert.deepEqual([failure.anomaly, failure.clients, failure.statements], ["duplicate on retry", 1, 2]);
  const again = await replay(fs.readFileSync(failure.path));
  assert.equal(again.traceHash, failure.traceHash);
  assert.deepEqual(await again.query("TABLE t", { step: 1 }), { columns: ["n", "key"], rows: [["0", null]] });
  assert.match(execFileSync(shell, ["replay", failure.path], { encoding: "utf8" }), /as recorded/);
  await assert.rejects(replay(failure.file.slice(0, -9)), { code: "XX001" });
});

test("a function sees what it sees on an ordinary database", async () => {
  const code = (error) => error.code;
  async function client(db) {
    await db.exec(`${setup}; INSERT INTO t VALUES (0)`);
    const insert = await db.prepare("INSERT INTO t VALUES ($1)");
    const values = [null, true, 1, 0.1, 2n ** 62n, "é", new Uint8Array([0, 255]), new Date(5), [1, null]];
    const seen = await Promise.all(values.map((it) => db.run("SELECT $1 AS it", [it])));
    seen.push(await insert.executeMany([[1], [2]]), await insert.executeMany([[3], [2]]).catch(code));
    seen.push(await db.query("SELECT $1", [Symbol.iterator]).catch(code), await db.transaction((tx) => tx.exec("SELEC").catch(code)).catch(code));
    for await (const row of await db.cursor("TABLE t")) seen.push(row);
    return seen;
  }
  const ordinary = await open("memory");
  const expected = await client(ordinary);
  await ordinary.close();
  await simulate({ clients: [client], invariant: (_, [{ value }]) => assert.deepEqual(value, expected), seeds: 1 });
});

test("misuse is explained", async () => {
  const clients = [(db) => db.query("SELECT $1", [Math.random()])];
  await assert.rejects(simulate({ clients }), { anomaly: "nondeterministic test" });
  await assert.rejects(simulate({ clients, fault: [] }), /unknown field `fault`/);
  await assert.rejects(simulate({ clients: [() => new Promise(() => {})], timeout: 10 }), /has sent no statement/);
  await assert.rejects(simulate({ clients: [() => {}], invariant: (db) => db.query("SELECT false") }), /it returned rows/);
  const endless = (db) => db.query("SELECT 1 / 0").catch(() => endless(db));
  await assert.rejects(simulate({ clients: [endless], maxStatements: 5 }), { anomaly: "no progress" });
});
