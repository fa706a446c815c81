// Files of Node, under the names and rules of the native driver (`drivers/src/files.rs`), so that a database moves freely
// between Node and the other languages: `NAME`, and while it is open or after a crash, `NAME-log/` beside it.

import { execSync } from "node:child_process";
import fs from "node:fs";
import { hostname } from "node:os";
import path from "node:path";
import { OrreryError, inUse } from "./error.js";
import { openLocked } from "./node-lock.js";
import { Replacement } from "./node-output.js";

const DATA = 0;
const LOG = 1;
const TEMP = 2;
const STREAM = 3;
// What a native owner that was killed leaves behind.
const SOCKET = ".s.PGSQL.5432";
const ZEROS = new Uint8Array(1 << 20);
// A process that was killed just now may take so long to let its lock go.
const LOCK_TRIES = 10;
const LOCK_WAIT_MILLIS = 50;

function problem(code, message) {
  return Object.assign(new Error(message), { code });
}

function syncFolder(folder) {
  // Windows cannot flush a folder. NTFS commits a new name with the flush of its file.
  if (process.platform === "win32") return;
  const fd = fs.openSync(folder, "r");
  try {
    fs.fsyncSync(fd);
  } finally {
    fs.closeSync(fd);
  }
}

async function lockOrFail(name, flags) {
  for (let count = 0; count < LOCK_TRIES; count++) {
    const fd = openLocked(name, flags);
    if (fd !== null) return fd;
    await new Promise((resolve) => setTimeout(resolve, LOCK_WAIT_MILLIS));
  }
  let owner = "";
  try {
    owner = fs.readFileSync(path.join(`${name}-log`, "owner"), "utf8").split("\n")[0];
  } catch {
    // It only makes the message poorer.
  }
  throw inUse(name, owner || "another process");
}

/** Opens and locks the file at `name`, making it unless `create` is false. */
export async function openNodeDisk(name, { create = true } = {}) {
  const existed = fs.existsSync(name);
  if (!existed && !create) throw new OrreryError("58P01", `could not open ${name}: no such file`);
  let data = null;
  try {
    data = await lockOrFail(name, fs.constants.O_RDWR | (create ? fs.constants.O_CREAT : 0));
    if (!existed) syncFolder(path.dirname(name));
    // The log lies beside the file, not beside a link to it, where release 0.1.0 may have left one.
    return new NodeDisk(fs.existsSync(`${name}-log`) ? path.resolve(name) : fs.realpathSync(name), data);
  } catch (error) {
    if (data !== null) fs.closeSync(data);
    if (error instanceof OrreryError) throw error;
    throw new OrreryError(error.code === "ENOENT" ? "58P01" : "58030", `could not open ${name}: ${error.message}`);
  }
}

class NodeDisk {
  /** Why nothing can be done any more, as an error; null as long as all is well. */
  lost = null;
  #name;
  #folder;
  #data;
  #others = new Map();
  #synced = new Set();
  #outputs = new Map();
  #nextStream = 0;

  constructor(name, data) {
    this.#name = name;
    this.#folder = `${name}-log`;
    this.#data = data;
    this.#makeFolder();
    for (const entry of fs.readdirSync(this.#folder)) {
      if (entry.startsWith("temp-") || entry === SOCKET) fs.unlinkSync(path.join(this.#folder, entry));
    }
    fs.writeFileSync(path.join(this.#folder, "owner"), `process ${process.pid} on ${hostname()}`);
  }

  #makeFolder() {
    if (fs.existsSync(this.#folder)) return;
    fs.mkdirSync(this.#folder);
    syncFolder(path.dirname(this.#folder));
  }

  /** Node cannot address files through an open folder, so a name is used only while it still leads to this database. */
  #lookForFile() {
    const named = fs.statSync(this.#name, { bigint: true, throwIfNoEntry: false });
    const open = fs.fstatSync(this.#data, { bigint: true });
    if (named?.dev !== open.dev || named.ino !== open.ino) {
      this.lost ??= new OrreryError("58030", `${this.#name} was deleted, moved or replaced while it was open`);
    }
  }

  /** Before anything is changed: another program may have the file by now. */
  #checkLock() {
    this.#lookForFile();
    if (this.lost !== null) throw this.lost;
  }

  #logPath(number) {
    return path.join(this.#folder, `${String(number).padStart(10, "0")}.log`);
  }

  #find(kind, number, create) {
    if (kind === DATA) return this.#data;
    const key = kind * 2 ** 50 + number;
    let fd = this.#others.get(key);
    if (fd !== undefined) return fd;
    this.#checkLock();
    if (kind === LOG) {
      const name = this.#logPath(number);
      if (!fs.existsSync(name) && !create) throw problem("ENOENT", `there is no log file ${number}`);
      if (create) this.#makeFolder();
      fd = fs.openSync(name, fs.existsSync(name) ? "r+" : "wx+");
    } else if (kind === TEMP && create) {
      this.#makeFolder();
      const name = path.join(this.#folder, `temp-${number}`);
      fd = fs.openSync(name, "w+");
      fs.unlinkSync(name);
    } else {
      throw problem("ENOENT", "the file is not open");
    }
    this.#others.set(key, fd);
    return fd;
  }

  list() {
    const files = [[DATA, 0, fs.fstatSync(this.#data).size]];
    if (fs.existsSync(this.#folder)) {
      for (const entry of fs.readdirSync(this.#folder)) {
        const digits = /^(\d{10,})\.log$/.exec(entry)?.[1];
        if (digits !== undefined) files.push([LOG, Number(digits), fs.statSync(path.join(this.#folder, entry)).size]);
      }
    }
    return files;
  }

  length(kind, number) {
    return fs.fstatSync(this.#find(kind, number, false)).size;
  }

  read(kind, number, offset, into) {
    const fd = this.#find(kind, number, false);
    let done = 0;
    while (done < into.length) {
      const count = fs.readSync(fd, into, done, into.length - done, offset + done);
      if (count === 0) break;
      done += count;
    }
    return done;
  }

  write(kind, number, offset, data) {
    if (kind === DATA || kind === LOG) this.#checkLock();
    const fd = this.#find(kind, number, true);
    for (let done = 0; done < data.length; ) {
      done += fs.writeSync(fd, data, done, data.length - done, offset + done);
    }
  }

  /** A file's directory entry is durable before this, or an `allocate`, answers. */
  #syncEntry(kind, number) {
    if (kind !== LOG || this.#synced.has(number)) return;
    syncFolder(this.#folder);
    this.#synced.add(number);
  }

  sync(kind, number) {
    fs.fdatasyncSync(this.#find(kind, number, false));
    this.#syncEntry(kind, number);
  }

  allocate(kind, number, length) {
    const fd = this.#find(kind, number, true);
    const before = fs.fstatSync(fd).size;
    if (before < length) {
      for (let at = before; at < length; ) {
        at += fs.writeSync(fd, ZEROS, 0, Math.min(ZEROS.length, length - at), at);
      }
      fs.fsyncSync(fd);
    }
    this.#syncEntry(kind, number);
  }

  truncate(kind, number, length) {
    if (kind === STREAM && this.#outputs.has(number)) this.#outputs.get(number).hasFailed = length === 0;
    this.#checkLock();
    fs.ftruncateSync(this.#find(kind, number, false), length);
  }

  remove(kind, number) {
    if (kind === DATA || kind === LOG) this.#checkLock();
    const key = kind * 2 ** 50 + number;
    const fd = this.#others.get(key);
    try {
      if (kind === STREAM) this.#outputs.get(number)?.finish();
    } finally {
      if (kind === STREAM) this.#outputs.delete(number);
      if (fd !== undefined) fs.closeSync(fd);
      this.#others.delete(key);
    }
    if (kind === TEMP || kind === STREAM) return;
    fs.rmSync(kind === LOG ? this.#logPath(number) : this.#name, { force: true });
    this.#synced.delete(number);
    syncFolder(kind === LOG ? this.#folder : path.dirname(this.#name));
  }

  /** Whether a name leads to the database's file or into its log's folder, by whatever link. */
  #isOwnFile(name) {
    const stat = (file) => fs.statSync(file, { bigint: true, throwIfNoEntry: false });
    const same = (a, b) => a !== undefined && b !== undefined && a.dev === b.dev && a.ino === b.ino;
    const found = stat(name);
    const logs = fs.existsSync(this.#folder) ? fs.readdirSync(this.#folder) : [];
    return (
      same(found, fs.fstatSync(this.#data, { bigint: true })) ||
      same(stat(path.dirname(name)), stat(this.#folder)) ||
      logs.some((log) => same(found, stat(path.join(this.#folder, log))))
    );
  }

  openStream(name, write) {
    if (write && this.#isOwnFile(name)) {
      throw Object.assign(new Error("it is a file of an open database, which writing would destroy"), { code: "EACCES" });
    }
    const number = this.#nextStream++;
    if (write) this.#outputs.set(number, new Replacement(name));
    const fd = write ? this.#outputs.get(number).fd : fs.openSync(name, "r");
    this.#others.set(STREAM * 2 ** 50 + number, fd);
    return number;
  }

  close() {
    try {
      this.#closeOthers();
    } finally {
      // This releases the lock.
      fs.closeSync(this.#data);
    }
  }

  #closeOthers() {
    this.#lookForFile();
    for (const output of this.#outputs.values()) {
      output.hasFailed = true;
      output.finish();
    }
    for (const fd of this.#others.values()) fs.closeSync(fd);
    // What lies beside the file may be another program's.
    if (this.lost !== null) return;
    fs.rmSync(path.join(this.#folder, "owner"), { force: true });
    try {
      fs.rmdirSync(this.#folder);
    } catch {
      // There is a log in it.
    }
  }
}

/** The content of a key file, or what a key command prints. */
export function readKey(option, value) {
  return option === "key_file" ? fs.readFileSync(value) : execSync(value, { stdio: ["ignore", "pipe", "inherit"] });
}
