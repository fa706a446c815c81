// The output of EXPLAIN (FORMAT JSON) as a tree of operators. Rows flow upwards.

import { openDialog } from "../ui/dialog.js";
import { badge, facts, h, meter, muted } from "../ui/dom.js";
import { duration, number, percent } from "../ui/format.js";

/** @typedef {{ Plans?: Operator[], [property: string]: unknown }} Operator */

/** @typedef {typeof COST | typeof TIME} Measure */
/** @typedef {{ measure: Measure, sum: number }} Whole what the operators' shares are of */

const COST = "Total Cost";
const TIME = "Actual Total Time";
/** An estimate that is off by this factor is marked. */
const MISESTIMATE = 10;
/** An operator with this share of the time or the cost is marked. */
const COSTLY = 0.3;

/** @param {string} json */
export function planPicture(json) {
  /** @type {[{ Plan: Operator, [property: string]: unknown }]} */
  const [{ Plan: root, ...summary }] = JSON.parse(json);
  const measure = TIME in root ? TIME : COST;
  const tree = h("ul", {}, subtree(root, { measure, sum: treeSum(root, measure) }, false));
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

/** An operator's figure without those of its inputs. A LIMIT can cost less than its input. @param {Operator} operator @param {Measure} measure */
function own(operator, measure) {
  const inputs = (operator.Plans ?? []).reduce((sum, input) => sum + Number(input[measure] ?? 0), 0);
  return Math.max(Number(operator[measure] ?? 0) - inputs, 0);
}

/** @param {Operator} operator @param {Measure} measure @returns {number} */
const treeSum = (operator, measure) => (operator.Plans ?? []).reduce((sum, input) => sum + treeSum(input, measure), own(operator, measure));

/** @param {Operator} operator @param {Whole} whole */
function shareLabel(operator, { measure, sum }) {
  const share = own(operator, measure) / sum || 0;
  if (measure === COST) return muted(`${percent(share)} of cost `, meter(share));
  // The lookups of a join have no clock of their own.
  return muted(TIME in operator ? `${duration(own(operator, measure))} · ${percent(share)} ` : "timed above ", meter(share));
}

/** @param {Operator} operator @param {Whole} whole @param {boolean} mayStopEarly @returns {HTMLElement} */
function subtree(operator, whole, mayStopEarly) {
  const { Plans: inputs = [], ...values } = operator;
  const text = properties(values);
  const share = own(operator, whole.measure) / whole.sum || 0;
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
    shareLabel(operator, whole),
    factor >= MISESTIMATE && badge(`estimate ${number(factor)} × off`, "warning"),
  );
  const readsAllInput = ["Sort", "Hash", "Aggregate"].includes(text["Node Type"]);
  const branches = inputs.map((it) => subtree(it, whole, text["Node Type"] === "Limit" || (mayStopEarly && !readsAllInput)));
  return h("li", {}, box, branches.length > 0 && h("ul", {}, ...branches));
}
