// A single statement that has met a lock of the open transaction, and the session's later calls. Without threads it cannot wait inside
// the engine, so it is rolled back, and runs again when the transaction has ended.

import { isStructured, toJson } from "./json.js";

/** @import { Resolvers } from "./calls.js" */

/** The transaction may itself be awaiting the statement. */
const TIMEOUT_MILLIS = 5000;

export class LockWaits {
  /** @type {(Resolvers<unknown> & { run(): unknown, deadline: number })[]} */
  #queue = [];
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  /** That of the call which runs again, and keeps it if it has to wait once more. @type {number | undefined} */
  #deadline;

  get isWaiting() {
    return this.#queue.length > 0;
  }

  /** @param {() => unknown} run @param {unknown} blocked The error that stands if the wait times out. */
  start(run, blocked) {
    const outcome = this.enqueue(run);
    this.#timer = setTimeout(() => {
      this.#queue.shift()?.reject(blocked);
      this.resumeAll();
    }, Math.max(0, this.#queue[0].deadline - performance.now()));
    return outcome;
  }

  /** @param {() => unknown} run */
  enqueue(run) {
    const deadline = this.#deadline ?? performance.now() + TIMEOUT_MILLIS;
    return new Promise((resolve, reject) => this.#queue.push({ run, deadline, resolve, reject }));
  }

  /** Runs them in their order, before the next transaction can begin. */
  resumeAll() {
    clearTimeout(this.#timer);
    for (const { run, deadline, resolve, reject } of this.#queue.splice(0)) {
      this.#deadline = deadline;
      try {
        resolve(run());
      } catch (error) {
        reject(error);
      }
    }
    this.#deadline = undefined;
  }
}

/** A copy of arguments, which the program may change while their call waits. @param {unknown} value @returns {unknown} */
export function detached(value) {
  if (Array.isArray(value)) return value.map(detached);
  // The prototype has the `toJSON` of a subclass, such as Node's Buffer.
  if (value instanceof Date || ArrayBuffer.isView(value)) return Object.setPrototypeOf(structuredClone(value), Object.getPrototypeOf(value));
  if (!isStructured(value)) return value;
  const json = toJson(value);
  return { toJSON: () => JSON.parse(json) };
}
