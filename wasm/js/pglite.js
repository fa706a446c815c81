// Orrery behind the interface of PGlite (`pglite.d.ts`).

// The package's own name leads to the entry point that suits the bundler.
import { open } from "orrerydb";
import { OrreryError } from "./error.js";
import { Session } from "./pglite-session.js";
import { isNode, nodePlatform } from "./platform.js";

export { types } from "./pglite-types.js";

/** @import { Database } from "./index.js" */
/** @import { Listener, PGliteOptions, QueryOptions } from "./pglite.js" */
/** @typedef {<T>(work: (session: Session) => Promise<T>) => Promise<T>} Run */
/** @typedef {(channel: string, payload: string) => void} Observer */

/** Ignoring one of these would open other data, or with other rights, than the program means. */
const REFUSED_OPTIONS = ["database", "fs", "loadDataDir", "username"];

/** @param {string} dataDir */
async function targetOf(dataDir) {
  if (dataDir === "" || dataDir.startsWith("memory://")) return "memory";
  const target = dataDir.replace(/^(idb|opfs-ahp):\/\//, "opfs:").replace(/^file:\/\//, "");
  if (!isNode) return target;
  const { existsSync, statSync } = await nodePlatform();
  if (existsSync(`${target}/PG_VERSION`)) throw new OrreryError("0A000", `${target} holds a database of PGlite's: dump it, and load the dump`);
  return existsSync(target) && statSync(target).isDirectory() ? `${target}/orrery.db` : target;
}

/** A channel is an identifier, folded unless it is quoted. @param {string} channel */
const channelName = (channel) => /^"(.*)"$/s.exec(channel)?.[1].replaceAll('""', '"') ?? channel.toLowerCase();
/** @param {string} name */
const quoted = (name) => `"${name.replaceAll('"', '""')}"`;

/** Gives the session to one caller at a time, in their order. @param {() => Promise<Session>} sessionOf @returns {Run} */
function inTurns(sessionOf) {
  /** @type {Promise<unknown>} */
  let last = Promise.resolve();
  return (work) => {
    const outcome = last.then(sessionOf).then(work);
    last = Promise.allSettled([outcome]);
    return outcome;
  };
}

/** The methods that a database and a transaction share. */
class Statements {
  closed = false;
  /** @protected */
  run;

  /** @param {() => Promise<Session>} sessionOf */
  constructor(sessionOf) {
    this.run = inTurns(sessionOf);
  }

  /** @param {string} sql @param {readonly unknown[]} [params] @param {QueryOptions} [options] */
  query(sql, params, options) {
    return this.run((session) => session.query(sql, params, options));
  }

  /** @param {TemplateStringsArray} parts @param {unknown[]} params */
  async sql(parts, ...params) {
    if (params.some((value) => "_templateType" in Object(value))) throw new OrreryError("0A000", "PGlite's helpers for templates are not supported");
    return this.query(parts.reduce((sql, part, index) => `${sql}$${index}${part}`), params);
  }

  /** @param {string} script @param {QueryOptions} [options] */
  exec(script, options) {
    return this.run((session) => session.exec(script, options));
  }
}

class Transaction extends Statements {
  /** Statements from before `closed` was set still run. */
  #hasEnded = false;
  /** @type {Promise<void> | undefined} */
  #ending;
  #database;

  /** @param {PGlite} database @param {Session} session */
  constructor(database, session) {
    super(async () => {
      if (this.#hasEnded) throw new OrreryError("25P01", "the transaction has ended");
      return session;
    });
    this.#database = database;
  }

  /** @param {string} channel @param {Listener} listener */
  listen(channel, listener) {
    return this.#database.listen(channel, listener, this);
  }

  async rollback() {
    if (this.closed) throw new OrreryError("25P01", "the transaction has ended");
    return this.end("ROLLBACK");
  }

  /** Only the first call counts. @param {"COMMIT" | "ROLLBACK"} how */
  end(how) {
    this.closed = true;
    return (this.#ending ??= this.run(async (session) => {
      this.#hasEnded = true;
      const [{ command }] = await session.exec(how);
      if (command !== how) throw new OrreryError("25P02", "the transaction was rolled back, because a statement in it had failed");
    }));
  }
}

export class PGlite extends Statements {
  ready = false;
  waitReady;
  /** @type {Database | undefined} */
  #database;
  /** @type {Promise<Session>} */
  #session;
  /** @type {Map<string, Set<Listener>>} */
  #listeners = new Map();
  /** @type {Set<Observer>} */
  #observers = new Set();

  /** @param {string | PGliteOptions} [dataDir] @param {PGliteOptions} [options] */
  constructor(dataDir, options) {
    super(() => this.#session);
    this.#session = this.#open(typeof dataDir === "object" ? dataDir : { dataDir, ...options });
    this.waitReady = this.#session.then(() => {});
    // Each call reports a failure to open, so a program need not await this.
    this.waitReady.catch(() => {});
  }

  /** @param {string | PGliteOptions} [dataDir] @param {PGliteOptions} [options] */
  static async create(dataDir, options) {
    const database = new PGlite(dataDir, options);
    await database.waitReady;
    return database;
  }

  /** @param {PGliteOptions} options */
  async #open(options) {
    const refused = REFUSED_OPTIONS.find((name) => Reflect.get(options, name) !== undefined);
    if (refused !== undefined) throw new OrreryError("0A000", `PGlite's option ${refused} is not supported`);
    if ("shared" in (options.orrery ?? {})) throw new OrreryError("0A000", "tabs cannot share a database through PGlite's interface");
    const durability = options.relaxedDurability ? "interval:200" : "full";
    const database = await open(await targetOf(options.dataDir ?? ""), { durability, ...options.orrery });
    this.#database = database;
    const exchange = Reflect.get(database, Symbol.for("orrerydb.exchange")).bind(database);
    const session = new Session(exchange, (channel, payload) => this.#notify(channel, payload), options);
    await session.refreshArrayTypes();
    this.ready = true;
    return session;
  }

  /** @param {string} sql */
  async describeQuery(sql) {
    const { parameterTypes, fields } = await this.run((session) => session.describe(sql));
    return { queryParams: parameterTypes.map((dataTypeID) => ({ dataTypeID })), resultFields: fields };
  }

  refreshArrayTypes() {
    return this.run((session) => session.refreshArrayTypes());
  }

  /** @template T @param {(transaction: Transaction) => Promise<T>} body */
  transaction(body) {
    return this.run(async (session) => {
      await session.exec("BEGIN");
      const transaction = new Transaction(this, session);
      try {
        const answer = await body(transaction);
        await transaction.end("COMMIT");
        return answer;
      } finally {
        await transaction.end("ROLLBACK");
      }
    });
  }

  /** @param {string} channel @param {Listener} listener @param {Statements} within */
  async listen(channel, listener, within = this) {
    const name = channelName(channel);
    // An `unlisten` that comes before the answer must see this listener.
    const listeners = this.#listeners.get(name) ?? new Set();
    const isNew = !listeners.has(listener);
    this.#listeners.set(name, listeners.add(listener));
    await within.exec(`LISTEN ${quoted(name)}`).catch((error) => {
      if (isNew) listeners.delete(listener);
      throw error;
    });
    return (/** @type {Transaction=} */ transaction) => this.unlisten(channel, listener, transaction);
  }

  /** @param {string} channel @param {Listener} [listener] @param {Statements} within */
  async unlisten(channel, listener, within = this) {
    const name = channelName(channel);
    const listeners = this.#listeners.get(name) ?? new Set();
    if (listener === undefined) listeners.clear();
    else listeners.delete(listener);
    if (listeners.size > 0) return;
    this.#listeners.delete(name);
    await within.exec(`UNLISTEN ${quoted(name)}`);
  }

  /** @param {Observer} observer */
  onNotification(observer) {
    this.#observers.add(observer);
    return () => this.offNotification(observer);
  }

  /** @param {Observer} observer */
  offNotification(observer) {
    this.#observers.delete(observer);
  }

  /** What a listener throws must not fail the statement. @param {string} channel @param {string} payload */
  #notify(channel, payload) {
    for (const listener of this.#listeners.get(channel) ?? []) queueMicrotask(() => listener(payload));
    for (const observer of this.#observers) queueMicrotask(() => observer(channel, payload));
  }

  close() {
    return this.run(async () => {
      this.ready = false;
      this.closed = true;
      await this.#database?.close();
    });
  }

  [Symbol.asyncDispose ?? Symbol.for("Symbol.asyncDispose")]() {
    return this.close();
  }
}
