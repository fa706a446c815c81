// `orrerydb/testing`: runs your transactions as concurrent clients of a simulated database, in any test runner.
// The manual is docs/guides/testing-your-application.md.

import { OrreryError } from "./error.js";
import { Actor } from "./testing-actor.js";
import { instantiate } from "./testing-module.js";

/** @import { Client, ClientResult, Replay, SimulatedDatabase, Test } from "./testing.js" */
/** @import { Outcome } from "./testing-actor.js" */
/** @import { Ending, FailedRun, Simulator } from "./testing-commands.js" */
/**
 * @typedef {[name: string, body: (db: SimulatedDatabase, results: ClientResult[]) => unknown]} NamedFunction
 */
/** @typedef {abstract new (...args: never[]) => unknown} ErrorClass */

export const FAULTS = Object.freeze(["crash", "unknown_commit", "conflict", "disk_full", "failover"]);

const isNode = globalThis.process?.versions?.node !== undefined;
const environment = isNode ? globalThis.process.env : {};

/** A failing run, shrunk. Its message is the report, and its cause what the test's own code threw. */
export class SimulationFailure extends Error {
  name = "SimulationFailure";
}

/**
 * For each seed, runs `setup` on an empty database, then the `clients` concurrently, then `invariant`.
 * @param {Test} test
 */
export async function simulate({ setup = "", clients = [], invariant = () => {}, tolerate = [], timeout = 30_000, ...rest }) {
  /** @type {NamedFunction[]} */
  const named = Array.isArray(clients) ? clients.map((it) => [it?.name || "client", it]) : Object.entries(clients);
  /** @type {NamedFunction[]} */
  const functions = [["setup", typeof setup === "string" ? (db) => db.exec(setup) : setup], ...named, ["invariant", invariant]];
  for (const [name, body] of functions) if (typeof body !== "function") throw new TypeError(`${name} must be a function`);
  /** @type {Record<string, unknown>} */
  const options = Object.fromEntries(Object.entries(rest).map(([name, it]) => [name.replace(/[A-Z]/g, "_$&").toLowerCase(), it]));
  for (const name of ["seed", "seeds"]) {
    const text = environment[`ORRERY_${name.toUpperCase()}`];
    if (text) options[name] = /^\d+$/.test(text) ? Number(text) : text;
  }
  options.clients = named.map(([name]) => name);
  options.tolerate = tolerate.filter((it) => typeof it !== "function");
  const test = { functions, timeout, classes: tolerate.filter((it) => typeof it === "function") };
  const simulator = await instantiate();
  simulator.call({ search: JSON.stringify(options) });
  /** @type {Map<number, unknown>} */
  const errors = new Map();
  for (;;) {
    const next = simulator.call("advance");
    if (next.Ok) {
      const { faults_by_kind: faultsByKind, ...summary } = next.Ok;
      for (const warning of summary.warnings) console.warn(`orrery: ${warning}`);
      return { ...summary, faultsByKind };
    }
    if (next.Err) throw await failure(next.Err, errors.get(next.Err.run), named[0][0]);
    errors.set(next.run, await run(simulator, test, next.seed));
  }
}

/**
 * Makes one run, and returns the error that made it fail, if one did.
 * @param {Simulator} simulator
 * @param {{ functions: NamedFunction[], timeout: number, classes: ErrorClass[] }} test
 * @param {number} seed
 */
async function run(simulator, { functions, timeout, classes }, seed) {
  const actors = functions.map((_, index) => new Actor(simulator, index, seed));
  const last = functions.length - 1;
  /** @param {SimulatedDatabase} db */
  const check = async (db) => {
    const results = actors.flatMap(({ outcome }, at) => (at > 0 && outcome ? [{ name: functions[at][0], ...outcome }] : []));
    const value = await functions[last][1](db, results);
    // Other objects pass, because the assertions of some libraries return one.
    if (Array.isArray(value)) throw new Error("it returned rows, and must check them itself");
    if (value !== undefined && !value) throw new Error(`it returned ${value}`);
  };
  let cause;
  for (let turn; (turn = simulator.call("turn")) !== null; ) {
    if (turn.wake === "stop") {
      // Its promise is never settled, so no retry loop can catch this.
      simulator.call({ finish: "tolerated" });
      continue;
    }
    const [actor, [name, body]] = [actors[turn.actor], functions[turn.actor]];
    actor.wake(turn, turn.actor === last ? check : /** @type {Client} */ (body));
    const state = await actor.next(timeout);
    if (state === "stalled") {
      const rule = "Only one client runs at a time, so it can neither wait for another nor use another's database.";
      throw new Error(`at seed ${seed}, ${name} has sent no statement for ${timeout} ms. ${rule}`);
    }
    const tolerated = turn.actor > 0 && turn.actor < last ? classes : [];
    if (state === "ended") {
      const outcome = /** @type {Outcome} */ (actor.outcome);
      if (simulator.call({ finish: ending(outcome, tolerated) })) cause = outcome.error;
    }
  }
  return cause;
}

/** @param {Outcome} outcome @param {ErrorClass[]} tolerated @returns {Ending} */
function ending(outcome, tolerated) {
  if (!("error" in outcome)) return "returned";
  const { error } = /** @type {{ error?: Partial<Error> }} */ (outcome);
  if (tolerated.some((it) => error instanceof it)) return "tolerated";
  const chain = new Set([error]);
  for (const link of chain) chain.add(/** @type {Partial<Error> | undefined} */ (link?.cause));
  const sqlstate = [...chain].find((it) => it instanceof OrreryError)?.code;
  // The database's errors are told apart by their code: which statement meets one depends on the order.
  const site = sqlstate ?? `${error?.name} ${String(error?.stack).match(/^(\s+at |\S*@).*:\d+/m)?.[0]}`;
  return { failed: { site, sqlstate, message: String(error).trim() } };
}

/** @param {FailedRun} failed @param {unknown} cause @param {string} client */
async function failure({ seed, anomaly, clients, statements, faults, trace_hash: traceHash, report, file }, cause, client) {
  let path = null;
  let how = `Repeat: { seed: ${seed} }`;
  if (isNode) {
    const { mkdir, writeFile } = await import("node:fs/promises");
    const directory = environment.ORRERY_FAILURES || "orrery-failures";
    // No runner says which test this is, so the hash keeps the files of two tests apart.
    const target = `${directory}/${client.replace(/\W+/g, "-")}-${seed}-${traceHash.slice(0, 6)}.replay`;
    how = `Repeat: ORRERY_SEED=${seed}\n`;
    try {
      await mkdir(directory, { recursive: true });
      await writeFile(target, file);
      path = target;
      how += `Replay: orrery replay ${path}`;
    } catch (error) {
      how += `Could not write the replay file: ${/** @type {Error} */ (error).message}`;
    }
  }
  const error = new SimulationFailure(`${report}\n\n${how}`, { cause });
  // Not enumerable, or runners would print it.
  Object.defineProperty(error, "file", { value: file });
  return Object.assign(error, { seed, anomaly, clients, statements, faults, traceHash, path });
}

/**
 * Runs a failure file again, given its contents.
 * @param {string | Uint8Array | ArrayBuffer} file
 * @returns {Promise<Replay>}
 */
export async function replay(file) {
  const simulator = await instantiate();
  const found = simulator.call("replay", [typeof file === "string" ? new TextEncoder().encode(file) : new Uint8Array(file)]);
  /** @param {string} sql @param {{ step?: number, client?: string | null }} at */
  const query = async (sql, { step = found.steps.length, client = null } = {}) => simulator.call({ query: [step, client, sql] });
  return { ...found, query };
}
