// All that the package needs of Node.

export { existsSync, readFileSync, statSync } from "node:fs";
export { openNodeDisk, readKey } from "./node-disk.js";
