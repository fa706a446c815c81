// The editor, the tree, results, plans and questions in words.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { test } from "node:test";
import { checkAccessibility, click, eventually, fill, labelled, page, press, run, sees, shown, visit } from "./driver.js";
import { db, value } from "./fixture.js";

await db.query(`CREATE TABLE notes (id int PRIMARY KEY, body text, "order" int); INSERT INTO notes VALUES (1, 'one', 5); CREATE SEQUENCE tickets;
  CREATE SCHEMA "My Schema"; CREATE TABLE "My Schema"."<i>a""; --" AS SELECT '<img src=x>'::text AS "<b>"`);
await visit("Query");
const noteCount = () => value("SELECT count(*)::int FROM notes");

test("odd names and values stay text", async () => {
  await fill(".tree input", "<b");
  await click('<i>a"; --');
  await click('Show rows of <i>a"; --');
  await sees("#result :is(th, td)", "<b>text|<img src=x>");
  assert.equal(await page.$("main :is(img, b, i)"), null);
  await fill(".tree input", "");
});

test("the tree follows definitions, and works by keyboard", async () => {
  await run('CREATE TABLE added ("Two Words" int)');
  await sees(".tree summary", /added/);
  await fill("#sql", "");
  await fill(".tree input", "added");
  for (const key of ["Tab", "ArrowDown", "ArrowRight"]) await press(key);
  await sees(".tree button", /Two Words integer/);
  for (const key of ["ArrowDown", "Enter"]) await press(key);
  await sees("#sql", '"Two Words"');
});

test("completion knows tables and aliases, and quotes names", async () => {
  await fill("#sql", "SELECT 'from' /* where */ FROM ");
  await page.keyboard.type("no");
  await sees("[role=option]", "notestable");
  await checkAccessibility();
  await press("Tab");
  await page.keyboard.type(" n\nwhere\nn.");
  await sees("[role=option] .cm-completionLabel", 'id|body|"order"');
  for (const key of ["ArrowUp", "Enter"]) await press(key);
  await sees("#sql", `SELECT 'from' /* where */ FROM notes n\nwhere\nn."order"`);
  await sees(".cm-line .sql-keyword", "SELECT|FROM|where");
});

test("an edit can be undone, and Tab leaves the editor", async () => {
  await fill("#sql", "SELECT 1");
  await page.$eval("#sql", (editor) => editor.append("SELECT 2"));
  await press("Control", "z");
  await sees("#sql", "SELECT 1");
  await press("Tab");
  await sees(":focus", "Run");
});

test("a script is split as the server would split it, and shares a session", async () => {
  await run(String.raw`SET application_name = 'a;b'; -- c;
    CREATE FUNCTION one() RETURNS int LANGUAGE sql BEGIN ATOMIC SELECT CASE WHEN true THEN 1 END; END;
    DO $x$ BEGIN RAISE NOTICE $$hello;$$; END $x$; /* ; /* ; */ ; */
    SELECT current_setting('application_name') AS ";", one() AS a$b$, E'\';', '\', 'it''s;';;`);
  await sees("#error, #result td", String.raw`a;b|1|';|\|it's;`);
  await click("3: DO");
  await sees("#result .code", "NOTICE: hello;");
});

test("a script commits whole or not at all", async () => {
  await run("DELETE FROM notes;\nSELECT '😀', missing");
  await sees("#error", /LINE 2: SELECT '😀', missing\n {20}\^/);
  assert.equal(await page.$eval("#sql", (it) => it.value.slice(it.selection.from)), "missing");
  for (const [script, code] of [
    ["BEGIN; DELETE FROM notes; ROLLBACK", /25000/],
    ["BEGIN; DELETE FROM notes; SELECT 1", /25000/],
    ["BEGIN READ ONLY; DELETE FROM notes; COMMIT", /25006/],
  ]) {
    await run(script);
    await sees("#error", code);
  }
  assert.equal(await noteCount(), 1);
  await run("BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE notes SET body = current_setting('transaction_isolation'); COMMIT;");
  assert.equal(await value("SELECT body FROM notes"), "serializable");
});

test("keys run the statement at the caret, or the selection", async () => {
  await fill("#sql", "SELECT 11; DELETE FROM notes; SELECT 22");
  await press("Control", "Shift", "Enter");
  await sees("#result td", "22");
  await page.$eval("#sql", (it) => it.select(0, 9));
  await press("Control", "Enter");
  await sees("#result td", "11");
  assert.equal(await noteCount(), 1);
});

test("a long result is paged and bounded", async () => {
  await run("SELECT generate_series(1, 100001)");
  await sees("#result .badge", /first 100,000 rows/);
  await click("Next");
  await sees("#result tr:first-child td", "101");
  await click("Last");
  await sees("#result tr:last-child td", "100000");
});

test("exports keep digits and defuse formulas", async () => {
  await (await page.createCDPSession()).send("Browser.setDownloadBehavior", { behavior: "allow", downloadPath: process.cwd() });
  await run(`SELECT 9007199254740993 AS n, -0.10000000000000000001 AS n, '=1+1' AS "@f", E'a,"\\n' AS t, '' AS e, NULL AS z, true AS b`);
  await sees("#result td.number", "9007199254740993|-0.10000000000000000001");
  const files = {
    CSV: `"n","n","'@f","t","e","z","b"\r\n9007199254740993,-0.10000000000000000001,"'=1+1","a,""\n","",,"t"\r\n`,
    JSON: '[{"n":9007199254740993,"n_2":-0.10000000000000000001,"@f":"=1+1","t":"a,\\"\\n","e":"","z":null,"b":true}]\n',
  };
  for (const [kind, expected] of Object.entries(files)) {
    await click(`Export ${kind}`);
    await eventually(async () => assert.equal(await readFile(`result.${kind.toLowerCase()}`, "utf8"), expected));
  }
});

test("a quick chart draws bars or a line", async () => {
  for (const [rows, values, first] of [
    ["('a', -2.50), ('b', 7), ('c', NULL)", [-2.5, 7], "-2.50 a"],
    ["(date '2024-03-02', 5), ('2024-03-01', 4)", [4, 5], "4 2024-03-01"],
    ["(0, 0)", [0], "0 0"],
  ]) {
    await run(`VALUES ${rows}`);
    await click("Chart");
    await eventually(async () => assert.deepEqual(await page.$eval("orrery-plot", ({ plot }) => plot.data[1]), values));
    await page.focus(".chart");
    await press("Home");
    await sees("figcaption", first);
  }
});

test("a plan is drawn, and drawing one changes nothing", async () => {
  await run("SELECT n FROM generate_series(1, 900) n WHERE n * 0 = 0 ORDER BY -n", "Analyze");
  await sees("#error, .operator", /Sort Rows: 900.*\d (µs|ms|s) · [\d.]+ %.*× off/);
  await checkAccessibility();
  await run("SELECT * FROM notes", "Explain");
  await sees(".plan .facts", /Predicted Time\d/);
  await run("DELETE FROM notes", "Explain");
  await sees("#error, .operator", /Seq Scan notes/);
  await run("DELETE FROM notes", "Analyze");
  await sees("#outcome", "Failed");
  assert.equal(await noteCount(), 1);
});

test("Cancel ends the statement on the server", async () => {
  const sleepers = () => value("SELECT count(*)::int FROM pg_stat_activity WHERE query LIKE 'SELECT pg_sleep%'");
  await fill("#sql", "SELECT pg_sleep(600)");
  await click("Run");
  await eventually(async () => assert.equal(await sleepers(), 1));
  await click("Cancel");
  await sees("#outcome", /Cancelled/);
  await eventually(async () => assert.equal(await sleepers(), 0));
});

test("history and draft survive a reload, without passwords", async () => {
  await run("SELECT 'remembered'");
  await run("ALTER ROLE nobody PASSWORD 'hunter2'");
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage])), /hunter2/);
  await fill("#sql", "SELECT 1");
  await page.reload();
  await click("History");
  await click("SELECT 'remembered';");
  await sees("#sql", "SELECT 1;\n\nSELECT 'remembered';");
});

test("a question's SQL is shown, then runs read-only", async (context) => {
  let content;
  const model = createServer((_, response) => response.end(JSON.stringify({ choices: [{ message: { content } }] })));
  model.listen(process.env.CONSOLE_MODEL_PORT, "127.0.0.1");
  context.after(() => model.close());
  for (const [sql, outcome] of [
    ['SELECT "order" FROM notes', "5"],
    ["SELECT nextval('tickets')", /25006/],
  ]) {
    content = sql;
    const before = await shown("#outcome");
    await click("Ask");
    await fill(labelled("Question"), "Which is next?");
    await press("Enter");
    await sees("dialog pre", sql);
    assert.equal(await shown("#outcome"), before);
    await click("Run read-only");
    await sees("#error, #result td", outcome);
  }
  assert.equal(await value("SELECT nextval('tickets')::int"), 1);
});
