// The console's entry point: the frame around the views, routing by the address's fragment, the theme, and global keys.

import { describe, identify, logIn, nullIfDenied, records, restart, session } from "./api.js";
import { loginForm } from "./login.js";
import { forgetAll } from "./query/history.js";
import { openDialog } from "./ui/dialog.js";
import { button, facts, fill, h, icon, muted, select } from "./ui/dom.js";
import { panel, reloadPanels } from "./ui/panel.js";
import { alertCount, alertsView } from "./views/alerts.js";
import { clusterView } from "./views/cluster.js";
import { jobsView } from "./views/jobs.js";
import { overviewView } from "./views/overview.js";
import { queryView } from "./views/query.js";
import { sessionsView } from "./views/sessions.js";
import { settingsView } from "./views/settings.js";
import { shardsView } from "./views/shards.js";
import { statementsView } from "./views/statements.js";
import { tuningView } from "./views/tuning.js";

const LOGO = "M15 3.5A9 9 0 1 0 20.5 9M9 12a3 3 0 1 0 6 0 3 3 0 1 0-6 0M16.5 5.5a2 2 0 1 0 4 0 2 2 0 1 0-4 0";
const VIEWS = [
  { title: "Overview", build: overviewView, outline: "M4 4v16h16M8 15l4-6 3 4 5-7", worksWithoutSql: true },
  { title: "Query", build: queryView, outline: "M5 7l5 5-5 5M13 18h7" },
  { title: "Statements", build: statementsView, outline: "M4 6h16M4 12h11M4 18h6" },
  { title: "Tuning", build: tuningView, outline: "M13 3L5 14h6l-1 7 9-11h-7z" },
  { title: "Alerts", build: alertsView, outline: "M12 4l9 16H3zM12 10v4M12 17h0", extra: alertCount },
  { title: "Sessions", build: sessionsView, outline: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3" },
  { title: "Jobs", build: jobsView, outline: "M12 3a9 9 0 1 0 0 18 9 9 0 1 0 0-18M12 7v5l3 2", digit: 0 },
  { title: "Cluster", build: clusterView, outline: "M4 4h16v6H4zM4 14h16v6H4zM8 7h0M8 17h0", worksWithoutSql: true, ofServer: true },
  { title: "Shards", build: shardsView, outline: "M4 4h6v6H4zM14 4h6v6h-6zM4 14h6v6H4zM14 14h6v6h-6z", ofServer: true },
  { title: "Settings", build: settingsView, outline: "M4 7h16M4 17h16M9 4v6M15 14v6" },
].filter((view) => (session.user || view.worksWithoutSql) && !(session.isFile && view.ofServer));
/** The views by the digits of their keys. Those without a digit of their own count from 1. */
const BY_DIGIT = [VIEWS.find((view) => view.digit === 0), ...VIEWS.filter((view) => view.digit === undefined)];
const DATABASES = "SELECT datname FROM pg_database WHERE datallowconn AND (NOT datistemplate OR datname = current_database()) ORDER BY 1";
const THEMES = ["System theme", "Light theme", "Dark theme"];
const THEME_KEY = "orrery.theme";
const SHORTCUTS = {
  "Run the selection, or everything": "Ctrl+Enter",
  "Run the statement at the caret": "Ctrl+Shift+Enter",
  "Complete a name": "Ctrl+Space, then Tab",
  "Go to a view": "Alt+Shift+1 to 9, and 0 for Jobs",
  "Move in the tree or a chart": "Arrow keys",
  "Close a dialog": "Escape",
};

/** @param {{ title: string }} view */
const address = ({ title }) => `#${title.toLowerCase()}`;

/** @param {number} index */
function setTheme(index) {
  document.documentElement.dataset.theme = THEMES[index];
  localStorage.setItem(THEME_KEY, THEMES[index]);
  dispatchEvent(new Event("themechange"));
}

function signOut() {
  forgetAll();
  restart({});
}

/** @param {string} current */
function databaseChooser(current) {
  const list = select("Database", [current], 0, async () => {
    const database = list.value;
    list.value = current;
    /** @param {string} [notice] */
    const signIn = (notice) => openDialog(`Sign in to ${database}`, loginForm({ user: session.user, database, notice }));
    // The tokens that a password gets are for one database.
    if (session.refreshToken) signIn();
    else await identify({ token: session.token, database }).then(restart, (error) => signIn(describe(error)));
  });
  const chooser = panel(async () => {
    const rows = (await records(DATABASES).catch(nullIfDenied)) ?? [{ datname: current }];
    fill(list, ...rows.map(({ datname }) => h("option", { value: datname, selected: datname === current }, datname)));
    return list;
  });
  fill(chooser, list);
  return chooser;
}

/** @param {number} theme */
function showConsole(theme) {
  const [title, main] = [h("h1"), h("main", { tabindex: -1 })];
  const links = VIEWS.map((it) => h("a", { href: address(it) }, icon(it.outline), it.title, it.extra?.()));
  const account = h(
    "footer",
    {},
    muted(session.user ? `Signed in as ${session.user}` : "Status and metrics only"),
    select("Theme", THEMES, theme, setTheme),
    button("Shortcuts", () => openDialog("Keyboard shortcuts", facts(SHORTCUTS))),
    button("Sign out", signOut),
  );
  const refresh = button("Refresh", () => {
    reloadPanels();
    main.firstChild?.dispatchEvent(new Event("refresh"));
  });
  const chooser = session.database && !session.isFile ? [muted("Database"), databaseChooser(session.database)] : [];
  const header = h("header", { class: "bar" }, title, ...chooser, refresh);
  const navigation = h("nav", {}, h("div", { class: "brand" }, icon(LOGO), "Orrery"), ...links);
  document.body.prepend(h("div", { id: "console" }, navigation, header, main, account));

  function route() {
    const view = VIEWS.find((it) => address(it) === location.hash) ?? VIEWS[0];
    links.forEach((it) => it.setAttribute("aria-current", it.hash === address(view) ? "page" : "false"));
    document.title = [view.title, session.database, "Orrery"].filter(Boolean).join(" · ");
    fill(title, view.title);
    fill(main, ...view.build());
    main.scrollTo(0, 0);
    main.focus({ preventScroll: true });
  }

  addEventListener("hashchange", route);
  addEventListener("keydown", (event) => {
    const view = BY_DIGIT.find((_view, digit) => event.code === `Digit${digit}`);
    // Some Mac layouts type the backslash with these keys.
    if (!view || !event.altKey || !event.shiftKey || event.ctrlKey || event.key === "\\" || document.querySelector("dialog")) return;
    event.preventDefault();
    location.hash = address(view);
  });
  route();
}

const theme = Math.max(THEMES.indexOf(localStorage.getItem(THEME_KEY) ?? ""), 0);
setTheme(theme);
// `orrery console` puts it into the address, from which it goes at once.
const ticket = new URLSearchParams(location.hash.slice(1)).get("ticket");
if (ticket) {
  history.replaceState(null, "", location.pathname);
  logIn({ ticket }).then(
    ({ token }) => restart({ token, user: "orrery", database: "orrery", isFile: true }),
    (error) => restart({ notice: describe(error) }),
  );
} else if (session.token) showConsole(theme);
else document.body.prepend(h("main", { class: "card welcome" }, h("h1", { class: "brand" }, icon(LOGO), "Orrery"), loginForm(session)));
