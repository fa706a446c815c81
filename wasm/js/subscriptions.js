// Change streams and live queries, as programs use them. They poll `poller.js`, wherever it runs, and subscribe again when the database
// was reopened: by `export`, or by another tab.

import { OrreryError } from "./error.js";

class Subscription {
  #call;
  #open;
  #request;
  #id = null;
  #first = null;
  #isRead = false;

  /** `open` is the database's set of subscriptions. */
  constructor(call, open, request) {
    this.#call = call;
    this.#open = open;
    this.#request = request;
  }

  get closed() {
    return !this.#open.has(this);
  }

  /** Throws what the first poll does. With a callback, it goes on in the background. */
  async start(callback, onError) {
    this.#open.add(this);
    try {
      this.#first = await this.#poll(false);
    } catch (error) {
      await this.close();
      throw error;
    }
    // Without `onError`, the error is an unhandled rejection.
    if (callback !== undefined) this.#forEach(callback).catch(onError);
    return this;
  }

  async close() {
    if (this.#open.delete(this)) await this.#unsubscribe();
  }

  [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]() {
    return this.close();
  }

  async *[Symbol.asyncIterator]() {
    if (this.#isRead) throw new OrreryError("55006", "a subscription has one reader: its callback, or one loop");
    this.#isRead = true;
    try {
      while (!this.closed) {
        const batch = this.#first ?? (await this.#poll(true));
        this.#first = null;
        if (this.closed) return;
        for (const item of this.items(batch)) {
          yield item;
          if (this.closed) return;
        }
      }
    } catch (error) {
      if (!this.closed) throw error;
    } finally {
      await this.close();
    }
  }

  async #forEach(callback) {
    for await (const item of this) await callback(item);
  }

  async #poll(waits) {
    while (!this.closed) {
      if (this.#id === null) {
        const { id, position, settings } = await this.#call("subscribe", { ...this.#request, from: this.position });
        [this.#id, this.#request.settings] = [id, settings];
        if (position !== undefined) this.position = position;
        if (this.closed) await this.#unsubscribe();
      }
      const batch = await this.#call("poll", this.#id, waits);
      if (batch !== null) return batch;
      this.#id = null;
    }
    return null;
  }

  async #unsubscribe() {
    try {
      await this.#call("unsubscribe", this.#id);
    } catch {
      // The database has closed or failed, and the subscription with it.
    }
  }
}

export class ChangeStream extends Subscription {
  constructor(call, open, table, { from = null, snapshot = false }) {
    super(call, open, { table: String(table), snapshot: Boolean(snapshot) });
    /** Where to resume after the changes taken so far. */
    this.position = from === null ? null : String(from);
  }

  *items({ events, position }) {
    for (const { index, ...change } of events) {
      this.position = change.position ?? this.position;
      yield change;
    }
    this.position = position ?? this.position;
  }
}

export class LiveQuery extends Subscription {
  /** The result as of the last update that was taken. */
  rows = [];

  constructor(call, open, sql, params) {
    super(call, open, { sql: String(sql), params: Array.isArray(params) ? [...params] : params });
  }

  *items({ columns, events }) {
    if (events.length === 0) return;
    const isFirst = events[0].operation === "reset";
    const list = (side) => events.filter((it) => it[side] !== null).map((it) => ({ index: it.index, row: it[side] }));
    const [removed, added] = [list("old"), list("new")];
    this.rows = merge(isFirst ? [] : this.rows, removed, added);
    yield { rows: this.rows, columns, isFirst, removed, added };
  }
}

/** A new array, in which unchanged rows keep their identity: UI frameworks compare by it. */
function merge(previous, removed, added) {
  const rows = new Array(previous.length - removed.length + added.length);
  for (let at = 0, from = 0, nextRemoved = 0, nextAdded = 0; at < rows.length; at++) {
    for (; removed[nextRemoved]?.index === from; nextRemoved++) from++;
    rows[at] = added[nextAdded]?.index === at ? added[nextAdded++].row : previous[from++];
  }
  return rows;
}
