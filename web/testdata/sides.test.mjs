import assert from "node:assert/strict";
import { test } from "node:test";

import { url } from "./modules.mjs";

const { sidesOf, withRows } = await import(url("sides"));

/** @type {(count: number, runsOf: (peer: number) => [string, number, number][]) => object[]} */
const rowsWith = (count, runsOf) => Array.from({ length: count }, (_, i) => ({
	member: { peer_id: i },
	runs: runsOf(i).map(([state, first, span]) => ({ state, first, span })),
}));

/** @type {(sides: object[]) => number[][]} */
const peersOf = sides => sides.map(side => side.rows.map(row => row.member.peer_id));

/** @type {(rest: number) => number[]} */
const third = rest => Array.from({ length: 33 }, (_, i) => 3 * i + rest);

test("each cut is one side, whether it is open, healing or healed", () => {
	const rows = rowsWith(99, i => [
		[["push", 1, 60]],
		[["missing", 40 + i % 2, 20]],
		[["missing", 12, 8], ["late", 2, 1], ["late", 5 + i % 2, 7 - i % 2]], // one block was late before the cut
	][i % 3]);

	const sides = sidesOf(rows);
	assert.deepEqual(peersOf(sides), [third(0), third(2), third(1)]);
	assert.deepEqual(sides.map(side => side.hole), [null, { first: 5, end: 20 }, { first: 41, end: 61 }]);
});

test("a peer that is always away does not join two cuts", () => {
	const rows = rowsWith(99, i => [["missing", ...i === 0 ? [1, 60] : i < 50 ? [5, 10] : [40, 10]]]);
	assert.deepEqual(peersOf(sidesOf(rows)).map(peers => peers.length), [50, 49]);
});

test("rows that have room for their names keep their order", () => {
	const rows = rowsWith(7, i => i === 2 ? [["missing", 1, 9]] : []);
	assert.deepEqual(peersOf(sidesOf(rows)), [[0, 1, 2, 3, 4, 5, 6]]);
});

test("newer rows can take the places of older ones", () => {
	const sides = sidesOf(rowsWith(99, i => i % 3 ? [] : [["missing", 1, 9]]));
	const newer = rowsWith(99, () => [["push", 1, 9]]);

	assert.deepEqual(peersOf(withRows(sides, newer)), peersOf(sides));
	assert.equal(withRows(sides, newer)[1].rows[0], newer[0]);
});
