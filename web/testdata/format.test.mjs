import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { url } from "./modules.mjs";

const { duration } = await import(url("format"));

test("the page writes durations as the commands do", () => {
	const cases = JSON.parse(readFileSync(new URL("durations.json", import.meta.url), "utf8"));
	assert.deepEqual(Object.values(cases).map(duration), Object.keys(cases));
});
