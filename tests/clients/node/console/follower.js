// A follower of a cluster, which passes writes on to its leader.

import { test } from "node:test";
import { labelled, sees, visit } from "./driver.js";
import "./fixture.js";

test("a follower's database is in order", async () => {
  await visit("Cluster");
  await sees(`${labelled("Databases")} td .good`, /^follows the leader$/);
});
