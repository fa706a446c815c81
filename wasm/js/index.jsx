// The entry point for development servers. Vite 7 moves a dependency with a ".js" entry point into its cache, away from the worker
// and the modules. One with this extension is served from where it lies.

export * from "./index.js";
