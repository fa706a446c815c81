// Runs the statements of `pglite.js`, one at a time, over PostgreSQL's protocol.

import { OrreryError } from "./error.js";
import { BACKEND, Reader, concat, frontend } from "./pglite-protocol.js";
import { PARSERS, SERIALIZERS, parseArray, serializeArray, serializeScalar } from "./pglite-types.js";

/** @import { Conversions, Field, QueryOptions, Results } from "./pglite.js" */
/** @import { Parser, Serializer } from "./pglite-types.js" */
/** @typedef {{ fields: Field[], rows: (string | null)[][], copied: Uint8Array[], tag: string }} RawResult */

const CHANGING_COMMANDS = new Set(["INSERT", "UPDATE", "DELETE", "MERGE", "COPY"]);
const COPY_PART_BYTES = 1 << 20;
/** The device with its direction, COPY, a statement's end, and the quotes and comments in which these mean nothing. */
const TOKENS = /\b(from|to)\s+'\/dev\/blob'|\bcopy\b|;|\be'(?:\\.|[^'\\])*'|'[^']*'|"[^"]*"|(\$\w*\$).*?\2|--[^\n]*|\/\*.*?\*\//gis;

/** PGlite's device for COPY is the protocol's own stream here. @param {string} sql */
function withoutBlobDevice(sql) {
  if (!sql.includes("'/dev/blob'")) return sql;
  let isInCopy = false;
  return sql.replace(TOKENS, (token, direction) => {
    if (token === ";" || token.toLowerCase() === "copy") isInCopy = token !== ";";
    if (!isInCopy || direction === undefined) return token;
    return direction.toLowerCase() === "from" ? "from stdin" : "to stdout";
  });
}

/** @returns {RawResult} */
const emptyResult = () => ({ fields: [], rows: [], copied: [], tag: "" });

export class Session {
  #exchange;
  #notify;
  #conversions;
  /** By the OID of the array's type. @type {Map<number, number>} */
  #elementTypes = new Map();

  /**
   * @param {(messages: Uint8Array) => Promise<Uint8Array>} exchange
   * @param {(channel: string, payload: string) => void} notify
   * @param {Conversions} conversions
   */
  constructor(exchange, notify, conversions) {
    this.#exchange = exchange;
    this.#notify = notify;
    this.#conversions = conversions;
  }

  async refreshArrayTypes() {
    const sql = "select typarray, oid from pg_catalog.pg_type where typarray <> 0 and typdelim = ','";
    const { results } = await this.#roundTrip([frontend.query(sql)], {});
    this.#elementTypes = new Map(results[0].rows.map(([array, element]) => [Number(array), Number(element)]));
  }

  /** @param {string} sql @param {QueryOptions} options */
  async describe(sql, options = {}) {
    const parse = frontend.parse(withoutBlobDevice(sql), options.paramTypes ?? []);
    return this.#roundTrip([parse, frontend.describeStatement, frontend.sync], options);
  }

  /** @param {string} sql @param {readonly unknown[]} params @param {QueryOptions} options */
  async query(sql, params = [], options = {}) {
    const { parameterTypes } = await this.describe(sql, options);
    const values = Array.from(params, (value, index) => {
      return value === null || value === undefined ? null : this.#serializer(parameterTypes[index], options)(value);
    });
    const { results } = await this.#roundTrip([frontend.bind(values), frontend.describePortal, frontend.execute, frontend.sync], options);
    return this.#convert(results, options)[0];
  }

  /** @param {string} script @param {QueryOptions} options */
  async exec(script, options = {}) {
    const { results } = await this.#roundTrip([frontend.query(withoutBlobDevice(script))], options);
    return this.#convert(results, options);
  }

  /** @param {Uint8Array[]} messages @param {QueryOptions} options */
  async #roundTrip(messages, options) {
    const results = [];
    /** @type {number[]} */
    let parameterTypes = [];
    let current = emptyResult();
    let failure;
    let reader = new Reader(await this.#exchange(concat(messages)));
    for (let type = reader.next(); type !== null; type = reader.next()) {
      if (type === BACKEND.dataRow) current.rows.push(reader.row());
      else if (type === BACKEND.rowDescription) current.fields = reader.fields();
      else if (type === BACKEND.parameterDescription) parameterTypes = reader.parameterTypes();
      else if (type === BACKEND.copyData) current.copied.push(reader.rest());
      else if (type === BACKEND.copyIn) reader = new Reader(await this.#sendBlob(options.blob));
      else if (type === BACKEND.error) failure ??= reader.report();
      else if (type === BACKEND.notice) options.onNotice?.(reader.report());
      else if (type === BACKEND.notification) {
        // The sender's process is this one.
        reader.int32();
        this.#notify(reader.cString(), reader.cString());
      } else if (type === BACKEND.commandComplete) {
        results.push({ ...current, tag: reader.cString() });
        current = emptyResult();
      }
    }
    if (failure !== undefined) throw Object.assign(new OrreryError(failure.code, failure.message), failure);
    return { results, parameterTypes, fields: current.fields };
  }

  /** @param {Blob | undefined} blob */
  async #sendBlob(blob) {
    const messages = [];
    try {
      if (blob === undefined) throw new Error("give the data as the option `blob`");
      const data = new Uint8Array(await blob.arrayBuffer());
      for (let at = 0; at < data.length; at += COPY_PART_BYTES) messages.push(frontend.copyData(data.subarray(at, at + COPY_PART_BYTES)));
      messages.push(frontend.copyDone);
    } catch (error) {
      messages.push(frontend.copyFail(/** @type {Error} */ (error).message));
    }
    // The backend has ignored the Sync that came during COPY.
    return this.#exchange(concat([...messages, frontend.sync]));
  }

  /** @param {RawResult[]} results @param {QueryOptions} options @returns {Results<unknown>[]} */
  #convert(results, options) {
    if (results.length === 0) return [{ rows: [], fields: [], affectedRows: 0 }];
    let affectedRows = 0;
    return results.map(({ fields, rows, copied, tag }) => {
      const parsers = fields.map((field) => this.#parser(field.dataTypeID, options));
      const words = tag.split(" ");
      const rowCount = Number(words.at(-1));
      if (CHANGING_COMMANDS.has(words[0])) affectedRows += rowCount;
      return {
        rows: rows.map((texts) => {
          const values = texts.map((text, column) => (text === null ? null : parsers[column](text)));
          return options.rowMode === "array" ? values : Object.fromEntries(fields.map(({ name }, column) => [name, values[column]]));
        }),
        fields,
        affectedRows,
        command: words[0],
        ...(!Number.isNaN(rowCount) && { rowCount }),
        ...(copied.length > 0 && { blob: new Blob([concat(copied)]) }),
      };
    });
  }

  /** A statement's own parser of a type does not apply to arrays of it. @param {number} type @param {Conversions} options @returns {Parser} */
  #parser(type, options = {}) {
    const element = this.#elementTypes.get(type);
    const given = options.parsers?.[type] ?? this.#conversions.parsers?.[type] ?? PARSERS[type];
    return given ?? (element === undefined ? String : (text) => parseArray(text, this.#parser(element)));
  }

  /** @param {number} type @param {Conversions} options @returns {Serializer} */
  #serializer(type, options = {}) {
    const element = this.#elementTypes.get(type);
    const given = /** @type {Serializer} */ (options.serializers?.[type] ?? this.#conversions.serializers?.[type] ?? SERIALIZERS[type]);
    return given ?? (element === undefined ? serializeScalar : (array) => serializeArray(array, this.#serializer(element)));
  }
}
