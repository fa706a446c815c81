// The types of `orrerydb/encryption`.

/** A text stands for its UTF-8 bytes. */
export type Plaintext = string | Uint8Array;

/** The value was changed, or belongs to another key, column or context. */
export class DecryptionError extends Error {}
/** The keyring lacks the value's key. */
export class UnknownKeyError extends DecryptionError {}

/** 32 random bytes. */
export function generateKey(): Uint8Array;

/** Keys by their ids. All decrypt; `current`, by default the highest id, encrypts. */
export class Keyring {
  constructor(keys: Record<number, Uint8Array>, options?: { current?: number });
  /** The cipher of one column. Its keys are derived from `name`, so that must stay the same if the column is renamed. */
  column(name: string, options?: { searchable?: boolean }): ColumnCipher;
}

/** A `context`, such as the row's id, is not stored and must be the same to decrypt. */
export interface ColumnCipher {
  readonly name: string;
  readonly searchable: boolean;
  /** The first five bytes of each value that needs no rotation. */
  readonly prefix: Uint8Array;
  encrypt(value: Plaintext, context?: Plaintext): Promise<Uint8Array>;
  decrypt(envelope: Uint8Array, context?: Plaintext): Promise<Uint8Array>;
  decryptText(envelope: Uint8Array, context?: Plaintext): Promise<string>;
  /** The same value under the current key. */
  rotate(envelope: Uint8Array, context?: Plaintext): Promise<Uint8Array>;
  /** What `substr(column, 1, 21)` is for this value, under each key. */
  searchTokens(value: Plaintext): Promise<Uint8Array[]>;
}
