// Draws the shards of the simulated bank: a column for each shard, and a row for each node.

import { button, byId, find, make, play, run, setVerdict } from "./run.js";

/** @import { Picture } from "./run.js" */
/**
 * @typedef {{
 *   id: number, start: number, end: number, leader: number, replicas: number[], load: number,
 *   isChanging: boolean,
 * }} Shard
 * @typedef {Picture & {
 *   shards: Shard[], nodes: string[], leader: number, draining: number[], decisions: string[],
 *   hasHotSpot: boolean,
 * }} ShardsPicture
 */

const ACTIONS = { k: "Kill", p: "Pull the plug", s: "Start", c: "Cut off", d: "Drain" };
const PASSED = "Checked: every coin that was sent has arrived, and no acknowledged transfer is lost.";

/** @param {Shard} shard */
const hue = ({ id }) => `--hue: ${(id * 17 + 135) % 360}`;
/** @param {Shard} shard */
const accounts = ({ start, end }) => (end > start + 1 ? `${start}–${end - 1}` : `${start}`);

/**
 * Replaces an element's children only when `facts` change, since a button that is replaced loses its click
 * and its focus.
 * @param {string} id
 * @param {unknown} facts
 * @param {() => Node[]} children
 */
function fill(id, facts, children) {
  const key = JSON.stringify(facts);
  if (byId(id).dataset.key !== key) byId(id).replaceChildren(...children());
  byId(id).dataset.key = key;
}

/** @param {Shard} shard */
function heading(shard) {
  const [merge, split] = [button("Merge left", "m", 10 * shard.id), button("Split", "x", 10 * shard.id)];
  [merge.disabled, split.disabled] = [shard.start === 0, shard.end - shard.start < 2];
  return make("th", { scope: "col", style: hue(shard) }, `Shard ${shard.id}: ${accounts(shard)}`, make("div", { class: "note load" }), merge, " ", split);
}

/** @param {number} place @param {Shard[]} shards */
function row(place, shards) {
  const actions = make("div", { class: "bar" }, ...Object.entries(ACTIONS).map(([letter, words]) => button(words, letter, place)));
  const cells = shards.map((shard) => make("td", { style: hue(shard) }, button("", "v", 10 * shard.id + place)));
  return make("tr", {}, make("th", { scope: "row" }, `Node ${place + 1} `, make("span", { class: "note facts" }), actions), ...cells);
}

/** @param {Node} element @param {string} text */
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

/** @param {ShardsPicture} now @param {string} state @param {number} node */
function drawNode({ shards, leader, draining }, state, node) {
  const own = byId("placement").children[node];
  own.className = state === "up" ? "" : "away";
  setText(find(own, ".facts"), [state, node === leader && "leads the cluster", draining.includes(node) && "draining"].filter(Boolean).join(", "));
  setText(find(own, "[data-letter=d]"), draining.includes(node) ? "Refill" : ACTIONS.d);
  for (const letter of "kps") {
    const action = /** @type {HTMLButtonElement} */ (find(own, `[data-letter=${letter}]`));
    action.disabled = (letter === "s") !== (state === "down");
  }
  /** @type {NodeListOf<HTMLElement>} */ (own.querySelectorAll("td button")).forEach((cell, column) => {
    const shard = shards[column];
    const role = shard.leader === node ? "leader" : shard.replicas.includes(node) ? "replica" : "none";
    cell.className = shard.isChanging ? `${role} changing` : role;
    cell.title = `Move ${role === "none" ? "a replica" : "the leader"} of shard ${shard.id} to node ${node}`;
    setText(cell, role === "none" ? "+" : role);
  });
}

/** @param {ShardsPicture} now */
function draw(now) {
  const { shards, nodes, decisions } = now;
  const layout = [run.count, ...shards.map(({ id, start, end }) => [id, start, end])];
  fill("ranges", layout, () => shards.map((it) => make("span", { style: `${hue(it)}; flex: ${it.end - it.start}` }, accounts(it))));
  fill("placement", layout, () => [make("tr", {}, make("td", {}), ...shards.map(heading)), ...nodes.map((_, place) => row(place, shards))]);
  fill("decisions", decisions, () => decisions.map((it) => make("li", {}, it)));
  document.querySelectorAll(".load").forEach((it, column) => setText(it, shards[column].leader ? `${shards[column].load} operations a second` : "no leader"));
  nodes.forEach((state, place) => drawNode(now, state, place + 1));
  setText(/** @type {Node} */ (byId("hot").firstChild), now.hasHotSpot ? "End the hot spot" : "Make accounts 80–99 hot");
  const stale = now.leader ? "" : "The cluster has no leader. This is the last map that it reported.";
  setVerdict(now.verdict === "pass" ? PASSED : now.verdict || stale, now.verdict === "pass");
}

byId("hot").append(button("", "t", 0));
play({ world: "shards", nodeCounts: [5, 3, 4, 6, 7], draw });
