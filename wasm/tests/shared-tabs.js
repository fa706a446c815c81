// `shared: true` in Chromium, for `browser.js`.

// The functions that run in a page keep these on its `window`.
/* global blocked, codeOf, db, doubtful, open_, streamed */

import assert from "node:assert/strict";

const until = (page, condition) => page.waitForFunction(condition, { polling: 10, timeout: 100_000 });

/** Opens it as `db`; the code of the error, if any. */
function join(page, name, options = {}) {
  return page.evaluate(async (name, { key }) => {
    const { open } = await import("/orrerydb/index.js");
    window.codeOf = (promise) => promise.then(() => "ok", (error) => error.code);
    const options = { shared: true, ...(key && { key: new Uint8Array(32).map((_, at) => at * key) }) };
    return codeOf(open(`opfs:${name}`, options).then((db) => (window.db = db)));
  }, name, options);
}

/** Keeps the ids that a stream has inserted in `streamed`, and a live query's in `live`. */
function follow(page) {
  return page.evaluate(async () => {
    window.streamed = [];
    await db.subscribe("t", { onChange: (change) => change.operation === "insert" && streamed.push(change.new.id) });
    await db.liveQuery("select id from t order by id", [], { onUpdate: ({ rows }) => (window.live = rows.map((it) => it.id)) });
  });
}

const sees = (page, ids) => until(page, `streamed.join() === "${ids}" && window.live?.join() === "${ids}"`);
const begin = (page, id) => page.evaluate(`db.begin().then((it) => (window.open_ = it).execute("insert into t values (${id})"))`);

export async function sharedTabs(newTab) {
  const tabs = [];
  for (let count = 0; count < 5; count++) {
    tabs.push(await newTab());
    assert.equal(await join(tabs[count], "shared"), "ok");
  }
  const [first, second, third, leaver, watcher] = tabs;
  await second.evaluate(() => db.exec("create table t (id integer primary key); create table runs (n integer)"));
  await watcher.evaluate(() => db.exec("set app.tab = 'watcher'"));
  for (const tab of [first, third, watcher]) await follow(tab);
  await second.evaluate(() => db.transaction((it) => it.execute("insert into t values (1)")));
  for (const tab of [first, watcher]) await sees(tab, [1]);
  assert.equal(await second.evaluate(() => codeOf(db.exec("begin"))), "25000");
  assert.equal(await second.evaluate(() => codeOf(db.query("show app.tab"))), "42704");

  // A transaction is its tab's own. A write that meets its lock waits, and closing the tab rolls it back.
  await begin(leaver, 2);
  await second.evaluate(() => void (window.blocked = codeOf(db.execute("insert into t values (2)"))));
  assert.deepEqual(await first.evaluate(() => db.query("select id from t")), [{ id: 1 }]);
  await leaver.close();
  assert.equal(await second.evaluate(() => blocked), "ok");
  assert.equal(await second.evaluate(() => codeOf(db.export())), "ok");

  // The owner closes the database: the transaction is lost, and the call that waited for it runs at the next owner.
  await begin(third, 30);
  await watcher.evaluate(() => void (window.blocked = codeOf(db.exec("insert into t values (3)"))));
  await first.evaluate(() => db.close());
  assert.equal(await watcher.evaluate(() => blocked), "ok");
  assert.equal(await third.evaluate(() => codeOf(open_.execute("insert into t values (31)"))), "40001");
  assert.equal(await third.evaluate(() => codeOf(open_.commit())), "40001");
  await sees(watcher, [1, 2, 3]);

  // The owner's tab closes between a commit and its answer.
  await second.evaluate(() => void (BroadcastChannel.prototype.postMessage = () => {}));
  await watcher.evaluate(() => void (window.doubtful = codeOf(db.exec("insert into runs values (1); insert into t values (4)"))));
  await until(second, async () => (await db.query("select from t where id = 4")).length === 1);
  await second.close();
  assert.equal(await watcher.evaluate(() => doubtful), "08007");
  await watcher.evaluate(() => db.execute("insert into t values (5)"));
  for (const tab of [third, watcher]) await sees(tab, [1, 2, 3, 4, 5]);
  const found = await watcher.evaluate(() => db.query("select count(*), current_setting('app.tab') as tab from runs"));
  assert.deepEqual(found, [{ count: 1, tab: "watcher" }]);
  for (const tab of [watcher, third]) await tab.evaluate(() => db.close());

  assert.deepEqual(await Promise.all([first, third].map((tab) => join(tab, "secret", { key: 3 }))), ["ok", "ok"]);
  assert.deepEqual([await join(watcher, "secret"), await join(watcher, "secret", { key: 5 })], ["28K01", "28K02"]);
  console.log("shared tabs: transactions, subscriptions, two takeovers, a commit in doubt, keys");
}

export async function frozenTabs(newTab) {
  const tabs = [await newTab(), await newTab(), await newTab()];
  for (const tab of tabs) assert.equal(await join(tab, "frozen"), "ok");
  const [owner, guest, active] = tabs;
  await active.evaluate(() => db.exec("create table t (id integer primary key)"));
  for (const tab of tabs) await follow(tab);
  for (const [id, tab] of [guest, owner].entries()) {
    await begin(tab, id);
    const devTools = await tab.createCDPSession();
    await devTools.send("Page.setWebLifecycleState", { state: "frozen" });
    assert.equal(await active.evaluate((id) => codeOf(db.transaction((open) => open.execute("insert into t values ($1)", [id]))), id), "ok");
    await devTools.send("Page.setWebLifecycleState", { state: "active" });
    assert.equal(await tab.evaluate(() => codeOf(open_.commit())), "40001");
  }
  await owner.evaluate(() => db.execute("insert into t values (2)"));
  for (const tab of tabs) await sees(tab, [0, 1, 2]);
  console.log("frozen tabs: a transaction's and the owner's");
}
