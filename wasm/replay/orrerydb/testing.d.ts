// The built site has the npm package in this folder. This file gives its types to the page's source.

export * from "../../js/testing.js";
