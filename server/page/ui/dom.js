// Builds elements. A string always becomes a text node, so nothing from the server is parsed as markup.

/** @typedef {Node | string | false | null | undefined} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: Event) => unknown)>} Attributes */

/** @param {Element} parent @param {Child[]} children */
export function fill(parent, ...children) {
  parent.replaceChildren(...children.flatMap((it) => (it ? [it] : [])));
}

/** @template {Element} E @param {E} element @param {Attributes} attributes @param {Child[]} children */
function build(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.slice("on".length), value);
    else if (value !== false && value !== null && value !== undefined) element.setAttribute(name, value === true ? "" : String(value));
  }
  fill(element, ...children);
  return element;
}

/** @template {keyof HTMLElementTagNameMap} T @param {T} tag @param {Attributes} attributes @param {Child[]} children */
export const h = (tag, attributes = {}, ...children) => build(document.createElement(tag), attributes, children);

/** @param {keyof SVGElementTagNameMap} tag @param {Attributes} attributes @param {Child[]} children */
export const svg = (tag, attributes = {}, ...children) =>
  build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

/** @param {Child} label @param {() => unknown} onclick @param {Attributes} attributes */
export const button = (label, onclick, attributes = {}) => h("button", { type: "button", onclick, ...attributes }, label);

/** @param {string} path an outline in a square of 24 units */
export const icon = (path) => svg("svg", { class: "icon", viewBox: "0 0 24 24", "aria-hidden": "true" }, svg("path", { d: path }));

/** @param {Child} text @param {string} tone "good", "warning" or "critical" */
export const badge = (text, tone = "") => h("span", { class: `badge ${tone}` }, text);

/** @param {Child[]} children */
export const bar = (...children) => h("div", { class: "bar" }, ...children);

/** What stands in for missing content. @param {Child[]} children */
export const empty = (...children) => h("p", { class: "empty" }, ...children);

/** @param {Child[]} children */
export const muted = (...children) => h("span", { class: "muted" }, ...children);

/** @param {Child} headline @param {Child} explanation */
export const explained = (headline, explanation) => h("div", {}, headline, h("p", { class: "muted" }, explanation));

/** @param {string} label @param {(lowerCase: string) => unknown} onChange */
export function searchBox(label, onChange) {
  const input = h("input", { type: "search", placeholder: label, "aria-label": label });
  input.addEventListener("input", () => onChange(input.value.trim().toLowerCase()));
  return input;
}

/** @param {string} label @param {string[]} options @param {number} selected @param {(index: number) => unknown} onChange */
export function select(label, options, selected, onChange) {
  const list = h("select", { "aria-label": label }, ...options.map((it, at) => h("option", { value: it, selected: at === selected }, it)));
  list.addEventListener("change", () => onChange(list.selectedIndex));
  return list;
}

/**
 * Buttons of which one is pressed.
 * @param {string} label @param {string[]} options @param {number} selected @param {(index: number) => unknown} onChange
 */
export function toggles(label, options, selected, onChange) {
  /** @param {number} index */
  function press(index) {
    buttons.forEach((it, at) => it.setAttribute("aria-pressed", String(at === index)));
    onChange(index);
  }
  const buttons = options.map((it, at) => button(it, () => press(at), { "aria-pressed": String(at === selected) }));
  return h("div", { class: "toggles", role: "group", "aria-label": label }, ...buttons);
}

/** Named values; those without a value are left out. @param {Record<string, Child>} values */
export function facts(values, className = "facts") {
  const items = Object.entries(values).map(([name, value]) => value && h("div", {}, h("dt", {}, name), h("dd", {}, value)));
  return h("dl", { class: className }, ...items);
}

/** A decoration beside a figure. @param {number} share from 0 to 1 */
export function meter(share) {
  const filled = h("span");
  filled.style.width = `${100 * Math.min(share || 0, 1)}%`;
  return h("span", { class: "meter" }, filled);
}
