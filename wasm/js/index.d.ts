// For `await using`; TypeScript's own library `esnext.disposable` says the same.
declare global {
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol;
  }
}

/**
 * What may be a parameter. Integers are of the smallest type that has room for them, other numbers `double precision`, a `Date` `timestamptz`,
 * an array an array of its elements' type; a string has no type, and is what its place asks for.
 * Where the place asks for JSON, an object or an array is that JSON.
 */
export type Param = null | undefined | boolean | number | bigint | string | Uint8Array | Float32Array | Date | readonly Param[] | { readonly [key: string]: unknown };

/**
 * What may come back: `smallint`, `integer`, `real`, `double precision` as number; `bigint` as number where that is exact, else
 * as bigint; `bytea` as Uint8Array; `vector` and `halfvec` as Float32Array; `timestamptz` as Date (whole milliseconds); all else, `numeric` too, as PostgreSQL's text.
 */
export type Value = null | boolean | number | bigint | string | Uint8Array | Float32Array | Date;

export type Row = Record<string, Value>;

export interface Column {
  name: string;
  /** As SQL writes it: "integer", "numeric(8,2)". */
  type: string;
}

export interface Result<R> {
  /** `null` for a command that gives no rows. */
  columns: Column[] | null;
  rows: R[];
  /** Rows changed; `null` where that is not counted. */
  changed: number | null;
}

export interface OpenOptions extends KeyOptions {
  /** Seed of all that is drawn. */
  seed?: number;
  /** A clock that stands still, in microseconds since 1970. */
  now?: number;
  /** Whether an absent database is made. Default: true. */
  create?: boolean;
  /** When a commit answers. Default: "full". */
  durability?: "full" | "none" | "interval" | `interval:${number}`;
  /** The locale of a new database, such as `"C.UTF-8"` or `"en_US.UTF-8"`. */
  locale?: string;
  /** Bytes of memory to count on. Default: 256 MiB. */
  memory?: number;
  /** Bytes of the buffer pool. Default: a quarter of `memory`. */
  pool?: number;
  /** Bytes of changes held in memory before a checkpoint. */
  memtable?: number;
  /** The bytes of a database file, for a new database. */
  import?: Uint8Array;
  /** `false`: no worker where a page would start one. For databases in memory. */
  worker?: boolean;
  /** Wait until the whole engine is loaded, where a page would fetch its second part in the background. */
  preload?: boolean;
  /** Several tabs use the "opfs:" database at once. All of them must pass it. */
  shared?: boolean;
}

/** At most one of these. With one, a new database is encrypted, and an existing one must be. */
export interface KeyOptions {
  /** At least 32 random bytes. */
  key?: Uint8Array;
  passphrase?: string;
  /** In Node: a file that holds the key. */
  key_file?: string;
  /** In Node: a shell command that prints the key. */
  key_command?: string;
}

/** A message of `RAISE` below the level of an exception. */
export interface Notice {
  severity: "DEBUG" | "LOG" | "INFO" | "NOTICE" | "WARNING";
  code: string;
  message: string;
  detail?: string;
  hint?: string;
}

/** What the database says. */
export class OrreryError extends Error {
  readonly name: "OrreryError";
  /** SQLSTATE. */
  readonly code: string;
  /** In characters of the statement, from 1. */
  readonly position?: number;
  readonly detail?: string;
  readonly hint?: string;
}

/** Opens a database: "memory"; "opfs:NAME" in a browser; a path in Node. */
export function open(target: string, options?: OpenOptions): Promise<Database>;

interface Session {
  query<R = Row>(sql: string, params?: readonly Param[]): Promise<R[]>;
  query(sql: string, params: readonly Param[], options: { rows: "array" }): Promise<Value[][]>;
  run<R = Row>(sql: string, params?: readonly Param[]): Promise<Result<R>>;
  run(sql: string, params: readonly Param[], options: { rows: "array" }): Promise<Result<Value[]>>;
  execute(sql: string, params?: readonly Param[]): Promise<number | null>;
  /** All rows or none. */
  executeMany(sql: string, rows: readonly (readonly Param[])[]): Promise<number>;
  exec(script: string): Promise<void>;
  queryArrow(sql: string, params?: readonly Param[]): Promise<Uint8Array>;
  /** `COPY … FROM STDIN`. */
  copy(
    sql: string,
    data: string | Uint8Array | ArrayBuffer | ReadableStream<Uint8Array> | AsyncIterable<Uint8Array>,
  ): Promise<number>;
  prepare(sql: string): Promise<Statement>;
  cursor<R = Row>(sql: string, params?: readonly Param[]): Promise<Cursor<R>>;
}

export interface Database extends Session {
  /** Committed when `body` answers, rolled back when it throws. Transactions take turns: do not begin one inside another. */
  transaction<T>(body: (transaction: Transaction) => Promise<T>): Promise<T>;
  begin(): Promise<Transaction>;
  subscribe<R = Row>(table: string, options?: StreamOptions<R>): Promise<ChangeStream<R>>;
  liveQuery<R = Row>(sql: string, params?: readonly Param[], options?: LiveOptions<R>): Promise<LiveQuery<R>>;
  readonly keyValue: KeyValue;
  /** The database must run in this thread, and `body` must not be async. */
  createFunction(signature: string, body: (...args: never[]) => unknown): Promise<void>;
  takeNotices(): Promise<Notice[]>;
  stateHash(): Promise<string>;
  checkpoint(): Promise<void>;
  addKey(name: string, key: KeyOptions): Promise<void>;
  removeKey(name: string): Promise<void>;
  rotateKey(): Promise<void>;
  check(): Promise<string[]>;
  export(): Promise<Uint8Array>;
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

export interface Transaction extends Session {
  readonly isOpen: boolean;
  commit(): Promise<void>;
  rollback(): Promise<void>;
}

export interface Statement {
  readonly sql: string;
  query<R = Row>(params?: readonly Param[]): Promise<R[]>;
  query(params: readonly Param[], options: { rows: "array" }): Promise<Value[][]>;
  execute(params?: readonly Param[]): Promise<number | null>;
  executeMany(rows: readonly (readonly Param[])[]): Promise<number>;
  queryArrow(params?: readonly Param[]): Promise<Uint8Array>;
}

export interface Cursor<R> extends AsyncIterable<R> {
  readonly columns: Column[];
  /** Fewer rows than asked for only at the end. */
  fetch(count: number): Promise<R[]>;
  fetch(count: number, options: { rows: "array" }): Promise<Value[][]>;
  close(): Promise<void>;
}

export interface KeyValue {
  get(key: string | Uint8Array): Promise<Uint8Array | null>;
  set(key: string | Uint8Array, value: string | Uint8Array): Promise<void>;
  delete(key: string | Uint8Array): Promise<boolean>;
  list(prefix: string | Uint8Array, limit?: number): Promise<[Uint8Array, Uint8Array][]>;
}

export interface Change<R = Row> {
  /** After "reset", forget all rows. "read" is a row of a snapshot, and "ready" its end. */
  operation: "insert" | "update" | "delete" | "truncate" | "reset" | "read" | "ready";
  old: R | null;
  new: R | null;
  /** `null` in a snapshot. */
  commitTime: Date | null;
  /** Where to resume after this event. A snapshot has one only at its end. */
  position: string | null;
}

export interface LiveUpdate<R = Row> {
  /** The whole new result. Unchanged rows are the same objects as before. */
  rows: readonly R[];
  columns: Column[];
  /** `added` is the whole result. */
  isFirst: boolean;
  /** With indexes into the previous result, ascending. */
  removed: { index: number; row: R }[];
  /** With indexes into `rows`, ascending. */
  added: { index: number; row: R }[];
}

export interface StreamOptions<R = Row> {
  /** Resume after this position. Default: now. */
  from?: string | null;
  /** The table's rows follow each reset. Without `from`, the stream starts with one. */
  snapshot?: boolean;
  /** Instead of a loop. If it returns a promise, the next call waits for that. */
  onChange?: (change: Change<R>) => unknown;
  /** Gets the error that ended the subscription, also one that the callback threw. */
  onError?: (error: unknown) => void;
}

export interface LiveOptions<R = Row> extends Pick<StreamOptions, "onError"> {
  /** Instead of a loop. If it returns a promise, the next call waits for that. */
  onUpdate?: (update: LiveUpdate<R>) => unknown;
}

/** Leaving a loop over it closes it. */
interface Subscription<T> extends AsyncIterable<T> {
  readonly closed: boolean;
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

export interface ChangeStream<R = Row> extends Subscription<Change<R>> {
  /** Where to resume after the changes taken so far; `null` until the first snapshot is complete. */
  readonly position: string | null;
}

export interface LiveQuery<R = Row> extends Subscription<LiveUpdate<R>> {
  /** The result as of the last update that was taken. */
  readonly rows: readonly R[];
}
