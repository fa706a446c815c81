// The tree, the editor and the results. There is one instance, so a statement keeps running while another view is open.

import { ServerError, call, describe, query, transaction } from "../api.js";
import { openAsk } from "../query/ask.js";
import { Editor } from "../query/editor.js";
import { loadDraft, openHistory, remember, saveDraft } from "../query/history.js";
import { planPicture } from "../query/plan.js";
import { commandTag, resultsView } from "../query/results.js";
import { loadSchema } from "../query/schema.js";
import { locate, split, statementAt, unwrapTransaction } from "../query/script.js";
import { tree } from "../query/tree.js";
import { bar, button, empty, fill, h } from "../ui/dom.js";
import { duration } from "../ui/format.js";
import { codeBlock } from "../ui/lexer.js";
import { reloadPanels } from "../ui/panel.js";

/** @import { Statement } from "../query/script.js" */
/** @import { Child } from "../ui/dom.js" */

const EXPLAIN = "EXPLAIN (SUMMARY, FORMAT JSON) ";
const SESSION_NOTE = "Each run has its own session. Run this together with the statements that need it.";

/** @type {QueryView | undefined} */
let instance;

export function queryView() {
  const view = (instance ??= new QueryView());
  view.loadSchema();
  queueMicrotask(() => view.editor.focus());
  return [view.element];
}

/** For the other views. @param {string} sql */
export function openInEditor(sql) {
  addEventListener("hashchange", () => instance?.editor.append(sql), { once: true });
  location.hash = "query";
}

class QueryView {
  editor = new Editor(loadDraft(), { onChange: saveDraft, onRun: (onlyAtCaret) => this.#run(this.#chosen(onlyAtCaret)) });
  /** @type {AbortController | null} */
  #running = null;
  #tree = tree({ insert: (sql) => this.editor.insert(sql), preview: (sql) => this.#runReadOnly(sql) });
  #outcome = h("span", { id: "outcome", class: "muted grow", role: "status" });
  #error = h("pre", { id: "error", class: "error", role: "alert" });
  #result = h("div", { id: "result", class: "stack" }, empty("Ctrl+Enter runs the selection, or everything, as one transaction."));
  #cancel = button("Cancel", () => this.#running?.abort(), { hidden: true });
  #starters = [
    button("Run", () => this.#run(this.#chosen(false)), { class: "primary", title: "Ctrl+Enter" }),
    button("Explain", () => this.#explain(false), { title: "Shows the plan without running the statement" }),
    button("Analyze", () => this.#explain(true), { title: "Runs the query read-only, and shows the rows and the time of each operator" }),
    button("Ask", () => this.#running || openAsk({ runReadOnly: (sql) => this.#runReadOnly(sql), edit: (sql) => this.editor.append(sql) })),
  ];

  constructor() {
    const history = button("History", () => openHistory((sql) => this.editor.append(sql)));
    this.element = h(
      "div",
      { class: "query", onrefresh: () => this.loadSchema() },
      this.#tree.element,
      h(
        "section",
        { class: "card", "aria-label": "Editor" },
        this.editor,
        bar(...this.#starters, this.#cancel, this.#outcome, history),
      ),
      h("section", { class: "card stack", "aria-label": "Results" }, this.#error, this.#result),
    );
  }

  async loadSchema() {
    try {
      this.editor.schema = await loadSchema();
      this.#tree.show(this.editor.schema.relations);
    } catch (error) {
      this.#tree.fail(describe(error));
    }
  }

  /** The selected statements. Without a selection, all or the one at the caret. @param {boolean} onlyAtCaret */
  #chosen(onlyAtCaret) {
    const { value } = this.editor;
    const { from, to } = this.editor.selection;
    if (from < to) return split(value.slice(from, to)).map((it) => ({ ...it, start: from + it.start }));
    const all = split(value);
    const current = statementAt(all, from);
    return onlyAtCaret && current ? [current] : all;
  }

  /** @param {Statement[]} chosen */
  #run(chosen) {
    if (chosen.length === 0) return;
    const statements = unwrapTransaction(chosen);
    const texts = statements.map((it) => it.sql);
    this.#execute(statements, 0, async (signal) => {
      remember(chosen.map((it) => `${it.sql};`).join("\n"));
      const results = chosen.length === 1 ? [await query(texts[0], { signal })] : await transaction(texts, signal);
      if (texts.some((it) => /^(CREATE|ALTER|DROP|DO|CALL)\b/i.test(it))) this.loadSchema();
      if (/^\w+\s+DATABASE\b/i.test(texts[0])) reloadPanels();
      const endsWithSession = /^(SET|RESET|LISTEN|DECLARE|PREPARE|CREATE\s+TEMP(ORARY)?)\b/i.test(texts[texts.length - 1]);
      const summary = results.length === 1 ? commandTag(results[0]) : `${results.length} statements`;
      return { summary, content: [endsWithSession && h("p", { class: "note" }, SESSION_NOTE), resultsView(results)] };
    });
  }

  /** @param {string} sql */
  #runReadOnly(sql) {
    this.#execute([], 0, async (signal) => {
      remember(sql);
      const result = await query(sql, { signal, queries_only: true });
      return { summary: `${commandTag(result)} · read-only`, content: [codeBlock(sql), resultsView([result])] };
    });
  }

  /** @param {boolean} analyze */
  #explain(analyze) {
    const [statement] = this.#chosen(true);
    if (!statement) return;
    const { sql } = statement;
    this.#execute(analyze ? [] : [statement], EXPLAIN.length, async (signal) => {
      // The route refuses statements with effects, which EXPLAIN ANALYZE would commit.
      const { rows } = analyze
        ? await (await call("explain", { sql, analyze, timing: true, format: "json", rows: "texts" }, signal)).json()
        : await query(EXPLAIN + sql, { signal });
      return { summary: analyze ? "EXPLAIN ANALYZE" : "EXPLAIN", content: [planPicture(rows.join("\n"))] };
    });
  }

  /**
   * @param {Statement[]} statements those of the editor that an error can point into
   * @param {number} prefixLength what was sent in front of them
   * @param {(signal: AbortSignal) => Promise<{ summary: string, content: Child[] }>} work
   */
  async #execute(statements, prefixLength, work) {
    if (this.#running) return;
    const [controller, begun, text] = [new AbortController(), performance.now(), this.editor.value];
    this.#setRunning(controller);
    fill(this.#outcome, "Running…");
    fill(this.#error);
    fill(this.#result);
    try {
      const { summary, content } = await work(controller.signal);
      fill(this.#outcome, `${summary} · ${duration(performance.now() - begun)}`);
      fill(this.#result, ...content);
    } catch (error) {
      const { statement: index, position } = error instanceof ServerError ? error.report : {};
      const failed = statements.at(index ?? 0);
      const place = failed && (position || index !== undefined) ? locate(text, failed, (position ?? 1) - prefixLength) : undefined;
      const failure = index === undefined ? "Failed" : "Failed; the transaction was rolled back";
      fill(this.#outcome, controller.signal.aborted ? "Cancelled, unless it was already committing" : failure);
      if (!controller.signal.aborted) fill(this.#error, describe(error, place?.excerpt));
      // A selection stays: without it the next Run would run everything.
      const { value, selection } = this.editor;
      if (place && value === text && selection.from === selection.to) this.editor.select(place.offset, place.offset);
    }
    this.#setRunning(null);
  }

  /** @param {AbortController | null} controller */
  #setRunning(controller) {
    this.#running = controller;
    this.#cancel.hidden = !controller;
    for (const it of this.#starters) it.setAttribute("aria-disabled", String(controller !== null));
  }
}
