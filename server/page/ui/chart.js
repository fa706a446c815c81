// Line and bar charts in SVG. The pointer or the arrow keys pick a point, whose value is shown as text.

import { fill, h, muted, svg } from "./dom.js";
import { compact, shorten, time } from "./format.js";

/** @typedef {{ x: number, y: number, error?: number, text?: string }} Point */
/**
 * @typedef {object} Chart
 * @property {string} label
 * @property {Point[]} points ascending by x; at least one, here or in the forecast
 * @property {Point[]} [forecast]
 * @property {"time" | "number" | string[]} axis with a list, x is an index into it and the chart has bars
 * @property {(value: number) => string} [format]
 * @property {number} [step] points that are further apart are not joined
 * @property {number} [height]
 * @property {number[]} [span] values of x that the axis includes, so that neighbouring charts line up
 * @property {{ x: number, text: string }[]} [marks] events, drawn as vertical lines
 */
/** @typedef {{ x: (value: number) => number, y: (value: number) => number }} Scale */

const MARGIN = { top: 8, right: 20, bottom: 22, left: 58 };
const LABEL_WIDTH = 85;
const LABEL_LENGTH = 13;
const MINUTE = 60_000;
const DAY = 1440 * MINUTE;
const TIME_STEPS = [1, 5, 15, 30, 60, 180, 360, 720, 1440, 2880, 10_080].map((it) => it * MINUTE);

/** @param {Chart} spec */
export function chart(spec) {
  const { label, points, forecast = [], axis, format = compact, height = 150 } = spec;
  const all = [...points, ...forecast];
  const latest = Math.max(points.length - 1, 0);
  const picture = svg("svg", { height, "aria-hidden": "true" });
  const marker = svg("circle", { class: "marker", r: 3.5 });
  const readout = h("figcaption", { "aria-live": "polite" });
  const figure = h("figure", { class: "chart", tabindex: 0, "aria-label": `${label}. The arrow keys read its values.` }, readout, picture);
  /** @type {Scale} */
  let scale = { x: () => 0, y: () => 0 };
  let picked = latest;

  /** @param {number} index */
  function pick(index) {
    picked = Math.max(0, Math.min(index, all.length - 1));
    const { x, y, error, text = format(y) } = all[picked];
    const place = axis === "time" ? time(x).replace(/( 00:00)?:00$/, "") : axis === "number" ? String(x) : axis[x];
    const value = error ? `${text} ± ${format(error)}` : text;
    fill(readout, h("strong", {}, value), " ", muted(picked < points.length ? place : `forecast for ${place}`));
    marker.setAttribute("transform", `translate(${scale.x(x)} ${scale.y(y)})`);
  }

  new ResizeObserver(([{ contentRect }]) => {
    if (contentRect.width === 0) return;
    const frame = axes([...all, ...(spec.span ?? []).map((x) => ({ x, y: 0 }))], axis, format, contentRect.width, height);
    scale = frame.scale;
    const events = (spec.marks ?? []).map(({ x, text }) =>
      svg("path", { class: "event", d: `M${scale.x(x)} ${MARGIN.top}V${height - MARGIN.bottom}` }, svg("title", {}, `${time(x)}: ${text}`)),
    );
    fill(picture, ...frame.parts, ...(Array.isArray(axis) ? bars(points, scale) : lines(spec, scale)), ...events, marker);
    pick(picked);
  }).observe(figure);
  figure.addEventListener("pointermove", ({ clientX }) => {
    const left = clientX - picture.getBoundingClientRect().left;
    const distances = all.map((it) => Math.abs(scale.x(it.x) - left));
    pick(distances.indexOf(Math.min(...distances)));
  });
  figure.addEventListener("pointerleave", () => pick(latest));
  figure.addEventListener("keydown", (event) => {
    const target = { ArrowLeft: picked - 1, ArrowRight: picked + 1, Home: 0, End: all.length }[event.key];
    if (target === undefined) return;
    event.preventDefault();
    pick(target);
  });
  pick(latest);
  return figure;
}

/** The next of 1, 2, 5, 10, 20 and so on. @param {number} least */
function roundStep(least) {
  const power = 10 ** Math.floor(Math.log10(least));
  return power * ([1, 2, 5].find((it) => it * power >= least) ?? 10) || 1;
}

/** @param {number} step @param {number} low @param {number} high */
function multiples(step, low, high) {
  const tolerance = 1e-9;
  const first = Math.ceil(low / step - tolerance);
  return Array.from({ length: Math.floor(high / step + tolerance) - first + 1 }, (_, at) => (first + at) * step);
}

/** @param {Chart["axis"]} axis @param {number} low @param {number} high @param {number} count @returns {[number, string][]} */
function horizontalTicks(axis, low, high, count) {
  const least = (high - low) / count;
  if (Array.isArray(axis)) {
    const labels = axis.map((it) => shorten(it, LABEL_LENGTH));
    const widthShare = Math.max(...labels.map((it) => it.length + 2)) / LABEL_LENGTH;
    return multiples(Math.ceil(least * widthShare), low, high).map((it) => [it, labels[it]]);
  }
  if (axis === "number") return multiples(roundStep(least), low, high).map((it) => [it, String(Number(it.toPrecision(12)))]);
  const step = TIME_STEPS.find((it) => it >= least) ?? roundStep(least / DAY) * DAY;
  const zone = new Date(high).getTimezoneOffset() * MINUTE;
  return multiples(step, low - zone, high - zone).map((it) => {
    const local = new Date(it);
    const year = high - low > 300 * DAY ? "numeric" : undefined;
    const day = local.toLocaleDateString("en", { year, month: "short", day: "numeric", timeZone: "UTC" });
    return [it + zone, it % DAY === 0 ? day : local.toISOString().slice(11, 16)];
  });
}

/** @param {Point[]} points @param {Chart["axis"]} axis @param {(y: number) => string} format @param {number} width @param {number} height */
function axes(points, axis, format, width, height) {
  const [xs, ys] = [points.map((it) => it.x), points.map((it) => it.y + (it.error ?? 0))];
  const padding = Array.isArray(axis) || xs.every((it) => it === xs[0]) ? 0.5 : 0;
  const [left, right] = [Math.min(...xs) - padding, Math.max(...xs) + padding];
  const [least, most] = [Math.min(0, ...ys), Math.max(0, ...ys)];
  const step = roundStep((most - least) / (height / 35));
  const bottom = Math.floor(least / step) * step;
  const top = Math.max(Math.ceil(most / step) * step, bottom + step);
  const [innerWidth, innerHeight] = [width - MARGIN.left - MARGIN.right, height - MARGIN.top - MARGIN.bottom];
  /** @type {Scale} */
  const scale = {
    x: (value) => MARGIN.left + (innerWidth * (value - left)) / (right - left || 1),
    y: (value) => MARGIN.top + (innerHeight * (top - value)) / (top - bottom),
  };
  const rules = multiples(step, bottom, top).flatMap((it) => [
    svg("path", { class: "rule", d: `M${MARGIN.left} ${scale.y(it)}h${innerWidth}` }),
    svg("text", { x: MARGIN.left - 8, y: scale.y(it) + 4, "text-anchor": "end" }, format(it)),
  ]);
  const ticks = horizontalTicks(axis, left, right, Math.max(innerWidth / LABEL_WIDTH, 4));
  const labels = ticks.map(([at, text]) => svg("text", { x: scale.x(at), y: height - 5, "text-anchor": "middle" }, text));
  return { scale, parts: [...rules, ...labels] };
}

/** @param {Point[]} points @param {Scale} scale */
function bars(points, { x, y }) {
  const width = Math.min(0.7 * (x(1) - x(0)), 64);
  return points.map((it) => svg("rect", { x: x(it.x) - width / 2, y: y(Math.max(it.y, 0)), width, height: Math.abs(y(it.y) - y(0)) }));
}

/** @param {Chart} spec @param {Scale} scale */
function lines({ points, forecast = [], step = Infinity }, { x, y }) {
  /** @param {Point[]} run */
  const path = (run) => `M${run.map((it) => `${x(it.x).toFixed(1)} ${y(it.y).toFixed(1)}`).join("L")}h0`;
  /** @param {number} sign */
  const bound = (sign) => forecast.map((it) => ({ x: it.x, y: Math.max(it.y + sign * (it.error ?? 0), 0) }));
  const starts = points.flatMap((it, at) => (at === 0 || it.x - points[at - 1].x > step ? [at] : []));
  const runs = starts.map((start, at) => points.slice(start, starts[at + 1]));
  return [
    svg("path", { class: "area", d: runs.map((run) => `${path(run)}V${y(0)}H${x(run[0].x)}Z`).join("") }),
    svg("path", { class: "line", d: runs.map(path).join("") }),
    forecast.length > 0 && svg("path", { class: "area forecast", d: path([...bound(1), ...bound(-1).reverse()]) }),
    forecast.length > 0 && svg("path", { class: "line forecast", d: path(forecast) }),
  ];
}
