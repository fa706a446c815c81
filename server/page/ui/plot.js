// The element that holds a uPlot, and the range of x that several of them share.

import uPlot from "../vendor/uplot.js";

/** @typedef {{ min: number, max: number }} Range */

/** The horizontal axis of one chart or of several. They share a cursor, and dragging over one zooms all. */
export class SharedAxis extends EventTarget {
  static #count = 0;
  key = `axis ${SharedAxis.#count++}`;
  /** What is shown without a zoom. @type {Range | null} */
  whole = null;
  /** @type {Range | null} */
  zoom = null;

  /** @param {Range | null} zoom */
  zoomTo(zoom) {
    this.zoom = zoom;
    this.dispatchEvent(new Event("zoom"));
  }
}

/** Makes its plot once it has a width, and destroys it on leaving the page, because uPlot listens to the window. */
export class Plot extends HTMLElement {
  /** @type {uPlot | null} */
  plot = null;
  #attached = new AbortController();
  #resizes = new ResizeObserver(([{ contentRect }]) => this.#fit(contentRect.width));
  #options;
  #data;
  #axis;
  #whole;

  /**
   * @param {Omit<uPlot.Options, "width">} options @param {uPlot.AlignedData} data @param {SharedAxis} axis
   * @param {Range} whole applies if the axis has none
   */
  constructor(options, data, axis, whole) {
    super();
    this.#options = options;
    this.#data = data;
    this.#axis = axis;
    this.#whole = whole;
    this.style.height = `${options.height}px`;
  }

  connectedCallback() {
    this.#attached = new AbortController();
    const { signal } = this.#attached;
    const repaint = () => this.plot?.redraw(false);
    this.#axis.addEventListener("zoom", () => this.plot?.setScale("x", this.#range), { signal });
    addEventListener("themechange", repaint, { signal });
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", repaint, { signal });
    this.#resizes.observe(this);
  }

  disconnectedCallback() {
    this.#attached.abort();
    this.#resizes.disconnect();
    this.plot?.destroy();
    this.plot = null;
  }

  get #range() {
    return this.#axis.zoom ?? this.#axis.whole ?? this.#whole;
  }

  /** @param {number} width */
  #fit(width) {
    if (width === 0) return;
    if (this.plot) return this.plot.setSize({ width, height: this.#options.height });
    const { scales, cursor } = this.#options;
    /** @type {uPlot.Scale} */
    const x = { ...scales?.x, range: () => [this.#range.min, this.#range.max] };
    /** @type {uPlot.Cursor} */
    const shared = {
      ...cursor,
      drag: { x: true, y: false, setScale: false, dist: 4 },
      sync: { key: this.#axis.key, filters: { pub: (type) => type === "mousemove" || type === "mouseleave" } },
      bind: { dblclick: () => () => (this.#axis.zoomTo(null), null) },
    };
    const plugins = [{ hooks: { setSelect: (/** @type {uPlot} */ plot) => this.#zoomToSelection(plot) } }];
    this.plot = new uPlot({ ...this.#options, width, scales: { ...scales, x }, cursor: shared, plugins }, this.#data, this);
  }

  /** @param {uPlot} plot */
  #zoomToSelection(plot) {
    const { left, width } = plot.select;
    if (width === 0) return;
    const zoom = { min: plot.posToVal(left, "x"), max: plot.posToVal(left + width, "x") };
    // The drag was mirrored in the other plots of the axis.
    for (const other of uPlot.sync(this.#axis.key).plots) other.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
    if (zoom.max > zoom.min) this.#axis.zoomTo(zoom);
  }
}
customElements.define("orrery-plot", Plot);

/**
 * A colour of the style sheet, for a canvas. It is looked up at each drawing, so that it follows the theme.
 * @param {string} name such as "blue" @returns {(plot: uPlot) => string}
 */
export function themed(name, opacity = 1) {
  return ({ root }) => {
    // Only a computed style resolves `light-dark()`.
    root.style.color = `color-mix(in srgb, var(--${name}) ${100 * opacity}%, transparent)`;
    const { color } = getComputedStyle(root);
    root.style.color = "";
    return color || "transparent";
  };
}
