// The database in this thread: every call is synchronous, and takes and gives plain data, so that a worker may stand between.

import { FRAME_DONE, FRAME_ROWS, readArguments, readFrame, readRows, writeManyParams, writeParams } from "./codec.js";
import { OrreryError, isBlocked, plain } from "./error.js";
import { isStructured, withJson } from "./json.js";
import { KEY_OPTIONS, keyOf } from "./keys.js";
import * as host from "./host.js";
import { LockWaits, detached } from "./lock-waits.js";
import { loadEngine } from "./modules.js";
import { openOpfsDisk } from "./opfs-disk.js";
import { Database as WasmDatabase, resultRoom } from "./orrerydb_wasm.js";
import { isNode, nodePlatform } from "./platform.js";
import { Poller } from "./poller.js";

/** A blocked call of these leaves nothing behind, and can run again. */
const MAY_WAIT = new Set(["query", "run", "execute", "many", "exec", "arrow", "copy", "openCursor"]);
const STATEMENTS_MAX = 256;
const FETCH_ROWS = 4096;
const FILE_PART = 1 << 20;
const DEFAULT_MEMORY = 256 << 20;

/** The options of `open` as the module reads them. */
function optionWords(options) {
  const words = [];
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined || ["import", "worker", "shared", "preload", ...KEY_OPTIONS].includes(name)) continue;
    words.push(`${name}=${typeof value === "boolean" ? (value ? "on" : "off") : value}`);
  }
  if (options.memory === undefined) words.push(`memory=${DEFAULT_MEMORY}`);
  return words.join(" ");
}

async function openDisk(target, options) {
  if (target === "memory" || target === ":memory:") return null;
  if (target.startsWith("opfs:")) return openOpfsDisk(target.slice(5), options);
  if (isNode) return (await nodePlatform()).openNodeDisk(target, options);
  throw new OrreryError("58P01", `there is no file system for ${target}: use "opfs:NAME" or "memory"`);
}

/** A session with its statements, by text. */
class Session {
  constructor(wasm) {
    this.wasm = wasm;
    this.statements = new Map();
  }

  statement(sql) {
    let known = this.statements.get(sql);
    if (known === undefined) {
      known = { wasm: this.wasm.prepare(sql), shape: 0, columns: [], names: [] };
      this.statements.set(sql, known);
      if (this.statements.size > STATEMENTS_MAX) {
        const [oldest, { wasm }] = this.statements.entries().next().value;
        this.statements.delete(oldest);
        wasm.free();
      }
    }
    return known;
  }

  /** Writes a statement's parameters; how many bytes. */
  bind(memory, statement, params) {
    const values = params.some?.(isStructured) ? withJson(params, this.wasm.jsonPlaces(statement.wasm)) : params;
    return writeParams(memory, this.wasm, values);
  }

  /** Its role and settings: the same object as long as they stay. */
  settings() {
    return (this.saved = this.wasm.saveSettings() ?? this.saved);
  }

  free() {
    for (const { wasm } of this.statements.values()) wasm.free();
    this.wasm.free();
  }
}

export class Core {
  #memory;
  #database;
  #disk = null;
  #diskNumber = 0;
  #sessions = [];
  #protocolSession = null;
  #lockWaits = new LockWaits();
  #cursors = new Map();
  /** For cursors and subscriptions. A tab may still use those that it got from an earlier owner. */
  #nextId = Math.floor(Math.random() * 2 ** 52);
  #poller = null;
  /** The tabs that share the database, by name: `{ sessions, settings }`. */
  #tabs = new Map();
  /** The one whose call runs. */
  #tab = null;
  #timer = null;
  #isReleased = false;
  /** The signatures of the program's functions, by number. */
  #functions = new Map();
  #isInFunction = false;

  static async open(target, options = {}) {
    const core = new Core();
    const key = await keyOf(options);
    // The files come second, since nobody would release them if the engine failed to load.
    const { memory } = await loadEngine(Boolean(options.preload));
    if (host.panic !== null) throw core.#problem(null);
    const disk = await openDisk(target, options);
    core.#memory = memory;
    core.#poller = new Poller(memory, (error) => core.#disk?.lost ?? core.#problem(error));
    core.#disk = disk;
    core.#diskNumber = disk === null ? 0 : host.attach(disk);
    let isImport = false;
    try {
      core.#database = new WasmDatabase(core.#diskNumber, optionWords(options));
      if (key !== null) core.#database.setKey(...key);
      if (options.import !== undefined) {
        if (core.#database.fileLength() > 0) {
          throw new OrreryError("42P04", "there is a database already: import needs a new name");
        }
        isImport = true;
        core.#import(options.import);
      }
      core.#start();
    } catch (error) {
      // The name is as free as it was: what was imported is no database, or not all of it.
      if (isImport) for (const [kind, number] of disk?.list() ?? []) disk.remove(kind, number);
      await core.#release();
      throw core.#problem(error);
    }
    return core;
  }

  #import(file) {
    for (let at = 0; at < file.length; at += FILE_PART) {
      this.#database.fileWrite(at, file.subarray(at, at + FILE_PART));
    }
  }

  #start() {
    this.#database.open();
    // One for single statements, one for the transaction that is open.
    this.#sessions = [0, 1].map(() => this.#newSession());
  }

  #newSession(settings = undefined) {
    const session = new Session(this.#database.session());
    for (const [number, signature] of this.#functions) session.wasm.createFunction(signature, number);
    if (settings !== undefined) session.wasm.restoreSettings(settings);
    return session;
  }

  #declare(number, signature) {
    for (const session of this.#sessions) session.wasm.createFunction(signature, number);
  }

  createFunction(signature, body) {
    if (typeof signature !== "string" || typeof body !== "function") {
      throw new OrreryError("22023", "createFunction takes a signature and a function");
    }
    const number = host.register((address, count) => {
      this.#isInFunction = true;
      try {
        writeParams(this.#memory, { room: resultRoom }, [body(...readArguments(this.#memory, address, count)) ?? null]);
      } finally {
        this.#isInFunction = false;
      }
    });
    try {
      this.#declare(number, signature);
    } catch (error) {
      host.functions.delete(number);
      throw error;
    }
    this.#functions.set(number, signature);
  }

  takeNotices() {
    const parts = this.#sessions.flatMap((session) => session.wasm.takeNotices());
    return Array.from({ length: parts.length / 2 }, (_, at) => {
      const { code, message, detail, hint } = parts[2 * at + 1];
      return { severity: parts[2 * at], code, message, detail, hint };
    });
  }

  /** Runs `method`; what it throws is an OrreryError. */
  call(method, args) {
    if (this.#isInFunction) throw new OrreryError("55006", "a function cannot use the database that calls it");
    if (host.panic !== null && method !== "close") throw this.#problem(null);
    const lost = this.#disk?.lost ?? null;
    if (lost !== null && method !== "close") throw lost;
    if (this.#sessions.length === 0 && method !== "close") {
      throw new OrreryError("57P03", "the database is closed");
    }
    if (this.#lockWaits.isWaiting && MAY_WAIT.has(method) && args[0] === 0) {
      const later = detached(args);
      return this.#lockWaits.enqueue(() => this.call(method, later));
    }
    // A subscription takes the session's role and settings, which a waiting call may change.
    if (this.#lockWaits.isWaiting && method === "subscribe") return this.#lockWaits.enqueue(() => this.call(method, args));
    try {
      return this[method](...args);
    } catch (error) {
      if (isBlocked(error) && this.#mayWait(method, args[0])) {
        const rest = method === "exec" ? [0, args[1], this.#sessions[0].wasm.scriptPosition] : detached(args);
        return this.#lockWaits.start(() => this.call(method, rest), error);
      }
      throw this.#disk?.lost ?? this.#problem(error);
    } finally {
      // After a panic their next poll gets the error.
      if (host.panic !== null) this.#poller.remove(() => true, false);
      if (method !== "poll") this.#poller.schedule();
      if (method === "commit" || method === "rollback" || method === "close") this.#lockWaits.resumeAll();
    }
  }

  /** The calls of tabs wait in `shared-owner.js`. */
  #mayWait(method, number) {
    const [single, transaction] = this.#sessions;
    return MAY_WAIT.has(method) && number === 0 && this.#tab === null && transaction.wasm.inTransaction() && !single.wasm.inTransaction();
  }

  addTab(name, settings) {
    this.#tabs.set(name, { sessions: null, settings });
  }

  /** Runs a call in a tab's own sessions: `{ value, error, isInTransaction }`, and their `settings` if those have changed. */
  forTab(name, method, args) {
    if (method === "leave") return this.#removeTab(name);
    const [tab, own, answer] = [this.#tabs.get(name), this.#sessions, {}];
    const sessions = () => (tab.sessions ??= [0, 1].map((number) => this.#newSession(tab.settings[number])));
    // An export replaces all sessions.
    if (method !== "export") [this.#tab, this.#sessions] = [name, sessions()];
    try {
      answer.value = this.call(method, args);
    } catch (error) {
      if (host.panic !== null) throw error;
      answer.error = plain(error);
    } finally {
      if (method !== "export") [this.#tab, this.#sessions] = [null, own];
    }
    const [single, transaction] = sessions();
    // At the next owner, the rest of such a transaction would commit statement by statement.
    if (single.wasm.inTransaction()) {
      single.wasm.rollback();
      answer.error ??= plain(new OrreryError("25000", "in a shared database, begin a transaction with transaction() or begin()"));
    }
    answer.isInTransaction = transaction.wasm.inTransaction();
    const settings = [single.settings(), answer.isInTransaction ? tab.settings[1] : transaction.settings()];
    if (settings.some((it, number) => it !== tab.settings[number])) answer.settings = tab.settings = settings;
    return answer;
  }

  #removeTab(name) {
    this.#poller.remove((_, tab) => tab === name);
    for (const [id, { tab }] of this.#cursors) if (tab === name) this.closeCursor(id);
    for (const session of this.#tabs.get(name)?.sessions ?? []) session.free();
    this.#tabs.delete(name);
    return {};
  }

  /** A subscription that resumes passes the `settings` that it began with. */
  subscribe({ table, from, snapshot, sql, params, settings = this.#sessions[0].settings() }) {
    const session = this.#newSession(settings);
    try {
      const wasm = sql === undefined
        ? session.wasm.subscribe(table, from, snapshot)
        : session.wasm.liveQuery(session.statement(sql).wasm, session.bind(this.#memory, session.statement(sql), params));
      this.#poller.add(this.#nextId, wasm, this.#tab);
      this.#housekeep();
      return { id: this.#nextId++, position: wasm.position(), settings };
    } finally {
      if (host.panic === null) session.free();
    }
  }

  poll(id, waits) {
    return this.#poller.poll(id, waits);
  }

  unsubscribe(id) {
    this.#poller.remove((other) => other === id);
  }

  #problem(error) {
    // A trap (memory or stack at its end) leaves no more to rely on than a panic does.
    const isTrap = error instanceof WebAssembly.RuntimeError || (error instanceof RangeError && /call stack/.test(error.message));
    if (isTrap && host.panic === null) host.panicked(String(error));
    if (host.panic === null) return error;
    if (host.panic instanceof OrreryError) return host.panic;
    const hint = "Open the database again in a new page or process: what was committed is there.";
    return new OrreryError("XX000", `the database stopped after a mistake of its own: ${host.panic}`, { hint });
  }

  #run(session, sql, params) {
    const statement = session.statement(sql);
    const length = session.bind(this.#memory, statement, params);
    const frame = readFrame(this.#memory, session.wasm.run(statement.wasm, length));
    if (frame.kind !== FRAME_DONE && frame.shape !== statement.shape) {
      const words = statement.wasm.columns();
      statement.columns = [];
      for (let at = 0; at < words.length; at += 2) statement.columns.push({ name: words[at], type: words[at + 1] });
      statement.names = statement.columns.map((column) => column.name);
      statement.shape = frame.shape;
      // The columns came through memory, which may have moved.
      return [statement, readFrame(this.#memory, frame.rows - 24)];
    }
    return [statement, frame];
  }

  run(number, sql, params, asArrays) {
    const session = this.#sessions[number];
    const [statement, frame] = this.#run(session, sql, params);
    if (frame.kind === FRAME_DONE) {
      if (number === 0) this.#housekeep();
      return { columns: null, rows: [], changed: frame.changed < 0 ? null : frame.changed };
    }
    const rows = [];
    if (frame.kind === FRAME_ROWS) {
      readRows(frame, statement.names, asArrays, rows);
      return { columns: statement.columns, rows, changed: null };
    }
    const cursor = session.wasm.take();
    try {
      let part;
      do {
        part = readFrame(this.#memory, cursor.fetch(FETCH_ROWS));
        readRows(part, statement.names, asArrays, rows);
      } while (part.more);
    } finally {
      cursor.free();
    }
    return { columns: statement.columns, rows, changed: null };
  }

  query(number, sql, params, asArrays) {
    return this.run(number, sql, params, asArrays).rows;
  }

  execute(number, sql, params) {
    const session = this.#sessions[number];
    const [, frame] = this.#run(session, sql, params);
    if (frame.kind === FRAME_ROWS) return null;
    if (frame.kind === FRAME_DONE) {
      if (number === 0) this.#housekeep();
      return frame.changed < 0 ? null : frame.changed;
    }
    const cursor = session.wasm.take();
    try {
      while (readFrame(this.#memory, cursor.fetch(FETCH_ROWS)).more);
    } finally {
      cursor.free();
    }
    return null;
  }

  many(number, sql, rows) {
    const session = this.#sessions[number];
    const statement = session.statement(sql);
    const places = rows.some((row) => row.some?.(isStructured)) ? session.wasm.jsonPlaces(statement.wasm) : [];
    const values = places.length === 0 ? rows : rows.map((row) => withJson(row, places));
    const changed = session.wasm.many(statement.wasm, writeManyParams(this.#memory, session.wasm, values));
    this.#housekeep();
    return changed;
  }

  exchange(messages) {
    const answer = (this.#protocolSession ??= this.#database.protocolSession()).exchange(messages);
    this.#housekeep();
    return answer;
  }

  exec(number, sql, skipped = 0) {
    this.#sessions[number].wasm.exec(sql, skipped);
    this.#housekeep();
  }

  prepare(number, sql) {
    this.#sessions[number].statement(sql);
  }

  arrow(number, sql, params) {
    const session = this.#sessions[number];
    const statement = session.statement(sql);
    return session.wasm.arrow(statement.wasm, session.bind(this.#memory, statement, params));
  }

  copy(number, sql, parts) {
    host.setCopySource(parts);
    try {
      return this.#sessions[number].wasm.copy(sql);
    } finally {
      host.setCopySource([]);
      this.#housekeep();
    }
  }

  openCursor(number, sql, params) {
    const session = this.#sessions[number];
    const [statement, frame] = this.#run(session, sql, params);
    if (frame.kind === FRAME_DONE) throw new OrreryError("42601", "the statement gives no rows");
    const { columns, names } = statement;
    const id = this.#nextId++;
    if (frame.kind === FRAME_ROWS) {
      const rows = [];
      readRows(frame, names, true, rows);
      this.#cursors.set(id, { rows, names, tab: this.#tab });
    } else {
      this.#cursors.set(id, { wasm: session.wasm.take(), names, tab: this.#tab });
    }
    return { id, columns };
  }

  /** At most `count` rows more; fewer only at the end. */
  fetch(id, count, asArrays) {
    const cursor = this.#cursors.get(id);
    if (cursor === undefined) throw new OrreryError("34000", "the cursor is closed");
    const rows = [];
    if (cursor.wasm === undefined) {
      const object = (row) => Object.fromEntries(row.map((value, column) => [cursor.names[column], value]));
      for (const row of cursor.rows.splice(0, count)) rows.push(asArrays ? row : object(row));
      return rows;
    }
    let more = true;
    while (more && rows.length < count) {
      const frame = readFrame(this.#memory, cursor.wasm.fetch(count - rows.length));
      readRows(frame, cursor.names, asArrays, rows);
      more = frame.more;
    }
    return rows;
  }

  closeCursor(id) {
    this.#cursors.get(id)?.wasm?.free();
    this.#cursors.delete(id);
  }

  begin() {
    this.#sessions[1].wasm.begin();
  }

  commit() {
    this.#sessions[1].wasm.commit();
    this.#housekeep();
  }

  rollback() {
    this.#sessions[1].wasm.rollback();
  }

  kvGet(key) {
    return this.#database.kvGet(key) ?? null;
  }

  kvSet(key, value) {
    this.#database.kvSet(key, value);
    this.#housekeep();
  }

  kvDelete(key) {
    return this.#database.kvDelete(key);
  }

  kvList(prefix, limit) {
    const packed = this.#database.kvList(prefix, limit);
    const view = new DataView(packed.buffer, packed.byteOffset);
    const parts = [];
    for (let at = 0; at < packed.length; ) {
      const length = view.getUint32(at, true);
      parts.push(packed.slice(at + 4, at + 4 + length));
      at += 4 + length;
    }
    return Array.from({ length: parts.length / 2 }, (_, pair) => [parts[pair * 2], parts[pair * 2 + 1]]);
  }

  stateHash() {
    return this.#database.stateHash();
  }

  checkpoint() {
    this.#database.checkpoint();
  }

  addKey(name, kind, bytes) {
    this.#database.addKey(name, kind, bytes);
  }

  removeKey(name) {
    this.#database.removeKey(name);
  }

  rotateKey() {
    this.#database.rotateKey();
  }

  check() {
    return this.#database.check();
  }

  /** The bytes of the file, as a clean close leaves them. */
  export() {
    const all = [this.#sessions, ...[...this.#tabs.values()].map((tab) => tab.sessions)];
    if (this.#cursors.size > 0 || all.some((sessions) => sessions?.[1].wasm.inTransaction())) {
      throw new OrreryError("55006", "end the open transaction and cursors before exporting");
    }
    this.#database.checkpoint();
    this.#stop();
    try {
      const file = new Uint8Array(this.#database.fileLength());
      for (let at = 0; at < file.length; at += FILE_PART) {
        file.set(this.#database.fileRead(at, Math.min(FILE_PART, file.length - at)), at);
      }
      return file;
    } finally {
      this.#start();
    }
  }

  /** Sessions end, the database closes; the disk stays. */
  #stop() {
    this.#poller.remove(() => true);
    for (const tab of this.#tabs.values()) {
      for (const session of tab.sessions ?? []) session.free();
      tab.sessions = null;
    }
    for (const id of [...this.#cursors.keys()]) this.closeCursor(id);
    for (const session of this.#sessions) session.free();
    this.#sessions = [];
    this.#protocolSession?.free();
    this.#protocolSession = null;
    this.#database.close();
  }

  /** After a panic too: the files are let go, as a crash would let them go. */
  async close() {
    clearTimeout(this.#timer);
    if (this.#isReleased) return;
    try {
      const isSound = host.panic === null && (this.#disk?.lost ?? null) === null;
      if (isSound) this.#stop();
    } finally {
      await this.#release();
    }
  }

  /** The disk is free for others when this answers. */
  async #release() {
    this.#isReleased = true;
    this.#poller.remove(() => true, false);
    for (const number of this.#functions.keys()) host.functions.delete(number);
    this.#sessions = [];
    if (host.panic === null) this.#database?.free();
    if (this.#diskNumber !== 0) host.detach(this.#diskNumber);
    await this.#disk?.close();
  }

  /** After what may have written: syncs by interval and the like want a timer, the ring of log files wants free ones. */
  #housekeep() {
    this.#disk?.prepare?.();
    if (this.#timer !== null) return;
    const millis = this.#database.housekeep();
    if (millis < 0) return;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      if (this.#sessions.length > 0 && host.panic === null) this.#housekeep();
      this.#poller.schedule();
    }, millis);
    this.#timer.unref?.();
  }
}
