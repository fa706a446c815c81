// The classes that programs use. They pass each call to a function, behind which is this thread, a worker or a simulation.

import { OrreryError } from "./error.js";
import { keyOf } from "./keys.js";
import { ChangeStream, LiveQuery } from "./subscriptions.js";

/** @import { Call, Params, RowOptions } from "./calls.js" */
/** @import { Column, KeyOptions, KeyValue, LiveOptions, StreamOptions } from "./index.js" */
/**
 * @typedef {string | ArrayBuffer | ArrayBufferView | Partial<ReadableStream & AsyncIterable<unknown>>}
 *   CopyData
 */

const FETCH_ROWS = 1024;

/** What single statements and transactions have in common. */
class Session {
  #call;
  #number;

  /** @param {Call} call @param {number} number */
  constructor(call, number) {
    this.#call = call;
    this.#number = number;
  }

  /**
   * Runs a statement; its rows as objects, or as arrays with `{ rows: "array" }`.
   * @param {string} sql
   * @param {Params} params
   * @param {RowOptions} [options]
   */
  async query(sql, params = [], options = undefined) {
    return this.#call("query", this.#number, sql, params, options?.rows === "array");
  }

  /**
   * Runs a statement: `{ columns, rows, changed }`.
   * @param {string} sql
   * @param {Params} params
   * @param {RowOptions} [options]
   */
  async run(sql, params = [], options = undefined) {
    return this.#call("run", this.#number, sql, params, options?.rows === "array");
  }

  /**
   * Runs a statement; how many rows it changed, `null` where that is not counted.
   * @param {string} sql
   * @param {Params} params
   */
  async execute(sql, params = []) {
    return this.#call("execute", this.#number, sql, params);
  }

  /**
   * Runs a statement for each row of parameters, all or none; how many rows it changed.
   * @param {string} sql
   * @param {readonly Params[]} rows
   */
  async executeMany(sql, rows) {
    return this.#call("many", this.#number, sql, rows);
  }

  /** Runs a script of any number of statements. @param {string} sql */
  async exec(sql) {
    return this.#call("exec", this.#number, sql);
  }

  /**
   * Runs a query; its rows as the bytes of an Arrow IPC stream.
   * @param {string} sql
   * @param {Params} params
   */
  async queryArrow(sql, params = []) {
    return this.#call("arrow", this.#number, sql, params);
  }

  /**
   * Runs `COPY … FROM STDIN` with text, bytes, or a stream of bytes; how many rows came.
   * @param {string} sql
   * @param {CopyData} data
   */
  async copy(sql, data) {
    return this.#call("copy", this.#number, sql, await partsOf(data));
  }

  /** Parses a statement for many runs. @param {string} sql */
  async prepare(sql) {
    await this.#call("prepare", this.#number, sql);
    return new Statement(this, sql);
  }

  /** Opens a result whose rows come as they are asked for. @param {string} sql @param {Params} params */
  async cursor(sql, params = []) {
    const { id, columns } = await this.#call("openCursor", this.#number, sql, params);
    return new Cursor(this.#call, id, columns);
  }
}

/** @param {unknown} part */
function bytesOf(part) {
  if (typeof part === "string") return new TextEncoder().encode(part);
  if (part instanceof ArrayBuffer) return new Uint8Array(part);
  if (ArrayBuffer.isView(part)) return new Uint8Array(part.buffer, part.byteOffset, part.byteLength);
  throw new OrreryError("0A000", "COPY takes text, bytes, or a stream of them");
}

/** @param {CopyData} data */
async function partsOf(data) {
  const parts = [];
  if (typeof data === "string" || data instanceof ArrayBuffer || ArrayBuffer.isView(data)) {
    parts.push(bytesOf(data));
  } else if (data?.[Symbol.asyncIterator] !== undefined) {
    for await (const part of /** @type {AsyncIterable<unknown>} */ (data)) parts.push(bytesOf(part));
  } else if (typeof data?.getReader === "function") {
    const reader = data.getReader();
    for (let part = await reader.read(); !part.done; part = await reader.read()) parts.push(bytesOf(part.value));
  } else {
    parts.push(bytesOf(data));
  }
  return parts;
}

/** A database. */
export class Database extends Session {
  #call;
  // Transactions take turns: each waits for the one before.
  #last = Promise.resolve();
  /** @type {Set<object>} */
  #subscriptions = new Set();

  /** @param {Call} call */
  constructor(call) {
    super(call, 0);
    this.#call = call;
  }

  /** Begins a transaction, once the one before has ended. */
  async begin() {
    const before = this.#last;
    let end = () => {};
    this.#last = new Promise((resolve) => (end = resolve));
    await before;
    try {
      await this.#call("begin");
    } catch (error) {
      end();
      throw error;
    }
    return new Transaction(this.#call, end);
  }

  /**
   * Runs `body(transaction)`: committed when it answers, rolled back when it throws.
   * @template T
   * @param {(transaction: Transaction) => Promise<T>} body
   */
  async transaction(body) {
    const transaction = await this.begin();
    let answer;
    try {
      answer = await body(transaction);
    } catch (error) {
      // What went wrong first is what matters.
      if (transaction.isOpen) await transaction.rollback().catch(() => {});
      throw error;
    }
    if (transaction.isOpen) await transaction.commit();
    return answer;
  }

  /**
   * Follows a table's changes: iterate the stream, or pass `onChange`.
   * @param {string} table
   * @param {StreamOptions} options
   */
  async subscribe(table, options = {}) {
    return new ChangeStream(this.#call, this.#subscriptions, table, options).start(options.onChange, options.onError);
  }

  /**
   * Follows a query's result: iterate it, or pass `onUpdate`.
   * @param {string} sql
   * @param {Params} params
   * @param {LiveOptions} options
   */
  async liveQuery(sql, params = [], options = {}) {
    return new LiveQuery(this.#call, this.#subscriptions, sql, params).start(options.onUpdate, options.onError);
  }

  /**
   * The key-value interface: keys and values are Uint8Arrays, or texts that go as UTF-8.
   * @returns {KeyValue}
   */
  get keyValue() {
    const call = this.#call;
    /** @param {string | Uint8Array} data */
    const bytes = (data) => (typeof data === "string" ? new TextEncoder().encode(data) : data);
    return {
      get: async (key) => call("kvGet", bytes(key)),
      set: async (key, value) => call("kvSet", bytes(key), bytes(value)),
      delete: async (key) => call("kvDelete", bytes(key)),
      list: async (prefix, limit = 0xffffffff) => call("kvList", bytes(prefix), limit),
    };
  }

  /**
   * Lets statements call `body`: `createFunction("slug(text) returns text", slug)`. The database must run in
   * this thread.
   * @param {string} signature
   * @param {(...args: never[]) => unknown} body
   */
  async createFunction(signature, body) {
    return this.#call("createFunction", signature, body);
  }

  /** The notices that routines have raised since the last call: those of single statements, then those of transactions. */
  async takeNotices() {
    return this.#call("takeNotices");
  }

  /** Answers messages of PostgreSQL's protocol, for `pglite.js`. @param {Uint8Array} messages */
  async [Symbol.for("orrerydb.exchange")](messages) {
    return this.#call("exchange", messages);
  }

  /** A hash of all that the database holds: 16 hex digits. */
  async stateHash() {
    return this.#call("stateHash");
  }

  /** Folds what is in the log into the file. */
  async checkpoint() {
    return this.#call("checkpoint");
  }

  /**
   * Lets another key or passphrase open the encrypted database.
   * @param {string} name
   * @param {KeyOptions} options
   */
  async addKey(name, options) {
    const key = await keyOf(options ?? {});
    if (key === null) throw new OrreryError("22023", "give the key to add");
    return this.#call("addKey", String(name), ...key);
  }

  /** Removes a key. The first one is named "default". @param {string} name */
  async removeKey(name) {
    return this.#call("removeKey", String(name));
  }

  /** Encrypts everything again under a new data key. */
  async rotateKey() {
    return this.#call("rotateKey");
  }

  /** Walks everything; what is wrong, a line each. */
  async check() {
    return this.#call("check");
  }

  /** The bytes of the database file: any of Orrery's languages opens them. */
  async export() {
    return this.#call("export");
  }

  async close() {
    this.#subscriptions.clear();
    return this.#call("close");
  }

  async [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]() {
    return this.close();
  }
}

/** An open transaction. */
class Transaction extends Session {
  #call;
  /** @type {(() => void) | null} */
  #end;

  /** @param {Call} call @param {() => void} end */
  constructor(call, end) {
    // Not async: each layer of promises costs a statement a tenth of a microsecond.
    /** @type {Call} */
    const guarded = (method, ...args) => {
      if (this.#end === null) throw new OrreryError("25P01", "the transaction has ended");
      return call(method, ...args);
    };
    super(guarded, 1);
    this.#call = guarded;
    this.#end = end;
  }

  get isOpen() {
    return this.#end !== null;
  }

  /** @param {"commit" | "rollback"} how */
  async #finish(how) {
    try {
      return await this.#call(how);
    } finally {
      const end = this.#end;
      this.#end = null;
      end?.();
    }
  }

  /** Commits; when the transaction had failed it is rolled back, and this throws 25P02. */
  async commit() {
    return this.#finish("commit");
  }

  async rollback() {
    return this.#finish("rollback");
  }
}

/** A parsed statement. */
class Statement {
  #session;

  /** @param {Session} session @param {string} sql */
  constructor(session, sql) {
    this.#session = session;
    this.sql = sql;
  }

  /** @param {Params} params @param {RowOptions} [options] */
  query(params = [], options = undefined) {
    return this.#session.query(this.sql, params, options);
  }

  /** @param {Params} params */
  execute(params = []) {
    return this.#session.execute(this.sql, params);
  }

  /** @param {readonly Params[]} rows */
  executeMany(rows) {
    return this.#session.executeMany(this.sql, rows);
  }

  /** @param {Params} params */
  queryArrow(params = []) {
    return this.#session.queryArrow(this.sql, params);
  }
}

/** A result under way; iterate it (`for await`), or `fetch` from it and `close` it. */
class Cursor {
  #call;
  #id;

  /** @param {Call} call @param {number} id @param {Column[]} columns */
  constructor(call, id, columns) {
    this.#call = call;
    this.#id = id;
    this.columns = columns;
  }

  /** At most `count` rows more; fewer only at the end. @param {number} count @param {RowOptions} [options] */
  async fetch(count, options = undefined) {
    return this.#call("fetch", this.#id, count, options?.rows === "array");
  }

  async close() {
    return this.#call("closeCursor", this.#id);
  }

  async *[Symbol.asyncIterator]() {
    try {
      for (let rows = await this.fetch(FETCH_ROWS); rows.length > 0; rows = await this.fetch(FETCH_ROWS)) yield* rows;
    } finally {
      await this.close();
    }
  }
}
