// What the grid of peers by heights shows: which heights, and the state of each cell. Like the model, it knows no page.

import { isDelivery, wayOf } from "./account.js";
import { byName } from "./format.js";

/**
 * @typedef {import("./model.js").Model} Model
 * @typedef {import("./model.js").Member} Member
 * @typedef {{first: number, span: number}} Range The height of the first column, and the number of columns.
 * @typedef {Range & {state: string}} Run Adjacent cells of a row that have the same state.
 * @typedef {{member: Member, runs: Run[]}} Row The runs of late cells come last, and overlap those of their ways.
 */

/** A cell's state is the way by which the block came to the peer, or one of these. */
export const MISSING = "missing"; // the peer is away or behind, and is not known to have the block
export const PENDING = "pending"; // nothing is known: the block or its report may still be on the way, or cannot get here
export const UNMADE = "unmade"; // there is no such block yet
export const UNREPORTED = "unreported"; // the peer has the block, but the way is not known

/** A delivery after more than LATE_AFTER ms is also late. Pushes that waited in a connection can fill a hole, which would leave no trace. */
export const LATE = "late";
export const LATE_AFTER = 2000;

/** The live grid covers this time before the newest block, in ms, so that a cut stays in sight after its healing. */
const RECENT = 120_000;
/** A longer pause between two blocks counts as this long, so that the block which ends it does not push all others out of sight. */
const LONGEST_PAUSE = 10_000;
/** It has at least so many columns, which makes the cells of a young chain about square. */
const USUAL_SPAN = 48;

/**
 * Returns the range that follows a running chain. It leaves out older blocks of which no other peer has reported.
 * @param {Model} model
 * @returns {Range}
 */
export function recentRange(model) {
	const { top } = model;

	let first = Math.max(1, top - USUAL_SPAN + 1);
	for (let block = model.block(top), age = 0; block && age <= RECENT;) {
		if (block.arrivals?.size > 1) first = Math.min(first, block.height);
		const parent = model.block(block.height - 1);
		age += Math.min(block.time - parent?.time, LONGEST_PAUSE); // an unknown time ends the loop
		block = parent;
	}
	return { first, span: Math.max(USUAL_SPAN, top - first + 1) };
}

/**
 * Returns a row for each peer, in the order of their names.
 * @param {Model} model
 * @param {Range} range
 * @param {number} now
 * @returns {Row[]}
 */
export function rowsOf(model, { first, span }, now) {
	const length = Math.max(0, Math.min(span, model.top - first + 1));
	const blocks = Array.from({ length }, (_, i) => model.block(first + i) ?? { height: first + i });
	const members = model.counted.toSorted((a, b) => byName.compare(model.label(a.peer_id), model.label(b.peer_id)));

	return members.map(member => {
		const runs = [], late = [];
		for (const block of blocks) {
			const arrival = block.arrivals?.get(member.peer_id);
			addCell(runs, stateOf(model, member, block, now), block.height);
			if (arrival?.ms > LATE_AFTER && isDelivery(arrival)) addCell(late, LATE, block.height);
		}
		if (length < span) runs.push({ state: UNMADE, first: first + length, span: span - length });
		return { member, runs: runs.concat(late) };
	});
}

/**
 * @param {Run[]} runs
 * @param {string} state
 * @param {number} height
 */
function addCell(runs, state, height) {
	const last = runs.at(-1);
	const continuesLast = last?.state === state && last.first + last.span === height;
	if (continuesLast) last.span++;
	else runs.push({ state, first: height, span: 1 });
}

/**
 * @param {Model} model
 * @param {Member} member
 * @param {import("./model.js").KnownBlock} block
 * @param {number} now
 * @returns {string}
 */
export function stateOf(model, member, block, now) {
	const way = wayOf(member.peer_id, block);
	if (way) return way;
	if (model.has(member, block)) return UNREPORTED;
	return model.misses(member, block, now) ? MISSING : PENDING;
}

/**
 * Counts the cells of each state.
 * @param {Row[]} rows
 * @returns {Map<string, number>}
 */
export function countStates(rows) {
	const counts = new Map();
	for (const { runs } of rows) {
		for (const { state, span } of runs) counts.set(state, (counts.get(state) ?? 0) + span);
	}
	return counts;
}
