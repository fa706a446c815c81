// `shared: true`: one tab's side. The tab that holds a Web Lock is the owner: it opens the database, and runs the calls of all tabs
// (`shared-owner.js`). Each tab also holds a lock of its own, by which others learn that it has gone.
//
// - T1: a call that may have run is never sent again, unless running it twice changes nothing.
// - T2: the calls of a transaction go only to the owner at which it began.
// - T3: a frozen tab holds nothing. To the others it has closed, and it resumes under a new name.

import { OrreryError } from "./error.js";
import { keyOf } from "./keys.js";
import { Owner, fingerprint } from "./shared-owner.js";

/**
 * @import { Call, Channel, Forward, FromOwner, Key, Message, Method, Resolvers, ToOwner } from "./calls.js"
 */
/** @import { OpenOptions } from "./index.js" */
/** @typedef {(options: OpenOptions, signal: AbortSignal) => Promise<Call>} Connect */
/** @typedef {{ name: string, channel: Channel<ToOwner>, isReady: boolean }} Link */
/**
 * @typedef {Resolvers<unknown> & {
 *   id: number, method: Method, args: unknown[], isOfTransaction: boolean, isSent: boolean,
 *   answer: Promise<unknown>,
 * }} PendingCall
 */

/** The previous owner's worker may have the files for a moment longer. */
const OPEN_TRIES = 100;
const OPEN_WAIT_MILLIS = 50;
const REPEATABLE = new Set([
  "begin", "prepare", "closeCursor", "fetch", "subscribe", "poll", "unsubscribe", "kvGet", "kvList", "takeNotices", "stateHash",
  "checkpoint", "check", "export",
]);
/** Their first argument is 1 in a transaction. */
const STATEMENTS = new Set(["query", "run", "execute", "many", "exec", "arrow", "copy", "prepare", "openCursor"]);

/**
 * What calls the database. `connect(options)` opens it in this tab.
 * @param {string} target
 * @param {OpenOptions} options
 * @param {Connect} connect
 * @returns {Promise<Forward>}
 */
export async function share(target, options, connect) {
  if (!target.startsWith("opfs:") || globalThis.navigator?.locks === undefined) {
    throw new OrreryError("0A000", 'only an "opfs:" database in a browser can be shared');
  }
  const tab = new Tab(`orrerydb-shared:${encodeURIComponent(target)}`, await keyOf(options), options, connect);
  await tab.start();
  return (method, ...args) => (method === "close" ? tab.close() : tab.call(method, args));
}

class Tab {
  #group;
  #key;
  #options;
  #connect;
  /** Also the name of its lock and of its channel. */
  #name = "";
  /** @type {BroadcastChannel | undefined} */
  #inbox;
  /** @type {BroadcastChannel | undefined} */
  #everyone;
  /** Aborted when it closes or freezes. */
  #ended = new AbortController();
  #closed = new AbortController();
  /** Set while this tab is the owner, or becomes it. @type {Promise<Owner> | null} */
  #owning = null;
  /** The way to the owner. @type {Link | null} */
  #link = null;
  /** @type {Link | null} */
  #transactionLink = null;
  /** @type {Set<string>} */
  #pastOwners = new Set();
  /** @type {Map<number, PendingCall>} */
  #requests = new Map();
  #nextId = 1;
  /** The roles and settings of its two sessions. @type {string[]} */
  #settings = [];
  /** @type {Resolvers<void> | null} */
  #started = null;
  /** @type {unknown} */
  #failure = null;
  /** @type {Promise<void> | null} */
  #closing = null;

  /** @param {string} group @param {Key | null} key @param {OpenOptions} options @param {Connect} connect */
  constructor(group, key, options, connect) {
    this.#group = group;
    this.#key = key;
    // An owner that failed to fetch the rest of the engine would stop all tabs.
    this.#options = { ...options, preload: true };
    this.#connect = connect;
  }

  start() {
    const { signal } = this.#closed;
    globalThis.document?.addEventListener("freeze", () => this.#freeze(), { signal });
    globalThis.document?.addEventListener("resume", () => this.#ended.signal.aborted && this.#enter(), { signal });
    const started = new Promise((resolve, reject) => (this.#started = { resolve, reject }));
    this.#enter();
    return started;
  }

  /** Looks for the owner, and queues up to become it. */
  async #enter() {
    this.#name = `${this.#group}:${crypto.randomUUID()}`;
    this.#ended = new AbortController();
    const { signal } = this.#ended;
    try {
      await this.#hold(this.#name);
      [this.#inbox, this.#everyone] = [this.#name, this.#group].map((name) => new BroadcastChannel(name));
      this.#inbox.onmessage = this.#everyone.onmessage = ({ data }) => this.#receive(data);
      this.#everyone.postMessage({ kind: "hello" });
      await this.#hold(this.#group);
      await this.#own(signal);
    } catch (error) {
      if (!signal.aborted) this.#fail(error);
    }
  }

  /** No task runs after the event, so there is no time for a clean close. */
  #freeze() {
    this.#owning?.then((owner) => owner.abandon(), () => {});
    this.#owning = null;
    this.#ended.abort();
    this.#inbox?.close();
    this.#everyone?.close();
    if (this.#link !== null) this.#lose(this.#link.name, false);
    // The owner may still be the same when the tab resumes.
    this.#pastOwners.clear();
  }

  /** @param {Method} method @param {unknown[]} args */
  call(method, args) {
    if (this.#failure !== null) throw this.#failure;
    if (method === "createFunction") throw new OrreryError("0A000", "a shared database cannot call a tab's functions");
    const isOfTransaction = method === "commit" || method === "rollback" || (STATEMENTS.has(method) && args[0] === 1);
    const request = /** @type {PendingCall} */ ({ id: this.#nextId++, method, args, isOfTransaction, isSent: false });
    request.answer = new Promise((resolve, reject) => Object.assign(request, { resolve, reject }));
    this.#requests.set(request.id, request);
    this.#send(request);
    return request.answer;
  }

  /** Earlier calls end first. */
  close() {
    this.#failure ??= new OrreryError("57P03", "the database is closed");
    const earlier = [...this.#requests.values()].filter((it) => it.method !== "poll");
    return (this.#closing ??= Promise.allSettled(earlier.map((it) => it.answer)).then(async () => {
      try {
        await (await this.#owning?.catch(() => null))?.close();
      } finally {
        this.#closed.abort();
        this.#ended.abort();
        for (const channel of [this.#inbox, this.#everyone, this.#link?.channel]) channel?.close();
        for (const request of this.#requests.values()) this.#settle(request, this.#failure);
      }
    }));
  }

  /** @param {unknown} error */
  #fail(error) {
    this.#failure ??= error;
    for (const request of this.#requests.values()) this.#settle(request, this.#failure);
    const report = () => /** @type {Resolvers<void>} */ (this.#started).reject(error);
    this.close().then(report, report);
  }

  /**
   * Resolves once it has the lock, which it keeps until it closes.
   * @param {string} name
   * @returns {Promise<void>}
   */
  #hold(name) {
    const { signal } = this.#ended;
    return new Promise((resolve, reject) => {
      /** @returns {Promise<Event | void>} */
      const keep = () => new Promise((release) => {
        if (signal.aborted) return release();
        signal.addEventListener("abort", release);
        resolve();
      });
      navigator.locks.request(name, { signal }, keep).catch(reject);
    });
  }

  /** @param {AbortSignal} signal */
  async #own(signal) {
    this.#owning = this.#open(signal);
    const owner = await this.#owning;
    if (signal.aborted) return owner.close();
    /** @type {BroadcastChannel} */ (this.#everyone).postMessage({ kind: "owner", from: this.#name });
    // Its own calls take no detour through the browser.
    return this.#join(this.#name, { postMessage: (message) => owner.receive(structuredClone(message)), close() {} });
  }

  /** @param {AbortSignal} signal */
  async #open(signal) {
    for (let count = 1; ; count++) {
      try {
        signal.throwIfAborted();
        const call = await this.#connect(this.#options, signal);
        delete this.#options.import;
        return new Owner(this.#name, await fingerprint(this.#name, this.#key), call, (message) => this.#receive(message));
      } catch (error) {
        if (/** @type {OrreryError} */ (error).code !== "55006" || count === OPEN_TRIES) throw error;
        await new Promise((resolve) => setTimeout(resolve, OPEN_WAIT_MILLIS));
      }
    }
  }

  /** @param {string} name @param {Channel<ToOwner>} channel */
  async #join(name, channel) {
    if (this.#link !== null) this.#lose(this.#link.name, false);
    const link = (this.#link = { name, channel, isReady: false });
    if (this.#options.import !== undefined) throw new OrreryError("42P04", "there is a database already: import needs a new name");
    navigator.locks.request(name, { mode: "shared", signal: this.#ended.signal }, () => this.#lose(name, false)).catch(() => {});
    const key = await fingerprint(name, this.#key);
    if (this.#link === link) channel.postMessage({ kind: "join", from: this.#name, key, settings: this.#settings });
  }

  /** @param {Message} message */
  #receive(message) {
    const { kind, from } = message;
    if (kind === "hello") {
      if (this.#link?.name === this.#name) /** @type {BroadcastChannel} */ (this.#everyone).postMessage({ kind: "owner", from: this.#name });
    } else if (kind === "owner") {
      if (this.#owning !== null || from === this.#link?.name || this.#pastOwners.has(from)) return;
      // An announcement may arrive after its sender has gone, and must not displace the next owner.
      navigator.locks.request(from, { mode: "shared", ifAvailable: true }, (lock) => {
        const isNew = lock === null && this.#owning === null && from !== this.#link?.name && !this.#ended.signal.aborted;
        return isNew ? this.#join(from, new BroadcastChannel(from)) : null;
      }).catch((error) => this.#fail(error));
    } else if (kind === "join" || kind === "call") {
      /** @type {Promise<Owner>} */ (this.#owning).then((owner) => owner.receive(message));
    } else if (from === this.#link?.name) {
      this.#hearFromOwner(message);
    }
  }

  /** @param {FromOwner} message */
  #hearFromOwner({ kind, from, id, value, error, settings }) {
    if (kind === "leaving") return this.#lose(from, true);
    if (kind === "joined") {
      if (error !== undefined) return this.#fail(OrreryError.revive(error));
      /** @type {Link} */ (this.#link).isReady = true;
      for (const request of this.#requests.values()) this.#send(request);
      return /** @type {Resolvers<void>} */ (this.#started).resolve();
    }
    const request = this.#requests.get(/** @type {number} */ (id));
    this.#settings = settings ?? this.#settings;
    if (request?.method === "begin") this.#transactionLink = this.#link;
    if (request !== undefined) this.#settle(request, error && OrreryError.revive(error), value);
  }

  /** @param {PendingCall} request */
  #send(request) {
    const { id, method, args } = request;
    if (request.isOfTransaction && this.#transactionLink !== this.#link) {
      const message = "the transaction was rolled back, because this tab or the one that had the database open was closed or frozen";
      this.#settle(request, method === "rollback" ? undefined : new OrreryError("40001", message, { hint: "Run it again." }));
    } else if (this.#link?.isReady) {
      try {
        request.isSent = true;
        this.#link.channel.postMessage({ kind: "call", from: this.#name, id, method, args });
      } catch (error) {
        this.#settle(request, new OrreryError("0A000", `a parameter cannot be sent to the database's tab: ${/** @type {Error} */ (error).message}`));
      }
    }
  }

  /**
   * An owner that closes cleanly has answered every call that it ran.
   * @param {string} name
   * @param {boolean} isClean
   */
  #lose(name, isClean) {
    if (this.#link?.name !== name) return;
    this.#pastOwners.add(name);
    this.#link.channel.close();
    this.#link = null;
    for (const request of this.#requests.values()) {
      const mayCommit = request.isOfTransaction ? request.method === "commit" : !REPEATABLE.has(request.method);
      if (request.isSent && !isClean && mayCommit) {
        const message = "this tab or the one that had the database open was closed or frozen, and it is not known whether this was committed";
        this.#settle(request, new OrreryError("08007", message, { hint: "Check for its effect before you run it again." }));
      } else {
        request.isSent = false;
        this.#send(request);
      }
    }
  }

  /** @param {PendingCall} request @param {unknown} error @param {unknown} [value] */
  #settle(request, error, value) {
    this.#requests.delete(request.id);
    if (error === undefined) request.resolve(value);
    else request.reject(error);
  }
}
