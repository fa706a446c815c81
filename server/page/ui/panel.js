// A region that loads its own content and refreshes it while it is visible. Each fails alone, so a missing right hides only its part.

import { describe } from "../api.js";
import { bar, empty, fill, h } from "./dom.js";

/** @import { Child } from "./dom.js" */

class Panel extends HTMLElement {
  /** @type {() => Promise<Child>} */
  load = async () => null;
  refreshSeconds = 0;
  /** @type {ReturnType<typeof setTimeout> | number} */
  #timer = 0;
  /** Counts loads, so that a slow answer cannot replace a newer one. */
  #generation = 0;

  connectedCallback() {
    this.reload();
  }

  disconnectedCallback() {
    clearTimeout(this.#timer);
    this.#generation++;
  }

  async reload() {
    clearTimeout(this.#timer);
    const generation = ++this.#generation;
    this.setAttribute("aria-busy", "true");
    const content = await this.load().catch((error) => h("pre", { class: "error" }, describe(error)));
    if (generation !== this.#generation) return;
    replaceInPlace(this, content);
    this.removeAttribute("aria-busy");
    this.#schedule();
  }

  #schedule() {
    if (!this.refreshSeconds) return;
    this.#timer = setTimeout(() => {
      const selection = getSelection();
      const isSelected = selection?.type === "Range" && this.contains(selection.anchorNode);
      if (document.hidden || isSelected || document.querySelector("dialog")) this.#schedule();
      else this.reload();
    }, 1000 * this.refreshSeconds);
  }
}
customElements.define("orrery-panel", Panel);

/** @param {() => Promise<Child>} load */
export function panel(load, refreshSeconds = 0) {
  const made = Object.assign(new Panel(), { load, refreshSeconds });
  made.append(empty("Loading…"));
  return made;
}

/** @param {string} title @param {Child} content @param {Child[]} controls */
export const card = (title, content, ...controls) =>
  h("section", { class: "card", "aria-label": title }, bar(h("h2", {}, title), ...controls), content);

export function reloadPanels() {
  for (const it of document.querySelectorAll("orrery-panel")) if (it instanceof Panel) it.reload();
}

/** Replaces the children, but keeps the focus and the horizontal scroll position. @param {Element} parent @param {Child[]} children */
export function replaceInPlace(parent, ...children) {
  /** @param {Element} element */
  const name = (element) => element.getAttribute("aria-label") ?? element.textContent;
  const focused = parent.querySelector(":focus");
  const left = parent.querySelector(".scroll")?.scrollLeft;
  fill(parent, ...children);
  if (left) parent.querySelector(".scroll")?.scrollTo({ left });
  const successor = focused && [...parent.querySelectorAll(focused.localName)].find((it) => name(it) === name(focused));
  if (successor instanceof HTMLElement) successor.focus({ preventScroll: true });
}
