// Supabase's client over library.sql. The arguments are the URL and a token.

import assert from "node:assert/strict";
import { PostgrestClient } from "@supabase/postgrest-js";

const db = new PostgrestClient(process.argv[2], { headers: { apikey: process.argv[3] } });
const [books, authors] = [() => db.from("books"), () => db.from("authors")];

/** Reports each difference, and goes on. */
async function check(request, expected) {
  const response = await request;
  const all = { ...response, code: response.error?.code };
  try {
    assert.deepEqual(Object.fromEntries(Object.keys(expected).map((key) => [key, all[key]])), expected);
  } catch {
    console.error(request.method, decodeURIComponent(request.url), JSON.stringify(response));
    process.exitCode = 1;
  }
}
const gives = (request, data) => check(request, { data, error: null });
const fails = (request, status, code) => check(request, { status, code });

for (const [ids, filter, ...args] of [
  [[2], "eq", "title", "Dogs, (wet)"],
  [[], "eq", "title", "x' OR true --"],
  [[1, 3], "neq", "id", 2],
  [[2, 3], "in", "title", ["Owls", "Dogs, (wet)"]],
  [[], "in", "id", []],
  [[1], "ilike", "title", "*CAT%"],
  [[2, 3], "likeAnyOf", "title", ["D*", "O*"]],
  [[3], "filter", "title", "imatch", "^o"],
  [[1, 2], "not", "info", "is", null],
  [[2, 3], "filter", "years", "isdistinct", "[1,5)"],
  [[2], "gt", "info->size->pages", 99],
  [[1], "eq", "info->>it's", 1],
  [[1], "contains", "info", { size: { pages: 10 } }],
  [[1], "containedBy", "words", ["a", "b"]],
  [[2], "overlaps", "words", ["c"]],
  [[1], "rangeLt", "years", "[5,6)"],
  [[2], "rangeAdjacent", "years", "[9,10)"],
  [[1], "textSearch", "title", "run cat", { config: "english", type: "websearch" }],
  [[2, 3], "or", 'id.in.(3,4),and(title.eq."Dogs, (wet)",words.cs.{b,c},not.or(id.lte.1))'],
  [[3], "eq", "shout", "OWLS"],
]) {
  await gives(books().select("id")[filter](...args).order("id"), ids.map((id) => ({ id })));
}

for (const [table, select, row] of [
  ["books", "n:id::text, info->size->>pages, words->-1", { n: "1", pages: "10", words: "b" }],
  ["books", "authors(name, portraits(url))", { authors: { name: "Ann", portraits: { url: "a.png" } } }],
  ["books", "...authors(name), tags(count)", { name: "Ann", tags: [{ count: 2 }] }],
  ["authors", "mentor:mentor_id(id), pupils:authors(count)", { mentor: null, pupils: [{ count: 2 }] }],
  ["authors", "...letters!sender(receiver), got:letters!letters_receiver_fkey(*)", { receiver: [2], got: [] }],
  ["titles", "writer(name)", { writer: { name: "Ann" } }],
]) {
  await gives(db.from(table).select(select).eq("id", 1).single(), row);
}
const newest = () => authors().select("books(id)").order("id").order("id", { referencedTable: "books", ascending: false });
await gives(newest(), [{ books: [{ id: 2 }, { id: 1 }] }, { books: [{ id: 3 }] }, { books: [] }]);
await gives(newest().range(1, 1, { referencedTable: "books" }), [{ books: [{ id: 1 }] }, { books: [] }, { books: [] }]);
const tagged = authors().select("id, books!inner(id, tags!inner())", { count: "exact" }).eq("books.tags.label", "new");
await check(tagged.limit(1), { data: [{ id: 1, books: [{ id: 1 }] }], count: 1 });
await gives(authors().select("id, books()").is("books", null), [{ id: 3 }]);
await gives(books().select("id, authors()").order("authors(name)", { ascending: false }).limit(1), [{ id: 3 }]);
await gives(books().select("authors(id), id.sum(), count()").lt("id", 3), [{ authors: { id: 1 }, sum: 3, count: 2 }]);
await check(books().select("id", { count: "exact" }).order("id").range(1, 1), { data: [{ id: 2 }], count: 3, status: 206 });
await check(books().select("*", { count: "exact", head: true }).gt("id", 1), { count: 2, status: 200 });
await gives(books().select("id, title").eq("id", 2).csv(), 'id,title\n2,"Dogs, (wet)"');
await fails(books().select("*", { count: "exact" }).range(7, 8), 416, "PGRST103");
await fails(authors().select("letters(*)"), 300, "PGRST201");
await fails(authors().select("tags(*)"), 400, "PGRST200");
await fails(authors().select("missing"), 400, "42703");
await fails(db.from("pg_authid").select(), 404, "PGRST205");
await fails(db.schema("pg_catalog").from("pg_authid").select(), 406, "PGRST106");

await gives(db.rpc("plus", { a: 1 }), 2);
await gives(db.rpc("plus", { a: 1, b: 5 }, { get: true }), 6);
const page = db.rpc("books_of", { author: 1 }, { count: "exact" }).select("id, authors(name)").order("id").range(1, 5);
await check(page, { data: [{ id: 2, authors: { name: "Ann" } }], count: 2 });
await gives(db.rpc("books_of", { author: 1 }, { get: true }).select("id").lt("id", 2), [{ id: 1 }]);
const echoed = { list: ['a"', null], doc: "text", mood: "wild", code: 'a"c' };
await gives(db.rpc("echo", echoed), echoed);
await gives(db.rpc("whole", echoed), echoed);
await gives(db.rpc("spread", { n: [4, 5] }), [4, 5]);
await gives(db.rpc("numbered"), [{ n: 1 }, { n: 2 }]);
await fails(db.rpc("add_tag", { id: 7 }, { get: true }), 405, "25006");
await check(db.rpc("add_tag", { id: 7 }), { status: 204 });
await fails(db.rpc("add_tag", { id: 7 }), 409, "23505");
await fails(db.rpc("plus", { c: 1 }), 404, "PGRST202");
await fails(db.rpc("pay"), 402, "PT402");

await gives(books().insert({ author_id: 3 }).select("id, shout, authors(name)"), [{ id: 4, shout: "UNTITLED", authors: { name: "Cy" } }]);
await gives(books().insert([{ title: "a" }, {}]).select("title"), [{ title: "a" }, { title: null }]);
await gives(books().insert([{ title: "a" }, {}], { defaultToNull: false }).select("title"), [{ title: "a" }, { title: "untitled" }]);
await check(books().insert({}, { count: "exact" }), { status: 201, count: 1 });
await gives(books().insert([]).select(), []);
await gives(authors().upsert([{ id: 3, name: "Cyd" }, { id: 4, name: "Di" }]).select("mentor_id"), [{ mentor_id: 1 }, { mentor_id: null }]);
await gives(authors().upsert({ id: 5, name: "Di" }, { onConflict: "name", ignoreDuplicates: true }).select(), []);
await gives(db.from("titles").update({ title: "Bats" }).eq("title", "Owls").select("id, title"), [{ id: 3, title: "Bats" }]);
const typed = { title: 'a"\n', info: "text", words: ["a,b", null], years: "[1,2)", author_id: null };
await gives(books().update(typed).eq("id", 4).select(Object.keys(typed).join()), [typed]);
await fails(authors().update({ name: "far too long" }).eq("id", 1), 400, "22001");
await fails(authors().insert({ id: 6, name: "far too long" }), 400, "22001");
await fails(authors().insert({ 'id") --': 6 }), 400, "PGRST204");
const added = () => books().delete({ count: "exact" }).gt("id", 3);
await fails(added().select().single(), 406, "PGRST116");
await fails(added().maxAffected(5), 400, "PGRST124");
await fails(added().rollback(), 400, "PGRST122");
await fails(added().limit(1), 400, "0A000");
await fails(added().filter("id", "equals", 4), 400, "PGRST100");
await fails(added().eq("authors.id", 1), 400, "PGRST108");
await check(added(), { status: 204, count: 6 });
