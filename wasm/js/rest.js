// The second part of the engine. Instantiating it completes the first.

import { OrreryError } from "./error.js";
import { isNode, nodePlatform, platform, unpacked } from "./platform.js";

/** The page's own start has the network for so long. */
const FIRST_DELAY_MILLIS = 1000;
const DELAY_MILLIS_MAX = 30_000;

/** The first part, while it runs without the rest. @type {WebAssembly.Exports | undefined} */
let incomplete;
let isLinked = false;

const restUrl = () => new URL("./rest.wasm", import.meta.url);
/** @param {number} status */
const refusal = (status) => new Error(`${restUrl()} answered with the status ${status}`);

async function read() {
  if (platform.modules !== undefined) return unpacked(platform.modules.rest);
  if (isNode && restUrl().protocol === "file:") return (await nodePlatform()).readFileSync(restUrl());
  const response = await fetch(restUrl());
  if (!response.ok) throw refusal(response.status);
  return response.arrayBuffer();
}

/** The rest has no state, so it does no harm if two callers link it at once. @param {WebAssembly.Exports} first */
export async function linkRest(first) {
  try {
    if (!isLinked) await WebAssembly.instantiate(await read(), { first });
  } catch (error) {
    throw new OrreryError("58P01", `rest.wasm could not be loaded: ${error}`);
  }
  isLinked = true;
}

/** Fetches it in the background, so that the page can go offline later. @param {WebAssembly.Exports} first */
export function linkRestLater(first) {
  /** A statement that needs it reports why it is missing. @param {number} delay */
  const tryAfter = (delay) => void setTimeout(() => linkRest(first).catch(() => tryAfter(Math.min(2 * delay, DELAY_MILLIS_MAX))), delay);
  if (incomplete === undefined) tryAfter(FIRST_DELAY_MILLIS);
  incomplete = first;
}

/** For a statement that needs it before then. */
export function linkRestNow() {
  const request = new XMLHttpRequest();
  request.open("GET", restUrl(), false);
  request.responseType = "arraybuffer";
  request.send();
  if (request.status !== 200) throw refusal(request.status);
  new WebAssembly.Instance(new WebAssembly.Module(request.response), { first: incomplete ?? {} });
  isLinked = true;
}
