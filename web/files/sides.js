// Groups the rows of a large grid by the sides of a cut, so that the cut is one band.
//
// A running peer does not know the sides. But peers on one side lack the same blocks: their longest holes overlap.

import { LATE, MISSING } from "./cells.js";

/**
 * @typedef {import("./cells.js").Row} Row
 * @typedef {{first: number, end: number}} Hole Adjacent heights whose blocks a peer lacks, or got late. End is the height after them.
 * @typedef {{rows: Row[], hole: Hole | null}} Side The hole covers those of all its rows.
 */

/** Up to so many rows have room for their names, and keep the order of those. */
const NAMED_ROWS = 38;

/**
 * Returns the peers without a hole, and then the sides in the order of their holes. Each side keeps the order of its rows.
 * @param {Row[]} rows
 * @returns {Side[]}
 */
export function sidesOf(rows) {
	if (rows.length <= NAMED_ROWS) return [{ rows, hole: null }];

	const holed = rows.flatMap(row => longestHole(row).map(hole => ({ row, ...hole })));
	holed.sort((a, b) => a.first - b.first);

	/** @type {Map<Row, Hole>} */
	const sideHoles = new Map();
	let shared = { first: 0, end: 0 }, commonEnd = 0; // the holes of a side have a height in common
	for (const { row, first, end } of holed) {
		const beginsSide = first >= commonEnd;
		if (beginsSide) shared = { first, end };
		commonEnd = beginsSide ? end : Math.min(commonEnd, end);
		shared.end = Math.max(shared.end, end);
		sideHoles.set(row, shared);
	}

	const sides = [null, ...new Set(sideHoles.values())].map(hole => ({ hole, rows: rows.filter(row => (sideHoles.get(row) ?? null) === hole) }));
	return sides.filter(side => side.rows.length > 0);
}

/**
 * Returns the same sides with newer rows, so that no row moves. A peer that has left meanwhile keeps its old row.
 * @param {Side[]} sides
 * @param {Row[]} rows
 * @returns {Side[]}
 */
export function withRows(sides, rows) {
	const byPeer = new Map(rows.map(row => [row.member.peer_id, row]));
	return sides.map(side => ({ ...side, rows: side.rows.map(row => byPeer.get(row.member.peer_id) ?? row) }));
}

/**
 * @param {Row} row
 * @returns {Hole[]} none, or one
 */
function longestHole({ runs }) {
	const lacking = runs.filter(({ state }) => state === MISSING || state === LATE).sort((a, b) => a.first - b.first);

	/** @type {Hole[]} */
	const holes = [];
	for (const { first, span } of lacking) {
		const last = holes.at(-1);
		if (last?.end === first) last.end += span;
		else holes.push({ first, end: first + span });
	}
	return holes.sort((a, b) => (b.end - b.first) - (a.end - a.first)).slice(0, 1);
}
