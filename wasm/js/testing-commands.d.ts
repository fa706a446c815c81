// Internal types: the commands of the simulator's module and their answers, as `sim/wasm/src/commands.rs` has them.

import type { Params } from "./calls.js";
import type { Column, Value } from "./index.js";
import type { Replay, Summary } from "./testing.js";

export type Exports = {
  memory: WebAssembly.Memory;
  orrery_room(length: number): number;
  orrery_call(length: number): void;
  orrery_answer(): number;
};

/** The fields of an `OrreryError`, with null for those that it lacks. */
export type JsonError = Record<string, string | number | null>;

/** A query has `columns` and `rowCount`, and any other statement has the other two. */
export interface StatementResult {
  columns?: Column[];
  rowCount?: number;
  command?: string;
  changed?: number | null;
}

export type Turn = { actor: number; now: number } & (
  | { wake: "start" | "stop"; result: null }
  | { wake: "resolve"; result: StatementResult | null }
  | { wake: "reject"; result: JsonError }
);

/** A command that is answered in a later turn. */
export type ActorCommand = { send: [connection: number, sql: string] } | { sleep: number };
export type Ending = "returned" | "tolerated" | { failed: { site: string; sqlstate?: string; message: string } };

export interface FailedRun {
  run: number;
  seed: number;
  anomaly: string | null;
  clients: number;
  statements: number;
  faults: number;
  trace_hash: string;
  report: string;
  file: string;
}

/** The next run of a search, or the search's result. */
export type Next =
  | { run: number; seed: number; Ok?: undefined; Err?: undefined }
  | { Ok: Omit<Summary, "faultsByKind"> & { faults_by_kind: Summary["faultsByKind"] }; Err?: undefined }
  | { Ok?: undefined; Err: FailedRun };

export interface Simulator {
  call(command: { search: string }): null;
  call(command: "advance"): Next;
  call(command: "turn"): Turn | null;
  call(command: ActorCommand, params: Params): null;
  call(command: { finish: Ending }): boolean;
  call(command: { status: number }): boolean | null;
  call(command: { split: string }): string[];
  call(command: "replay", values: [file: Uint8Array]): Omit<Replay, "query">;
  call(command: { query: [step: number, client: string | null, sql: string] }): Awaited<ReturnType<Replay["query"]>>;
  values(count: number): Value[];
}
