// Neon's driver and REST in Chromium, against a server with --trust. The arguments are its address, and the port of the allowed origin.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { chromium } from "playwright-core";

const [address, allowedPort] = process.argv.slice(2);
const driver = readFileSync("node_modules/@neondatabase/serverless/index.mjs");
const args = ["--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"];
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args });

async function inPage([address, password]) {
  const { neon, neonConfig, Pool } = await import("/driver.js");
  Object.assign(neonConfig, { fetchEndpoint: `http://${address}/sql`, wsProxy: `${address}/v2`, useSecureWebSocket: false });
  const [connectionString, insert] = [`postgresql://ann:${password}@${address}/postgres`, "INSERT INTO visits VALUES (1) RETURNING n"];
  const attempts = [
    neon(connectionString).query(insert).then((rows) => rows[0].n),
    new Pool({ connectionString }).query(insert).then((it) => it.rows[0].n),
    // A body without a type needs no preflight.
    fetch(`http://${address}/rest/v1/visits`, { method: "POST", body: new Blob(["{}"]) }).then((it) => it.headers.get("content-range")),
  ];
  return Promise.all(attempts.map((it) => it.catch((error) => error.code ?? "blocked")));
}

async function pageAt(port) {
  const site = createServer(({ url }, response) => {
    response.setHeader("content-type", url === "/" ? "text/html" : "text/javascript").end(url === "/" ? "" : driver);
  });
  await once(site.listen(port, "127.0.0.1").unref(), "listening");
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${site.address().port}/`);
  return (password) => page.evaluate(inPage, [address, password]);
}

try {
  const [allowed, foreign] = [await pageAt(Number(allowedPort)), await pageAt(0)];
  assert.deepEqual(await allowed("secret"), [1, 1, "*/*"]);
  assert.deepEqual(await allowed("wrong"), ["28P01", "28P01", "*/*"]);
  assert.deepEqual(await foreign("secret"), ["blocked", "blocked", "blocked"]);
} finally {
  await browser.close();
}
