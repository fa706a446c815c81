// That the types say what the package does: compiled, never run.

import { OrreryError, open, type Database, type Row } from "orrerydb";
import { Keyring, generateKey } from "orrerydb/encryption";
import { FAULTS, replay, simulate } from "orrerydb/testing";

const db: Database = await open("opfs:shop.orrery", { seed: 7, durability: "interval:10" });
const rows: Row[] = await db.query("select 1", [1, 2n, "a", null, [1, [2]], new Date(), new Uint8Array(1)]);
const typed: { id: number; name: string }[] = await db.query<{ id: number; name: string }>("select id, name from t");
const count: number = await db.transaction(async (transaction) => {
  const statement = await transaction.prepare("insert into t values ($1)");
  return statement.executeMany([[1], [2]]);
});
for await (const row of await db.cursor("select id from t")) console.log(row.id, count, rows, typed);
const bytes: Uint8Array = await db.queryArrow("select 1");
const closed: Promise<void> = db[Symbol.asyncDispose]();
const found: Uint8Array | null = await db.keyValue.get("a");
try {
  await db.exec("selec");
} catch (error) {
  if (error instanceof OrreryError) console.log(error.code, error.position?.toFixed(), bytes, found, closed);
}
const client = (db: Database) => db.execute("select 1");
await simulate({ clients: [client, (db) => db.sleep(db.random())], faults: FAULTS, tolerate: ["40001", RangeError] });
console.log((await (await replay(bytes)).query("select 1", { step: 0 })).rows[0][0]?.length);
const email = new Keyring({ 1: generateKey() }).column("t.email", { searchable: true });
await db.query("select $1, $2", [await email.encrypt("a"), await email.searchTokens("a")]);
// @ts-expect-error: a number is no plaintext.
await email.encrypt(5);
// @ts-expect-error: there is no such fault.
await simulate({ clients: [client], faults: ["flood"] });
// @ts-expect-error: a symbol is no parameter.
await db.query("select $1", [Symbol()]);
// @ts-expect-error: there is no such option.
await open("memory", { durable: true });

const shared = await open("opfs:shop.orrery", { shared: true });
for await (const change of await shared.subscribe<{ id: number }>("t", { snapshot: true })) console.log(change.new?.id.toFixed());
await (await shared.liveQuery("select $1", [1], { onUpdate: (update) => update.added[0].index, onError: console.error })).close();
