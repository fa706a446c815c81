// Draws one Raft group: its nodes, their messages and their logs.

import { button, byId, find, make, play, run, setVerdict } from "./run.js";

/** @import { Picture } from "./run.js" */
/**
 * A node that does not run has only its role.
 * @typedef {{
 *   role: string, term?: number, last?: number, commit?: number, applied?: number, terms?: number[],
 * }} RaftNode
 */
/** @typedef {[from: number, to: number, sent: number, arrives: number, kind: keyof typeof COLOURS]} Packet */
/** @typedef {Picture & { nodes: RaftNode[], packets: Packet[], cuts: [number, number][] }} ClusterPicture */

const COLOURS = { entries: "#1f5f8b", answer: "#6fa8d0", heartbeat: "#b8c0cc", campaign: "#c77700", vote: "#e9b44c", read: "#3f9b63", snapshot: "#8a4fa8", join: "#d1608f" };
const ACTIONS = { k: "Kill", p: "Pull the plug", w: "Lose the disk", s: "Start", c: "Cut off" };
const COLUMN_COUNT = 32;

/** @param {number} place */
function card(place) {
  const buttons = Object.entries(ACTIONS).map(([letter, words]) => button(words, letter, place));
  return make("div", { class: "card" }, make("div", { class: "bar" }, make("span", { class: "facts" }), ...buttons), make("div", { class: "log" }));
}

/** @param {ClusterPicture} now */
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

/** @param {ClusterPicture} now */
function drawCards({ nodes }) {
  const first = Math.max(1, Math.max(...nodes.map(({ last }) => last ?? 0)) - COLUMN_COUNT + 1);
  nodes.forEach(({ role, term, last = 0, commit = 0, applied, terms }, place) => {
    const own = byId("nodes").children[place];
    const facts = terms ? `, term ${term}, log to ${last}, applied ${applied}` : "";
    find(own, ".facts").replaceChildren(make("b", {}, `Node ${place + 1}`), ` ${role}${facts}`);
    own.querySelectorAll("button").forEach((button) => {
      const { letter } = /** @type {{ letter: string }} */ (button.dataset);
      button.disabled = letter === "s" ? role !== "down" : "kp".includes(letter) && role === "down";
    });
    const cells = Array.from({ length: COLUMN_COUNT }, (_, column) => {
      const index = first + column;
      const itsTerm = terms?.[terms.length - 1 - (last - index)];
      if (itsTerm === undefined) return make("span", {});
      return make("span", { class: index <= commit ? "entry committed" : "entry", style: `--hue: ${(itsTerm * 67 + 70) % 360}`, title: `entry ${index}` }, `${itsTerm}`);
    });
    find(own, ".log").replaceChildren(...cells);
  });
}

/** @param {ClusterPicture} now */
function draw(now) {
  const passed = "Checked: nothing acknowledged is lost, no read was stale or wrong, and all nodes hold the same rows.";
  const stuck = "The cluster cannot heal: a majority of its disks is lost.";
  const verdict = now.verdict === "pass" ? passed : now.verdict.startsWith("STUCK") && run.did.filter(({ letter }) => letter === "w").length > 0 ? stuck : now.verdict;
  setVerdict(verdict, now.verdict === "pass");
  drawSky(now);
  drawCards(now);
}

byId("legend").append(...Object.entries(COLOURS).flatMap(([kind, colour]) => [make("i", { style: `background: ${colour}` }), kind]));
const reset = () => byId("nodes").replaceChildren(...Array.from({ length: run.count }, (_, place) => card(place)));
play({ world: "cluster", nodeCounts: [3, 5], reset, draw });
