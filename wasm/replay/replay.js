// The page that replays a failure file: its timeline, and a query that follows the chosen step.

/** @import { Replay } from "./orrerydb/testing.js" */
/** @typedef {Awaited<ReturnType<Replay["query"]>>} Rows */
/**
 * The elements of `index.html`, by id.
 * @typedef {Record<"status" | "place" | "steps" | "finding" | "ask" | "error", HTMLElement> & {
 *   file: HTMLInputElement, step: HTMLInputElement, back: HTMLButtonElement, next: HTMLButtonElement,
 *   sql: HTMLTextAreaElement, client: HTMLSelectElement, rows: HTMLTableElement,
 * }} Elements
 */

const TIMEOUT_SECONDS = 60;
// A seed of the simulator has tens of thousands of steps, and a query may have as many rows.
const SHOWN_MAX = 200;
const FIRST_TABLE = "SELECT quote_ident(tablename) FROM pg_tables WHERE schemaname = 'public' ORDER BY 1 LIMIT 1";

/** @template {keyof Elements} Id @param {Id} id */
const $ = (id) => /** @type {Elements[Id]} */ (document.getElementById(id));
/** @param {string} tag @param {Partial<HTMLElement>} properties */
const element = (tag, properties) => Object.assign(document.createElement(tag), properties);

/** @type {Worker | null} */
let worker = null;
/** @type {string[]} */
let steps = [];
let queryCount = 0;

/** @param {string} text */
function say(text, isBad = false) {
  Object.assign($("status"), { textContent: text, className: isBad ? "bad" : "" });
}

function close() {
  worker?.terminate();
  /** @type {HTMLElement} */ (document.querySelector("main")).hidden = true;
}

/**
 * Never settles once its worker has been ended.
 * @template {{ file: File } | { sql: string, at?: { step: number, client: string | null } }} Message
 * @param {Message} message
 * @returns {Promise<Message extends { file: File } ? Omit<Replay, "query"> : Rows>}
 */
function ask(message) {
  const [asked, { port1, port2 }] = [/** @type {Worker} */ (worker), new MessageChannel()];
  const timer = setTimeout(() => {
    if (asked !== worker) return;
    close();
    say(`Stopped after ${TIMEOUT_SECONDS} s.`, true);
  }, TIMEOUT_SECONDS * 1000);
  asked.postMessage(message, [port2]);
  return new Promise((resolve, reject) => {
    port1.onmessage = ({ data: { value, error } }) => {
      clearTimeout(timer);
      if (error === undefined) resolve(value);
      else reject(new Error(error));
    };
  });
}

/** @param {File | undefined} file */
async function open(file) {
  if (file === undefined) return;
  close();
  say("Replaying…");
  worker = new Worker(new URL("./replay-worker.js", import.meta.url), { type: "module" });
  worker.onerror = () => say("The simulator did not load.", true);
  try {
    const found = await ask({ file });
    const table = await ask({ sql: FIRST_TABLE }).then(({ rows }) => rows[0]?.[0], () => undefined);
    const differs = found.traceHash !== found.recordedHash;
    say(`Seed ${found.seed}, trace hash ${found.traceHash}, ${differs ? `but ${found.recordedHash} was recorded` : "as recorded"}`, differs);
    steps = ["  0  (after the set-up)", ...found.steps];
    $("step").max = String(found.steps.length);
    $("finding").textContent = found.finding;
    $("sql").value = table === undefined ? "SELECT 1" : `SELECT * FROM ${table}`;
    $("client").replaceChildren(new Option("what is committed", ""), ...found.clients.map((it) => new Option(`what ${it} sees`, it)));
    /** @type {HTMLElement} */ (document.querySelector("main")).hidden = false;
    go(0);
  } catch (error) {
    say(/** @type {Error} */ (error).message, true);
  }
}

/** @param {number} step */
function go(step) {
  const first = Math.max(0, step - SHOWN_MAX / 2);
  /** @param {string} textContent @param {number} at */
  const line = (textContent, at) => element("div", { textContent, className: first + at === step ? "current" : "", onclick: () => go(first + at) });
  $("steps").replaceChildren(...steps.slice(first, first + SHOWN_MAX).map(line));
  /** @type {Element} */ ($("steps").querySelector(".current")).scrollIntoView({ block: "nearest" });
  $("step").value = String(step);
  $("place").textContent = `step ${step} of ${steps.length - 1}`;
  $("back").disabled = step === 0;
  $("next").disabled = step === steps.length - 1;
  query();
}

async function query() {
  const number = ++queryCount;
  const at = { step: $("step").valueAsNumber, client: $("client").value || null };
  /** @type {Partial<Rows & Error>} */
  const { columns = [], rows = [], message = "" } = await ask({ sql: $("sql").value, at }).catch((error) => error);
  if (number !== queryCount) return;
  $("error").textContent = message;
  $("rows").replaceChildren();
  if (rows.length > SHOWN_MAX) $("rows").createCaption().textContent = `The first ${SHOWN_MAX} of ${rows.length} rows`;
  $("rows").insertRow().append(...columns.map((textContent) => element("th", { textContent })));
  for (const row of rows.slice(0, SHOWN_MAX)) $("rows").insertRow().append(...row.map((it) => element("td", { textContent: it ?? "NULL" })));
}

$("file").onchange = () => open($("file").files?.[0]);
$("back").onclick = () => go($("step").valueAsNumber - 1);
$("next").onclick = () => go($("step").valueAsNumber + 1);
$("step").onchange = () => go($("step").valueAsNumber);
$("client").onchange = query;
$("ask").onsubmit = (event) => {
  event.preventDefault();
  query();
};
document.ondragover = (event) => event.preventDefault();
document.ondrop = (event) => {
  event.preventDefault();
  open(event.dataTransfer?.files[0]);
};
