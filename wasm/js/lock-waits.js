// A single statement that has met a lock of the open transaction, and the session's later calls. Without threads it cannot wait inside
// the engine, so it is rolled back, and runs again when the transaction has ended.

import { isStructured, toJson } from "./json.js";

/** @import { Resolvers } from "./calls.js" */

/** The transaction may itself be awaiting the statement. */
const TIMEOUT_MILLIS = 5000;

export class LockWaits {
  /** @type {(Resolvers<unknown> & { run(): unknown })[]} */
  #queue = [];
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  get isWaiting() {
    return this.#queue.length > 0;
  }

  /** @param {() => unknown} run @param {unknown} blocked The error that stands if the wait times out. */
  start(run, blocked) {
    this.#timer = setTimeout(() => {
      this.#queue.shift()?.reject(blocked);
      this.resumeAll();
    }, TIMEOUT_MILLIS);
    return this.enqueue(run);
  }

  /** @param {() => unknown} run */
  enqueue(run) {
    return new Promise((resolve, reject) => this.#queue.push({ run, resolve, reject }));
  }

  /** Runs them in their order, before the next transaction can begin. */
  resumeAll() {
    clearTimeout(this.#timer);
    for (const { run, resolve, reject } of this.#queue.splice(0)) {
      try {
        resolve(run());
      } catch (error) {
        reject(error);
      }
    }
  }
}

/** A copy of arguments, which the program may change while their call waits. @param {unknown} value @returns {unknown} */
export function detached(value) {
  if (Array.isArray(value)) return value.map(detached);
  if (value instanceof Date || ArrayBuffer.isView(value)) return structuredClone(value);
  if (!isStructured(value)) return value;
  const json = toJson(value);
  return { toJSON: () => JSON.parse(json) };
}
