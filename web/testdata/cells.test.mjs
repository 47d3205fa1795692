import assert from "node:assert/strict";
import { test } from "node:test";

import { blockID, members, peerID, status } from "./arrivals.mjs";
import { url } from "./modules.mjs";

const { Model } = await import(url("model"));
const { recentRange, rowsOf } = await import(url("cells"));

/** @type {(height: number) => number} When a block is made: there are 50 a second. */
const timeOf = height => Date.parse("2030-01-01T00:00:00Z") + height * 20;

/** @type {(model: Model, peer: number, via: string, heights: [number, number], ms?: number) => void} Peer 0 serves the page. */
function report(model, peer, via, [first, last], ms = 10) {
	for (let height = first; height <= last; height++) {
		const block = { time: new Date(timeOf(height)).toISOString(), txs: 1, bytes: 1 };
		model.addArrivals([{ peer_id: peerID(peer), reporter: peer ? peerID(peer) : "", height, id: blockID(height), via, latency: ms * 1e6, block }]);
	}
}

/** @type {(model: Model, states: string[]) => void} */
const setStates = (model, states) => model.setMembers(members(states.length, 0, 0).map((m, i) => ({ ...m, state: states[i] })));

/** @type {(states: string[], blocks: number) => Model} */
function network(states, blocks) {
	const model = new Model();
	model.setStatus(status(0, 0));
	setStates(model, states);
	report(model, 0, "own", [1, blocks]);
	return model;
}

/** @type {(model: Model, now: number) => string[]} */
const picture = (model, now) => rowsOf(model, { first: 1, span: model.top }, now).map(row => row.runs.map(run => `${run.span} ${run.state}`).join(", "));

test("a cut is a hole, which counts until catch-up has filled it", () => {
	const model = network(["alive", "alive", "dead", "tentative"], 30), now = timeOf(30);
	report(model, 1, "push", [1, 29]);
	report(model, 2, "pull", [1, 10]);

	assert.deepEqual(picture(model, now), ["30 own", "29 push, 1 pending", "10 pull, 20 missing"]);
	assert.deepEqual(model.reach(model.block(10)), { on: 3, of: 3, awaited: 0, silent: 0 });
	assert.deepEqual(model.reach(model.block(11)), { on: 2, of: 3, awaited: 0, silent: 0 });
	assert.equal(model.figures(now).lacking, 1);
	assert.deepEqual(model.laggards(now + 3000), [], "a pull may still bring the last block");

	setStates(model, ["alive", "alive", "alive"]);
	report(model, 1, "push", [30, 30]);
	report(model, 2, "catch-up", [11, 25], 22_000);
	assert.equal(picture(model, now + 22_000)[2], "10 pull, 15 catch-up, 5 missing, 15 late");
	assert.equal(model.laggards(now + 22_000).length, 1);

	report(model, 2, "catch-up", [26, 30], 22_000);
	const { lacking, spread } = model.figures(now + 22_000);
	assert.deepEqual([lacking, spread.slowest], [0, 22_000]);
});

test("a hole that waiting pushes have filled leaves a trace", () => {
	const model = network(["alive", "alive"], 9);
	report(model, 1, "push", [2, 4], 9000);
	report(model, 1, "push", [7, 8], 9000);
	report(model, 1, "push", [1, 9]);
	assert.equal(picture(model, timeOf(1000))[1], "9 push, 3 late, 2 late");
});

test("a lost report is no hole, unless peers have no chain", () => {
	const model = network(["alive", "alive"], 3), later = timeOf(1000);
	report(model, 1, "push", [3, 3]);
	assert.equal(picture(model, later)[1], "2 unreported, 1 push");

	model.noChain = true;
	assert.equal(picture(model, later)[1], "2 missing, 1 push");
});

test("the live grid has the reported blocks of two minutes", () => {
	assert.deepEqual(recentRange(network(["alive"], 0)), { first: 1, span: 48 });

	const model = network(["alive", "alive"], 7000);
	report(model, 1, "push", [6901, 7000]);
	assert.deepEqual(recentRange(model), { first: 6901, span: 100 });

	report(model, 1, "push", [1, 6900]);
	assert.deepEqual(recentRange(model), { first: 1000, span: 6001 });
});

test("a block after a long pause leaves the earlier ones in sight", () => {
	const model = network(["alive", "alive"], 147);
	report(model, 1, "push", [1, 147]);
	model.block(147).time += 600_000;
	assert.deepEqual(recentRange(model), { first: 1, span: 147 });
});

test("a bounded number of a newcomer's reports wait until it is a member", () => {
	const model = network(["alive"], 30);
	model.limits.early = 20;
	report(model, 1, "catch-up", [1, 30]);

	setStates(model, ["alive"]);
	setStates(model, ["alive", "alive"]);
	assert.equal(picture(model, timeOf(30))[1], "10 unreported, 20 catch-up");
});
