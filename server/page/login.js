// The sign-in form, for a password or a token.

import { ServerError, busiestDatabase, describe, identify, logIn, restart } from "./api.js";
import { fill, h, muted, toggles } from "./ui/dom.js";

/** @param {import("./api.js").Session} suggested */
export function loginForm(suggested) {
  const user = h("input", { id: "user", value: suggested.user, autocomplete: "username", autocapitalize: "off", required: true });
  const password = h("input", { id: "password", type: "password", autocomplete: "current-password", required: true });
  const token = h("input", { id: "token", type: "password", autocomplete: "off", required: true });
  const database = h("input", { id: "database", value: suggested.database, autocapitalize: "off", placeholder: "The busiest" });
  const hint = muted("The server's own is in the file ", h("code", {}, "http.token"), " of its data directory.");
  const methods = [
    [h("label", {}, "Token", token), hint],
    [h("label", {}, "User", user), h("label", {}, "Password", password)],
  ];
  const first = suggested.user ? 1 : 0;
  const fields = h("div", { class: "fields" }, ...methods[first]);
  const refusal = h("pre", { id: "refusal", class: "error", role: "alert" }, suggested.notice);
  const submit = h("button", { class: "primary" }, "Sign in");
  (suggested.user ? password : token).autofocus = true;

  /** @param {string} [name] of a database */
  async function signIn(name) {
    const tokens = token.isConnected
      ? { token: token.value.trim() }
      : await logIn({ user: user.value, password: password.value, database: name });
    return identify({ ...tokens, database: name });
  }

  /** @param {import("./api.js").Session} current */
  async function moveToBusiest(current) {
    try {
      const busiest = await busiestDatabase(current);
      const moved = busiest === current.database ? current : await signIn(busiest);
      return moved.database === busiest ? moved : current;
    } catch (error) {
      // The token, or the server's rules, may allow only the database that the user is in already.
      if (error instanceof ServerError) return current;
      throw error;
    }
  }

  /** @param {Event} event */
  async function onsubmit(event) {
    event.preventDefault();
    submit.disabled = true;
    fill(refusal);
    try {
      const first = await signIn(database.value || undefined);
      restart(database.value || !first.user ? first : await moveToBusiest(first));
    } catch (error) {
      fill(refusal, describe(error));
      submit.disabled = false;
    }
  }

  const chooser = toggles("Sign in with", ["Token", "Password"], first, (at) => fill(fields, ...methods[at]));
  return h("form", { id: "login", class: "fields", onsubmit }, chooser, fields, h("label", {}, "Database", database), refusal, submit);
}
