// `orrerydb/pglite`: Orrery behind the interface of PGlite, for the drivers of Drizzle and Kysely.

import type { OpenOptions } from "./index.js";

/** The OIDs of common types, for `parsers` and `serializers`. */
export const types: Record<string, number>;

export interface Conversions {
  parsers?: Record<number, (text: string) => unknown>;
  serializers?: Record<number, (value: never) => string>;
}

export interface PGliteOptions extends Conversions {
  /** "memory://" (the default), "idb://NAME" or "opfs-ahp://NAME" in a browser, or the path of a file in Node. */
  dataDir?: string;
  /** Syncs every 200 ms instead of at each commit. */
  relaxedDurability?: boolean;
  /** Options of Orrery's own `open`. */
  orrery?: Omit<OpenOptions, "shared">;
}

export interface QueryOptions extends Conversions {
  rowMode?: "array" | "object";
  paramTypes?: number[];
  /** What `COPY … FROM '/dev/blob'` reads. */
  blob?: Blob;
  onNotice?: (notice: Record<string, string>) => void;
}

export interface Field {
  name: string;
  dataTypeID: number;
}

export interface Results<T = Record<string, unknown>> {
  rows: T[];
  fields: Field[];
  /** Counted from the start of a script. */
  affectedRows?: number;
  command?: string;
  rowCount?: number;
  /** What `COPY … TO '/dev/blob'` wrote. */
  blob?: Blob;
}

export type Listener = (payload: string) => void;

export interface Transaction extends Pick<PGlite, "query" | "sql" | "exec" | "listen" | "closed"> {
  rollback(): Promise<void>;
}

/** One session. Its calls take turns, and wait for an open `transaction`. */
export class PGlite {
  constructor(dataDir?: string | PGliteOptions, options?: PGliteOptions);
  static create(dataDir?: string | PGliteOptions, options?: PGliteOptions): Promise<PGlite>;
  readonly waitReady: Promise<void>;
  readonly ready: boolean;
  readonly closed: boolean;
  query<T>(sql: string, params?: readonly unknown[], options?: QueryOptions): Promise<Results<T>>;
  sql<T>(parts: TemplateStringsArray, ...params: unknown[]): Promise<Results<T>>;
  exec(script: string, options?: QueryOptions): Promise<Results[]>;
  describeQuery(sql: string): Promise<{ queryParams: { dataTypeID: number }[]; resultFields: Field[] }>;
  transaction<T>(body: (transaction: Transaction) => Promise<T>): Promise<T>;
  listen(channel: string, listener: Listener): Promise<(transaction?: Transaction) => Promise<void>>;
  unlisten(channel: string, listener?: Listener, transaction?: Transaction): Promise<void>;
  onNotification(listener: (channel: string, payload: string) => void): () => void;
  offNotification(listener: (channel: string, payload: string) => void): void;
  /** Makes arrays of types that were created since the start come back as arrays. */
  refreshArrayTypes(): Promise<void>;
  close(): Promise<void>;
}
