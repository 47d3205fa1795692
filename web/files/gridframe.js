// The geometry of the grid, and what is written around and on its cells: names, heights, events, and the lengths of holes.

import { MISSING } from "./cells.js";
import { make } from "./dom.js";
import { count, short, things } from "./format.js";

/**
 * @typedef {{row: number, height: number}} Cell
 * @typedef {{height: number, text: string}} Flag An event, and the first block after it.
 */

/** Sizes in CSS pixels. */
const TALLEST_ROW = 24, ALL_ROWS = 500;
const LINE = 16, LETTER = 7.3; // of a text
const AXIS = 22, TICK_PITCH = 70;
const GUTTER = 14; // between the names and the cells

/** So many lines above the cells have the texts of events. */
const FLAG_LINES = 2;

/**
 * The least of 1, 2, 5, 10, 20 and so on that reaches a number.
 * @type {(least: number) => number}
 */
const roundStep = least => [1, 2, 5, 10].map(digit => digit * 10 ** Math.floor(Math.log10(Math.max(least, 1)))).find(step => step >= least);

export class Frame {
	/** @type {import("./cells.js").Range} */
	range;
	/** @type {import("./cells.js").Row[]} */
	rows;
	/** @type {import("./sides.js").Side[]} The same rows, in their groups. */
	sides;
	/** @type {{left: number, top: number, width: number, height: number}} The area of the cells. */
	area;
	#rowHeight;
	#names;

	/**
	 * @param {import("./model.js").Model} model
	 * @param {import("./cells.js").Range} range
	 * @param {import("./sides.js").Side[]} sides
	 * @param {{width: number, hasFlags: boolean}} room
	 */
	constructor(model, range, sides, { width, hasFlags }) {
		const rows = sides.flatMap(side => side.rows);
		this.range = range;
		this.sides = sides;
		this.rows = rows;
		this.#names = rows.map(row => fittedLabel(model, row.member.peer_id, Math.floor(Math.min(width * 0.42 / LETTER, 36))));

		const share = ALL_ROWS / rows.length;
		this.#rowHeight = Math.min(TALLEST_ROW, Math.floor(share) || share);

		const left = Math.ceil(Math.max(...this.#names.map(name => name.length)) * LETTER) + GUTTER;
		const top = 8 + (hasFlags ? FLAG_LINES * LINE : 0);
		this.area = { left, top, width: width - left, height: rows.length * this.#rowHeight };
	}

	/** @returns {number} The height of the whole picture. */
	get height() { return this.area.top + this.area.height + AXIS; }

	/** @type {(height: number) => number} The left edge of a block's column. */
	x = height => this.area.left + (height - this.range.first) * this.area.width / this.range.span;

	/** @type {(row: number) => number} The upper edge of a row. */
	y = row => this.area.top + row * this.#rowHeight;

	/** @type {(height: number) => boolean} */
	shows = height => height >= this.range.first && height < this.range.first + this.range.span;

	/**
	 * @param {number} x
	 * @param {number} y
	 * @returns {Cell | null}
	 */
	cellAt(x, y) {
		const row = Math.floor((y - this.area.top) / this.#rowHeight);
		const height = this.range.first + Math.floor((x - this.area.left) * this.range.span / this.area.width);
		return this.rows[row] && this.shows(height) ? { row, height } : null;
	}

	/**
	 * Returns the path around a block's cells in some rows.
	 * @param {number} height
	 * @param {number} row the first one
	 * @param {number} rowCount
	 * @returns {string}
	 */
	outline(height, row = 0, rowCount = this.rows.length) {
		return `M${this.x(height) - 1} ${this.y(row) - 1}H${this.x(height + 1)}V${this.y(row + rowCount) - 1}H${this.x(height) - 1}z`;
	}

	/** @returns {SVGElement[]} As many names as fit, and a bar beside each peer that is away. */
	peerLabels() {
		const step = roundStep((LINE - 3) / this.#rowHeight), labels = [];
		let bars = "";
		this.rows.forEach(({ member }, i) => {
			const isPresent = member.state === "alive";
			if (!isPresent) bars += `M${this.area.left - 8} ${this.y(i)}h4v${this.#rowHeight * 0.9}h-4z`;
			if (i % step === 0) labels.push(make("svg:text", { x: 0, y: this.y(i + 0.5) + 3, class: isPresent ? "name" : "name away" }, this.#names[i]));
		});
		return [...labels, make("svg:path", { class: "away", d: bars })];
	}

	/** @returns {SVGElement[]} The axis of the heights. */
	heightLabels() {
		const { first, span } = this.range, bottom = this.y(this.rows.length);
		const textWidth = count(first + span).length * LETTER;
		const step = roundStep(span * Math.max(TICK_PITCH, 1.5 * textWidth) / this.area.width);

		const labels = [make("svg:text", { x: 0, y: bottom + LINE, class: "soft" }, "height")];
		for (let height = Math.ceil(first / step) * step; this.shows(height); height += step) {
			const x = this.x(height + 0.5);
			const textX = Math.min(x, this.x(first + span) - textWidth / 2 - 2);
			labels.push(
				make("svg:path", { class: "tick", d: `M${x} ${bottom}v4` }),
				make("svg:text", { x: textX, y: bottom + LINE, class: "soft", "text-anchor": "middle" }, count(height)));
		}
		return labels;
	}

	/** @returns {SVGElement[]} The lengths of the holes, open or filled, that have room for a text. */
	holeLabels() {
		if (this.#rowHeight < LINE + 4) return [];

		return this.rows.flatMap(({ runs }, i) => runs.flatMap(({ state, first, span }) => {
			if (state !== MISSING && state !== "catch-up") return [];
			const text = `${count(span)} ${state === MISSING ? "missing" : "by catch-up"}`;
			if (this.x(first + span) - this.x(first) < pillWidth(text) + 12) return [];

			return pill(state, text, this.x(first + span / 2), this.y(i + 0.5) - 1);
		}));
	}

	/** @returns {SVGElement[]} A frame around the hole of each side, with the number of its peers where that has room. */
	bands() {
		let next = 0;
		return this.sides.flatMap(({ rows, hole }) => {
			const top = this.y(next), bottom = this.y(next += rows.length);
			if (!hole || rows.length < 2) return [];

			const left = this.x(hole.first), right = this.x(hole.end);
			const band = make("svg:rect", { class: "band", x: left, y: top, width: right - left, height: bottom - top });
			const text = `${things(rows.length, "peer")} late or missing`;
			if (right - left < pillWidth(text) + 12 || bottom - top < 2 * LINE) return [band];
			return [band, pill("missing", text, (left + right) / 2, (top + bottom) / 2)];
		});
	}

	/**
	 * Returns a line and a text for each event that finds room. Events between the same two blocks share them.
	 * @param {Flag[]} flags in the order of time
	 * @returns {SVGElement[]}
	 */
	eventLabels(flags) {
		const right = this.area.left + this.area.width, labels = [];
		const usedUpTo = Array(FLAG_LINES).fill(-Infinity);
		const heights = new Set(flags.map(flag => flag.height).filter(height => this.shows(height) || this.shows(height - 1)));

		for (const height of heights) {
			const texts = flags.filter(flag => flag.height === height).map(flag => flag.text);
			const text = texts.length > 3 ? `${texts[0]} and ${things(texts.length - 1, "other event")}` : texts.join("; ");
			const x = this.x(height) - 0.5, width = text.length * LETTER + 5;
			const fitsRight = x + width <= right;
			const start = fitsRight ? x : x - width;

			const line = usedUpTo.findLastIndex(end => end < start);
			if (line < 0) continue;
			usedUpTo[line] = start + width;
			labels.push(make("svg:g", { class: "event" },
				make("svg:path", { d: `M${x} ${line * LINE + 4}V${this.y(this.rows.length)}` }),
				make("svg:text", { x: fitsRight ? x + 5 : x - 5, y: (line + 1) * LINE - 1, "text-anchor": fitsRight ? "start" : "end" }, text)));
		}
		return labels;
	}
}

/** @type {(text: string) => number} */
const pillWidth = text => text.length * LETTER + 16;

/** @type {(state: string, text: string, x: number, y: number) => SVGElement} A text on the cells, around a point. */
const pill = (state, text, x, y) => make("svg:g", { class: `hole ${state}` },
	make("svg:rect", { x: x - pillWidth(text) / 2, y: y - LINE / 2, width: pillWidth(text), height: LINE, rx: LINE / 2 }),
	make("svg:text", { x, y: y + 4, "text-anchor": "middle" }, text));

/**
 * Returns a peer's label. A long name is cut, and never the ID after it.
 * @param {import("./model.js").Model} model
 * @param {string} id
 * @param {number} letters how many fit
 * @returns {string}
 */
function fittedLabel(model, id, letters) {
	const label = model.label(id), name = model.nameOf(id);
	if (label.length <= letters || !name) return label;

	const end = `… (${short(id)})`;
	return name.slice(0, Math.max(1, letters - end.length)) + end;
}
