// The messages of PostgreSQL's protocol that `pglite.js` needs. All values are in text format, and statements are unnamed.

import { OrreryError } from "./error.js";

/** @typedef {Uint8Array | number[]} Bytes */

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
const PARAMETERS_MAX = 0xffff;
const UNNAMED = [0];

/** The fields of ErrorResponse and NoticeResponse. @type {Record<string, string>} */
const REPORT_FIELDS = {
  S: "severity", C: "code", M: "message", D: "detail", H: "hint", P: "position", W: "where",
  s: "schema", t: "table", c: "column", d: "dataType", n: "constraint",
};

/** @param {number} value */
const int16 = (value) => [value >> 8, value];
/** @param {number} value */
const int32 = (value) => [value >> 24, value >> 16, value >> 8, value];

/** @param {string} text */
function cString(text) {
  if (text.includes("\0")) throw new OrreryError("22021", "a statement cannot contain the character 0x00");
  return encoder.encode(`${text}\0`);
}

/** @param {Bytes[]} parts */
export function concat(parts) {
  const whole = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let offset = 0;
  for (const part of parts) {
    whole.set(part, offset);
    offset += part.length;
  }
  return whole;
}

/** @param {string} type @param {Bytes[]} fields */
function message(type, fields = []) {
  return concat([[type.charCodeAt(0)], int32(fields.reduce((sum, field) => sum + field.length, 4)), ...fields]);
}

/** @param {string | null} value @returns {Bytes[]} */
function parameter(value) {
  if (value === null) return [int32(-1)];
  const bytes = encoder.encode(value);
  return [int32(bytes.length), bytes];
}

export const frontend = {
  /** @param {string} sql */
  query: (sql) => message("Q", [cString(sql)]),
  /** @param {string} sql @param {number[]} types */
  parse: (sql, types) => message("P", [UNNAMED, cString(sql), int16(types.length), ...types.map(int32)]),
  /** @param {(string | null)[]} values */
  bind(values) {
    if (values.length > PARAMETERS_MAX) throw new OrreryError("54000", `a statement takes at most ${PARAMETERS_MAX} parameters`);
    return message("B", [UNNAMED, UNNAMED, int16(0), int16(values.length), ...values.flatMap(parameter), int16(0)]);
  },
  /** @param {Uint8Array} data */
  copyData: (data) => message("d", [data]),
  /** @param {string} reason */
  copyFail: (reason) => message("f", [cString(reason)]),
  copyDone: message("c"),
  describeStatement: message("D", [cString("S")]),
  describePortal: message("D", [cString("P")]),
  execute: message("E", [UNNAMED, int32(0)]),
  sync: message("S"),
};

export const BACKEND = {
  commandComplete: "C", copyData: "d", copyIn: "G", dataRow: "D", error: "E", notice: "N", notification: "A",
  parameterDescription: "t", rowDescription: "T",
};

/** Reads the backend's messages: `next` moves to one, and the other methods read its fields. */
export class Reader {
  #bytes;
  #view;
  #offset = 0;
  #end = 0;

  /** @param {Uint8Array} bytes */
  constructor(bytes) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset);
  }

  /** The type of the next message, or null at the end. */
  next() {
    if (this.#end === this.#bytes.length) return null;
    this.#offset = this.#end;
    const type = this.#text(1);
    this.#end += 1 + this.int32();
    return type;
  }

  /** Returns the offset from before. @param {number} length */
  #advance(length) {
    this.#offset += length;
    return this.#offset - length;
  }

  /** @param {number} length */
  #text(length) {
    return decoder.decode(this.#bytes.subarray(this.#advance(length), this.#offset));
  }

  /** @template T @param {() => T} readItem */
  #list(readItem) {
    return Array.from({ length: this.#view.getUint16(this.#advance(2)) }, readItem);
  }

  int32() {
    return this.#view.getInt32(this.#advance(4));
  }

  cString() {
    return this.#text(this.#bytes.indexOf(0, this.#offset) + 1 - this.#offset).slice(0, -1);
  }

  rest() {
    return this.#bytes.subarray(this.#offset, this.#end);
  }

  parameterTypes() {
    return this.#list(() => this.int32() >>> 0);
  }

  fields() {
    return this.#list(() => {
      const name = this.cString();
      // The table and the column stand before the type; its size, its modifier and the format after it.
      return { name, dataTypeID: this.#view.getUint32(this.#advance(18) + 6) };
    });
  }

  row() {
    return this.#list(() => {
      const length = this.int32();
      return length < 0 ? null : this.#text(length);
    });
  }

  report() {
    /** @type {Record<string, string>} */
    const report = {};
    for (let field = this.cString(); field !== ""; field = this.cString()) {
      if (field[0] in REPORT_FIELDS) report[REPORT_FIELDS[field[0]]] = field.slice(1);
    }
    return report;
  }
}
