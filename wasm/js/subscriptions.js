// Change streams and live queries, as programs use them. They poll `poller.js`, wherever it runs, and subscribe again when the database
// was reopened: by `export`, or by another tab.

import { OrreryError } from "./error.js";

/** @import { Batch, Call, Params, SubscriptionRequest } from "./calls.js" */
/** @import { Change, LiveUpdate, Row, StreamOptions } from "./index.js" */
/**
 * What each subclass of `Subscription` adds.
 * @template Item
 * @typedef {Subscription<Item> & { items(batch: Batch): Iterable<Item> }} Subclass
 */

/** @template Item */
class Subscription {
  #call;
  #open;
  #request;
  /** @type {number | null} */
  #id = null;
  /** @type {Batch | null} */
  #first = null;
  #isRead = false;

  /**
   * `open` is the database's set of subscriptions.
   * @param {Call} call
   * @param {Set<object>} open
   * @param {SubscriptionRequest} request
   */
  constructor(call, open, request) {
    this.#call = call;
    this.#open = open;
    this.#request = request;
  }

  get closed() {
    return !this.#open.has(this);
  }

  /**
   * Throws what the first poll does. With a callback, it goes on in the background.
   * @param {(item: Item) => unknown} [callback]
   * @param {(error: unknown) => void} [onError]
   */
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

  /** @this {Subclass<Item>} */
  async *[Symbol.asyncIterator]() {
    if (this.#isRead) throw new OrreryError("55006", "a subscription has one reader: its callback, or one loop");
    this.#isRead = true;
    try {
      while (!this.closed) {
        const batch = this.#first ?? (await this.#poll(true));
        this.#first = null;
        if (this.closed) return;
        for (const item of this.items(/** @type {Batch} */ (batch))) {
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

  /** @param {(item: Item) => unknown} callback */
  async #forEach(callback) {
    for await (const item of this) await callback(item);
  }

  /** @param {boolean} waits */
  async #poll(waits) {
    while (!this.closed) {
      if (this.#id === null) {
        const { id, position, settings } = await this.#call("subscribe", { ...this.#request, from: this.position });
        [this.#id, this.#request.settings] = [id, settings];
        if (position !== undefined) {
          /** @type {string | null | undefined} */
          this.position = position;
        }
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

/** @extends {Subscription<Change>} */
export class ChangeStream extends Subscription {
  /** @param {Call} call @param {Set<object>} open @param {string} table @param {StreamOptions} options */
  constructor(call, open, table, { from = null, snapshot = false }) {
    super(call, open, { table: String(table), snapshot: Boolean(snapshot) });
    /** Where to resume after the changes taken so far. */
    this.position = from === null ? null : String(from);
  }

  /** @param {Batch} batch @returns {Iterable<Change>} */
  *items({ events, position }) {
    // eslint-disable-next-line no-unused-vars -- `index` is named to leave it out of the change.
    for (const { index, ...change } of events) {
      this.position = change.position ?? this.position;
      yield change;
    }
    this.position = position ?? this.position;
  }
}

/** @extends {Subscription<LiveUpdate>} */
export class LiveQuery extends Subscription {
  /** The result as of the last update that was taken. @type {Row[]} */
  rows = [];

  /** @param {Call} call @param {Set<object>} open @param {string} sql @param {Params} params */
  constructor(call, open, sql, params) {
    super(call, open, { sql: String(sql), params: Array.isArray(params) ? [...params] : params });
  }

  /** @param {Batch} batch @returns {Iterable<LiveUpdate>} */
  *items({ columns, events }) {
    if (events.length === 0) return;
    const isFirst = events[0].operation === "reset";
    /** @param {"old" | "new"} side */
    const list = (side) => events.filter((it) => it[side] !== null).map((it) => ({ index: it.index, row: /** @type {Row} */ (it[side]) }));
    const [removed, added] = [list("old"), list("new")];
    this.rows = merge(isFirst ? [] : this.rows, removed, added);
    yield { rows: this.rows, columns, isFirst, removed, added };
  }
}

/**
 * A new array, in which unchanged rows keep their identity: UI frameworks compare by it.
 * @param {Row[]} previous
 * @param {LiveUpdate["removed"]} removed
 * @param {LiveUpdate["added"]} added
 * @returns {Row[]}
 */
function merge(previous, removed, added) {
  const rows = new Array(previous.length - removed.length + added.length);
  for (let at = 0, from = 0, nextRemoved = 0, nextAdded = 0; at < rows.length; at++) {
    for (; removed[nextRemoved]?.index === from; nextRemoved++) from++;
    rows[at] = added[nextAdded]?.index === at ? added[nextAdded++].row : previous[from++];
  }
  return rows;
}
