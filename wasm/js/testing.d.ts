import type { Database } from "./index.js";

export type Fault = "crash" | "unknown_commit" | "conflict" | "disk_full" | "failover";

/** Every kind of fault. */
export const FAULTS: readonly Fault[];

/** One client's handle. Methods other than those for SQL statements and transactions throw 0A000. */
export interface SimulatedDatabase extends Database {
  /** Waits in simulated time. */
  sleep(millis: number): Promise<void>;
  /** In place of `Date.now()`. */
  now(): number;
  /** In place of `Math.random()`. */
  random(): number;
}

export type Client = (db: SimulatedDatabase) => unknown;

/** How a client ended: with a return value, or with an error that the test tolerates. */
export interface ClientResult {
  name: string;
  value?: unknown;
  error?: unknown;
}

export interface Test {
  /** A SQL script or a function. */
  setup?: string | Client;
  clients: readonly Client[] | Record<string, Client>;
  /** Fails by throwing, or by returning rows or a falsy value other than `undefined`. */
  invariant?: (db: SimulatedDatabase, results: ClientResult[]) => unknown;
  /** Default: none. */
  faults?: readonly Fault[];
  /** Default: 200. */
  seeds?: number;
  /** Runs only this seed. */
  seed?: number;
  isolation?: "read committed" | "repeatable read" | "serializable";
  /** What READ COMMITTED does when a row has changed. Default: PostgreSQL's rule, "recheck". */
  onChangedRow?: "recheck" | "restart";
  /** SQLSTATEs and error classes with which a client may end. */
  tolerate?: readonly (string | (abstract new (...args: never[]) => unknown))[];
  /** In one run. Default: 2. */
  maxFaults?: number;
  /** In one run. Default: 2,000. */
  maxStatements?: number;
  checkDeterminism?: boolean;
  /** Real milliseconds that a function may take between two statements. Default: 30,000. */
  timeout?: number;
}

/** What the seeds of a passing test did. */
export interface Summary {
  seeds: number;
  statements: number;
  faults: number;
  /** How many runs differed from all others in the order of their steps or in their faults. */
  schedules: number;
  faultsByKind: Partial<Record<Fault, number>>;
  /** Why the pass may mean little. They are also written to the console. */
  warnings: string[];
}

/** Rejects with a `SimulationFailure` if a seed fails. */
export function simulate(test: Test): Promise<Summary>;

export class SimulationFailure extends Error {
  readonly seed: number;
  /** Such as "lost update". */
  readonly anomaly: string | null;
  readonly clients: number;
  readonly statements: number;
  readonly faults: number;
  readonly traceHash: string;
  /** The contents of the replay file. */
  readonly file: string;
  /** Where Node has written it. */
  readonly path: string | null;
}

export interface Replay {
  /** In decimal; it has 64 bits. */
  readonly seed: string;
  /** The timeline: `steps[0]` is step 1. */
  readonly steps: string[];
  readonly clients: string[];
  readonly finding: string;
  readonly traceHash: string;
  /** That of the run that wrote the file. */
  readonly recordedHash: string;
  /** Rows as text after a step, the last by default. It sees what is committed, or what `client` sees. */
  query(sql: string, at?: { step?: number; client?: string }): Promise<{ columns: string[]; rows: (string | null)[][] }>;
}

/** Runs a failure file again, given its contents. */
export function replay(file: string | Uint8Array | ArrayBuffer): Promise<Replay>;
