// Holds one replay, apart from the page, which ends this worker if a file runs too long.

import { replay } from "./orrerydb/testing.js";

let opened;

self.onmessage = async ({ data: { file, sql, at }, ports: [port] }) => {
  try {
    if (file !== undefined) opened = await replay(await file.arrayBuffer());
    port.postMessage({ value: file === undefined ? await opened.query(sql, at) : { ...opened, query: null } });
  } catch (error) {
    port.postMessage({ error: [error.message, error.hint].filter(Boolean).join(". ") });
  }
};
