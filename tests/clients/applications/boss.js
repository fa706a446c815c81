// pg-boss installs its schema, and takes jobs through priorities, a retry, a dead letter queue and maintenance.
import assert from "node:assert/strict";
import { PgBoss } from "pg-boss";

const boss = new PgBoss(process.argv[2]);
await boss.start();
await boss.createQueue("dead");
await boss.createQueue("mail", { retryLimit: 1, deadLetter: "dead" });
await boss.insert("mail", [{ data: { to: "nobody" } }]);
const urgent = await boss.send("mail", { to: "Zoë" }, { priority: 5 });

assert.deepEqual((await boss.fetch("mail")).map((job) => job.id), [urgent]);
await boss.complete("mail", urgent, { sent: true });
assert.deepEqual((await boss.getJobById("mail", urgent)).output, { sent: true });

for (const attempt of [0, 1]) {
  const [job] = await boss.fetch("mail", { includeMetadata: true });
  assert.equal(job.retryCount, attempt);
  await boss.fail("mail", job.id);
}
const [letter] = await new Promise((resolve) => boss.work("dead", async (jobs) => resolve(jobs)));
assert.deepEqual(letter.data, { to: "nobody" });

// A queue of this policy holds one waiting job at most.
await boss.createQueue("refresh", { policy: "short" });
assert.ok(await boss.send("refresh"));
assert.equal(await boss.send("refresh"), null);
await boss.deleteQueuedJobs("refresh");
await boss.deleteQueue("refresh");

await boss.schedule("mail", "0 3 29 2 *");
assert.equal((await boss.getSchedules()).length, 1);
await boss.supervise();
assert.equal((await boss.getQueue("mail")).totalCount, 2);
await boss.stop();
