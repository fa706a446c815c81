// Pages that bundlers build without configuration, run in Chromium, for `browser.js`.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import path from "node:path";
import { promisify } from "node:util";
import esbuild from "esbuild";
import * as vite8 from "vite";
import * as vite7 from "vite7";
import webpack from "webpack";

const SORTED = "adam,Émile,Zoe";
const WAIT = { timeout: 100_000, polling: 20 };
const program = (...opens) => `
  import { open } from "orrerydb";
  import { PGlite } from "orrerydb/pglite";
  const sql = "select string_agg(s, ',' order by s collate \\"und-x-icu\\") as s from unnest(array['Zoe', 'Émile', 'adam']) s";
  const answers = [${opens}].map(async (db) => (await db).query(sql)).concat(new PGlite().query(sql).then((result) => result.rows));
  Promise.all(answers).then((all) => [...new Set(all.map(([row]) => row.s))].join(), String).then((text) => console.log(globalThis.answer = text));`;
const html = (script) => `<!doctype html><meta charset="utf-8"><link rel="icon" href="data:,"><script type="module" src="${script}"></script>`;

/** `project` is an empty folder, and `packages` has the folders of those to put into it. */
export async function bundlers(newPage, project, packages, example) {
  for (const [name, folder] of Object.entries(packages)) fs.cpSync(folder, path.join(project, "node_modules", name), { recursive: true });
  process.chdir(project);
  fs.writeFileSync("package.json", '{ "type": "module" }');
  fs.writeFileSync("index.html", html("./main.js"));
  fs.writeFileSync("main.js", program('open("opfs:" + crypto.randomUUID())', 'open("memory", { worker: false })'));
  const local = { host: "127.0.0.1", port: 0 };
  const quiet = { logLevel: "error", server: local, preview: local };

  async function visit(name, server, check = hasAnswer) {
    const page = await newPage(server.resolvedUrls.local[0]);
    try {
      await check(page);
    } finally {
      await page.close();
      await server.close();
    }
    console.log(`bundlers: ${name}`);
  }

  // A build sets NODE_ENV for the rest of the process, so the servers come first.
  for (const vite of [vite7, vite8]) await visit(`Vite ${vite.version} as a server`, await (await vite.createServer(quiet)).listen());
  process.env.NODE_ENV = "production";
  const builds = {
    "Vite 7": () => vite7.build(quiet),
    "Vite 8": () => vite8.build(quiet),
    webpack: async () => assert.deepEqual((await promisify(webpack)({ entry: "./main.js", mode: "production" })).compilation.errors, []),
    esbuild: () => esbuild.build({ absWorkingDir: project, entryPoints: ["main.js"], bundle: true, outdir: "dist" }),
  };
  for (const [name, build] of Object.entries(builds)) {
    fs.rmSync("dist", { recursive: true, force: true });
    await build();
    if (!fs.existsSync("dist/index.html")) fs.writeFileSync("dist/index.html", html("./main.js"));
    await visit(name, await vite8.preview(quiet));
  }

  fs.writeFileSync("server.js", program('open("bundled.orrery")'));
  await esbuild.build({ absWorkingDir: project, entryPoints: ["server.js"], bundle: true, platform: "node", outfile: "dist/server.cjs" });
  assert.equal(execFileSync(process.execPath, ["dist/server.cjs"], { encoding: "utf8" }).trim(), SORTED);

  fs.cpSync(example, project, { recursive: true });
  await vite8.build(quiet);
  await visit("the example with Drizzle", await vite8.preview(quiet), keepsGuests);
}

async function hasAnswer(page) {
  assert.equal(await (await page.waitForFunction("window.answer", WAIT)).jsonValue(), SORTED);
}

async function keepsGuests(page) {
  const isListed = `[...document.querySelectorAll("li")].map((item) => item.textContent).join() === "${SORTED}"`;
  await page.waitForSelector("button:enabled", WAIT);
  for (const name of SORTED.split(",").reverse()) await page.type("input", `${name}\n`);
  await page.waitForFunction(isListed, WAIT);
  await page.reload();
  await page.waitForFunction(isListed, WAIT);
}
