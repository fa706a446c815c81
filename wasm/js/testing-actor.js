// One function of a test in one run. Its `Database` queues each statement until the scheduler gives the function a turn.

import { Database } from "./database.js";
import { OrreryError } from "./error.js";
import { revive } from "./testing-module.js";

/** @import { Call, Forward, Handlers, Params, Resolvers } from "./calls.js" */
/** @import { Column, Database as PublicDatabase, Result, Row, Value } from "./index.js" */
/** @import { Client, SimulatedDatabase } from "./testing.js" */
/** @import { ActorCommand, Simulator, StatementResult, Turn } from "./testing-commands.js" */
/** @typedef {{ value?: unknown, error?: unknown }} Outcome */
/** @typedef {StatementResult & { values?: Value[] }} Reply */
/** @typedef {Resolvers<Reply> & { command: ActorCommand, params: Params }} Queued */

// As in core.js: one session for single statements, one for the open transaction.
const TRANSACTION = 1;
// Taken now, because a test may install fake timers.
const { setTimeout, clearTimeout } = globalThis;

export class Actor {
  /** `{ value }` or `{ error }`, once the function has ended. @type {Outcome | null} */
  outcome = null;
  #simulator;
  #index;
  /** @type {Queued[]} */
  #queue = [];
  #notify = () => {};
  #micros = 0;
  #randomState;

  /** @param {Simulator} simulator @param {number} index @param {number} seed */
  constructor(simulator, index, seed) {
    this.#simulator = simulator;
    this.#index = index;
    this.#randomState = (BigInt(seed) << 32n) + BigInt(index);
  }

  /** Lets the function go on. `body` is called at the first turn. @param {Turn} turn @param {Client} body */
  wake({ wake, now, result }, body) {
    this.#micros = now;
    if (wake === "reject") {
      /** @type {Queued} */ (this.#queue.shift()).reject(revive(result));
    } else if (wake === "resolve") {
      const values = result?.columns && this.#simulator.values(/** @type {number} */ (result.rowCount) * result.columns.length);
      /** @type {Queued} */ (this.#queue.shift()).resolve({ ...result, values });
    } else {
      /** @param {Outcome} outcome */
      const end = (outcome) => {
        this.outcome = outcome;
        this.#notify();
      };
      (async () => body(this.#database()))().then((value) => end({ value }), (error) => end({ error }));
    }
  }

  /**
   * Waits until the function wants something, and sends that: "sent", "ended", or after so long "stalled".
   * @param {number} millis
   */
  async next(millis) {
    for (;;) {
      if (this.#queue.length === 0 && this.outcome === null) {
        let timer;
        await new Promise((/** @type {(value: void) => void} */ resolve) => {
          this.#notify = resolve;
          if (Number.isFinite(millis)) timer = setTimeout(resolve, millis);
        });
        clearTimeout(timer);
      }
      if (this.#queue.length === 0) return this.outcome === null ? "stalled" : "ended";
      try {
        this.#simulator.call(this.#queue[0].command, this.#queue[0].params);
        return "sent";
      } catch (error) {
        /** @type {Queued} */ (this.#queue.shift()).reject(error);
      }
    }
  }

  /** @returns {SimulatedDatabase} */
  #database() {
    /** @type {Result<Value[]>[]} */
    const cursors = [];
    /** @type {Handlers} */
    const methods = {
      run: (...args) => this.#run(...args),
      query: async (...args) => (await this.#run(...args)).rows,
      execute: async (...args) => (await this.#run(...args)).changed,
      many: (...args) => this.#many(...args),
      exec: async (session, script) => {
        for (const sql of this.#simulator.call({ split: script })) await this.#send(session, sql);
      },
      begin: () => this.#send(TRANSACTION, "begin"),
      commit: () => this.#commit(TRANSACTION),
      rollback: () => this.#rollback(TRANSACTION),
      openCursor: async (session, sql, params) => {
        const result = await this.#run(session, sql, params, true);
        if (result.columns === null) throw new OrreryError("42601", "the statement gives no rows");
        return { id: cursors.push(/** @type {Result<Value[]>} */ (result)) - 1, columns: result.columns };
      },
      fetch: (id, count, asArrays) => shaped(cursors[id].rows.splice(0, count), cursors[id].columns, asArrays),
      prepare() {},
      closeCursor() {},
      close() {},
    };
    /** @type {Forward} */
    const call = (method, ...args) => {
      if (!(method in methods)) throw new OrreryError("0A000", `${method} is not supported in a simulation`);
      return /** @type {(...args: unknown[]) => unknown} */ (methods[method])(...args);
    };
    // Only index.d.ts has the overloads, and TypeScript cannot see the class's computed `asyncDispose`.
    const database = /** @type {PublicDatabase} */ (/** @type {unknown} */ (new Database(/** @type {Call} */ (call))));
    return Object.assign(database, {
      /** @param {number} millis */
      sleep: async (millis) => void (await this.#ask({ sleep: Math.round(millis * 1000) })),
      now: () => Math.floor(this.#micros / 1000),
      random: () => this.#random(),
    });
  }

  /** SplitMix64. */
  #random() {
    let bits = (this.#randomState = BigInt.asUintN(64, this.#randomState + 0x9e3779b97f4a7c15n));
    bits = BigInt.asUintN(64, (bits ^ (bits >> 30n)) * 0xbf58476d1ce4e5b9n);
    bits = BigInt.asUintN(64, (bits ^ (bits >> 27n)) * 0x94d049bb133111ebn);
    return Number((bits ^ (bits >> 31n)) >> 11n) / 2 ** 53;
  }

  /** @param {ActorCommand} command @param {Params} params @returns {Promise<Reply>} */
  #ask(command, params = []) {
    return new Promise((resolve, reject) => {
      this.#queue.push({ command, params: [...params], resolve, reject });
      this.#notify();
    });
  }

  /** @param {number} session @param {string} sql @param {Params} [params] */
  #send(session, sql, params) {
    return this.#ask({ send: [2 * this.#index + session, sql] }, params);
  }

  /** @param {number} session */
  #isInTransaction(session) {
    return this.#simulator.call({ status: 2 * this.#index + session }) !== null;
  }

  /** @param {number} session @param {string} sql @param {Params} params @param {boolean} [asArrays] */
  async #run(session, sql, params, asArrays) {
    const { columns = null, changed = null, rowCount = 0, values = [] } = await this.#send(session, sql, params);
    const width = columns?.length ?? 0;
    const rows = Array.from({ length: rowCount }, (_, row) => values.slice(row * width, (row + 1) * width));
    return { columns, rows: shaped(rows, columns, asArrays), changed };
  }

  /** @param {number} session @param {string} sql @param {readonly Params[]} rows */
  async #many(session, sql, rows) {
    const isOwn = !this.#isInTransaction(session);
    let changed = 0;
    if (isOwn) await this.#send(session, "begin");
    try {
      for (const params of rows) changed += (await this.#send(session, sql, params)).changed ?? 0;
    } catch (error) {
      if (isOwn) await this.#rollback(session);
      throw error;
    }
    if (isOwn) await this.#commit(session);
    return changed;
  }

  /** @param {number} session */
  async #commit(session) {
    const { command } = await this.#send(session, "commit");
    if (command === "ROLLBACK") throw new OrreryError("25P02", "the transaction had failed: it was rolled back, not committed");
  }

  /** @param {number} session */
  async #rollback(session) {
    if (this.#isInTransaction(session)) await this.#send(session, "rollback");
  }
}

/**
 * @param {Value[][]} rows
 * @param {Column[] | null} columns
 * @param {boolean} [asArrays]
 * @returns {(Row | Value[])[]}
 */
function shaped(rows, columns, asArrays) {
  return asArrays ? rows : rows.map((row) => Object.fromEntries(row.map((value, at) => [/** @type {Column[]} */ (columns)[at].name, value])));
}
