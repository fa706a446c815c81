// The shipped engine in Chromium, while the server withholds its second part.

import assert from "node:assert/strict";
import fs from "node:fs";

const USUAL = `create table if not exists todo (id serial primary key, task text, done boolean default false);
  insert into todo (task) values ('shop'), ('cook'); update todo set done = true where id = 1`;
const RARE = "select to_tsvector('english', 'cats')::text as words";

export async function parts(page, restFile) {
  const outcome = (options, script, query) =>
    page.evaluate(async (options, script, query) => {
      const { open } = await import("/orrerydb/index.js");
      let db;
      try {
        db = await open("opfs:parts.orrery", options);
        await db.exec(script);
        return await db.query(query);
      } catch (error) {
        return error.code;
      } finally {
        await db?.close();
      }
    }, options, script, query);

  fs.renameSync(restFile, `${restFile}.withheld`);
  try {
    assert.deepEqual(await outcome({}, USUAL, "select task from todo where not done order by id"), [{ task: "cook" }]);
    assert.equal(await outcome({}, USUAL, RARE), "58P01");
    assert.equal(await outcome({ preload: true }, USUAL, "select 1"), "58P01");
  } finally {
    fs.renameSync(`${restFile}.withheld`, restFile);
  }
  assert.deepEqual(await outcome({}, "select", `${RARE}, count(*) from todo`), [{ words: "'cat':1", count: 4 }]);
  console.log("parts: a usual start needs only the first, and the rest comes when it is needed");
}
