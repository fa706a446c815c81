// What `modules.js` uses of the file that wasm-bindgen writes.

export type Engine = WebAssembly.Exports & { memory: WebAssembly.Memory };
export default function init(source: { module_or_path: Promise<Response | ArrayBuffer> }): Promise<Engine>;
export function initSync(source: { module: WebAssembly.Module }): Engine;
