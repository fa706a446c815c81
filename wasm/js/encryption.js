// Columns that are encrypted in the client, for any driver. `docs/guides/encrypted-columns.md` has the format, which Python shares.
// It needs only WebCrypto, and does not load the database.

/** @import { Plaintext } from "./encryption.js" */
/** @typedef {Promise<{ cipher: CryptoKey, search: CryptoKey }>} ColumnKeys */

const [PLAIN, SEARCHABLE] = [1, 2];
const [KEY_BYTES, PREFIX_BYTES, HASH_BYTES, NONCE_BYTES, TAG_BYTES] = [32, 5, 16, 12, 16];
const HEADER_BYTES = { [PLAIN]: PREFIX_BYTES, [SEARCHABLE]: PREFIX_BYTES + HASH_BYTES };

export class DecryptionError extends Error {
  name = "DecryptionError";
}

export class UnknownKeyError extends DecryptionError {
  name = "UnknownKeyError";
}

export function generateKey() {
  return crypto.getRandomValues(new Uint8Array(KEY_BYTES));
}

export class Keyring {
  /** @type {Map<number, Promise<CryptoKey>>} */
  #keys = new Map();
  #current;

  /** @param {Record<number, Uint8Array<ArrayBuffer>>} keys @param {{ current?: number }} options */
  constructor(keys, { current } = {}) {
    for (const [id, key] of Object.entries(keys)) {
      if (String(Number(id) >>> 0) !== id) throw new RangeError("a key's id is an integer from 0 to 4294967295");
      if (binary(key).length !== KEY_BYTES) throw new RangeError(`a key has ${KEY_BYTES} bytes`);
      this.#keys.set(Number(id), crypto.subtle.importKey("raw", key, "HKDF", false, ["deriveKey"]));
    }
    this.#current = current ?? Math.max(...this.#keys.keys());
    if (!this.#keys.has(this.#current)) throw new RangeError("the keyring lacks its current key");
  }

  /** @param {string} name */
  column(name, { searchable = false } = {}) {
    if (typeof name !== "string" || !name || encoded(name).length > 256) throw new RangeError("a column's name has from 1 to 256 bytes");
    return new ColumnCipher(this.#keys, this.#current, name, searchable);
  }
}

class ColumnCipher {
  #keys;
  #current;

  /**
   * @param {Map<number, Promise<CryptoKey>>} keys
   * @param {number} current
   * @param {string} name
   * @param {boolean} searchable
   */
  constructor(keys, current, name, searchable) {
    this.name = name;
    this.searchable = searchable;
    this.#current = current;
    this.#keys = new Map([...keys].map(([id, key]) => [id, deriveKeys(key, name)]));
  }

  get prefix() {
    return this.#prefix(this.#current);
  }

  /** @param {Plaintext} value @param {Plaintext} context */
  async encrypt(value, context = "") {
    const [plaintext, bound] = [encoded(value), encoded(context)];
    const iv = crypto.getRandomValues(new Uint8Array(NONCE_BYTES));
    const header = this.searchable ? await this.#token(this.#current, plaintext) : this.prefix;
    const { cipher } = await /** @type {ColumnKeys} */ (this.#keys.get(this.#current));
    const sealed = await crypto.subtle.encrypt({ name: "AES-GCM", iv, additionalData: concat(header, bound) }, cipher, plaintext);
    return concat(concat(header, iv), new Uint8Array(sealed));
  }

  /** @param {Uint8Array} envelope @param {Plaintext} context */
  async decrypt(envelope, context = "") {
    const data = binary(envelope);
    const start = HEADER_BYTES[data[0]];
    if (!start || data.length < start + NONCE_BYTES + TAG_BYTES) {
      throw new DecryptionError(`a value of ${this.name} is not encrypted in a known format`);
    }
    const id = new DataView(data.buffer).getUint32(1);
    if (!this.#keys.has(id)) throw new UnknownKeyError(`a value of ${this.name} needs key ${id}`);
    const [iv, sealed] = [data.subarray(start, start + NONCE_BYTES), data.subarray(start + NONCE_BYTES)];
    const additionalData = concat(data.subarray(0, start), encoded(context));
    const { cipher } = await /** @type {ColumnKeys} */ (this.#keys.get(id));
    try {
      return new Uint8Array(await crypto.subtle.decrypt({ name: "AES-GCM", iv, additionalData }, cipher, sealed));
    } catch (cause) {
      throw new DecryptionError(`a value of ${this.name} was changed, or belongs to another key, column or context`, { cause });
    }
  }

  /** @param {Uint8Array} envelope @param {Plaintext} [context] */
  async decryptText(envelope, context) {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(await this.decrypt(envelope, context));
  }

  /** @param {Uint8Array} envelope @param {Plaintext} [context] */
  async rotate(envelope, context) {
    return this.encrypt(await this.decrypt(envelope, context), context);
  }

  /** @param {Plaintext} value */
  async searchTokens(value) {
    if (!this.searchable) throw new TypeError(`${this.name} is not searchable`);
    const plaintext = encoded(value);
    return Promise.all([...this.#keys.keys()].map((id) => this.#token(id, plaintext)));
  }

  /** @param {number} id */
  #prefix(id) {
    return Uint8Array.of(this.searchable ? SEARCHABLE : PLAIN, id >>> 24, id >>> 16, id >>> 8, id);
  }

  /** @param {number} id @param {BufferSource} plaintext */
  async #token(id, plaintext) {
    const hash = await crypto.subtle.sign("HMAC", (await /** @type {ColumnKeys} */ (this.#keys.get(id))).search, plaintext);
    return concat(this.#prefix(id), new Uint8Array(hash, 0, HASH_BYTES));
  }
}

/** @param {Promise<CryptoKey>} key @param {string} name @returns {ColumnKeys} */
async function deriveKeys(key, name) {
  /** @param {string} purpose @param {{ name: string, hash?: string }} algorithm @param {KeyUsage[]} uses */
  const derive = async (purpose, algorithm, uses) => {
    const hkdf = { name: "HKDF", hash: "SHA-256", salt: new Uint8Array(), info: encoded(`orrery column 1 ${purpose} ${name}`) };
    return crypto.subtle.deriveKey(hkdf, await key, { ...algorithm, length: 8 * KEY_BYTES }, false, uses);
  };
  return {
    cipher: await derive("encrypt", { name: "AES-GCM" }, ["encrypt", "decrypt"]),
    search: await derive("search", { name: "HMAC", hash: "SHA-256" }, ["sign"]),
  };
}

/** A copy, because the caller may reuse its buffer before WebCrypto reads it. @param {unknown} value */
function binary(value) {
  if (!(value instanceof Uint8Array)) throw new TypeError("expected a Uint8Array");
  return new Uint8Array(value);
}

/** @param {Plaintext} value */
function encoded(value) {
  if (typeof value !== "string") return binary(value);
  // TextEncoder would replace it, and another text would come back.
  if (/\p{Surrogate}/u.test(value)) throw new TypeError("the text has a lone surrogate");
  return new TextEncoder().encode(value);
}

/** @param {Uint8Array} first @param {Uint8Array} second */
function concat(first, second) {
  const both = new Uint8Array(first.length + second.length);
  both.set(first);
  both.set(second, first.length);
  return both;
}
