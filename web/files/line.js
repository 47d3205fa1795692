// The time line of a block: every peer stands where it accepted the block, tied to the one that it got it from.

import { make } from "./dom.js";
import { duration } from "./format.js";
import { WAYS } from "./model.js";
import { BEND, branches, tree } from "./tree.js";

const NAMES = 40; // up to so many peers there is a row with a name for each
const TOP = 22, LEFT = 78, RIGHT = 62;
const LINE = 14; // the height of a line of a label
const LETTER = 8; // the most pixels that a letter of a label takes, about

/** A way's mark, which is told from the others by its shape too. */
export const SHAPES = {
	own: (x, y, r) => `M${x - r} ${y}l${r} ${-r}l${r} ${r}l${-r} ${r}z`,
	push: (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0z`,
	shards: (x, y, r) => `M${x - r * 0.9} ${y - r * 0.9}h${r * 1.8}v${r * 1.8}h${-r * 1.8}z`,
	pull: (x, y, r) => `M${x} ${y - r}l${r} ${r * 1.8}h${-2 * r}z`,
	"catch-up": (x, y, r) => `M${x} ${y + r}l${r} ${-r * 1.8}h${-2 * r}z`,
};

export const sample = way => make("svg:svg", { viewBox: "-5 -5 10 10", class: way, "aria-hidden": "true" }, make("svg:path", { class: "mark", d: SHAPES[way](0, 0, 4.5) }));

/**
 * Whether an even axis up to the last of some ascending times leaves room for the first half of them.
 * @type {(times: number[] | Float64Array) => boolean}
 */
export const fitsEvenAxis = times => times.at(-1) <= 8 * Math.max(times[Math.floor(times.length / 2)], 1);

/** A scale of time from 0 to the last arrival: even, unless that came far later than most. */
function scale(times, span, from, to) {
	const last = Math.max(times.at(-1), span, 1);
	if (span || fitsEvenAxis(times)) {
		const step = [1, 2, 5].flatMap(d => [0, 1, 2, 3, 4, 5, 6, 7, 8].map(e => d * 10 ** e)).sort((a, b) => a - b).find(s => last / s <= 6) ?? last;
		const marks = [];
		for (let ms = 0; ms <= last; ms += step) marks.push(ms);
		return { even: true, marks, at: ms => from + (to - from) * Math.max(0, ms) / last };
	}
	const low = Math.max(0.5, times.find(t => t > 0) / 2 || 0.5), decades = Math.log(last / low);
	const marks = [];
	for (let ms = 10 ** Math.ceil(Math.log10(low)); ms <= last; ms *= 10) marks.push(ms);
	return { even: false, marks, at: ms => from + (to - from) * Math.log(Math.max(ms, low) / low) / decades };
}

const tick = ms => ms === 0 ? "0" : ms < 1000 ? `${ms} ms` : ms < 60_000 ? `${ms / 1000} s` : duration(ms);

/**
 * Splits a label into lines, at spaces where possible.
 * @param {string} text
 * @param {number} most The letters that fit into a line.
 * @returns {string[]}
 */
const wrapped = (text, most) => text.match(new RegExp(`\\S.{0,${Math.max(most, 8) - 1}}(?= |$)|\\S{1,${Math.max(most, 8)}}`, "gu")) ?? [];

/**
 * Draws a block into a picture so many pixels wide, with room for so many peers at least: those that will tell soon.
 * Returns it, and what finds the row at a point. Label returns the text for a peer ID.
 */
export function timeLine(block, width, room, label) {
	const rows = tree(block.arrivals.values()), named = rows.length <= NAMES;
	const places = Math.max(rows.length, named ? Math.min(room, NAMES) : room);
	const labels = named ? rows.map(row => wrapped(label(row.arrival.peer), Math.floor(width * 0.4 / LETTER))) : [];
	const high = named ? 8 + LINE * Math.max(1, ...labels.map(lines => lines.length)) : Math.max(0.5, Math.min(9, 560 / places));
	const left = named ? Math.max(LEFT, ...labels.flat().map(text => text.length * LETTER)) : 8, height = TOP + places * high + 6;
	const { even, marks, at } = scale(Float64Array.from(block.arrivals.values(), a => a.ms).sort(), block.span, left + 8, width - (named ? RIGHT : 16));
	const x = row => at(row.arrival.ms || 0), y = i => TOP + (i + 0.5) * high;
	const svg = make("svg:svg", { viewBox: `0 0 ${width} ${height}`, width, height, class: named ? "" : "dense", "aria-hidden": "true" });
	let right = -Infinity;
	for (const ms of marks) {
		svg.append(make("svg:path", { class: "grid", d: `M${at(ms)} ${TOP - 4}V${height}` }));
		if (at(ms) < right + 44) continue;
		right = at(ms);
		svg.append(make("svg:text", { x: right, y: 12, class: "soft", "text-anchor": "middle" }, tick(ms)));
	}
	const starts = branches(rows, x, at(0));
	const link = (row, i) => {
		if (row.parent < 0) return named && row.arrival.via ? `M${at(0)} ${y(i)}H${x(row)}` : "";
		const bend = Math.max(0, Math.min(high / 2, x(row) - starts[i], BEND));
		return `M${starts[i]} ${y(row.parent)}V${y(i) - bend}q0 ${bend} ${bend} ${bend}H${x(row)}`;
	};
	// A path for each way and not for each peer: a thousand take no longer to draw than ten.
	const radius = named ? 4.5 : Math.max(1.4, Math.min(3.5, high * 0.6));
	for (const layer of ["link", "mark"]) {
		for (const way of WAYS) {
			const d = rows.map((row, i) => row.arrival.via !== way ? "" : layer === "link" ? link(row, i) : SHAPES[way](x(row), y(i), radius)).join("");
			if (d) svg.append(make("svg:path", { class: `${layer} ${way}`, d }));
		}
	}
	if (named) rows.forEach((row, i) => svg.append(
		...labels[i].map((text, n, all) => make("svg:text", { x: 0, y: y(i) + 4 + (n - (all.length - 1) / 2) * LINE, class: row.arrival.via ? "name" : "name soft" }, text)),
		make("svg:text", { x: x(row) + 9, y: y(i) + 4, class: "soft" }, row.arrival.via ? duration(row.arrival.ms) : "has not reported when")));
	const over = svg.appendChild(make("svg:path", { class: "marked" }));
	return {
		svg, even,
		/** Shows the way to the peer nearest to a height in the picture, and returns its arrival. */
		mark(top) {
			let i = Math.floor((top - TOP) / high);
			if (!rows[i]) {
				over.setAttribute("d", "");
				return null;
			}
			const { arrival } = rows[i];
			let d = "";
			for (; i >= 0; i = rows[i].parent) d += link(rows[i], i) + (SHAPES[rows[i].arrival.via]?.(x(rows[i]), y(i), radius + 1) ?? "");
			over.setAttribute("d", d);
			return arrival;
		},
	};
}
