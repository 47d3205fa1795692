// Runs the web page's models without a browser. Each line of the input is an address, at which it opens a live page, or the file of a
// replay, or empty. It answers each line with what all open pages show, as one line of JSON.

import { AsyncLocalStorage } from "node:async_hooks";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";

import { url } from "../../../web/testdata/modules.mjs";

/** @type {AsyncLocalStorage<string>} The address of the page whose code runs. */
const address = new AsyncLocalStorage();
const fetchAbsolute = globalThis.fetch;
Object.assign(globalThis, {
	fetch: (path, options) => fetchAbsolute(new URL(path, address.getStore()), options),
	document: { hidden: false, addEventListener() {} },
	location: { pathname: "/" },
});

const { accountOf } = await import(url("account"));
const { stateOf } = await import(url("cells"));
const { Live } = await import(url("live"));
const { Model } = await import(url("model"));
const { Recording, recordedModel } = await import(url("recording"));

/** @typedef {{model: object, now: () => number, trouble: () => string}} Page */

/** @type {(at: string) => Page} */
function openLive(at) {
	const model = new Model();
	const live = address.run(at, () => new Live(model, () => {}));
	return { model, now: () => live.now(), trouble: () => live.loading ? "loading" : live.trouble() };
}

/** @type {(file: string) => Page} */
function openReplay(file) {
	const [, data] = /<script type="application\/json" id="recorded">(.*?)<\/script>/s.exec(readFileSync(file, "utf8"));
	const model = recordedModel();
	const recording = new Recording(JSON.parse(data).runs[0], model);
	return { model, now: () => recording.now(), trouble: () => "" };
}

/** @type {(page: Page) => object} */
function shown({ model, now, trouble }) {
	const blocks = {};
	for (let height = 1; height <= model.top; height++) {
		const block = model.block(height);
		if (!block?.seen) continue;
		const cells = Object.fromEntries(model.counted.map(member => [member.peer_id, stateOf(model, member, block, now())]));
		blocks[height] = { ...accountOf(model, height), id: block.id, times: [...block.times], cells, reach: model.reach(block) };
	}
	return { trouble: trouble(), blocks };
}

const pages = [];
for await (const line of createInterface({ input: process.stdin })) {
	if (line) pages.push(line.startsWith("http://") ? openLive(line) : openReplay(line));
	console.log(JSON.stringify(pages.map(shown)));
}
process.exit(0); // live pages never end
