// The modules are written for browsers, which know them by their media type and not by a file of settings.

import { readFileSync } from "node:fs";

/** @type {(name: string) => string} */
const source = name => readFileSync(new URL(`../files/${name}.js`, import.meta.url), "utf8");

/** @type {(name: string) => string} The address from which Node.js can import a module of the page. */
export const url = name => "data:text/javascript," + encodeURIComponent(source(name).replace(/from "\.\/(\w+)\.js"/g, (_, other) => `from "${url(other)}"`));
