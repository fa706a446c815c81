// The server's page as a person uses it. Arguments: the browser and the address; the token comes on standard input.

import assert from "node:assert/strict";
import { text } from "node:stream/consumers";
import puppeteer from "puppeteer-core";

const WAIT_MS = 120_000;
const [executablePath, url] = process.argv.slice(2);
const loopbackOnly = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--disable-component-update"];
const args = ["--no-sandbox", "--disable-gpu", ...loopbackOnly];
const browser = await puppeteer.launch({ executablePath, args, acceptInsecureCerts: true, pipe: true, timeout: WAIT_MS });
const page = await browser.newPage();
page.setDefaultTimeout(WAIT_MS);

async function submit(field, value, button) {
  await page.locator(field).fill(value);
  await page.locator(button).click();
}

async function shown(selector) {
  await page.waitForSelector(`${selector}:not(:empty)`, { visible: true });
  return page.$$eval(selector, (all) => all.map((one) => one.textContent).join("|"));
}

try {
  const errors = [];
  page.on("pageerror", (error) => errors.push(error));
  await page.goto(url);
  await submit("#token", "wrong", "#login button");
  assert.match(await shown("#refusal"), /token/);
  await submit("#token", await text(process.stdin), "#login button");
  assert.match(await shown("#figures dt"), /Connections/);

  await submit("#sql", "SELECT 6 * 7, '<b>é</b>', NULL", "#run");
  assert.equal(await shown("#result td"), "42|<b>é</b>|NULL");
  await submit("#sql", "SELECT n FROM generate_series(1, 9) AS n ORDER BY -n", "#plan");
  assert.match(await shown("#result td"), /Sort/);
  await submit("#sql", "SELECT missing", "#run");
  assert.equal(await shown("#error"), 'column "missing" does not exist (42703)\nSELECT missing\n       ^');

  await page.locator("#leave").click();
  await page.waitForSelector("#login", { visible: true });
  assert.deepEqual(errors, []);
} finally {
  await browser.close();
}
