// Knex creates, changes and uses its tables in MySQL's dialect, and mysql2 runs prepared statements on them.
import assert from "node:assert/strict";
import knex from "knex";
import mysql from "mysql2/promise";

const connection = JSON.parse(process.argv[2]);
const db = knex({ client: "mysql2", connection: { ...connection } });

const migration = {
  async up({ schema, fn }) {
    await schema
      .createTable("users", (table) => {
        table.increments();
        table.string("email").notNullable().unique();
        table.boolean("active").defaultTo(true);
        table.enu("role", ["user", "admin"]).defaultTo("user");
        table.json("settings");
        table.timestamps(true, true);
      })
      .createTable("orders", (table) => {
        table.bigIncrements();
        table.integer("user_id").unsigned().references("users.id").onDelete("CASCADE");
        table.decimal("price", 9, 2).index();
        table.float("weight");
        table.timestamp("placed").defaultTo(fn.now());
      });
  },
  down: ({ schema }) => schema.dropTable("orders").dropTable("users"),
};
const migrationSource = { getMigrations: async () => ["first"], getMigrationName: (name) => name, getMigration: async () => migration };
await db.migrate.latest({ migrationSource });

await db.schema.alterTable("users", (table) => table.integer("visits").notNullable().defaultTo(0));
await db.schema.alterTable("users", (table) => table.renameColumn("visits", "logins"));
assert.equal(await db.schema.hasColumn("users", "logins"), true);
assert.deepEqual((await db("users").columnInfo()).email, { defaultValue: null, type: "varchar", maxLength: 255, nullable: false });

const [id] = await db("users").insert({ email: "Ann@example.org", settings: JSON.stringify({ theme: "dark" }) });
await db("users").insert({ email: "ann@example.org", role: "admin" }).onConflict("email").merge(["role"]);
await db.transaction((tx) => tx("orders").insert([{ user_id: id, price: 10.5 }, { user_id: id, price: 1, placed: new Date() }]));
await db("users").where({ active: true }).increment("logins", 2);
const totals = db("users").join("orders", "users.id", "user_id").groupBy("users.id").select("role", "logins").sum("price as total").count();
assert.deepEqual(await totals, [{ role: "admin", logins: 2, total: "11.50", "count(*)": 2 }]);

const plain = await mysql.createConnection(connection);
const [found] = await plain.execute("SELECT id, settings->>'$.theme' AS theme, ? / 4 AS part FROM users WHERE email = ? LIMIT ?", [1, "ANN@example.org", 5]);
assert.deepEqual(found.map((row) => [row.id, row.theme, row.part]), [[id, "dark", 0.25]]);
const [changed] = await plain.execute("UPDATE orders SET price = price * (? / 100) WHERE placed < ?", [90, new Date(Date.now() + 2 * 86400e3)]);
assert.equal(changed.affectedRows, 2);
await plain.end();

await db.migrate.rollback({ migrationSource });
assert.equal(await db.schema.hasTable("users"), false);
await db.destroy();
