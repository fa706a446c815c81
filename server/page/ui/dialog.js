// Modal dialogs, and the confirmation that every change outside the editor goes through.

import { call, describe, query, withBuiltinHint } from "../api.js";
import { bar, button, h } from "./dom.js";
import { codeBlock } from "./lexer.js";
import { reloadPanels } from "./panel.js";

/** @import { Child } from "./dom.js" */

const TOAST_MS = 5000;

/** @param {string} title @param {Child[]} content */
export function openDialog(title, ...content) {
  const close = button("Close", () => dialog.close());
  /** @type {HTMLDialogElement} */
  const dialog = h("dialog", { "aria-label": title, onclose: () => dialog.remove() }, bar(h("h2", {}, title), close), ...content);
  document.body.append(dialog);
  dialog.showModal();
  return dialog;
}

/**
 * Shows a statement and runs it on confirmation. A failure stays in the dialog; closing the dialog cancels the statement.
 * @param {{ verb: string, label?: string, subject: string, sql: string, note?: Child, run?: (signal: AbortSignal) => Promise<unknown> }} action
 */
export function confirmAction({ verb, label = verb, subject, sql, note, run = (signal) => query(withBuiltinHint(sql), { signal }) }) {
  const controller = new AbortController();
  const failure = h("pre", { class: "error", role: "alert" });
  const confirm = button(label, submit, { class: "primary" });
  const dialog = openDialog(`${verb} ${subject}?`, note && h("p", {}, note), codeBlock(sql), failure, bar(confirm));
  dialog.addEventListener("close", () => controller.abort());

  async function submit() {
    Object.assign(confirm, { disabled: true, textContent: "Running…" });
    try {
      await run(controller.signal);
      dialog.close();
      toast(`${verb} ${subject}: done`);
    } catch (error) {
      failure.textContent = describe(error);
      Object.assign(confirm, { disabled: false, textContent: label }).focus();
    }
    reloadPanels();
  }
}

/** @param {Parameters<typeof confirmAction>[0]} action */
export const actionButton = (action) =>
  button(action.verb, () => confirmAction(action), { "aria-label": `${action.verb} ${action.subject}` });

/**
 * The server runs the statement only if it is still advised.
 * @param {"advice" | "schema-advice" | "alerts"} source @param {string} subject @param {string | null} sql @param {Child} note
 */
export const applyButton = (source, subject, sql, note) =>
  sql && actionButton({ verb: "Apply", subject, sql, note, run: (signal) => call("apply", { source, statement: sql }, signal) });

/** @param {string} text */
function toast(text) {
  const message = h("p", {}, text);
  document.getElementById("toasts")?.append(message);
  setTimeout(() => message.remove(), TOAST_MS);
}
