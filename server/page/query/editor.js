// The SQL editor: a transparent textarea over a highlighted copy, so undo, input methods and screen readers are the browser's own.

import { fill, h, muted } from "../ui/dom.js";
import { highlight, isCode, tokenize } from "../ui/lexer.js";
import { complete } from "./completion.js";

/** @import { Name, Schema } from "./schema.js" */

/** In a longer text, completion waits for Ctrl+Space. */
const AUTOMATIC_LENGTH_MAX = 20_000;

export class Editor {
  /** @type {Schema} */
  schema = { relations: [], functions: [] };
  input = h("textarea", { id: "sql", "aria-label": "SQL", "aria-autocomplete": "list", "aria-controls": "completions", wrap: "off" });
  #copy = h("pre", { class: "copy", "aria-hidden": "true" });
  #gutter = h("pre", { class: "gutter", "aria-hidden": "true" });
  #list = h("ul", { id: "completions", role: "listbox", "aria-label": "Completions", tabindex: -1, hidden: true });
  element = h("div", { class: "editor" }, h("div", { class: "layers" }, this.#copy, this.#gutter), this.input, this.#list);
  /** @type {{ start: number, options: Name[] }} */
  #completion = { start: 0, options: [] };
  #active = 0;
  /** Enter completes only after the user has turned to the list. Before that it starts a line. */
  #isChoosing = false;

  /** @param {string} text */
  constructor(text) {
    const input = Object.assign(this.input, { value: text, spellcheck: false, autocapitalize: "off", placeholder: "SELECT …" });
    input.addEventListener("input", (event) => {
      this.#paint();
      const isTyped = event instanceof InputEvent && event.inputType === "insertText" && event.data?.length === 1;
      const isShort = input.value.length < AUTOMATIC_LENGTH_MAX;
      if (isTyped && isShort && /([\p{L}\w]{2}|\.\p{L}?)$/u.test(input.value.slice(0, input.selectionStart))) this.#suggest(false);
      else this.#close();
    });
    input.addEventListener("scroll", () => this.align());
    input.addEventListener("keydown", (event) => !event.isComposing && this.#handle(event) && event.preventDefault());
    for (const name of ["blur", "pointerdown"]) input.addEventListener(name, () => this.#close());
    this.#list.addEventListener("mousedown", (event) => event.preventDefault());
    this.#paint();
  }

  /** Replaces a range, by default the selection. @param {string} text */
  insert(text, start = this.input.selectionStart, end = this.input.selectionEnd) {
    this.select(start, end);
    // Deprecated, but no other way keeps the undo history.
    if (!document.execCommand("insertText", false, text)) {
      this.input.setRangeText(text, start, end, "end");
      this.input.dispatchEvent(new Event("input"));
    }
    this.#close();
  }

  /** Adds statements below the text and selects them, so that Run runs only them. @param {string} sql */
  append(sql) {
    const { value } = this.input;
    const tokens = tokenize(value);
    const isEnded = (tokens.findLast(isCode)?.text ?? ";") === ";";
    const end = tokens.at(-1)?.kind === "comment" ? "\n;" : ";";
    const gap = value && `${isEnded ? "" : end}\n\n`;
    this.insert(gap + sql, value.length, value.length);
    this.select(value.length + gap.length, this.input.value.length);
  }

  /** @param {number} start */
  select(start, end = start) {
    this.input.setSelectionRange(start, end);
    this.input.focus();
  }

  /** Moves the copy to the textarea's scroll position. */
  align() {
    this.#copy.style.translate = `${-this.input.scrollLeft}px ${-this.input.scrollTop}px`;
    this.#gutter.style.translate = `0 ${-this.input.scrollTop}px`;
  }

  #paint() {
    fill(this.#copy, highlight(this.input.value));
    fill(this.#gutter, Array.from(this.input.value.split("\n"), (_, at) => at + 1).join("\n"));
  }

  /** Returns whether it has used the key. @param {KeyboardEvent} event */
  #handle({ key, ctrlKey, metaKey, shiftKey }) {
    const isOpen = !this.#list.hidden && !ctrlKey && !metaKey && !shiftKey;
    if (key === " " && ctrlKey) this.#suggest(true);
    else if (isOpen && (key === "ArrowDown" || key === "ArrowUp")) this.#activate(this.#active + (key === "ArrowUp" ? -1 : 1), true);
    else if (isOpen && (key === "Tab" || (key === "Enter" && this.#isChoosing))) this.#accept(this.#active);
    else {
      this.#close();
      return isOpen && key === "Escape";
    }
    return true;
  }

  /** @param {boolean} isChoosing */
  #suggest(isChoosing) {
    const { value, selectionStart, scrollLeft, scrollTop } = this.input;
    const { start, options } = (this.#completion = complete(this.schema, value, selectionStart));
    if (options.length === 0) return this.#close();
    const items = options.map(({ sql, detail }, at) =>
      h("li", { id: `completion-${at}`, role: "option", onclick: () => this.#accept(at) }, sql, " ", muted(detail)),
    );
    fill(this.#list, ...items);
    const lines = value.slice(0, start).split("\n");
    this.#list.style.setProperty("--x", `calc(${lines[lines.length - 1].length}ch - ${scrollLeft}px)`);
    this.#list.style.setProperty("--y", `calc(${lines.length}lh - ${scrollTop}px)`);
    this.#list.hidden = false;
    this.#activate(0, isChoosing);
  }

  /** @param {number} index @param {boolean} isChoosing */
  #activate(index, isChoosing) {
    const items = [...this.#list.children];
    this.#active = (index + items.length) % items.length;
    this.#isChoosing = isChoosing;
    items.forEach((it, at) => it.setAttribute("aria-selected", String(at === this.#active)));
    items[this.#active].scrollIntoView({ block: "nearest" });
    this.input.setAttribute("aria-activedescendant", items[this.#active].id);
  }

  /** @param {number} index */
  #accept(index) {
    this.insert(this.#completion.options[index].sql, this.#completion.start);
  }

  #close() {
    this.#list.hidden = true;
    this.input.removeAttribute("aria-activedescendant");
  }
}
