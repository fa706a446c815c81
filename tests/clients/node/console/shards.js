// A follower of a cluster of three.

import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, click, eventually, fill, labelled, sees, shown, signIn, visit } from "./driver.js";
import { database, db, value } from "./fixture.js";

const TABLE = '"<i>tenants</i>"';
const column = (grid, at) => `${labelled(grid)} td:nth-child(${at})`;
const RANGES = `${labelled("Shard map")} code`;
const splitAt = (key) => value(`SELECT id FROM orrery.shard_decisions WHERE action LIKE 'split % at (${key})'`);

test("a database without shards says how to get them", async () => {
  await visit("Shards");
  await sees("main .empty", /no shards.*SHARD BY.*\|Nothing has been decided/);
});

test("ranges, replicas, leaders, size and load; names and keys stay text", async () => {
  await db.query(`CREATE TABLE ${TABLE} (id text PRIMARY KEY); ALTER TABLE ${TABLE} SHARD BY RANGE (id);
    CREATE TABLE orders (tenant text PRIMARY KEY); ALTER TABLE orders SHARD BY RANGE (tenant) COLOCATE WITH ${TABLE}`);
  await db.query("ALTER TABLE orders SPLIT AT VALUES ('<b>'), ('m'); INSERT INTO orders VALUES ('0'), ('a'), ('z')");
  await sees(RANGES, "[−∞, (<b>))|[−∞, (<b>))|[(<b>), (m))|[(<b>), (m))|[(m), ∞)|[(m), ∞)");
  await sees(column("Shard map", 2), /<i>tenants<\/i>/);
  await sees("main :is(i, b)", "");
  await sees(column("Shard map", 3), "1, 2, 3|1, 2, 3|1, 2, 3");
  const leaders = "SELECT string_agg(leader::text, '|') FROM orrery.shards WHERE relation = 'orders'";
  await eventually(async () => assert.equal(await shown(column("Shard map", 4)), await value(leaders)));
  await sees(column("Shard map", 5), /^([\d.]+ k?B\|?){3}$/);
  await eventually(async () => {
    await db.query("UPDATE orders SET tenant = tenant WHERE tenant = 'z'");
    assert.match(await shown(column("Shard map", 6)), /\|[1-9]\d*$/);
  });
  await sees(column("Shard map", 7), "stable|stable|stable");
  // A shard counts once, however many relations it has.
  await sees(column("Shards by node", 2), "3|3|3");
  await checkAccessibility();
});

test("the filter picks relations", async () => {
  await fill(labelled("Filter by relation"), "nothing");
  await sees("main .empty", /No relation matches/);
  await fill(labelled("Filter by relation"), "ORD");
  await sees(RANGES, "[−∞, (<b>))|[(<b>), (m))|[(m), ∞)");
});

test("a split is reverted", async () => {
  const id = await splitAt("<b>");
  await click(`Revert shard decision ${id}`);
  await sees("dialog pre", new RegExp(`^ALTER SYSTEM REVERT SHARD DECISION ${id}`));
  await click("Revert");
  await sees(RANGES, "[−∞, (m))|[(m), ∞)");
  await sees(column("Shard decisions", 3), new RegExp(`merge [^|]*a user reverted decision ${id}`));
});

test("a plain role sees no keys, and cannot revert", async () => {
  await db.query("CREATE USER plain PASSWORD 'secret'");
  await click("Sign out");
  await signIn({ user: "plain", password: "secret", database });
  await visit("Shards");
  await sees(RANGES, /insufficient privilege/);
  await click(`Revert shard decision ${await splitAt("m")}`);
  await click("Revert");
  await sees("dialog .error", /42501/);
});
