// node traces.mjs MODULE COUNT: a line for each seed from 0 on, as `orrery-sim --hashes` prints them.
import { readFileSync } from "node:fs";

const [path, count] = process.argv.slice(2);
const { instance } = await WebAssembly.instantiate(readFileSync(path), {});
for (let seed = 0; seed < Number(count); seed++) {
  const hash = BigInt.asUintN(64, instance.exports.orrery_trace_hash(BigInt(seed)));
  console.log(`${seed} ${hash.toString(16).padStart(16, "0")}`);
}
