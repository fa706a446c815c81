// Requests to /api/v1, and the tab's session. Rows always travel as text, so no number is rounded on the way.

/**
 * @typedef {object} Result
 * @property {{ name: string, type: string }[]} columns
 * @property {(string | null)[][]} rows
 * @property {string} [command]
 * @property {number | null} [row_count]
 * @property {string} [notice]
 * @property {{ severity: string, message: string }[]} [notices]
 * @property {boolean} [isTruncated]
 */
/** @typedef {Record<string, string | null>} Row */
/** @typedef {{ message: string, code?: string, detail?: string, hint?: string, position?: number, statement?: number }} Report */
/**
 * @typedef {{ token?: string, refreshToken?: string, refreshAt?: number, user?: string, database?: string, notice?: string,
 *   isFile?: boolean }} Session
 */

const SESSION_KEY = "orrery.session";
const MAY_READ_STATISTICS = "SELECT 1 FROM pg_roles WHERE rolname = 'pg_read_all_stats' AND pg_has_role(oid, 'USAGE')";
// Whole seconds count, so that the statements of this sign-in do not make its database the busiest.
const BUSIEST_DATABASE = `SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate AND has_database_privilege(datname, 'CONNECT')
  ORDER BY (SELECT floor(coalesce(sum(busy_ms), 0) / 1000) FROM orrery.usage WHERE database = datname AND hour > now() - interval '1 day') DESC,
    pg_database_size(datname) DESC, datname LIMIT 1`;
const ROW_COUNT_MAX = 100_000;
const RESULT_LENGTH_MAX = 64 << 20;

/** It has no user if its token is for status and metrics only. @type {Session} */
export let session = JSON.parse(sessionStorage.getItem(SESSION_KEY) ?? "{}");
/** Shared by all requests that find the token old. @type {Promise<void> | null} */
let refreshing = null;

export class ServerError extends Error {
  /** @param {Report} report */
  constructor(report) {
    super(report.message);
    this.report = report;
  }
}

/** @param {unknown} error @param {string} [excerpt] */
export function describe(error, excerpt) {
  if (!(error instanceof ServerError)) return error instanceof Error ? error.message : String(error);
  const { message, code, detail, hint } = error.report;
  return [code ? `${message} (${code})` : message, excerpt, detail, hint].filter(Boolean).join("\n");
}

/** @param {unknown} error @param {string} code */
export const hasCode = (error, code) => error instanceof ServerError && error.report.code === code;

/** For `catch`: turns a lack of rights into null. @param {unknown} error */
export function nullIfDenied(error) {
  if (hasCode(error, "42501")) return null;
  throw error;
}

/** Loads the page again, so that nothing of the earlier user or database stays on it. @param {Session} next */
export function restart(next) {
  sessionStorage.setItem(SESSION_KEY, JSON.stringify(next));
  location.reload();
}

/** @param {{ user: string, password: string, database?: string } | { refresh_token: string } | { ticket: string }} credentials @returns {Promise<Session>} */
export async function logIn(credentials) {
  const { access_token, refresh_token, expires_in } = await (await send("login", undefined, credentials)).json();
  return { token: access_token, refreshToken: refresh_token, refreshAt: Date.now() + (1000 * expires_in) / 2 };
}

/** Checks a token, and adds the user and the database that it stands for. @param {Session} candidate @returns {Promise<Session>} */
export async function identify(candidate) {
  const body = { sql: "SELECT /*+ builtin */ session_user AS user, current_database() AS database", database: candidate.database };
  try {
    return { ...candidate, ...(await (await send("query", candidate.token, body)).json()).rows[0] };
  } catch (error) {
    if (!hasCode(error, "42501") && !hasCode(error, "3D000")) throw error;
    const status = await send("status", candidate.token).then((it) => it.json(), nullIfDenied);
    if (status?.user === null) return { token: candidate.token };
    // There may be no database with the user's name.
    if (!candidate.database && status?.databases[0]) return identify({ ...candidate, database: status.databases[0].name });
    throw error;
  }
}

/** The name of the database that has worked longest in the last day, or else of the largest. @param {Session} signedIn @returns {Promise<string>} */
export async function busiestDatabase({ token, database }) {
  const { rows } = await (await send("query", token, { sql: withBuiltinHint(BUSIEST_DATABASE), database })).json();
  return rows[0]?.datname ?? database;
}

/** A GET, or with a body a POST in the session's database. @param {string} route @param {object} [body] @param {AbortSignal} [signal] */
export async function call(route, body, signal, accept = "*/*") {
  try {
    if (session.refreshToken && Date.now() > (session.refreshAt ?? 0)) await (refreshing ??= refresh(session.refreshToken));
    return await send(route, session.token, body && { database: session.database, ...body }, signal, accept);
  } catch (error) {
    if (hasCode(error, "28P01")) {
      restart({ user: session.refreshToken && session.user, database: session.database, notice: "Your session has ended. Sign in again." });
    }
    throw error;
  }
}

/**
 * Runs a statement to its end, since leaving early would roll it back, and keeps its first rows.
 * @param {string} sql @param {{ params?: unknown[], queries_only?: true, signal?: AbortSignal }} options
 */
export async function query(sql, { signal, ...options } = {}) {
  /** @type {Result} */
  const result = { columns: [], rows: [] };
  let length = 0;
  await readLines(await call("query", { sql, rows: "texts", ...options }, signal, "application/x-ndjson"), (line) => {
    const message = JSON.parse(line);
    if (message.error) throw new ServerError(message.error);
    if (!message.row) Object.assign(result, message);
    else if (result.rows.length < ROW_COUNT_MAX && length < RESULT_LENGTH_MAX) result.rows.push(message.row);
    else result.isTruncated = true;
    length += line.length;
  });
  if (result.command === undefined) throw new Error("The answer was cut off. The statement may or may not have committed.");
  return result;
}

/** @param {string[]} texts @param {AbortSignal} [signal] @returns {Promise<Result[]>} */
export async function transaction(texts, signal) {
  const response = await call("transaction", { statements: texts.map((sql) => ({ sql })), rows: "texts" }, signal);
  return (await response.json()).results;
}

/** Keeps a query of the console's own from calling users' functions and operators. @param {string} sql */
export const withBuiltinHint = (sql) => sql.replace(/^\s*(SELECT|WITH)\b/i, "$1 /*+ builtin */");

/** A query's rows, by column name. @param {string} sql @param {unknown[]} params @returns {Promise<Row[]>} */
export async function records(sql, ...params) {
  const { columns, rows } = await query(withBuiltinHint(sql), { params });
  return rows.map((row) => Object.fromEntries(columns.map(({ name }, at) => [name, row[at]])));
}

/**
 * The same for the views of self-tuning. They are empty for a role without the right, which would look like good news.
 * @param {string} sql @param {unknown[]} params
 */
export async function statistics(sql, ...params) {
  const rows = await records(sql, ...params);
  if (rows.length > 0 || (await records(MAY_READ_STATISTICS)).length > 0) return rows;
  throw new ServerError({ code: "42501", message: "permission denied: this needs the role pg_read_all_stats" });
}

/** @param {string} refresh_token */
async function refresh(refresh_token) {
  session = { ...session, ...(await logIn({ refresh_token }).finally(() => (refreshing = null))) };
  sessionStorage.setItem(SESSION_KEY, JSON.stringify(session));
}

/** @param {string} route @param {string} [token] @param {object} [body] @param {AbortSignal} [signal] */
async function send(route, token, body, signal, accept = "*/*") {
  const headers = new Headers({ Accept: accept, "Content-Type": "application/json", ...(token && { Authorization: `Bearer ${token}` }) });
  const request = { method: body ? "POST" : "GET", headers, body: JSON.stringify(body), signal };
  const response = await fetch(`api/v1/${route}`, request).catch((cause) => {
    throw new Error("The server does not answer.", { cause });
  });
  if (response.ok) return response;
  // A proxy's error page is not JSON.
  const answer = await response.json().catch(() => null);
  throw new ServerError(answer?.error ?? { message: `The server answered with status ${response.status}.` });
}

/** @param {Response} response @param {(line: string) => void} onLine */
async function readLines(response, onLine) {
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let read = await reader?.read(); read && !read.done; read = await reader?.read()) {
    const lines = read.value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    lines.forEach(onLine);
  }
}
