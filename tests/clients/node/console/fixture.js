// What the tests share: a browser that is signed in at CONSOLE_URL, and connections to the same database by libpq's variables.

import assert from "node:assert/strict";
import { after, afterEach } from "node:test";
import pg from "pg";
import { browser, errors, page, sees, signIn } from "./driver.js";

export const { CONSOLE_TOKEN: token, PGDATABASE: database } = process.env;
const clients = [];

export async function connect(name = database) {
  const client = new pg.Client({ database: name });
  // Some tests terminate their sessions.
  client.on("error", () => {});
  await client.connect();
  clients.push(client);
  return client;
}

export const db = await connect();
export const value = async (text, client = db) => (await client.query({ text, rowMode: "array" })).rows[0]?.[0];

await page.goto(process.env.CONSOLE_URL);
await signIn({ token, database });
await sees("h1", "Overview");

afterEach(async () => {
  await page.evaluate(() => document.querySelectorAll("dialog").forEach((it) => it.close()));
  assert.deepEqual(errors.splice(0), []);
});
after(() => Promise.all([browser.close(), ...clients.map((it) => it.end())]));
