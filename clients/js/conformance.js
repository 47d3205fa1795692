// The type checker of scripts/lint/run.sh fails here if types.d.ts promises what grapevine.js does not have. The package omits this file.

import * as implementation from "./grapevine.js";

/** @type {typeof import("./types.js")} */
export const declared = implementation;
