// A block's account, arranged for drawing: the peers in the order of its tree, a time axis, and when each move is under way.
// It adds no fact, and knows no page.

import { isPush } from "./account.js";
import { TimeAxis } from "./axis.js";
import { LATE_AFTER, UNREPORTED } from "./cells.js";
import { tree } from "./tree.js";

/**
 * @typedef {object} Row One peer. Times are in ms since the block was made, and NaN where they are unknown.
 * @property {import("./account.js").Part} part
 * @property {string} peer
 * @property {string} via its way, or UNREPORTED
 * @property {number} parent the row of its sender, or -1
 * @property {number} arrived
 * @property {number} final
 * @property {number} ms the earliest time at which it is known to have had the block
 * @property {boolean} isMissing
 * @property {number} start the position on the axis at which the move to it begins
 * @property {boolean} isStartKnown whether that is a measured time
 *
 * @typedef {{producer: string | null, rows: Row[], axis: TimeAxis}} Scene
 */

/** For this share of the axis a move is shown on its way, if nobody knows when it began. */
const LEAD = 0.1;

/**
 * Leaves out the peers that joined after the block was made.
 * @param {import("./account.js").Account} account
 * @param {Set<string>} missing the peers that are known to lack the block
 * @param {number} span a time that the axis has to include; 0: none
 * @returns {Scene}
 */
export function sceneOf({ producer, peers }, missing, span = 0) {
	const members = peers.filter(part => part.wasMember !== false);
	const known = new Set(members.map(part => part.peer));

	// The tree orders its branches by time: the producer comes first, and a peer without a time last.
	const branches = members.map(part => ({
		part,
		peer: part.peer,
		from: part.sender && known.has(part.sender) ? part.sender : "",
		ms: part.peer === producer ? -Infinity : part.arrivedMs ?? part.finalMs ?? Number.MAX_VALUE,
	}));
	const rows = tree(branches).map(({ arrival, parent }) => rowOf(arrival.part, parent, missing.has(arrival.peer)));

	const arrivals = rows.filter(row => row.peer !== producer && !Number.isNaN(row.ms)).map(row => row.ms);
	const prompt = arrivals.filter(ms => ms <= LATE_AFTER);
	const axis = new TimeAxis([span, ...rows.flatMap(row => [row.arrived, row.final])], prompt.length ? prompt : arrivals);

	for (const row of rows) {
		if (row.parent >= 0) Object.assign(row, startOf(row, rows[row.parent], axis));
	}
	return { producer, rows, axis };
}

/** @type {(part: import("./account.js").Part, parent: number, isMissing: boolean) => Row} */
const rowOf = (part, parent, isMissing) => ({
	part, parent, isMissing,
	peer: part.peer,
	via: part.way ?? UNREPORTED,
	arrived: part.arrivedMs ?? NaN,
	final: part.finalMs ?? NaN,
	ms: part.arrivedMs ?? part.finalMs ?? NaN,
	start: NaN,
	isStartKnown: false,
});

/**
 * A peer pushes a block as soon as it has it, so a push runs between two measured times. Nobody records when the answer to a
 * pull left, how long a late push waited, or when a peer began to relay shards. Those moves are shown just before they arrive.
 * @param {Row} row
 * @param {Row} sender
 * @param {TimeAxis} axis
 * @returns {{start: number, isStartKnown: boolean}}
 */
function startOf(row, sender, axis) {
	const isRelayedEarly = row.via === "shards" && sender.via !== "own";
	const isPromptPush = isPush(row.via) && !isRelayedEarly && row.ms <= LATE_AFTER;
	if (isPromptPush && sender.arrived < row.arrived) return { start: axis.positionOf(sender.arrived), isStartKnown: true };

	const notBefore = sender.ms < row.ms && !isRelayedEarly ? axis.positionOf(sender.ms) : 0;
	return { start: Math.max(notBefore, axis.positionOf(row.ms) - LEAD), isStartKnown: false };
}

/**
 * How far the move to a peer has come at a time: from 0 to 1. It is 0 for ever if its sender or its time is unknown.
 * @param {Scene} scene
 * @param {Row} row
 * @param {number} ms
 * @returns {number}
 */
export function progressOf({ axis }, row, ms) {
	if (row.parent < 0 || Number.isNaN(row.ms)) return 0;
	if (ms >= row.ms) return 1;

	const passed = axis.positionOf(ms) - row.start;
	return passed > 0 ? passed / (axis.positionOf(row.ms) - row.start) : 0;
}

/**
 * Returns a peer, its sender, and so on.
 * @param {Scene} scene
 * @param {Row | undefined} row
 * @returns {Row[]}
 */
export function wayTo({ rows }, row) {
	const way = [];
	for (; row; row = rows[row.parent]) way.push(row);
	return way;
}
