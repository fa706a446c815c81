// The server's page: a statement with its result or plan, what runs, a few metrics. What comes from the server is only ever text here.

const ROW_COUNT_MAX = 1000;
const REFRESH_MS = 2000;
const NUMBER = /^(smallint|integer|bigint|real|double precision|numeric(\(.*\))?)$/;
const RUNNING = `SELECT pid, usename AS user, state, wait_event AS waits_for, date_trunc('second', now() - xact_start) AS age,
  left(query, 200) AS statement FROM pg_stat_activity WHERE state <> 'idle' AND pid <> pg_backend_pid() ORDER BY xact_start LIMIT 100`;

const part = (id) => document.getElementById(id);
/** Aborts the statement that runs, if one does. */
let running = null;
/** The metrics of the last refresh, for rates. */
let earlier = null;

function element(tag, className, ...children) {
  const made = Object.assign(document.createElement(tag), { className });
  made.append(...children);
  return made;
}

const failure = (fields) => Object.assign(new Error(fields.message), fields);

async function call(path, options = {}) {
  const headers = { Authorization: `Bearer ${sessionStorage.getItem("token")}`, Accept: "application/x-ndjson, */*" };
  const response = await fetch(`api/v1/${path}`, { ...options, headers });
  if (!response.ok) throw failure((await response.json()).error);
  return response;
}

async function* lines(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    const whole = (rest + read.value).split("\n");
    rest = whole.pop();
    yield* whole;
  }
}

/** Runs a statement to its end, since leaving early would roll it back, and keeps its first rows. */
async function query(sql, signal) {
  const body = JSON.stringify({ sql, database: part("database").value, rows: "texts" });
  const result = { rows: [] };
  for await (const line of lines(await call("query", { method: "POST", body, signal }))) {
    const { row, error, ...others } = JSON.parse(line);
    if (error) throw failure(error);
    if (row && result.rows.length < ROW_COUNT_MAX) result.rows.push(row);
    Object.assign(result, others);
  }
  if (!("command" in result)) throw new Error("the answer was cut off");
  return result;
}

function table({ columns, rows }) {
  const kinds = columns.map(({ type }) => (NUMBER.test(type) ? "number" : ""));
  const head = columns.map(({ name, type }, at) => element("th", kinds[at], name, element("small", "", type)));
  const cell = (value, at) => element("td", value === null ? `null ${kinds[at]}` : kinds[at], value ?? "NULL");
  return element("table", "", element("tr", "", ...head), ...rows.map((row) => element("tr", "", ...row.map(cell))));
}

/** Runs the selection, or all of the text, behind a prefix. */
async function run(prefix) {
  if (running) return;
  const { value, selectionStart, selectionEnd } = part("sql");
  const sql = value.slice(selectionStart, selectionEnd) || value;
  const begun = performance.now();
  setRunning(new AbortController());
  part("outcome").textContent = "Running…";
  part("error").textContent = part("result").textContent = "";
  try {
    const result = await query(prefix + sql, running.signal);
    const shown = result.rows.length === ROW_COUNT_MAX && `the first ${ROW_COUNT_MAX} rows are shown`;
    const words = [`${result.command} ${result.row_count ?? ""}`.trim(), `${Math.round(performance.now() - begun)} ms`, shown, result.notice];
    part("outcome").textContent = words.filter(Boolean).join(" · ");
    if (result.columns.length > 0) part("result").append(table(result));
  } catch (error) {
    part("outcome").textContent = running.signal.aborted ? "Cancelled" : "";
    if (!running.signal.aborted) part("error").textContent = explained(error, sql, error.position - prefix.length);
  }
  setRunning(null);
}

function setRunning(controller) {
  running = controller;
  part("run").disabled = part("plan").disabled = Boolean(running);
  part("cancel").disabled = !running;
}

/** An error as psql shows it. */
function explained({ code, message, detail, hint }, sql, position) {
  const before = [...sql].slice(0, position - 1).join("").split("\n");
  const place = position > 0 && `${sql.split("\n")[before.length - 1]}\n${before.at(-1).replace(/[^\t]/gu, " ")}^`;
  return [code ? `${message} (${code})` : message, place, detail, hint].filter(Boolean).join("\n");
}

function showMetrics(text) {
  const sums = { at: performance.now() };
  for (const [, name, value] of text.matchAll(/^orrery_(\w+).* (\S+)$/gm)) sums[name] = (sums[name] ?? 0) + Number(value);
  const added = (name) => sums[name] - earlier?.[name];
  const rate = (name) => (1000 * added(name)) / added("at");
  const figures = [
    ["Connections", sums.connections],
    ["Statements / s", rate("statement_duration_seconds_count")],
    ["Latency, ms", (1000 * added("statement_duration_seconds_sum")) / added("statement_duration_seconds_count"), 2],
    ["Commits / s", rate("commits_total")],
    ["Cache hits, %", (100 * sums.cache_hits_total) / (sums.cache_hits_total + sums.cache_misses_total), 1],
    ["Log, MiB", sums.log_bytes / 2 ** 20, 1],
    ["Checkpoints", sums.checkpoints_total],
    ["Waiting for locks", sums.lock_waits],
  ];
  const tile = ([name, value, maximumFractionDigits = 0]) => {
    const shown = Number.isFinite(value) ? value.toLocaleString("en", { maximumFractionDigits }) : "–";
    return element("div", "", element("dt", "", name), element("dd", "", shown));
  };
  part("figures").replaceChildren(...figures.map(tile));
  earlier = sums;
}

function showStatus({ version, user, databases }) {
  part("about").textContent = `${version} · ${user ?? "status and metrics only"}`;
  const list = part("database");
  const names = databases.map(({ name }) => name);
  if (names.join() === [...list.options].map(({ value }) => value).join()) return;
  const chosen = list.value || user;
  list.replaceChildren(...names.map((name) => new Option(name, name, false, name === chosen)));
}

function showConsole(isIn) {
  part("login").hidden = isIn;
  part("console").hidden = part("leave").hidden = !isIn;
}

async function refresh() {
  if (!sessionStorage.getItem("token")) return showConsole(false);
  try {
    showStatus(await (await call("status")).json());
    showConsole(true);
    showMetrics(await (await call("metrics")).text());
    const sessions = await query(RUNNING);
    part("running").replaceChildren(sessions.rows.length > 0 ? table(sessions) : element("span", "null", "None in this database."));
  } catch (error) {
    part("refusal").textContent = part("running").textContent = error.message;
    if (error.code === "28P01" || part("console").hidden) {
      sessionStorage.removeItem("token");
      showConsole(false);
    }
  }
}

part("login").addEventListener("submit", (event) => {
  event.preventDefault();
  sessionStorage.setItem("token", part("token").value.trim());
  part("login").reset();
  refresh();
});
part("leave").addEventListener("click", () => {
  sessionStorage.removeItem("token");
  location.reload();
});
part("run").addEventListener("click", () => run(""));
part("plan").addEventListener("click", () => run("EXPLAIN "));
part("cancel").addEventListener("click", () => running?.abort());
part("sql").addEventListener("keydown", ({ key, ctrlKey, metaKey }) => key === "Enter" && (ctrlKey || metaKey) && run(""));

for (;;) {
  if (!document.hidden) await refresh();
  await new Promise((resume) => setTimeout(resume, REFRESH_MS));
}
