// A list of guests that outlives a reload, through Drizzle's driver for PGlite.

import { sql } from "drizzle-orm";
import { jsonb, pgTable, serial, text } from "drizzle-orm/pg-core";
import { drizzle } from "drizzle-orm/pglite";
import { PGlite } from "orrerydb/pglite";

const guests = pgTable("guests", { id: serial().primaryKey(), name: text().notNull(), details: jsonb() });

// Drizzle's types name PGlite's own class.
const db = drizzle({ client: /** @type {never} */ (new PGlite("idb://guests")) });
await db.execute(sql`create table if not exists guests (id serial primary key, name text not null, details jsonb)`);

async function show() {
  const rows = await db.select().from(guests).orderBy(sql`${guests.name} collate "und-x-icu"`);
  document.querySelector("ul")?.replaceChildren(...rows.map(({ name }) => Object.assign(document.createElement("li"), { textContent: name })));
}

const [form] = document.forms;
form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const name = String(new FormData(form).get("name"));
  form.reset();
  await db.transaction((transaction) => transaction.insert(guests).values({ name, details: { languages: navigator.languages } }));
  await show();
});
await show();
form.querySelector("button")?.removeAttribute("disabled");
