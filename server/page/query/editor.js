// The SQL editor: CodeMirror, with the console's completion and colours.
//
// It lives in a shadow root. There CodeMirror adopts its style sheets instead of adding `<style>` elements, which the page's
// Content-Security-Policy forbids.

import { KEYWORDS, isCode, tokenize } from "../ui/lexer.js";
import * as cm from "../vendor/codemirror.js";
import { complete } from "./completion.js";

/** @import { Schema } from "./schema.js" */
/** @typedef {{ onChange: (text: string) => void, onRun: (onlyAtCaret: boolean) => void }} Listeners */

/** In a longer text, completion waits for Ctrl+Space. */
const AUTOMATIC_LENGTH_MAX = 20_000;
/** Completion begins by itself after two letters, or after a dot. */
const WORD_BEGUN = /([\p{L}\w]{2}|\.\p{L}?)$/u;

// PostgreSQL's own list of keywords has hundreds of common column names in it.
const DIALECT = cm.SQLDialect.define({ ...cm.PostgreSQL.spec, keywords: [...KEYWORDS].join(" ").toLowerCase(), types: "" });
const COLOURS = cm.HighlightStyle.define([
  { tag: [cm.tags.keyword, cm.tags.bool, cm.tags.null], class: "sql-keyword" },
  { tag: cm.tags.string, class: "sql-string" },
  { tag: cm.tags.special(cm.tags.string), class: "sql-name" },
  { tag: cm.tags.number, class: "sql-number" },
  { tag: cm.tags.comment, class: "sql-comment" },
]);
const THEME = cm.EditorView.theme({
  "&": { height: "100%" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { font: "var(--mono)", fontVariantLigatures: "none" },
  ".cm-content": { padding: "0.6rem 0", caretColor: "var(--text)" },
  ".cm-gutters": { minWidth: "2.6rem", justifyContent: "end", border: "0", background: "var(--raised)", color: "var(--muted)" },
  ".cm-lineNumbers .cm-gutterElement": { paddingRight: "0.5rem" },
  ".cm-placeholder, .sql-comment": { color: "var(--muted)" },
  ".sql-keyword": { color: "var(--blue)" },
  ".sql-string": { color: "var(--green)" },
  ".sql-number": { color: "var(--brass)" },
  ".cm-tooltip": { border: "1px solid var(--edge)", borderRadius: "6px", background: "var(--card)", overflow: "hidden" },
  ".cm-tooltip.cm-tooltip-autocomplete > ul": { font: "var(--mono)" },
  ".cm-tooltip.cm-tooltip-autocomplete > ul > li": { display: "flex", justifyContent: "space-between", padding: "0.2rem 0.55rem" },
  ".cm-tooltip-autocomplete ul li[aria-selected]": { background: "var(--tint)", color: "inherit" },
  ".cm-completionDetail": { marginLeft: "1rem", color: "var(--muted)", fontStyle: "normal" },
});

/** No option is selected until the user turns to the list, so Enter starts a line. Tab takes the first option. */
const EDITING_KEYS = [
  { key: "Ctrl-Space", run: cm.startCompletion },
  { key: "Escape", run: cm.closeCompletion },
  { key: "ArrowDown", run: cm.moveCompletionSelection(true) },
  { key: "ArrowUp", run: cm.moveCompletionSelection(false) },
  { key: "Tab", run: acceptSelectedOrFirst },
  { key: "Enter", run: cm.acceptCompletion },
  { key: "Enter", run: cm.insertNewlineKeepIndent, shift: cm.insertNewlineKeepIndent },
];

/** @param {cm.EditorView} view */
function acceptSelectedOrFirst(view) {
  if (!cm.selectedCompletion(view.state)) cm.moveCompletionSelection(true)(view);
  return cm.acceptCompletion(view);
}

/**
 * Left to itself, Chromium gives typed text the colour of the text that it replaces, by an inline style that the page's policy forbids.
 * @param {InputEvent} event @param {cm.EditorView} view
 */
function insertTyped({ inputType, data, isComposing, cancelable }, view) {
  if (inputType !== "insertText" || !data || isComposing || !cancelable) return false;
  view.dispatch(view.state.replaceSelection(data), { scrollIntoView: true, userEvent: "input.type" });
  return true;
}

export class Editor extends HTMLElement {
  /** @type {Schema} */
  schema = { relations: [], functions: [] };
  #view;

  /** @param {string} text @param {Listeners} listeners */
  constructor(text, { onChange, onRun }) {
    super();
    this.id = "sql";
    /** @param {KeyboardEvent} event */
    const runOnEnter = (event) => {
      const isRun = event.key === "Enter" && (event.ctrlKey || event.metaKey);
      if (isRun && !event.repeat) onRun(event.shiftKey);
      return isRun;
    };
    const completion = cm.autocompletion({
      override: [({ pos, explicit }) => this.#completions(pos, explicit)],
      defaultKeymap: false,
      icons: false,
      interactionDelay: 0,
      selectOnOpen: false,
    });
    const root = this.attachShadow({ mode: "open" });
    this.#view = new cm.EditorView({
      doc: text,
      parent: root,
      root,
      extensions: [
        cm.EditorView.domEventHandlers({ keydown: runOnEnter, beforeinput: insertTyped }),
        cm.keymap.of([...EDITING_KEYS, ...cm.defaultKeymap, ...cm.historyKeymap]),
        cm.EditorView.contentAttributes.of({ "aria-label": "SQL", tabindex: "0" }),
        cm.EditorView.updateListener.of((update) => update.docChanged && onChange(this.value)),
        cm.history(),
        cm.lineNumbers(),
        cm.bracketMatching(),
        cm.placeholder("SELECT …"),
        cm.syntaxHighlighting(COLOURS),
        completion,
        DIALECT,
        THEME,
      ],
    });
  }

  get value() {
    return this.#view.state.doc.toString();
  }

  /** @returns {{ from: number, to: number }} */
  get selection() {
    return this.#view.state.selection.main;
  }

  focus() {
    this.#view.focus();
  }

  /** Selects a range, by default everything, and takes the focus. */
  select(from = 0, to = this.#view.state.doc.length) {
    this.#view.dispatch({ selection: { anchor: from, head: to }, scrollIntoView: true });
    this.focus();
  }

  /** Replaces the selection. @param {string} text */
  insert(text) {
    this.#view.dispatch(this.#view.state.replaceSelection(text), { scrollIntoView: true, userEvent: "input.paste" });
    this.focus();
  }

  /** Adds statements below the text and selects them, so that Run runs only them. @param {string} sql */
  append(sql) {
    const { value } = this;
    const tokens = tokenize(value);
    const isEnded = (tokens.findLast(isCode)?.text ?? ";") === ";";
    const end = tokens.at(-1)?.kind === "comment" ? "\n;" : ";";
    const gap = value && `${isEnded ? "" : end}\n\n`;
    this.#view.dispatch({ changes: { from: value.length, insert: gap + sql }, userEvent: "input.paste" });
    this.select(value.length + gap.length);
  }

  /** @param {number} caret @param {boolean} isAsked */
  #completions(caret, isAsked) {
    const { doc } = this.#view.state;
    if (!isAsked && (doc.length > AUTOMATIC_LENGTH_MAX || !WORD_BEGUN.test(doc.sliceString(Math.max(caret - 4, 0), caret)))) return null;
    const { start, options } = complete(this.schema, this.value, caret);
    return { from: start, filter: false, options: options.map(({ sql, detail }) => ({ label: sql, detail })) };
  }
}
customElements.define("orrery-editor", Editor);
