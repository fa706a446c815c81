// Runs a simulated cluster of `cluster.wasm` (`sim/page`), and passes on what is done to it. The address says all there is to a run:
// `#seed=7&nodes=3&did=1500k0,4200s0` has the node at place 0 killed at millisecond 1,500 of the world, and started at 4,200.

/** @typedef {{ at: number, letter: string, place: number }} Step */
/** @typedef {{ micros: number, committed: number, unknown: number, verdict: string }} Picture */
/** @typedef {{ world: string, nodeCounts: number[], reset?(): void, draw(now: Picture): void }} Page */
/** @typedef {HTMLElementTagNameMap & Pick<SVGElementTagNameMap, "g" | "line" | "circle" | "text">} Tags */

/** A link does no more than an hour of the world. */
const MILLIS_MAX = 3_600_000;

/** @param {string} id */
export const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
/** A descendant that the page is known to have. @param {Element} parent @param {string} selector */
export const find = (parent, selector) => /** @type {HTMLElement} */ (parent.querySelector(selector));
const { instance } = await WebAssembly.instantiateStreaming(fetch("cluster.wasm"));
/** @type {Page} */
let page;
/** @param {string} name @param {(number | bigint)[]} values */
const call = (name, ...values) => /** @type {(...values: unknown[]) => number} */ (instance.exports[`${page.world}_${name}`])(...values);
/**
 * What the address says; `coming` is what it says of a time that is still to come.
 * @type {{ seed: bigint, count: number, did: Step[], coming: Step[], millis: number, isPaused: boolean }}
 */
export const run = { seed: 0n, count: 3, did: [], coming: [], millis: 0, isPaused: false };

/** @returns {Picture} */
function picture() {
  const start = call("picture");
  const bytes = new Uint8Array(/** @type {WebAssembly.Memory} */ (instance.exports.memory).buffer, start);
  return JSON.parse(new TextDecoder().decode(bytes.subarray(0, bytes.indexOf(0))));
}

function begin() {
  const asked = new URLSearchParams(location.hash.slice(1));
  const seed = asked.get("seed") ?? "";
  run.seed = /^\d{1,19}$/.test(seed) ? BigInt(seed) : BigInt(Math.floor(Math.random() * 1e6));
  run.count = page.nodeCounts.find((it) => `${it}` === asked.get("nodes")) ?? page.nodeCounts[0];
  const steps = [...(asked.get("did") ?? "").matchAll(/(\d+)([a-z])(\d+)/g)];
  run.coming = steps.map(([, at, letter, place]) => ({ at: Number(at), letter, place: Number(place) })).filter(({ at }) => at < MILLIS_MAX);
  Object.assign(run, { did: [], millis: 0 });
  call("begin", run.seed, run.count);
  page.reset?.();
  writeAddress();
}

function writeAddress() {
  const did = [...run.did, ...run.coming].map(({ at, letter, place }) => `${at}${letter}${place}`).join(",");
  history.replaceState(null, "", `#seed=${run.seed}&nodes=${run.count}${did && `&did=${did}`}`);
}

/** @param {Step} step */
function perform(step) {
  call("advance_to", step.at);
  call("act", step.letter.charCodeAt(0), step.place);
  run.did.push(step);
  // The checkers take their time.
  run.millis = Math.max(run.millis, picture().micros / 1000);
}

/** By hand: the run goes another way than its address said. @param {string} letter */
function act(letter, place = 0) {
  run.coming = [];
  perform({ at: Math.ceil(run.millis), letter, place });
  writeAddress();
}

/** @param {number} millis */
function advance(millis) {
  run.millis += millis;
  while (run.coming[0]?.at <= run.millis) perform(/** @type {Step} */ (run.coming.shift()));
  call("advance_to", Math.floor(run.millis));
}

/**
 * @template {keyof Tags} Tag
 * @param {Tag} tag
 * @param {Record<string, string | number>} attributes
 * @param {(Node | string)[]} children
 */
export function make(tag, attributes, ...children) {
  const isDrawn = ["g", "line", "circle", "text"].includes(tag);
  const element = isDrawn ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  Object.entries(attributes).forEach(([name, value]) => element.setAttribute(name, String(value)));
  element.append(...children);
  return /** @type {Tags[Tag]} */ (element);
}

/** @param {string} words @param {string} letter @param {number} place */
export function button(words, letter, place) {
  const element = make("button", { "data-letter": letter }, words);
  element.onclick = () => act(letter, place);
  return element;
}

/** @param {string} text @param {boolean} isGood */
export function setVerdict(text, isGood) {
  if (byId("verdict").textContent !== text) byId("verdict").textContent = text;
  byId("verdict").className = isGood ? "" : "bad";
}

let drawnAt = performance.now();
/** @param {number} at */
function frame(at) {
  // A tab that was hidden does not catch up.
  const passed = Math.min(100, Math.max(0, at - drawnAt));
  drawnAt = at;
  if (!run.isPaused) advance(passed * Number(/** @type {HTMLSelectElement} */ (byId("speed")).value));
  const now = picture();
  const unknown = now.unknown > 0 ? `, ${now.unknown} with an unknown outcome` : "";
  byId("status").textContent = `Seed ${run.seed} · ${(run.millis / 1000).toFixed(2)} s · ${now.committed} commits acknowledged${unknown}`;
  page.draw(now);
  requestAnimationFrame(frame);
}

/**
 * Starts a page: `world` is the prefix of its calls, the first of `nodeCounts` is the default, `reset` begins
 * a run and `draw` shows a picture.
 * @param {Page} given
 */
export function play(given) {
  page = given;
  byId("pause").onclick = () => {
    run.isPaused = !run.isPaused;
    byId("pause").textContent = run.isPaused ? "Go on" : "Pause";
  };
  byId("heal").onclick = () => act("h");
  byId("judge").onclick = () => act("j");
  byId("another").onclick = () => (location.hash = `nodes=${run.count}`);
  addEventListener("hashchange", begin);
  begin();
  requestAnimationFrame(frame);
}
