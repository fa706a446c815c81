// Orrery for JavaScript. In Node and in workers the database runs in the calling thread; a page gets a worker of its own for it.

// Vite 7 cannot split a worker into parts, so no import here is dynamic.
import { Core } from "./core.js";
import { Database } from "./database.js";
import { OrreryError } from "./error.js";
import { platform } from "./platform.js";
import { share } from "./shared.js";

export { OrreryError };

/**
 * Opens a database: "memory"; "opfs:NAME" in a browser; a path in Node. It is made when it is absent.
 * Options: `seed`, `now`, `create`, `locale`, `durability`, `memory`, `pool`, `memtable`, `import` (the bytes of a database file),
 * `worker` (false: in this thread, where a page would start a worker; for databases in memory), `shared` (among tabs), `preload`.
 */
export async function open(target, options = {}) {
  if (!options.shared) return new Database(await connect(target, options));
  return new Database(await share(target, options, (options, signal) => connect(target, options, signal)));
}

/** What calls a database that this page or thread opens. */
async function connect(target, options, signal) {
  const isPage = typeof document !== "undefined";
  if (isPage && options.worker !== false) return remote(target, options, signal);
  const core = await Core.open(target, options);
  return (method, ...args) => core.call(method, args);
}

let embeddedWorkerUrl;

function startWorker() {
  if (platform.workerSource === undefined) return new Worker(new URL("./worker.js", import.meta.url), { type: "module" });
  embeddedWorkerUrl ??= URL.createObjectURL(new Blob([platform.workerSource], { type: "text/javascript" }));
  return new Worker(embeddedWorkerUrl, { type: "module" });
}

/** What calls a database in a worker. `signal` ends the worker at once, as a crash would. */
async function remote(target, options, signal) {
  const worker = startWorker();
  const waiting = new Map();
  let nextId = 1;
  let broken = null;
  const fail = (error) => {
    broken = error;
    for (const { reject } of waiting.values()) reject(error);
    waiting.clear();
  };
  signal?.addEventListener("abort", () => {
    worker.terminate();
    fail(new OrreryError("08006", "the database's worker was ended"));
  });
  worker.onmessage = ({ data: { id, value, error } }) => {
    const asked = waiting.get(id);
    waiting.delete(id);
    if (error === undefined) asked?.resolve(value);
    else asked?.reject(OrreryError.revive(error));
  };
  worker.onmessageerror = () => fail(new OrreryError("08006", "an answer of the database's worker could not be read"));
  worker.onerror = (event) => fail(new OrreryError("08006", `the database's worker ended: ${event.message ?? "it did not load"}`));
  const post = (method, args) =>
    new Promise((resolve, reject) => {
      if (broken !== null) return reject(broken);
      waiting.set(nextId, { resolve, reject });
      try {
        worker.postMessage({ id: nextId++, method, args });
      } catch (error) {
        reject(new OrreryError("0A000", `a parameter cannot be sent to the database's worker: ${error.message}`));
      }
    });
  try {
    if (platform.modules !== undefined) await post("embed", [platform.modules]);
    await post("open", [target, options]);
  } catch (error) {
    worker.terminate();
    throw error;
  }
  let closing = null;
  const close = async () => {
    try {
      await post("close", []);
    } finally {
      fail(new OrreryError("57P03", "the database is closed"));
      worker.terminate();
    }
  };
  return (method, ...args) => (method === "close" ? (closing ??= close()) : post(method, args));
}
