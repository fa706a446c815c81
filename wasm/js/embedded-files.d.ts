// The build writes `embedded-files.js`, with the modules as `platform.js` describes them, and the worker as one script.

export const collation: string;
export const engine: string;
export const workerSource: string;
export const rest: string;
