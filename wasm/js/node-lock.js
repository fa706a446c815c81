// Opens a file together with the lock that keeps other programs out, for which Node has no function. The lock belongs to the
// descriptor, so it ends when that is closed or the process ends.

import { spawnSync } from "node:child_process";
import fs from "node:fs";
import { createRequire } from "node:module";
import os from "node:os";
import process from "node:process";
import { OrreryError } from "./error.js";

const LOCK_EX = 2;
const LOCK_NB = 4;
/** In open(2) of macOS and the BSDs, it takes the lock of flock(2). */
const O_EXLOCK = 0x20;
/** libuv opens the file without sharing it. */
const UV_FS_O_EXLOCK = 0x10000000;

/** @type {Partial<Record<NodeJS.Platform, number>>} */
const LOCKING_FLAGS = {
  darwin: O_EXLOCK | fs.constants.O_NONBLOCK,
  freebsd: O_EXLOCK | fs.constants.O_NONBLOCK,
  win32: UV_FS_O_EXLOCK,
};

/** @type {((fd: number) => boolean) | undefined} */
let tryLock;

/** Returns the descriptor, or null if another has the lock. @param {string} name @param {number} flags */
export function openLocked(name, flags) {
  const locking = LOCKING_FLAGS[process.platform];
  let fd;
  try {
    fd = fs.openSync(name, flags | (locking ?? 0));
  } catch (error) {
    const { code } = /** @type {NodeJS.ErrnoException} */ (error);
    if (code === "EAGAIN" || code === "EBUSY") return null;
    throw error;
  }
  let isLocked = false;
  try {
    isLocked = locking !== undefined || (tryLock ??= findFlock())(fd);
  } finally {
    if (!isLocked) fs.closeSync(fd);
  }
  return isLocked ? fd : null;
}

/** @returns {(fd: number) => boolean} */
function findFlock() {
  try {
    // A bundle in CommonJS has no URL.
    const koffi = createRequire(import.meta.url ?? process.argv[1])("koffi");
    const flock = koffi.load(null).func("int flock(int fd, int operation)");
    return (fd) => {
      if (flock(fd, LOCK_EX | LOCK_NB) === 0) return true;
      if (koffi.errno() === os.constants.errno.EWOULDBLOCK) return false;
      throw new Error(`flock failed with error number ${koffi.errno()}`);
    };
  } catch {
    // The dependency is optional, and a bundle may be deployed without it.
    return lockByCommand;
  }
}

/** The command locks the descriptor that it inherits, and the lock outlives it. @param {number} fd */
function lockByCommand(fd) {
  const { status, error, stderr } = spawnSync("flock", ["-n", "-x", "3"], { stdio: ["ignore", "ignore", "pipe", fd] });
  if (status === 0 || status === 1) return status === 0;
  throw new OrreryError("58030", `could not lock the file: ${error?.message ?? stderr}`, { hint: "Run: npm install koffi" });
}
