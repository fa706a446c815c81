// Live queries in a tab beside PGlite's: `live.js PACKAGE CHROMIUM [ROWS] [COMMITS]`. The mean time from sending an UPDATE of one row to the
// callback that has the new result. Both databases are in memory and in the page's thread; a further column has Orrery in its worker.

import fs from "node:fs";
import http from "node:http";
import path from "node:path";
import puppeteer from "puppeteer-core";

/** @import { AddressInfo } from "node:net" */
/** @typedef {(update: { rows: readonly Record<string, unknown>[] }) => void} OnUpdate */

const [folder, chromium, rowCount = 100_000, commitCount = 200] = process.argv.slice(2);
/** @type {Record<string, string>} */
const ROOTS = { orrery: folder, pglite: "node_modules/@electric-sql/pglite/dist" };
/** @type {Record<string, string>} */
const TYPES = { ".js": "text/javascript", ".wasm": "application/wasm" };
const SYSTEMS = ["Orrery", "Orrery, worker", "PGlite query", "PGlite incrementalQuery"];
const QUERIES = {
  "100 rows by key": "select id, a from t where id < 100 order by id",
  "a filter without an index": "select id, a from t where part = 7 order by id",
  "sums of 100 groups": "select part as id, sum(a) as a from t group by part order by 1",
  "top 10": "select id, a from t order by a desc, id limit 10",
};

/**
 * Runs in the page: milliseconds for each query.
 * @param {string} system
 * @param {string[]} queries
 * @param {number} rowCount
 * @param {number} commitCount
 */
async function measure(system, queries, rowCount, commitCount) {
  /**
   * @type {{ exec(sql: string): Promise<unknown>, query(sql: string, params: number[]): Promise<unknown> }}
   */
  let db;
  /** @type {(sql: string, onUpdate: OnUpdate) => Promise<() => Promise<void>>} */
  let follow;
  if (system.startsWith("Orrery")) {
    const orrery = await (await import("/orrery/index.js")).open("memory", { worker: system !== "Orrery" });
    db = orrery;
    follow = (sql, onUpdate) => orrery.liveQuery(sql, [], { onUpdate }).then((it) => () => it.close());
  } else {
    const [{ PGlite }, { live }] = await Promise.all([import("/pglite/index.js"), import("/pglite/live/index.js")]);
    const pglite = await PGlite.create({ extensions: { live } });
    const method = /** @type {"query" | "incrementalQuery"} */ (system.split(" ")[1]);
    /**
     * @type {(options: { query: string, key: string, callback: OnUpdate }) => Promise<{ unsubscribe():
     *   Promise<void> }>}
     */
    const subscribe = pglite.live[method].bind(pglite.live);
    db = pglite;
    follow = (query, callback) => subscribe({ query, key: "id", callback }).then((result) => () => result.unsubscribe());
  }
  await db.exec(`create table t (id integer primary key, part integer, a integer);
    insert into t select n, n % 100, 0 from generate_series(0, ${rowCount - 1}) n; analyze t`);
  const millis = [];
  const warmUpCount = Math.ceil(commitCount / 10);
  let value = 0;
  for (const sql of queries) {
    /** @type {((at: number) => void) | null} */
    let seen = null;
    let total = 0;
    const stop = await follow(sql, ({ rows }) => Number(rows.find((it) => it.id === 7)?.a) === value && seen?.(performance.now()));
    for (let count = -warmUpCount; count < commitCount; count++) {
      const [called, start] = [new Promise((resolve) => (seen = resolve)), performance.now()];
      await db.query("update t set a = $1 where id = 7", [++value]);
      const end = await called;
      if (count >= 0) total += end - start;
    }
    await stop();
    millis.push(total / commitCount);
  }
  return millis;
}

const server = http.createServer((request, response) => {
  const [, root, ...rest] = new URL(/** @type {string} */ (request.url), "http://localhost").pathname.split("/");
  const file = Object.hasOwn(ROOTS, root) && path.join(ROOTS[root], ...rest);
  // An isolated page gets a finer clock.
  const isolation = { "cross-origin-opener-policy": "same-origin", "cross-origin-embedder-policy": "require-corp" };
  response.writeHead(200, { ...isolation, "content-type": TYPES[path.extname(/** @type {string} */ (request.url))] ?? "text/html" });
  response.end(file && fs.existsSync(file) ? fs.readFileSync(file) : "");
});
await new Promise((resolve) => server.listen(0, "127.0.0.1", () => resolve(undefined)));
const args = ["--no-sandbox", "--disable-gpu", "--disable-background-networking", "--disable-component-update", "--disable-dev-shm-usage"];
const browser = await puppeteer.launch({ executablePath: chromium, headless: true, args, protocolTimeout: 0 });
try {
  const columns = [];
  for (const system of SYSTEMS) {
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${/** @type {AddressInfo} */ (server.address()).port}/`);
    columns.push(await page.evaluate(measure, system, Object.values(QUERIES), Number(rowCount), Number(commitCount)));
    await page.close();
  }
  console.log(`| ms to the callback, ${rowCount} rows | ${SYSTEMS.join(" | ")} | Orrery / PGlite's best |\n${"|---".repeat(6)}|`);
  for (const [row, name] of Object.keys(QUERIES).entries()) {
    const times = columns.map((it) => it[row]);
    console.log(`| ${name} | ${[...times, times[0] / Math.min(...times.slice(2))].map((it) => it.toFixed(2)).join(" | ")} |`);
  }
} finally {
  await browser.close();
  server.close();
}
