// The worker that a page's `open` starts: the database lives here, because OPFS's synchronous handles do.

import { Core } from "./core.js";
import { plain } from "./error.js";
import { platform } from "./platform.js";

let core = null;

self.onmessage = async ({ data: { id, method, args } }) => {
  try {
    let value;
    if (method === "embed") [platform.modules] = args;
    else if (method === "open") core = await Core.open(...args);
    else value = await core.call(method, args);
    self.postMessage({ id, value });
  } catch (error) {
    self.postMessage({ id, error: plain(error) });
  }
};
