// A question in words. The model's SQL is shown first, and runs only on confirmation.

import { call, describe } from "../api.js";
import { openDialog } from "../ui/dialog.js";
import { bar, button, empty, fill, h, muted } from "../ui/dom.js";
import { codeBlock } from "../ui/lexer.js";

/** @param {{ runReadOnly: (sql: string) => unknown, edit: (sql: string) => unknown }} actions */
export function openAsk({ runReadOnly, edit }) {
  const placeholder = "Which customers ordered most last month?";
  const question = h("input", { class: "grow", "aria-label": "Question", placeholder, required: true, autofocus: true });
  const submit = h("button", {}, "Write SQL");
  const answer = h("div", { class: "fields", "aria-live": "polite" });
  const note = muted("The server sends the question and the schema to its configured model. It sends no rows.");
  const dialog = openDialog("Ask in words", h("form", { class: "bar", onsubmit }, question, submit), note, answer);
  const controller = new AbortController();
  dialog.addEventListener("close", () => controller.abort());

  /** @param {Event} event */
  async function onsubmit(event) {
    event.preventDefault();
    submit.disabled = true;
    fill(answer, empty("Waiting for the model…"));
    try {
      const { sql, model } = await (await call("ask", { question: question.value }, controller.signal)).json();
      /** @param {(sql: string) => unknown} action */
      const closeAnd = (action) => () => {
        dialog.close();
        action(sql);
      };
      const run = button("Run read-only", closeAnd(runReadOnly), { class: "primary" });
      fill(answer, codeBlock(sql), bar(run, button("Copy to the editor", closeAnd(edit)), muted(`Written by ${model}. It may be wrong.`)));
    } catch (error) {
      fill(answer, h("pre", { class: "error" }, describe(error)));
    }
    submit.disabled = false;
  }
}
