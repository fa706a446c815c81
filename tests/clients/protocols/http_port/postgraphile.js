// PostGraphile over library.sql, on the PostgreSQL port that libpq's variables name.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { postgraphile } from "postgraphile";

const handler = postgraphile({ host: process.env.PGHOST }, "public", { ignoreRBAC: false, dynamicJson: true, disableQueryLog: true });
const server = createServer(handler).listen(0, "127.0.0.1");
await once(server, "listening");

async function gives(query, it) {
  const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ query }) };
  const response = await fetch(`http://127.0.0.1:${server.address().port}/graphql`, request);
  assert.deepEqual(await response.json(), { data: { it } });
}

await gives("{ it: allAuthors(first: 1, orderBy: NAME_ASC) { totalCount pageInfo { hasNextPage } nodes { booksByAuthorId(last: 1) { nodes { size } } } } }", {
  totalCount: 3,
  pageInfo: { hasNextPage: true },
  nodes: [{ booksByAuthorId: { nodes: [{ size: 11 }] } }],
});
await gives("{ it: bookById(id: 1) { words years { end { value } } } }", { words: ["a", "b"], years: { end: { value: 5 } } });
await gives("{ it: booksOf(author: 2) { nodes { title } } }", { nodes: [{ title: "Owls" }] });
await gives("mutation { it: createBook(input: { book: { authorId: 3 } }) { authorByAuthorId { name } } }", { authorByAuthorId: { name: "Cy" } });
await gives('mutation { it: updateBookById(input: { id: 4, bookPatch: { title: "a" } }) { book { title } } }', { book: { title: "a" } });
await gives("mutation { it: deleteBookById(input: { id: 4 }) { book { id } } }", { book: { id: 4 } });
await gives("mutation { it: whole(input: { arg0: { k: 1 } }) { json } }", { json: { k: 1 } });
process.exit();
