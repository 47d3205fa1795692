// Groups the rows of a large grid by the sides of a cut, so that the cut is one band.
//
// A running peer does not know the sides. But peers on one side lack the same blocks: their longest holes overlap.

import { LATE, MISSING } from "./cells.js";

/**
 * @typedef {import("./cells.js").Row} Row
 * @typedef {{first: number, end: number}} Hole Adjacent heights whose blocks a peer lacks, or got late. End is the height after them.
 * @typedef {{rows: Row[], hole: Hole | null}} Side The hole is the median of those of its rows.
 */

/** Up to so many rows have room for their names, and keep the order of those. */
export const NAMED_ROWS = 38;

/**
 * Returns the peers without a hole, and then the sides in the order of their holes. Each side keeps the order of its rows.
 * @param {Row[]} rows
 * @returns {Side[]}
 */
export function sidesOf(rows) {
	if (rows.length <= NAMED_ROWS) return [{ rows, hole: null }];

	const holed = rows.flatMap(row => longestHole(row).map(hole => ({ row, ...hole })));
	holed.sort((a, b) => a.first - b.first);

	/** @type {(Hole & {row: Row})[][]} The holes of a group have a height in common. */
	const groups = [];
	let commonEnd = 0;
	for (const hole of holed) {
		const beginsGroup = hole.first >= commonEnd;
		if (beginsGroup) groups.push([]);
		groups[groups.length - 1].push(hole);
		commonEnd = beginsGroup ? hole.end : Math.min(commonEnd, hole.end);
	}

	const sides = groups.map(group => {
		const members = new Set(group.map(({ row }) => row));
		const hole = { first: median(group.map(({ first }) => first)), end: median(group.map(({ end }) => end)) };
		return { rows: rows.filter(row => members.has(row)), hole };
	});
	const withHole = new Set(holed.map(({ row }) => row));
	const whole = rows.filter(row => !withHole.has(row));
	return whole.length ? [{ rows: whole, hole: null }, ...sides] : sides;
}

/** @type {(numbers: number[]) => number} */
const median = numbers => numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length / 2)];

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
