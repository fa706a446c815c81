// Holds one replay, apart from the page, which ends this worker if a file runs too long.

import { replay } from "./orrerydb/testing.js";

/** @type {import("./orrerydb/testing.js").Replay} */
let opened;

self.onmessage = async ({ data: { file, sql, at }, ports: [port] }) => {
  try {
    if (file !== undefined) opened = await replay(await file.arrayBuffer());
    port.postMessage({ value: file === undefined ? await opened.query(sql, at) : { ...opened, query: null } });
  } catch (error) {
    const { message, hint } = /** @type {Error & { hint?: string }} */ (error);
    port.postMessage({ error: [message, hint].filter(Boolean).join(". ") });
  }
};
