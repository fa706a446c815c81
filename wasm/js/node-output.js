// Output that replaces a user's file only when it is complete, by the rules of `drivers/src/replacement.rs`.

import { randomBytes } from "node:crypto";
import fs from "node:fs";
import path from "node:path";

export class Replacement {
  /** Where the output is written. */
  fd;
  /** Whether the earlier file is to be kept. */
  hasFailed = false;
  /** @type {{ name: string, target: string } | null} Null if `fd` is the target itself. */
  #draft = null;

  /** @param {string} name */
  constructor(name) {
    const earlier = fs.statSync(name, { throwIfNoEntry: false });
    // A link that leads nowhere has no contents to lose.
    const isRegular = earlier?.isFile() ?? fs.lstatSync(name, { throwIfNoEntry: false }) === undefined;
    if (isRegular && !/^\/(proc\/|dev\/(fd\/|std))/.test(name)) {
      const target = earlier === undefined ? path.resolve(name) : fs.realpathSync(name);
      const folder = path.dirname(target);
      if (isWritable(folder) && (earlier === undefined || isWritable(target))) {
        this.#draft = { name: path.join(folder, `.orrery-${randomBytes(8).toString("hex")}.part`), target };
      }
    }
    this.fd = this.#draft ? fs.openSync(this.#draft.name, "wx+", earlier ? 0o600 : 0o666) : fs.openSync(name, "w+");
  }

  /** Puts the output in the file's place, unless it has failed. The caller closes `fd` afterwards. */
  finish() {
    if (this.#draft === null) return;
    const { name, target } = this.#draft;
    try {
      if (this.hasFailed) return;
      const earlier = fs.statSync(target, { throwIfNoEntry: false });
      if (earlier === undefined) return fs.renameSync(name, target);
      fs.fchmodSync(this.fd, earlier.mode);
      fs.fdatasyncSync(this.fd);
      const draft = fs.fstatSync(this.fd);
      // A rename would lose another owner or a hard link, and cannot replace a file that is mounted alone.
      const isAlike = earlier.uid === draft.uid && earlier.gid === draft.gid && earlier.dev === draft.dev;
      if (isAlike && earlier.nlink <= 1) fs.renameSync(name, target);
      else fs.copyFileSync(name, target);
    } finally {
      fs.rmSync(name, { force: true });
    }
  }
}

/** @param {string} name */
function isWritable(name) {
  try {
    fs.accessSync(name, fs.constants.W_OK);
    return true;
  } catch {
    return false;
  }
}
