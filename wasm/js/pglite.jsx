// For development servers, as `index.jsx` is.

export * from "./pglite.js";
