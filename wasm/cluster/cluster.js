// Draws the simulated cluster of `cluster.wasm` (`sim/page`), and passes on what is done to it. The address says all there is to a run:
// `#seed=7&nodes=3&did=1500k0,4200s0` has the node at place 0 killed at millisecond 1,500 of the world, and started at 4,200.

const COLOURS = { entries: "#1f5f8b", answer: "#6fa8d0", heartbeat: "#b8c0cc", campaign: "#c77700", vote: "#e9b44c", read: "#3f9b63", snapshot: "#8a4fa8", join: "#d1608f" };
const ACTIONS = { k: "Kill", p: "Pull the plug", w: "Lose the disk", s: "Start", c: "Cut off" };
const COLUMN_COUNT = 32;
/** A link does no more than an hour of the world. */
const MILLIS_MAX = 3_600_000;

const byId = (id) => document.getElementById(id);
const { instance } = await WebAssembly.instantiateStreaming(fetch("cluster.wasm"));
const world = instance.exports;
/** What the address says; `coming` is what it says of a time that is still to come. */
const run = { seed: 0n, count: 3, did: [], coming: [], millis: 0, isPaused: false };

function picture() {
  const start = world.cluster_picture();
  const bytes = new Uint8Array(world.memory.buffer, start);
  return JSON.parse(new TextDecoder().decode(bytes.subarray(0, bytes.indexOf(0))));
}

function begin() {
  const asked = new URLSearchParams(location.hash.slice(1));
  const seed = asked.get("seed") ?? "";
  run.seed = /^\d{1,19}$/.test(seed) ? BigInt(seed) : BigInt(Math.floor(Math.random() * 1e6));
  run.count = asked.get("nodes") === "5" ? 5 : 3;
  const steps = [...(asked.get("did") ?? "").matchAll(/(\d+)([kpwschj])(\d)/g)];
  run.coming = steps.map(([, at, letter, place]) => ({ at: Number(at), letter, place: Number(place) })).filter(({ at }) => at < MILLIS_MAX);
  Object.assign(run, { did: [], millis: 0 });
  world.cluster_begin(run.seed, run.count);
  byId("nodes").replaceChildren(...Array.from({ length: run.count }, (_, place) => card(place)));
  writeAddress();
}

function writeAddress() {
  const did = [...run.did, ...run.coming].map(({ at, letter, place }) => `${at}${letter}${place}`).join(",");
  history.replaceState(null, "", `#seed=${run.seed}&nodes=${run.count}${did && `&did=${did}`}`);
}

function perform(step) {
  world.cluster_advance_to(step.at);
  world.cluster_act(step.letter.charCodeAt(0), step.place);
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
  world.cluster_advance_to(Math.floor(run.millis));
}

function make(tag, attributes, ...children) {
  const isDrawn = ["g", "line", "circle", "text"].includes(tag);
  const element = isDrawn ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  Object.entries(attributes).forEach(([name, value]) => element.setAttribute(name, value));
  element.append(...children);
  return element;
}

function card(place) {
  const buttons = Object.entries(ACTIONS).map(([letter, words]) => {
    const button = make("button", { "data-letter": letter }, words);
    button.onclick = () => act(letter, place);
    return button;
  });
  return make("div", { class: "card" }, make("div", { class: "bar" }, make("span", { class: "facts" }), ...buttons), make("div", { class: "log" }));
}

function drawSky({ nodes, packets, cuts }) {
  const places = nodes.map((_, place) => (2 * Math.PI * place) / nodes.length).map((angle) => [115 * Math.sin(angle), 8 - 115 * Math.cos(angle)]);
  const links = places.flatMap(([x1, y1], from) => places.slice(0, from).map(([x2, y2], to) => {
    const isCut = cuts.some(([one, other]) => one === from && other === to);
    return make("line", { x1, y1, x2, y2, class: isCut ? "cut" : "" });
  }));
  const dots = packets.map(([from, to, sent, arrives, kind]) => {
    const way = Math.min(1, Math.max(0, (run.millis * 1000 - sent) / (arrives - sent)));
    const [[x1, y1], [x2, y2]] = [places[from], places[to]];
    // Each direction has its side of the link.
    const side = 4 / Math.hypot(x2 - x1, y2 - y1);
    const [cx, cy] = [x1 + (x2 - x1) * way - (y2 - y1) * side, y1 + (y2 - y1) * way + (x2 - x1) * side];
    return make("circle", { cx, cy, r: kind === "heartbeat" ? 2.2 : 3.5, fill: COLOURS[kind] });
  });
  const discs = nodes.map(({ role }, place) => make("g", { class: `node ${role}`, transform: `translate(${places[place]})` },
    make("circle", { r: 29 }), make("text", { class: "number", y: 0 }, `${place + 1}`), make("text", { y: 13 }, role)));
  byId("sky").replaceChildren(...links, ...dots, ...discs);
}

function drawCards({ nodes }) {
  const first = Math.max(1, Math.max(...nodes.map(({ last }) => last ?? 0)) - COLUMN_COUNT + 1);
  nodes.forEach(({ role, term, last, commit, applied, terms }, place) => {
    const own = byId("nodes").children[place];
    const facts = terms ? `, term ${term}, log to ${last}, applied ${applied}` : "";
    own.querySelector(".facts").replaceChildren(make("b", {}, `Node ${place + 1}`), ` ${role}${facts}`);
    own.querySelectorAll("button").forEach((button) => {
      const { letter } = button.dataset;
      button.disabled = letter === "s" ? role !== "down" : "kp".includes(letter) && role === "down";
    });
    const cells = Array.from({ length: COLUMN_COUNT }, (_, column) => {
      const index = first + column;
      const itsTerm = terms?.[terms.length - 1 - (last - index)];
      if (itsTerm === undefined) return make("span", {});
      return make("span", { class: index <= commit ? "entry committed" : "entry", style: `--hue: ${(itsTerm * 67 + 70) % 360}`, title: `entry ${index}` }, `${itsTerm}`);
    });
    own.querySelector(".log").replaceChildren(...cells);
  });
}

function draw() {
  const now = picture();
  const unknown = now.unknown > 0 ? `, ${now.unknown} with an unknown outcome` : "";
  byId("status").textContent = `Seed ${run.seed} · ${(run.millis / 1000).toFixed(2)} s · ${now.committed} commits acknowledged${unknown}`;
  const passed = "Checked: nothing acknowledged is lost, no read was stale or wrong, and all nodes hold the same rows.";
  const stuck = "The cluster cannot heal: a majority of its disks is lost.";
  const verdict = now.verdict === "pass" ? passed : now.verdict.startsWith("STUCK") && run.did.filter(({ letter }) => letter === "w").length > 0 ? stuck : now.verdict;
  if (byId("verdict").textContent !== verdict) byId("verdict").textContent = verdict;
  byId("verdict").className = now.verdict === "pass" ? "" : "bad";
  drawSky(now);
  drawCards(now);
}

let drawnAt = performance.now();
function frame(at) {
  // A tab that was hidden does not catch up.
  const passed = Math.min(100, Math.max(0, at - drawnAt));
  drawnAt = at;
  if (!run.isPaused) advance(passed * Number(byId("speed").value));
  draw();
  requestAnimationFrame(frame);
}

byId("legend").append(...Object.entries(COLOURS).flatMap(([kind, colour]) => [make("i", { style: `background: ${colour}` }), kind]));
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
