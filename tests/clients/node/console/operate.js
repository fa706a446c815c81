// The operator's views and their actions, each checked in the database.

import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, click, eventually, fill, labelled, page, press, sees, shown, visit } from "./driver.js";
import { connect, db, value } from "./fixture.js";

await db.query("ALTER SYSTEM SET orrery.tuning = advise");
for (const table of ["orders", "visits"]) {
  await db.query(
    `CREATE TABLE ${table} (id int PRIMARY KEY, customer int); INSERT INTO ${table} SELECT n, n / 2 FROM generate_series(1, 8000) n`,
  );
  await db.query(`ANALYZE ${table}`);
  for (let customer = 0; customer < 40; customer++) await db.query(`SELECT id FROM ${table} WHERE customer = ${customer}`);
}
await db.query("CREATE SEQUENCE tickets MAXVALUE 1000; SELECT setval('tickets', 990)");

async function confirm(verb) {
  await click(verb);
  await sees("dialog", "");
}

test("a statement shows its calls, and its plan can be pinned", async () => {
  await visit("Statements");
  await fill(labelled("Filter statements"), "from orders where");
  await sees("td:nth-child(4)", "40");
  await page.click("td button");
  const plan = await value("SELECT id FROM orrery.plans WHERE statement ILIKE '%from orders where%'");
  await click(`Pin plan ${plan}`);
  await click("Pin");
  await sees("dialog .badge", "pinned");
  await click(`Unpin plan ${plan}`);
  await click("Unpin");
  await sees("dialog td button", "Pin");
  await click("Copy to the editor");
  await sees("#sql", /from orders where/i);
});

test("index advice is applied only on confirmation", async () => {
  const indexCount = () => value("SELECT count(*)::int FROM pg_indexes WHERE tablename = 'orders'");
  const apply = `Apply index advice for ${await value("SELECT relation FROM orrery.advice WHERE relation LIKE '%orders'")}`;
  await visit("Tuning");
  await click(apply);
  await sees("dialog .code", /CREATE INDEX ON public.orders \(customer/);
  await checkAccessibility();
  await press("Escape");
  assert.equal(await indexCount(), 1);
  await click(apply);
  await confirm("Apply");
  assert.equal(await indexCount(), 2);
});

test("a decision is replayed and reverted", async () => {
  await visit("Tuning");
  await click("Tune now");
  await confirm("Tune");
  const id = await value("SELECT id FROM orrery.decisions WHERE kind = 'create index'");
  await sees(`${labelled("Decision log")} td.wide`, /^Built an index on visits\..*For: SELECT id FROM visits WHERE customer = .*It ran: CREATE INDEX/i);
  for (let customer = 0; customer < 10; customer++) await db.query(`SELECT id FROM visits WHERE customer = ${100 + customer}`);
  await visit("Overview");
  await sees(`${labelled("What did self-tuning gain?")} .answer`, /^About .* on 1 statement\.SELECT id FROM visits.*over 10 calls/i);
  await visit("Tuning");
  await click(`Replay decision ${id}`);
  await sees("dialog tr", /CREATE INDEX [^|]*wonwins/);
  await press("Escape");
  await click(`Revert decision ${id}`);
  await confirm("Revert");
  await sees(`${labelled("Decisions")} .badge`, /reverted/);
  assert.equal(await value(`SELECT state FROM orrery.decisions WHERE id = ${id}`), "reverted");
});

test("schema advice is found on request, and applied", async () => {
  await db.query(
    "CREATE TABLE pairs (id int PRIMARY KEY, a int, b int); CREATE INDEX narrow ON pairs (a); CREATE INDEX wide ON pairs (a, b)",
  );
  const relation = await value("SELECT relation FROM orrery.schema_advice WHERE statement LIKE 'DROP INDEX%narrow'");
  await visit("Tuning");
  await click("Scan tables");
  await click(`Apply schema advice for ${relation}`);
  await confirm("Apply");
  assert.equal(await value("SELECT to_regclass('narrow')"), null);
});

test("an alert's advice is applied", async () => {
  const id = await value("SELECT id FROM orrery.alerts WHERE kind = 'sequence'");
  await visit("Overview");
  await sees(`${labelled("Is anything wrong?")} .answer`, /^Yes, .*sequence: .*tickets/);
  await visit("Alerts");
  await click("Refresh");
  await sees(".alert h3", /sequence: .*tickets/);
  await sees("nav .badge", /^\d+$/);
  await checkAccessibility();
  await click(`Apply the advice of alert ${id}`);
  await confirm("Apply");
  assert.equal(await value("SELECT max_value > 1000 FROM pg_sequences WHERE sequencename = 'tickets'"), true);
});

test("a failing job is named with its error", async () => {
  await db.query(`CREATE TABLE divisors (id int PRIMARY KEY, n int);
    CREATE MATERIALIZED VIEW quotients WITH (incremental) AS SELECT id, 1 / n AS q FROM divisors`);
  await db.query("INSERT INTO divisors VALUES (1, 0)");
  await visit("Jobs");
  await sees("tbody tr:first-child", /quotients.*in a row.*division by zero \(22012\)/);
  await visit("Overview");
  await sees(`${labelled("Is anything wrong?")} a`, /quotients is failing/);
  await db.query("DROP TABLE divisors CASCADE");
});

test("a waiter is shown below its blocker, and both can be ended", async () => {
  const [waiter, blocker] = [await connect(), await connect()];
  const update = "UPDATE orders SET customer = 0 WHERE id = 1";
  await blocker.query(`BEGIN; ${update}`);
  const waiting = waiter.query(update).catch((error) => error.code);
  await visit("Sessions");
  await sees(`${labelled("Lock waits")} td:first-child`, `${blocker.processID}|\u2003└ ${waiter.processID}`);
  await click(`Cancel session ${waiter.processID}`);
  await confirm("Cancel its statement");
  assert.equal(await waiting, "57014");
  await click(`Terminate session ${blocker.processID}`);
  await confirm("Terminate");
  assert.equal((await waiter.query(update)).rowCount, 1);
});

test("settings are changed and reset, and a bad value is refused", async () => {
  async function review(name, text) {
    await fill(labelled("Filter settings"), name);
    await click(`Change ${name}`);
    await ((await page.$("dialog select")) ? page.select("dialog select", text) : fill("dialog input", text));
    await click("Review");
  }
  await visit("Settings");
  for (const [name, text] of [
    ["orrery.tuning_guard", "off"],
    ["search_path", 'public, "A b"'],
    ["statement_timeout", "7min"],
  ]) {
    await review(name, text);
    await confirm("Set");
    await sees("td strong", text);
    assert.equal(await value(`SHOW ${name}`, await connect()), text);
  }
  await click("Change statement_timeout");
  await click("Reset to default");
  await confirm("Reset");
  await sees("td strong", "0");
  await review("work_mem", "it's \\");
  await click("Set");
  await sees("dialog .error", /22023/);
});

test("graphs have gaps, a forecast and marks, and zoom together", async () => {
  // A forecast takes a day of history, so the page's queries are led to tables with the views' columns.
  await db.query(`CREATE TABLE metrics_history AS SELECT * FROM orrery.metrics_history LIMIT 0;
    CREATE TABLE forecasts AS SELECT * FROM orrery.forecasts LIMIT 0;
    INSERT INTO metrics_history SELECT date_trunc('hour', now()) - n * interval '1h', 3600, metric, NULL, n
      FROM unnest('{1,2,5,6}'::int[]) n, unnest('{statements,errors}'::text[]) metric;
    INSERT INTO forecasts SELECT now() + n * interval '1h', 'statements', NULL, 10 * n, 3 FROM generate_series(1, 24) n`);
  await page.evaluate(() => {
    const send = window.fetch;
    window.fetch = (url, options) => send(url, { ...options, body: options.body?.replace(/orrery\.(metrics_history|forecasts)/g, "$1") });
  });
  await visit("Overview");
  await click("Week");
  const drawn = () => page.$eval("orrery-plot", ({ plot }) => plot.data.slice(1, 3).map((values) => values.map((y) => y ?? "-").slice(0, 6).join(" ")));
  await eventually(async () => assert.deepEqual(await drawn(), ["6 5 - 2 1 -", "- - - - - 10"]));
  assert.match(await page.$eval(".mark.of-alert", (mark) => mark.title), /[a-z]: /);
  assert.match(await page.$eval(".mark.of-decision", (mark) => mark.title), /index on visits/);
  await page.focus(".chart");
  await press("ArrowRight");
  await sees("figcaption", /^10 ± 3 forecast for/);
  await checkAccessibility();

  const spans = () => page.$$eval("orrery-plot", (all) => [...new Set(all.map(({ plot }) => plot.scales.x.max - plot.scales.x.min))]);
  const [whole, ...others] = await spans();
  assert.deepEqual(others, []);
  const area = await page.$(".u-over");
  await area.scrollIntoView();
  const { x, y, width } = await area.boundingBox();
  await page.mouse.move(x + width / 4, y + 30);
  await page.mouse.down();
  await page.mouse.move(x + width / 2, y + 30, { steps: 4 });
  await page.mouse.up();
  await eventually(async () => assert.deepEqual((await spans()).map((span) => Math.round(whole / span)), [4]));
  await click("Zoom out");
  await eventually(async () => assert.deepEqual(await spans(), [whole]));
  await page.reload();
});

test("every view loads by its key, is accessible in the dark, and fits a phone", async () => {
  await page.select(labelled("Theme"), "Dark theme");
  await page.setViewport({ width: 360, height: 700 });
  await page.reload();
  assert.equal(await page.$eval("html", (it) => getComputedStyle(it).colorScheme), "dark");
  const views = ["Overview", "Query", "Statements", "Tuning", "Alerts", "Sessions", "Cluster", "Shards", "Settings", "Jobs"];
  for (const [at, view] of views.entries()) {
    await press("Alt", "Shift", `Digit${(at + 1) % 10}`);
    await sees("h1", view);
    await sees("[aria-busy]", "");
    assert.equal(await shown(".error"), "", view);
    assert.deepEqual(await page.$$eval("html, main", (all) => all.map((it) => it.scrollWidth - it.clientWidth)), [0, 0], view);
    await checkAccessibility();
  }
});
