// `split.js TOOL` splits the package's smallest module as the shipped engine is split, and compares the answers.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";

const WHOLE = "node_modules/orrerydb/collation.wasm";
const tool = (...args) => execFileSync(process.argv[2], args);
const instantiate = (file, imports) => new WebAssembly.Instance(new WebAssembly.Module(fs.readFileSync(file)), imports).exports;

function buffer(module, length) {
  const address = module.buffer(length);
  return Buffer.from(module.memory.buffer, address, length);
}

function collator(module) {
  buffer(module, 2).write("sv");
  return module.new_collator();
}

function sortKey(module, number) {
  buffer(module, 4).write("Åsa");
  return buffer(module, module.sort_key(number)).toString("hex");
}

tool("instrument", WHOLE, "instrumented.wasm");
const instrumented = instantiate("instrumented.wasm");
collator(instrumented);
const ran = Object.keys(instrumented).filter((name) => name.startsWith("ran") && instrumented[name].value === 1);
fs.writeFileSync("profile", ran.map((name) => name.slice(3)).join("\n"));
tool("split", WHOLE, "profile", "first.wasm", "rest.wasm");

const loaded = [];
const first = instantiate("first.wasm", { "./host.js": { loadRest: () => loaded.push(instantiate("rest.wasm", { first })) } });
const number = collator(first);
assert.equal(loaded.length, 0);
const whole = instantiate(WHOLE);
assert.equal(sortKey(first, number), sortKey(whole, collator(whole)));
assert.equal(loaded.length, 1);

fs.writeFileSync("profile", "");
tool("split", WHOLE, "profile", "first.wasm", "rest.wasm");
assert.throws(() => instantiate("rest.wasm", { first }), WebAssembly.LinkError);
