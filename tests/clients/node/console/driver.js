// Drives the console in the browser that CHROMIUM names, by what a person sees. The browser resolves no host but loopback.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import axe from "axe-core";
import puppeteer from "puppeteer-core";

const WAIT_MS = Number(process.env.CONSOLE_WAIT_MS ?? 90_000);
const LOOPBACK_ONLY = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--disable-component-update"];

export const browser = await puppeteer.launch({
  executablePath: process.env.CHROMIUM,
  args: ["--no-sandbox", "--disable-gpu", ...LOOPBACK_ONLY],
  acceptInsecureCerts: true,
  defaultViewport: { width: 1280, height: 800 },
  pipe: true,
  timeout: 120_000,
});
export const [page] = await browser.pages();
/** Exceptions, and violations of the Content-Security-Policy. Failed requests are expected. */
export const errors = [];
page.setDefaultTimeout(WAIT_MS);
page.on("pageerror", (error) => errors.push(error.stack));
page.on("console", (it) => it.type() === "error" && !it.text().startsWith("Failed to load resource") && errors.push(it.text()));

/** Repeats a check until it passes. */
export async function eventually(check) {
  for (const end = Date.now() + WAIT_MS; ; await sleep(100)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > end) throw error;
    }
  }
}

/** The texts of the visible matches, joined by "|". */
export const shown = (selector) =>
  page.evaluate((query) => {
    // The editor's parts are in its shadow root.
    const roots = [document, document.querySelector("#sql")?.shadowRoot];
    const visible = roots.flatMap((root) => [...(root?.querySelectorAll(query) ?? [])]).filter((it) => it.checkVisibility());
    return visible.map((it) => (it.matches("#sql, input, select") ? it.value : it.textContent)).join("|");
  }, selector);

export const sees = (selector, expected) =>
  eventually(async () => (expected instanceof RegExp ? assert.match : assert.equal)(await shown(selector), expected));

export const labelled = (label) => `[aria-label="${label}"]`;

/** Clicks the control with this label or text, in the topmost dialog if one is open. */
export const click = (name) =>
  eventually(async () => {
    const control = await page.evaluateHandle((wanted) => {
      const scope = [...document.querySelectorAll("dialog[open]")].at(-1) ?? document;
      return [...scope.querySelectorAll("button, summary")].find(
        (it) => (it.ariaLabel ?? it.textContent) === wanted && it.checkVisibility(),
      );
    }, name);
    assert.ok(control.asElement(), `no control is named ${name}`);
    await control.click();
  });

export async function fill(selector, text) {
  await eventually(() => page.$eval(selector, (it) => (it.focus(), it.select())));
  await (text ? page.keyboard.sendCharacter(text) : page.keyboard.press("Backspace"));
}

export async function press(...keys) {
  for (const key of keys) await page.keyboard.down(key);
  for (const key of keys.toReversed()) await page.keyboard.up(key);
}

export async function visit(view) {
  await eventually(() => page.click(`nav a[href="#${view.toLowerCase()}"]`));
  await sees("h1", view);
}

export async function run(sql, button = "Run") {
  await fill("#sql", sql);
  await click(button);
  await sees("#outcome", /^(?!Running)./);
}

/** Takes the form's fields by id. */
export async function signIn(fields) {
  await click(fields.token ? "Token" : "Password");
  for (const [id, text] of Object.entries(fields)) await fill(`#${id}`, text);
  await click("Sign in");
}

/** Checks what is on the screen against WCAG 2.1 AA. */
export async function checkAccessibility() {
  if (await page.evaluate(() => !window.axe)) await page.evaluate(axe.source);
  const options = { runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa"], resultTypes: ["violations"], preload: false };
  const violations = await page.evaluate(async (it) => (await window.axe.run(it)).violations, options);
  assert.deepEqual(
    violations.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`),
    [],
  );
}
