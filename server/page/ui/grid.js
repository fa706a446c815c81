// A table with pages, and with sorting by the columns that have a key.

import { bar, button, h, muted } from "./dom.js";
import { number, time } from "./format.js";
import { replaceInPlace } from "./panel.js";

/** @import { Child } from "./dom.js" */
/** @import { Row } from "../api.js" */
/**
 * @template R
 * @typedef {{ title: string, subtitle?: string, class?: string, cell: (row: R) => Child, key?: (row: R) => number }} Column
 */
/** @typedef {{ page?: number, pageSize?: number, sortedBy?: string, isAscending?: boolean }} GridState */

/**
 * @template R
 * @param {string} label @param {Column<R>[]} columns @param {R[]} rows
 * @param {GridState} state changed in place, so that a caller can keep it across refreshes
 */
export function grid(label, columns, rows, state = {}) {
  const element = h("div", { class: "grid" });
  const pageSize = state.pageSize ?? 25;
  const lastPage = Math.max(Math.ceil(rows.length / pageSize) - 1, 0);

  /** @param {Column<R>} column */
  function heading({ title, subtitle, key, class: className }) {
    const isSorted = state.sortedBy === title;
    const sort = () => show({ sortedBy: title, isAscending: isSorted && !state.isAscending, page: 0 });
    const attributes = { scope: "col", class: className, "aria-sort": isSorted && (state.isAscending ? "ascending" : "descending") };
    return h("th", attributes, key ? button(title, sort, { class: "plain" }) : title, subtitle && h("small", {}, subtitle));
  }

  /** @param {number} current */
  function pager(current) {
    const targets = { First: 0, Previous: Math.max(current - 1, 0), Next: Math.min(current + 1, lastPage), Last: lastPage };
    const range = `${number(current * pageSize + 1)}–${number(Math.min((current + 1) * pageSize, rows.length))} of ${number(rows.length)}`;
    // A button with `disabled` would lose the keyboard's focus.
    const buttons = Object.entries(targets).map(([it, page]) =>
      button(it, () => show({ page }), { "aria-disabled": `${page === current}` }),
    );
    return bar(muted(range), ...buttons);
  }

  /** @param {GridState} change */
  function show(change) {
    Object.assign(state, change);
    const key = columns.find((it) => it.title === state.sortedBy)?.key;
    const sorted = key ? rows.toSorted((a, b) => (key(a) - key(b)) * (state.isAscending ? 1 : -1)) : rows;
    const page = Math.min(state.page ?? 0, lastPage);
    const lines = sorted
      .slice(page * pageSize, (page + 1) * pageSize)
      .map((row) => h("tr", {}, ...columns.map((it) => h("td", { class: it.class }, it.cell(row)))));
    const table = h("table", {}, h("thead", {}, h("tr", {}, ...columns.map(heading))), h("tbody", {}, ...lines));
    const scroller = h("div", { class: "scroll", tabindex: 0, role: "group", "aria-label": label }, table);
    replaceInPlace(element, scroller, lastPage > 0 && pager(page));
  }

  show({});
  return element;
}

/** @param {string} title @param {string} field @returns {Column<Row>} */
export const textColumn = (title, field) => ({ title, cell: (row) => row[field] });

/** @param {string} title @param {string} field @returns {Column<Row>} */
export const timeColumn = (title, field) => ({ title, class: "nowrap", cell: (row) => time(row[field]) });

/** @param {string} title @param {string} field @returns {Column<Row>} */
export const numberColumn = (title, field, format = number) => ({
  title,
  class: "number",
  cell: (row) => format(row[field]),
  key: (row) => Number(row[field]),
});

/** @param {(row: Row) => Child[]} buttons @returns {Column<Row>} */
export const actionColumn = (buttons) => ({ title: "Actions", class: "actions", cell: (row) => bar(...buttons(row)) });
