// The leader of a cluster with an archive, after a follower was killed.

import { test } from "node:test";
import { labelled, sees, visit } from "./driver.js";
import { db } from "./fixture.js";

test("nodes, lag and backups", async () => {
  await db.query("CREATE TABLE missed (id int)");
  await visit("Cluster");
  await sees(`${labelled("Members")} tr:has(.good)`, /\(this one\)leader/);
  await sees(`${labelled("Members")} tr:has(.critical) td:is(:nth-child(3), :nth-child(8))`, /^no answer\|[1-9]\d*$/);
  await sees(`${labelled("Archived databases")} td`, /postgres\|\d{4}-[^|]+\|\d{4}-/);
});
