// Internal types: the calls that `database.js` makes of `core.js`, and the messages that carry them between tabs.

import type { Change, Column, KeyOptions, Notice, Param, Result, Row, Value } from "./index.js";

export type Params = readonly Param[];
export type RowOptions = { rows: "array" };
export type Key = [option: keyof KeyOptions, bytes: Uint8Array];

/** An `OrreryError` as it crosses to another thread or tab. */
export interface PlainError {
  code: string;
  message: string;
  position?: number;
  detail?: string;
  hint?: string;
}

/** The functions that settle a promise. */
export interface Resolvers<T> {
  resolve(value: T): void;
  reject(error: unknown): void;
}

export type SubscriptionRequest = ({ table: string; snapshot: boolean } | { sql: string; params: Params }) & {
  from?: string | null;
  settings?: string;
};

/** What one poll of a subscription finds. */
export interface Batch {
  columns: Column[];
  events: (Change & { index: number })[];
  position: string | undefined;
}

/** Session 0 runs single statements, and session 1 the open transaction. */
export interface Methods {
  query(session: number, sql: string, params: Params, asArrays: boolean): (Row | Value[])[];
  run(session: number, sql: string, params: Params, asArrays: boolean): Result<Row | Value[]>;
  execute(session: number, sql: string, params: Params): number | null;
  many(session: number, sql: string, rows: readonly Params[]): number;
  exec(session: number, script: string): void;
  arrow(session: number, sql: string, params: Params): Uint8Array;
  copy(session: number, sql: string, parts: Uint8Array[]): number;
  prepare(session: number, sql: string): void;
  openCursor(session: number, sql: string, params: Params): { id: number; columns: Column[] };
  fetch(id: number, count: number, asArrays: boolean): (Row | Value[])[];
  closeCursor(id: number): void;
  exchange(messages: Uint8Array): Uint8Array;
  begin(): unknown;
  commit(): void;
  rollback(): void;
  subscribe(request: SubscriptionRequest): { id: number; position: string | undefined; settings: string };
  poll(id: number, waits: boolean): Batch | null;
  unsubscribe(id: number | null): void;
  kvGet(key: Uint8Array): Uint8Array | null;
  kvSet(key: Uint8Array, value: Uint8Array): void;
  kvDelete(key: Uint8Array): boolean;
  kvList(prefix: Uint8Array, limit: number): [Uint8Array, Uint8Array][];
  createFunction(signature: string, body: (...args: never[]) => unknown): void;
  takeNotices(): Notice[];
  stateHash(): string;
  checkpoint(): void;
  addKey(name: string, ...key: Key): void;
  removeKey(name: string): void;
  rotateKey(): void;
  check(): string[];
  export(): Uint8Array;
  close(): void;
  addTab(tab: string, settings: string[]): void;
  forTab(tab: string, method: Method | "leave", args: unknown[]): Answer;
}

export type Method = keyof Methods;
type Returned<M extends Method> = ReturnType<Methods[M]> | Promise<ReturnType<Methods[M]>>;

/** Calls a database. Only one in this thread answers at once. */
export type Call = <M extends Method>(method: M, ...args: Parameters<Methods[M]>) => Returned<M>;
/** A `Call` as code sees it that passes arguments and results on without reading them. */
export type Forward = (method: Method, ...args: unknown[]) => unknown;
export type Handlers = { [M in Method]?: (...args: Parameters<Methods[M]>) => Returned<M> };

/** The outcome of a tab's call. It has the `settings` of the tab's sessions if those have changed. */
export interface Answer {
  value?: unknown;
  error?: PlainError;
  isInTransaction?: boolean;
  settings?: string[];
}

export type JoinMessage = { kind: "join"; from: string; key: string | null; settings: string[] };
export type CallMessage = { kind: "call"; from: string; id: number; method: Method; args: unknown[] };
export type ToOwner = JoinMessage | CallMessage;
export type FromOwner = Answer & { kind: "joined" | "answer" | "leaving"; from: string; id?: number };
export type Message = { kind: "hello"; from?: undefined } | { kind: "owner"; from: string } | ToOwner | FromOwner;

/** A `BroadcastChannel`, or the owner's way to itself. */
export interface Channel<Sent> {
  postMessage(message: Sent): void;
  close(): void;
}
