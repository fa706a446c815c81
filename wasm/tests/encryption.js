// `orrerydb/encryption` in Node: `encryption.js VECTORS`.

import assert from "node:assert/strict";
import fs from "node:fs";
import test from "node:test";
import { DecryptionError, Keyring, UnknownKeyError, generateKey } from "orrerydb/encryption";

const bytes = (hex) => Buffer.from(hex, "hex");
const keys = { 1: generateKey(), 2: generateKey() };

test("the vectors that Python shares", async (t) => {
  const random = t.mock.method(crypto, "getRandomValues");
  for (const it of JSON.parse(fs.readFileSync(process.argv[2], "utf8"))) {
    const column = new Keyring({ [it.key_id]: bytes(it.key) }).column(it.column, { searchable: it.searchable });
    random.mock.mockImplementation(() => bytes(it.nonce));
    assert.equal(Buffer.from(await column.encrypt(it.text, it.context)).toString("hex"), it.envelope);
    assert.equal(await column.decryptText(bytes(it.envelope), it.context), it.text);
  }
});

test("a value that was changed or moved is refused", async () => {
  const column = new Keyring(keys).column("t.a", { searchable: true });
  const envelope = await column.encrypt("secret", "row 1");
  assert.notDeepEqual(await column.encrypt("secret", "row 1"), envelope);
  for (const at of envelope.keys()) {
    await assert.rejects(column.decrypt(envelope.with(at, envelope[at] ^ 3), "row 1"), DecryptionError);
    await assert.rejects(column.decrypt(envelope.subarray(0, at), "row 1"), DecryptionError);
  }
  await assert.rejects(column.decrypt(envelope, "row 2"), DecryptionError);
  await assert.rejects(new Keyring(keys).column("t.b").decrypt(envelope, "row 1"), DecryptionError);
});

test("a search finds a value before and after its rotation", async () => {
  const [before, after] = [{ 1: keys[1] }, keys].map((it) => new Keyring(it).column("t.a", { searchable: true }));
  const old = await before.encrypt("a");
  const rotated = await after.rotate(old);
  assert.deepEqual(await after.searchTokens("a"), [old.slice(0, 21), rotated.slice(0, 21)]);
  assert.deepEqual(rotated.slice(0, 5), after.prefix);
  await assert.rejects(before.decrypt(rotated), UnknownKeyError);
});

test("bad arguments", async () => {
  for (const bad of [{}, { 1: new Uint8Array(16) }, { "-1": keys[1] }]) assert.throws(() => new Keyring(bad), RangeError);
  const column = new Keyring(keys).column("t.a");
  for (const bad of [5, null, "\ud800"]) await assert.rejects(column.encrypt(bad), TypeError);
  await assert.rejects(column.searchTokens("a"), TypeError);
});
