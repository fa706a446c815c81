// All that the package needs of Node.

export { readFileSync } from "node:fs";
export { openNodeDisk, readKey } from "./node-disk.js";
