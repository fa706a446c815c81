// `shared: true`: the owner's side (see `shared.js`). It runs one call at a time, and each tab's calls in their order. Without threads a
// statement cannot wait for a lock, so transactions take turns, and a statement that meets another tab's lock runs again afterwards.

import { OrreryError, isBlocked, plain } from "./error.js";

/** @import { Answer, Call, CallMessage, Channel, Forward, FromOwner } from "./calls.js" */
/** @import { JoinMessage, Key, Method, ToOwner } from "./calls.js" */
/** @typedef {{ from: string, id?: number, method: Method | "leave", args: unknown[] }} TabRequest */
/** @typedef {TabRequest & { needsTurn: boolean }} QueuedRequest */

/** They wait for another tab's transaction before they start: a script could not be run again. */
const EXCLUSIVE = new Set(["begin", "exec", "export"]);

/** Shows that a tab has the owner's key, without sending it. @param {string} owner @param {Key | null} key */
export async function fingerprint(owner, key) {
  if (key === null) return null;
  const bytes = await new Blob(/** @type {BlobPart[]} */ ([owner, ...key])).arrayBuffer();
  return new Uint8Array(await crypto.subtle.digest("SHA-256", bytes)).join();
}

export class Owner {
  #name;
  #key;
  #call;
  #toSelf;
  /** @type {Map<string, Channel<FromOwner>>} */
  #channels = new Map();
  /** @type {QueuedRequest[]} */
  #queue = [];
  /** The tab that is in a transaction. @type {string | null} */
  #holder = null;
  /** @type {Promise<void> | null} */
  #working = null;
  #closed = new AbortController();

  /**
   * @param {string} name
   * @param {string | null} key
   * @param {Call} call
   * @param {(message: FromOwner) => void} toSelf
   */
  constructor(name, key, call, toSelf) {
    this.#name = name;
    this.#key = key;
    this.#call = call;
    this.#toSelf = toSelf;
  }

  /** @param {ToOwner} message */
  receive(message) {
    if (this.#closed.signal.aborted) return;
    if (message.kind === "join") this.#join(message);
    else if (message.method === "poll" || message.method === "unsubscribe") this.#runBeside(message);
    else this.#enqueue(message);
  }

  async close() {
    this.#closed.abort();
    await this.#working;
    for (const tab of this.#channels.keys()) {
      this.#tell(tab, { kind: "leaving" });
      this.#forget(tab);
    }
    await this.#call("close");
  }

  /** Falls silent, as if its tab had crashed. */
  abandon() {
    this.#closed.abort();
    for (const tab of this.#channels.keys()) this.#forget(tab);
  }

  /** @param {JoinMessage} message */
  async #join({ from, key, settings }) {
    this.#channels.set(from, from === this.#name ? { postMessage: this.#toSelf, close() {} } : new BroadcastChannel(from));
    const leave = () => {
      this.#forget(from);
      this.#queue = this.#queue.filter((it) => it.from !== from);
      this.#enqueue({ from, method: "leave", args: [] });
    };
    navigator.locks.request(from, { mode: "shared", signal: this.#closed.signal }, leave).catch(() => {});
    try {
      if (key !== this.#key) throw new OrreryError(key === null ? "28K01" : "28K02", "all tabs must open a shared database with the same key");
      await this.#call("addTab", from, settings);
      this.#tell(from, { kind: "joined" });
    } catch (error) {
      this.#tell(from, { kind: "joined", error: plain(error) });
    }
  }

  /**
   * A poll may wait for long, and must not hold up the calls that will end it.
   * @param {CallMessage} message
   */
  async #runBeside({ from, id, method, args }) {
    try {
      this.#tell(from, { kind: "answer", id, value: await /** @type {Forward} */ (this.#call)(method, ...args) });
    } catch (error) {
      this.#tell(from, { kind: "answer", id, error: plain(error) });
    }
  }

  /** @param {TabRequest} request */
  #enqueue(request) {
    this.#queue.push({ ...request, needsTurn: EXCLUSIVE.has(request.method) });
    this.#working ??= Promise.resolve().then(async () => {
      for (let next; !this.#closed.signal.aborted && (next = this.#next()) !== undefined; ) await this.#run(next);
      this.#working = null;
    });
  }

  #next() {
    const waiting = new Set();
    return this.#queue.find(({ from, needsTurn }) => {
      if (needsTurn && this.#isOthersTurn(from)) waiting.add(from);
      return !waiting.has(from);
    });
  }

  /** @param {string} tab */
  #isOthersTurn(tab) {
    return this.#holder !== null && this.#holder !== tab;
  }

  /** @param {QueuedRequest} request */
  async #run(request) {
    const { from, id, method, args } = request;
    /** @type {Answer} */
    let answer;
    try {
      answer = await this.#call("forTab", from, method, args);
    } catch (error) {
      answer = { error: plain(error) };
    }
    if (this.#isOthersTurn(from) && isBlocked(answer.error) && method !== "fetch") {
      request.needsTurn = true;
      return;
    }
    if (!this.#isOthersTurn(from)) this.#holder = answer.isInTransaction ? from : null;
    // It is gone already if its tab has closed.
    const place = this.#queue.indexOf(request);
    if (place >= 0) this.#queue.splice(place, 1);
    this.#tell(from, { kind: "answer", id, ...answer });
  }

  /** @param {string} tab @param {Omit<FromOwner, "from">} message */
  #tell(tab, message) {
    this.#channels.get(tab)?.postMessage({ ...message, from: this.#name });
  }

  /** @param {string} tab */
  #forget(tab) {
    this.#channels.get(tab)?.close();
    this.#channels.delete(tab);
  }
}
