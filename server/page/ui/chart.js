// Line and bar charts, drawn by uPlot. The pointer or the arrow keys pick a point, whose value is shown as text.

import uPlot from "../vendor/uplot.js";
import { fill, h, muted } from "./dom.js";
import { compact, shorten, time } from "./format.js";
import { Plot, SharedAxis, themed } from "./plot.js";

/** @typedef {{ x: number, y: number, error?: number, text?: string }} Point */
/** @typedef {{ x: number, kind: "alert" | "decision", text: string }} Mark */
/**
 * @typedef {object} Chart
 * @property {string} label
 * @property {Point[]} points ascending by x; at least one, here or in the forecast
 * @property {Point[]} [forecast]
 * @property {"time" | "number" | string[]} axis with a list, x is an index into it and the chart has bars
 * @property {(value: number) => string} [format]
 * @property {number} [step] points that are further apart are not joined
 * @property {number} [height]
 * @property {SharedAxis} [shared] the axis of neighbouring charts, so that they line up
 * @property {Mark[]} [marks] events, drawn as vertical lines
 */
/** @typedef {{ x: number, point?: Point, isForecast?: boolean }} Slot a value of x, which is a gap if it has no point */

const FONT = '11px -apple-system, "Segoe UI", Roboto, "Liberation Sans", sans-serif';
const LABEL_LENGTH = 13;
const CHARACTER_WIDTH = 7;
const DAY = 86_400_000;

/** @param {Chart} spec */
export function chart(spec) {
  const { label, points, forecast = [], axis, format = compact, marks = [], shared = new SharedAxis() } = spec;
  const slots = slotsOf(spec);
  const filled = slots.flatMap((slot, index) => (slot.point ? [index] : []));
  const latest = filled.findLast((index) => !slots[index].isForecast) ?? filled[0];
  const readout = h("figcaption", { "aria-live": "polite" });
  const markers = marks.map(({ x, kind, text }) => h("span", { class: `mark of-${kind}`, title: `${time(x)}: ${text}` }));
  let picked = latest;

  /** @param {number} index */
  function show(index) {
    const { point, isForecast } = slots[index];
    if (!point) return;
    picked = index;
    const { x, y, error, text = format(y) } = point;
    const place = axis === "time" ? time(x).replace(/( 00:00)?:00$/, "") : axis === "number" ? String(x) : axis[x];
    fill(readout, h("strong", {}, error ? `${text} ± ${format(error)}` : text), " ", muted(isForecast ? `forecast for ${place}` : place));
  }

  /** @param {uPlot} plot */
  function placeMarkers(plot) {
    markers.forEach((marker, index) => {
      const left = plot.valToPos(marks[index].x, "x");
      marker.hidden = left < 0 || left > plot.bbox.width / uPlot.pxRatio + 1;
      marker.style.left = `${left}px`;
    });
  }

  /** @param {KeyboardEvent} event */
  function onKey(event) {
    const current = filled.indexOf(picked);
    const target = { ArrowLeft: current - 1, ArrowRight: current + 1, Home: 0, End: filled.length }[event.key];
    if (target === undefined) return;
    event.preventDefault();
    const index = filled[Math.max(0, Math.min(target, filled.length - 1))];
    element.plot?.setCursor({ left: element.plot.valToPos(slots[index].x, "x"), top: 0 }, false);
    show(index);
  }

  /** @type {uPlot.Hooks.Arrays} */
  const hooks = {
    init: [(plot) => plot.over.append(...markers)],
    draw: [placeMarkers],
    setCursor: [(plot) => show(plot.cursor.idx ?? latest)],
  };
  const ends = [...points, ...forecast].map((point) => point.x);
  const padding = Array.isArray(axis) || ends.every((x) => x === ends[0]) ? 0.5 : 0;
  const whole = { min: Math.min(...ends) - padding, max: Math.max(...ends) + padding };
  const element = new Plot({ ...optionsOf(spec), hooks }, columnsOf(slots), shared, whole);
  element.ariaHidden = "true";
  const figure = h("figure", { class: "chart", tabindex: 0, "aria-label": `${label}. The arrow keys read its values.` }, readout, element);
  figure.addEventListener("keydown", onKey);
  show(latest);
  return figure;
}

/** The points and the forecast in the order of x, with a gap wherever a step is missing. @param {Chart} spec @returns {Slot[]} */
function slotsOf({ points, forecast = [], step = Infinity }) {
  const last = points.at(-1)?.x ?? -Infinity;
  const measured = points.flatMap((point, index) => {
    const before = points[index - 1];
    return before && point.x - before.x > step ? [{ x: before.x + step }, { x: point.x, point }] : [{ x: point.x, point }];
  });
  // The forecast begins with the present hour, whose first minutes are measured already.
  return [...measured, ...forecast.filter((point) => point.x > last).map((point) => ({ x: point.x, point, isForecast: true }))];
}

/** x, the measured values, the forecast, and the upper and the lower bound of that. @param {Slot[]} slots @returns {uPlot.AlignedData} */
function columnsOf(slots) {
  /** @param {number} errors how many times the error is added */
  const expected = (errors) =>
    slots.map(({ point, isForecast }) => (point && isForecast ? Math.max(point.y + errors * (point.error ?? 0), 0) : null));
  const measured = slots.map(({ point, isForecast }) => (point && !isForecast ? point.y : null));
  return [slots.map((slot) => slot.x), measured, expected(0), expected(1), expected(-1)];
}

/** @param {Chart} spec @returns {Omit<uPlot.Options, "width">} */
function optionsOf({ axis, format = compact, height = 150 }) {
  const noPoints = { show: false };
  /** @type {uPlot.Series} */
  const measured = Array.isArray(axis)
    ? { paths: uPlot.paths.bars?.({ size: [0.7, 64] }), fill: themed("blue"), width: 0, points: noPoints }
    : { stroke: themed("blue"), fill: themed("blue", 0.12), width: 1.6, points: { show: false, filter: isolatedPoints, size: 4, fill: themed("blue") } };
  const bound = { stroke: "transparent", points: noPoints };
  const labels = { stroke: themed("muted"), font: FONT, ticks: { show: false } };
  return {
    height,
    ms: 1,
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, points: { show: false } },
    series: [{}, measured, { stroke: themed("brass"), width: 1.6, dash: [4, 4], points: noPoints }, bound, bound],
    bands: [{ series: [3, 4], fill: themed("brass", 0.2) }],
    scales: { x: { time: axis === "time" }, y: { range: (_plot, least, most) => rangeWithZero(least ?? 0, most ?? 0) } },
    axes: [
      { ...labels, ...horizontalLabels(axis), size: 24, grid: { show: false } },
      { ...labels, size: 62, space: 28, grid: { stroke: themed("line"), width: 1 }, values: (_plot, splits) => splits.map(format) },
    ],
  };
}

/** The points without a neighbour, which no line would show. @param {uPlot} plot @param {number} series */
function isolatedPoints({ data }, series) {
  const values = data[series];
  /** @param {number} index */
  const isEmpty = (index) => (values[index] ?? null) === null;
  return Array.from(values, (_value, index) => index).filter((index) => !isEmpty(index) && isEmpty(index - 1) && isEmpty(index + 1));
}

/** @param {number} least @param {number} most @returns {uPlot.Range.MinMax} */
function rangeWithZero(least, most) {
  return least === 0 && most === 0 ? [0, 1] : [Math.min(0, 1.05 * least), Math.max(0, 1.05 * most)];
}

/** @param {Chart["axis"]} axis @returns {uPlot.Axis} */
function horizontalLabels(axis) {
  if (axis === "number") return { space: 70, values: (_plot, splits) => splits.map((x) => String(Number(x.toPrecision(12)))) };
  if (axis === "time") return { space: 60, values: (_plot, splits) => splits.map((x) => timeLabel(x, (splits.at(-1) ?? x) - splits[0])) };
  const names = axis.map((name) => shorten(name, LABEL_LENGTH));
  const space = CHARACTER_WIDTH * (2 + Math.max(...names.map((name) => name.length)));
  return { space, incrs: [1, 2, 5, 10, 20, 50, 100], values: (_plot, splits) => splits.map((index) => names[index] ?? "") };
}

/** The day at midnight, and else the time of day. @param {number} x @param {number} span the milliseconds that the axis shows */
function timeLabel(x, span) {
  const clock = time(x).slice(11).replace(/:00$/, "");
  if (clock !== "00:00") return clock;
  return new Date(x).toLocaleDateString("en", span > 300 * DAY ? { year: "numeric", month: "short" } : { month: "short", day: "numeric" });
}
