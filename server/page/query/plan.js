// The output of EXPLAIN (FORMAT JSON) as a tree of operators. Rows flow upwards.

import { openDialog } from "../ui/dialog.js";
import { badge, facts, h, meter, muted } from "../ui/dom.js";
import { duration, number, percent } from "../ui/format.js";

/** @typedef {{ Plans?: Operator[], [property: string]: unknown }} Operator */

/** An estimate that is off by this factor is marked. */
const MISESTIMATE = 10;
/** An operator with this share of the cost is marked. */
const COSTLY = 0.3;

/** @param {string} json */
export function planPicture(json) {
  /** @type {[{ Plan: Operator, [property: string]: unknown }]} */
  const [{ Plan: root, ...summary }] = JSON.parse(json);
  const tree = h("ul", {}, subtree(root, treeCost(root), false));
  const totals = facts(properties({ "Total Cost": root["Total Cost"], ...summary }));
  return h("div", { class: "plan" }, totals, h("div", { class: "scroll" }, tree));
}

/** @param {Record<string, unknown>} values */
function properties(values) {
  const texts = Object.entries(values).map(([name, value]) => {
    if (typeof value === "number") return [name, (name.endsWith("Time") ? duration : number)(value)];
    return [name, typeof value === "string" ? value : JSON.stringify(value)];
  });
  return Object.fromEntries(texts);
}

/** Without its inputs' cost. A LIMIT can cost less than its input. @param {Operator} operator */
function ownCost({ "Total Cost": total = 0, Plans: inputs = [] }) {
  return Math.max(
    inputs.reduce((rest, it) => rest - Number(it["Total Cost"] ?? 0), Number(total)),
    0,
  );
}

/** @param {Operator} operator @returns {number} */
const treeCost = (operator) => (operator.Plans ?? []).reduce((sum, it) => sum + treeCost(it), ownCost(operator));

/** @param {Operator} operator @param {number} totalCost @param {boolean} mayStopEarly @returns {HTMLElement} */
function subtree(operator, totalCost, mayStopEarly) {
  const { Plans: inputs = [], ...values } = operator;
  const text = properties(values);
  const share = ownCost(operator) / totalCost || 0;
  const [estimated, actual] = [values["Plan Rows"], values["Actual Rows"]].map((it) => Math.max(Number(it), 1));
  // The estimate is for the whole output, so fewer rows than that are no mistake here.
  const isPartial = mayStopEarly || values["Actual Loops"] === 0 || "Runtime Filter" in values;
  const factor = Math.max(actual / estimated, isPartial ? 0 : estimated / actual);
  const loops = Number(values["Actual Loops"]) > 1 ? ` × ${text["Actual Loops"]}` : "";
  const detail = text[Object.keys(text).find((it) => /(Cond|Filter|Key)$/.test(it)) ?? "Index Name"];
  const title = [text["Subplan Name"], text["Node Type"]].filter(Boolean).join(": ");
  const box = h(
    "button",
    { class: share >= COSTLY ? "operator costly" : "operator", onclick: () => openDialog(title, facts(text)) },
    h("span", {}, h("strong", {}, title), " ", text["Relation Name"] ?? text["Join Type"] ?? text["Strategy"]),
    h("span", {}, "Rows: ", text["Actual Rows"] && `${text["Actual Rows"]}${loops} · `, muted(`${text["Plan Rows"] ?? "–"} estimated`)),
    h("code", { title: detail }, detail),
    muted(`${percent(share)} of cost `, meter(share)),
    factor >= MISESTIMATE && badge(`estimate ${number(factor)} × off`, "warning"),
  );
  const readsAllInput = ["Sort", "Hash", "Aggregate"].includes(text["Node Type"]);
  const branches = inputs.map((it) => subtree(it, totalCost, text["Node Type"] === "Limit" || (mayStopEarly && !readsAllInput)));
  return h("li", {}, box, branches.length > 0 && h("ul", {}, ...branches));
}
