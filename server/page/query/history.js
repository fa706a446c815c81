// What was run, and the editor's draft, by user and database. The browser keeps them until the user signs out.

import { session } from "../api.js";
import { openDialog } from "../ui/dialog.js";
import { bar, button, empty, fill, h, searchBox } from "../ui/dom.js";
import { shorten, time } from "../ui/format.js";
import { grid } from "../ui/grid.js";
import { highlight } from "../ui/lexer.js";

/** @typedef {{ sql: string, at: number }} Entry */

const PREFIX = "orrery.sql.";
const ENTRY_COUNT_MAX = 100;
const LENGTH_MAX = 20_000;
/** A text that may hold a secret, or names what is to be erased, is not stored. */
const SENSITIVE = /password|passphrase|secret|crypt|\berase\b/i;

/** @param {string} kind */
const key = (kind) => PREFIX + JSON.stringify([kind, session.user, session.database]);

/** @param {string} sql */
const mayStore = (sql) => sql.length <= LENGTH_MAX && !SENSITIVE.test(sql);

/** @returns {Entry[]} */
const entries = () => JSON.parse(localStorage.getItem(key("history")) ?? "[]");

export const loadDraft = () => sessionStorage.getItem(key("draft")) ?? "";

/** @param {string} sql */
export const saveDraft = (sql) => sessionStorage.setItem(key("draft"), mayStore(sql) ? sql : "");

/** @param {string} sql */
export function remember(sql) {
  if (!mayStore(sql)) return;
  try {
    const all = [{ sql, at: Date.now() }, ...entries().filter((it) => it.sql !== sql)];
    localStorage.setItem(key("history"), JSON.stringify(all.slice(0, ENTRY_COUNT_MAX)));
  } catch (error) {
    // Full storage must not keep the statement from running.
    console.warn("the history was not saved", error);
  }
}

export function forgetAll() {
  for (const storage of [localStorage, sessionStorage]) {
    for (const name of Object.keys(storage)) if (name.startsWith(PREFIX)) storage.removeItem(name);
  }
}

/** @param {(sql: string) => void} onPick */
export function openHistory(onPick) {
  const list = h("div");
  const search = searchBox("Search the history", show);
  const dialog = openDialog("History", bar(search, button("Clear", clear)), list);

  function clear() {
    localStorage.removeItem(key("history"));
    show("");
  }

  /** @param {string} sql */
  function pick(sql) {
    dialog.close();
    onPick(sql);
  }

  /** @param {string} filter */
  function show(filter) {
    const found = entries().filter((it) => it.sql.toLowerCase().includes(filter));
    /** @type {import("../ui/grid.js").Column<Entry>[]} */
    const columns = [
      { title: "Statement", class: "wide", cell: ({ sql }) => button(highlight(shorten(sql, 300)), () => pick(sql), { class: "plain" }) },
      { title: "Last run", class: "nowrap", cell: ({ at }) => time(at) },
    ];
    fill(list, found.length > 0 ? grid("Earlier statements", columns, found, { pageSize: 10 }) : empty("No statements."));
  }

  show("");
  search.focus();
}
