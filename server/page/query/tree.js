// Schemas, tables, columns and indexes as nested disclosure elements. A branch is built when it is first opened.

import { button, empty, fill, h, muted, searchBox } from "../ui/dom.js";

/** @import { Child } from "../ui/dom.js" */
/** @import { Name, Relation } from "./schema.js" */

/** @param {{ insert: (sql: string) => void, preview: (sql: string) => void }} actions */
export function tree({ insert, preview }) {
  const list = h("div", { class: "branches" }, empty("Loading…"));
  /** What the user has opened or closed. @type {Map<string, boolean>} */
  const choices = new Map();
  /** @type {Relation[]} */
  let relations = [];
  const search = searchBox("Find a table or column", () => show(relations));

  /** @param {string} path @param {boolean} startsOpen @param {Child[]} label @param {() => Node[]} children */
  function branch(path, startsOpen, label, children) {
    const summary = h("summary", { title: path }, ...label);
    const details = h("details", { open: choices.get(path) ?? startsOpen }, summary);
    const build = () => details.open && details.children.length === 1 && details.append(...children());
    summary.addEventListener("click", () => choices.set(path, !details.open));
    details.addEventListener("toggle", build);
    build();
    return details;
  }

  /** @param {Name} name */
  const leaf = ({ name, sql, detail }) =>
    h("button", { class: "plain", title: `${sql} ${detail}`, onclick: () => insert(sql) }, h("span", {}, name), " ", muted(detail));

  /** @param {Relation} relation */
  function relationBranch({ name, sql, schemaSql, detail, columns, indexes }) {
    const path = `${schemaSql}.${sql}`;
    return branch(path, false, [h("span", {}, name), detail !== "table" && muted(detail)], () => [
      ...[...columns, ...indexes].map(leaf),
      button("Show rows", () => preview(`SELECT * FROM ${path} LIMIT 100;`), { class: "plain link", "aria-label": `Show rows of ${name}` }),
    ]);
  }

  /** @param {Relation[]} all */
  function show(all) {
    relations = all;
    const filter = search.value.trim().toLowerCase();
    const found = all.filter((it) => [it, ...it.columns].some(({ name }) => name.toLowerCase().includes(filter)));
    const schemas = [...Map.groupBy(found, (it) => it.schemaSql)].map(([path, members]) => {
      const label = [h("strong", {}, members[0].schema), muted(String(members.length))];
      return branch(path, filter !== "" || members[0].isVisible, label, () => members.map(relationBranch));
    });
    fill(list, ...schemas, found.length === 0 && empty("No tables."));
  }

  list.addEventListener("keydown", (event) => navigate(list, event));
  return {
    element: h("section", { class: "tree card", "aria-label": "Tables" }, search, list),
    show,
    /** @param {string} message */
    fail: (message) => fill(list, h("pre", { class: "error" }, message)),
  };
}

/** @param {HTMLElement} list @param {KeyboardEvent} event */
function navigate(list, event) {
  const { key, target } = event;
  if (!key.startsWith("Arrow") || !(target instanceof HTMLElement)) return;
  event.preventDefault();
  if (key === "ArrowUp" || key === "ArrowDown") {
    const visible = [...list.querySelectorAll("summary, button")].filter((it) => it.checkVisibility());
    const next = visible[visible.indexOf(target) + (key === "ArrowUp" ? -1 : 1)];
    if (next instanceof HTMLElement) next.focus();
  } else if (target.matches("summary") && target.closest("details")?.open === (key === "ArrowLeft")) target.click();
  else if (key === "ArrowLeft") target.closest("details[open]")?.querySelector("summary")?.focus();
}
