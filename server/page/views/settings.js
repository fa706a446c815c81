// The settings of a new session, those that tune themselves, and changing them for the database.

import { records, session, statistics } from "../api.js";
import { confirmAction, openDialog } from "../ui/dialog.js";
import { button, empty, fill, h, searchBox } from "../ui/dom.js";
import { quoteName, quoteText, shorten } from "../ui/format.js";
import { actionColumn, grid, textColumn } from "../ui/grid.js";
import { isCode, tokenize } from "../ui/lexer.js";
import { card, panel } from "../ui/panel.js";

/** @import { Row } from "../api.js" */

const SETTINGS = `SELECT name, current_setting(name) AS value, short_desc, category, context, vartype, to_json(enumvals) AS choices
  FROM pg_settings ORDER BY name !~ '^(orrery[.]tuning|memory[.])', context = 'internal', name`;
const TUNED = [
  textColumn("Setting", "name"),
  textColumn("Value", "value"),
  textColumn("Initially", "initial"),
  textColumn("State", "state"),
];
/** As a database's default, these would refuse the statement that resets them. */
const SELF_LOCKING = ["orrery.read_only", "default_transaction_read_only"];

/** @type {import("../ui/grid.js").Column<Row>[]} */
const COLUMNS = [
  { title: "Setting", class: "nowrap", cell: (row) => h("code", {}, row.name) },
  { title: "Value", class: "nowrap", cell: (row) => h("strong", {}, shorten(row.value ?? "", 40)) },
  { ...textColumn("Meaning", "short_desc"), class: "wide" },
  actionColumn((row) => {
    const isFixed = row.context === "internal" || SELF_LOCKING.includes(String(row.name));
    return [!isFixed && button("Change", () => openSetting(row), { "aria-label": `Change ${row.name}` })];
  }),
];

export function settingsView() {
  /** @type {Row[]} */
  let rows = [];
  const state = {};
  const list = h("div");
  const search = searchBox("Filter settings", show);

  function show() {
    const found = rows.filter((it) => `${it.name} ${it.short_desc}`.toLowerCase().includes(search.value.trim().toLowerCase()));
    fill(list, found.length > 0 ? grid("Settings", COLUMNS, found, state) : empty("No settings match."));
  }

  const all = panel(async () => {
    rows = await records(SETTINGS);
    show();
    return list;
  });
  const tuned = panel(async () => grid("Tuned values", TUNED, await statistics("SELECT * FROM orrery.tuned_settings")));
  return [card("Self-tuned settings", tuned), card("All settings", all, search)];
}

/** @param {Row} setting */
function openSetting({ name, value, short_desc, category, context, vartype, choices }) {
  /** @type {string[] | null} */
  const options = vartype === "bool" ? ["on", "off"] : JSON.parse(choices ?? "null");
  const attributes = { class: "grow", "aria-label": "Value", autofocus: true };
  const input = options?.length
    ? h("select", attributes, ...options.map((it) => h("option", { selected: it === value }, it)))
    : h("input", { ...attributes, value });
  const isSystem = context === "sighup" || category?.endsWith("Self-Tuning");
  const alter = isSystem ? "ALTER SYSTEM" : `ALTER DATABASE ${quoteName(session.database ?? "")}`;
  const lasts = name?.startsWith("memory.") ? ", until it closes" : "";
  const note = isSystem ? `It applies to this database at once${lasts}.` : "It applies to new sessions of this database.";

  /** @param {string} verb @param {string} clause */
  function review(verb, clause) {
    dialog.close();
    confirmAction({ verb, subject: String(name), sql: `${alter} ${clause}`, note });
  }

  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    review("Set", `SET ${name} = ${name === "search_path" ? nameList(input.value) : quoteText(input.value)}`);
  }

  const reset = button("Reset to default", () => review("Reset", `RESET ${name}`));
  const form = h("form", { class: "bar", onsubmit }, input, h("button", { class: "primary" }, "Review"), reset);
  const dialog = openDialog(String(name), h("p", {}, short_desc), form);
}

/** In one pair of quotes, a list would be a single name. @param {string} text */
function nameList(text) {
  const tokens = tokenize(text).filter(isCode);
  const isList = tokens.length > 0 && tokens.every((it, at) => (at % 2 === 0 ? it.kind !== "symbol" : it.text === ","));
  return isList ? text : quoteText(text);
}
