// A peer's part in the account of a block, in words.

import { duration, things } from "./format.js";

/**
 * @typedef {import("./account.js").Part} Part
 * @typedef {(id: string) => string} Label
 */

/**
 * Says all that is known.
 * @param {Part} part
 * @param {boolean} isMissing whether the peer is known to lack the block
 * @param {Label} label
 * @returns {string}
 */
export function told(part, isMissing, label) {
	const name = label(part.peer);
	if (isMissing) return `${name} is away or behind, and is not known to have it.`;
	if (!part.has && part.wasMember === false) return `${name} joined later, and is not known to have it.`;
	if (!part.has) return `${name} has not reported it.`;
	if (part.finalMs === null) return part.way === "own" ? `${name} made it, and has not reported when.` : `${name} has it, but there is no report of how it came.`;
	if (part.wasMember === false) return `${name} joined later, and got it${wayText(part, label)}.`;

	return `${toldArrival(part, label)} It was final there after ${duration(part.finalMs)}.`;
}

/**
 * Says how a block came to a peer that has reported it.
 * @param {Part} part
 * @param {Label} label
 * @returns {string}
 */
export function toldArrival(part, label) {
	const name = label(part.peer);
	const after = part.arrivedMs === null ? "" : ` after ${duration(part.arrivedMs)}`;
	if (part.way === "own") return `${name} made it${after && `, and had it${after}`}.`;

	const between = part.hop ? `, with ${things(part.hop, "peer")} before that` : "";
	return `${name} had it${wayText(part, label)}${after}${between}.`;
}

/** @type {(part: Part, label: Label) => string} */
const wayText = ({ way, sender }, label) => (way ? ` by ${way}` : "") + (sender ? ` from ${label(sender)}` : "");
