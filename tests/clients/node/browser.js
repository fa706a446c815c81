// A short visit to the console; the folder `console` has the rest. The argument is the address; the token comes on standard input.

import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import { browser, click, errors, page, run, sees, signIn, visit } from "./console/driver.js";

try {
  await page.goto(process.argv[2]);
  await signIn({ token: "wrong" });
  await sees("#refusal", /token/);
  await signIn({ token: await text(process.stdin) });
  await sees(".tiles dt", /Connections/);

  await visit("Query");
  await run("SELECT 6 * 7, '<b>é</b>', NULL");
  await sees("#result td", "42|<b>é</b>|NULL");
  await run("SELECT n FROM generate_series(1, 9) AS n ORDER BY -n", "Explain");
  await sees(".operator", /Sort/);
  await run("SELECT missing");
  await sees("#error", 'column "missing" does not exist (42703)\nLINE 1: SELECT missing\n               ^');

  await click("Sign out");
  await sees("#login", /Token/);
  assert.deepEqual(errors, []);
} finally {
  await browser.close();
}
