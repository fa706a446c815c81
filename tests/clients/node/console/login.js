// Passwords, refresh, the choice of database, and users with few rights.

import assert from "node:assert/strict";
import { test } from "node:test";
import { checkAccessibility, click, fill, labelled, page, press, run, sees, signIn, visit } from "./driver.js";
import { connect, database, db, token, value } from "./fixture.js";

await db.query("CREATE ROLE ann LOGIN PASSWORD 'first'");
const stored = () => page.evaluate(() => JSON.stringify([localStorage, sessionStorage]));

async function choose(name) {
  await page.waitForSelector(`option[value="${name}"]`);
  await page.select("header select", name);
}

test("a new database is listed, and a token changes to it at once", async () => {
  await visit("Query");
  await run("CREATE DATABASE other");
  await Promise.all([page.waitForNavigation(), choose("other")]);
  await run("SELECT current_database()");
  await sees("#result td", "other");
});

test("without a model, Ask says how to set one", async () => {
  await click("Ask");
  await fill(labelled("Question"), "How many?");
  await press("Enter");
  await sees("dialog .error", /ORRERY_ASK_URL|\[ask\]/);
});

test("signing out forgets the token and the history", async () => {
  assert.match(await stored(), /current_database/);
  await click("Sign out");
  await sees("#login", /Token/);
  assert.doesNotMatch(await stored(), /current_database|token/);
  await checkAccessibility();
});

test("without a database, the console opens on the busiest", async () => {
  await db.query("CREATE DATABASE busy");
  const client = await connect("busy");
  const others = await value("SELECT sum(busy_ms) / 1000 FROM orrery.usage");
  await client.query("SELECT pg_sleep($1)", [Number(others) + 2]);
  await signIn({ token });
  await sees("header select", "busy");
  await click("Sign out");
  await sees("#login", /Token/);
});

test("a token for metrics gets the views that need no SQL", async () => {
  await signIn({ token: "watcher" });
  await sees("nav a", "Overview|Cluster");
  await sees(".tiles dt", /Commits/);
  await click("Sign out");
  await sees("#login", /Token/);
});

test("a password signs in, and missing rights are named", async () => {
  await signIn({ user: "ann", password: "wrong", database });
  await sees("#refusal", /28P01/);
  await signIn({ password: "first" });
  await visit("Overview");
  await sees(".tiles dt", /Database size/);
  assert.doesNotMatch(await stored(), /first/);
  for (const view of ["Overview", "Tuning", "Alerts"]) {
    await visit(view);
    await sees(".error", /needs the role pg_read_all_stats/);
  }
  await visit("Cluster");
  await sees(labelled("Backups"), /need a superuser/);
});

test("another database asks for the password again", async () => {
  await visit("Query");
  await choose("other");
  await Promise.all([page.waitForNavigation(), signIn({ password: "first" })]);
  await run("SELECT current_user, current_database()");
  await sees("#result td", "ann|other");
});

test("an old access token is refreshed", async () => {
  await page.evaluate(() => {
    const session = JSON.parse(sessionStorage.getItem("orrery.session"));
    sessionStorage.setItem("orrery.session", JSON.stringify({ ...session, token: "expired", refreshAt: Date.now() }));
  });
  await page.reload();
  await run("SELECT 'still here'");
  await sees("#result td", "still here");
});

test("a revoked session returns to the form, and keeps the draft", async () => {
  await fill("#sql", "SELECT 'draft'");
  await db.query("ALTER ROLE ann PASSWORD 'second'");
  await press("Control", "Enter");
  await sees("#refusal", /session has ended/);
  await signIn({ password: "second" });
  await sees("#sql", "SELECT 'draft'");
});
