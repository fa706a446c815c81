// The subscriptions of a database in this thread. A poll that finds nothing waits, and is tried again after each call. No events are
// read unless somebody polls, so a slow consumer costs no memory.

import { readArguments } from "./codec.js";
import { isBlocked } from "./error.js";

/** @import { Batch, Resolvers } from "./calls.js" */
/** @import { Value } from "./index.js" */
/** @typedef {{ poll(): number, address(): number, position(): string | undefined, free(): void }} Source */
/** @typedef {{ wasm: Source, tab: string | null, position?: string }} Entry */
/** @typedef {Entry & Resolvers<Batch | null>} PolledEntry */

export class Poller {
  #memory;
  #explain;
  /** @type {Map<number, Entry>} */
  #all = new Map();
  /** @type {Set<Entry>} */
  #waiting = new Set();
  #isScheduled = false;

  /**
   * `explain` turns what the module threw into the error for the program.
   * @param {WebAssembly.Memory} memory
   * @param {(error: unknown) => unknown} explain
   */
  constructor(memory, explain) {
    this.#memory = memory;
    this.#explain = explain;
  }

  /** @param {number} id @param {Source} wasm @param {string | null} tab */
  add(id, wasm, tab) {
    this.#all.set(id, { wasm, tab });
  }

  /**
   * `{ columns, events, position }`; `null` if the subscription is gone. With `waits` false, the events may
   * be none.
   * @param {number} id
   * @param {boolean} waits
   * @returns {Promise<Batch | null> | null}
   */
  poll(id, waits) {
    const entry = this.#all.get(id);
    if (entry === undefined) return null;
    return new Promise((resolve, reject) => {
      Object.assign(entry, { resolve, reject });
      this.#waiting.add(entry);
      this.#answer(/** @type {PolledEntry} */ (entry));
      if (!waits && this.#waiting.delete(entry)) resolve({ columns: [], events: [], position: entry.wasm.position() });
    });
  }

  schedule() {
    if (this.#waiting.size === 0 || this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      for (const entry of this.#waiting) this.#answer(/** @type {PolledEntry} */ (entry));
    });
  }

  /**
   * Removes those for which `matches(id, tab)` holds. After a panic the module must not be called, not even
   * to free them.
   * @param {(id: number, tab: string | null) => boolean} matches
   */
  remove(matches, frees = true) {
    for (const [id, entry] of this.#all) {
      if (!matches(id, entry.tab)) continue;
      this.#all.delete(id);
      if (this.#waiting.delete(entry)) /** @type {PolledEntry} */ (entry).resolve(null);
      if (frees) entry.wasm.free();
    }
  }

  /** @param {PolledEntry} entry */
  #answer(entry) {
    try {
      const count = entry.wasm.poll();
      const position = entry.wasm.position();
      // A position alone is sent too, or that of a quiet table would get too old to resume from.
      if (count === 0 && position === entry.position) return;
      entry.position = position;
      entry.resolve({ ...decode(count === 0 ? [0] : readArguments(this.#memory, entry.wasm.address(), count)), position });
    } catch (error) {
      // An open transaction has the table locked. Its end is a call.
      if (isBlocked(error)) return;
      entry.reject(this.#explain(error));
    }
    this.#waiting.delete(entry);
  }
}

/** Reads what `src/subscription.rs` writes. @param {Value[]} values */
function decode(values) {
  let at = 0;
  const next = () => values[at++];
  const columns = Array.from({ length: /** @type {number} */ (next()) }, () => ({ name: next(), type: next() }));
  const row = () => (next() ? Object.fromEntries(columns.map(({ name }) => [name, next()])) : null);
  const events = [];
  while (at < values.length) {
    events.push({ operation: next(), position: next(), commitTime: next(), index: next(), old: row(), new: row() });
  }
  return /** @type {Omit<Batch, "position">} */ ({ columns, events });
}
