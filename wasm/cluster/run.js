// Runs a simulated cluster of `cluster.wasm` (`sim/page`), and passes on what is done to it. The address says all there is to a run:
// `#seed=7&nodes=3&did=1500k0,4200s0` has the node at place 0 killed at millisecond 1,500 of the world, and started at 4,200.

/** A link does no more than an hour of the world. */
const MILLIS_MAX = 3_600_000;

export const byId = (id) => document.getElementById(id);
const { instance } = await WebAssembly.instantiateStreaming(fetch("cluster.wasm"));
let page;
const call = (name, ...values) => instance.exports[`${page.world}_${name}`](...values);
/** What the address says; `coming` is what it says of a time that is still to come. */
export const run = { seed: 0n, count: 3, did: [], coming: [], millis: 0, isPaused: false };

function picture() {
  const start = call("picture");
  const bytes = new Uint8Array(instance.exports.memory.buffer, start);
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

function perform(step) {
  call("advance_to", step.at);
  call("act", step.letter.charCodeAt(0), step.place);
  run.did.push(step);
  // The checkers take their time.
  run.millis = Math.max(run.millis, picture().micros / 1000);
}

/** By hand: the run goes another way than its address said. */
function act(letter, place = 0) {
  run.coming = [];
  perform({ at: Math.ceil(run.millis), letter, place });
  writeAddress();
}

function advance(millis) {
  run.millis += millis;
  while (run.coming[0]?.at <= run.millis) perform(run.coming.shift());
  call("advance_to", Math.floor(run.millis));
}

export function make(tag, attributes, ...children) {
  const isDrawn = ["g", "line", "circle", "text"].includes(tag);
  const element = isDrawn ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  Object.entries(attributes).forEach(([name, value]) => element.setAttribute(name, value));
  element.append(...children);
  return element;
}

export function button(words, letter, place) {
  const element = make("button", { "data-letter": letter }, words);
  element.onclick = () => act(letter, place);
  return element;
}

export function setVerdict(text, isGood) {
  if (byId("verdict").textContent !== text) byId("verdict").textContent = text;
  byId("verdict").className = isGood ? "" : "bad";
}

let drawnAt = performance.now();
function frame(at) {
  // A tab that was hidden does not catch up.
  const passed = Math.min(100, Math.max(0, at - drawnAt));
  drawnAt = at;
  if (!run.isPaused) advance(passed * Number(byId("speed").value));
  const now = picture();
  const unknown = now.unknown > 0 ? `, ${now.unknown} with an unknown outcome` : "";
  byId("status").textContent = `Seed ${run.seed} · ${(run.millis / 1000).toFixed(2)} s · ${now.committed} commits acknowledged${unknown}`;
  page.draw(now);
  requestAnimationFrame(frame);
}

/** Starts a page: `world` is the prefix of its calls, the first of `nodeCounts` is the default, `reset` begins a run and `draw` shows a picture. */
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
