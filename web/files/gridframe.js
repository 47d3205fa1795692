// The geometry of the grid, and what is written around and on its cells: names, heights, events, and the lengths of holes.

import { MISSING } from "./cells.js";
import { make } from "./dom.js";
import { count, short, things } from "./format.js";
import { NAMED_ROWS } from "./sides.js";

/**
 * @typedef {{row: number, height: number}} Cell
 * @typedef {{height: number, text: string}} Flag An event, and the first block after it.
 * @typedef {{x: number, line: number, text: string, isLeft: boolean}} PlacedFlag Its text is on the left or the right of x.
 */

/** Sizes in CSS pixels. */
const TALLEST_ROW = 24, NAMED_ROW = 13, ALL_ROWS = 400;
const NARROW = 450;
const LINE = 16, LETTER = 7.3; // of a text
const AXIS = 22, TICK_PITCH = 70;
const GUTTER = 14; // between the names and the cells

/** Up to so many lines above the cells have the texts of events. */
const FLAG_LINES = 6;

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
	/** @type {PlacedFlag[]} */
	#flags;

	/**
	 * @param {import("./model.js").Model} model
	 * @param {import("./cells.js").Range} range
	 * @param {import("./sides.js").Side[]} sides
	 * @param {{width: number, flags: Flag[]}} room the flags are in the order of time
	 */
	constructor(model, range, sides, { width, flags }) {
		const rows = sides.flatMap(side => side.rows);
		this.range = range;
		this.sides = sides;
		this.rows = rows;
		this.#names = rowLabels(model, rows.map(row => row.member.peer_id), width);

		const share = Math.max(ALL_ROWS / rows.length, rows.length <= NAMED_ROWS ? NAMED_ROW : 0);
		this.#rowHeight = Math.min(TALLEST_ROW, Math.floor(share) || share);

		const left = Math.ceil(Math.max(...this.#names.map(name => name.length)) * LETTER) + GUTTER;
		this.area = { left, top: 8, width: width - left, height: rows.length * this.#rowHeight };

		this.#flags = this.#place(flags);
		this.area.top += LINE * Math.max(0, ...this.#flags.map(flag => flag.line + 1));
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

	/** @returns {SVGElement[]} A line and a text for each event that has found room. */
	eventLabels() {
		const rules = this.#flags.map(({ x, line }) => make("svg:path", { d: `M${x} ${line * LINE + 4}V${this.y(this.rows.length)}` }));
		const texts = this.#flags.map(({ x, line, text, isLeft }) =>
			make("svg:text", { x: isLeft ? x - 5 : x + 5, y: (line + 1) * LINE - 1, "text-anchor": isLeft ? "end" : "start" }, text));
		return [make("svg:g", { class: "event" }, ...rules, ...texts)];
	}

	/**
	 * Gives each event the highest line that has room. Events between the same two blocks share a text.
	 * @param {Flag[]} flags in the order of time
	 * @returns {PlacedFlag[]}
	 */
	#place(flags) {
		const right = this.area.left + this.area.width, placed = [];
		const usedUpTo = Array(FLAG_LINES).fill(-Infinity);
		const heights = new Set(flags.map(flag => flag.height).filter(height => this.shows(height) || this.shows(height - 1)));

		for (const height of heights) {
			const texts = flags.filter(flag => flag.height === height).map(flag => flag.text);
			const x = this.x(height) - 0.5;
			const text = fittedEvents(texts, Math.floor((Math.max(x, right - x) - 5) / LETTER)), width = text.length * LETTER + 5;
			const isLeft = x + width > right;
			const start = isLeft ? x - width : x;

			const line = usedUpTo.findIndex(end => end < start);
			if (line < 0) continue;
			usedUpTo[line] = start + width;
			placed.push({ x, line, text, isLeft });
		}
		return placed;
	}
}

/** @type {(text: string, letters: number) => string} */
const cutTo = (text, letters) => text.length > letters ? `${text.slice(0, letters - 1)}…` : text;

/**
 * Joins the texts of events, or counts all but the first if they do not fit.
 * @param {string[]} texts
 * @param {number} letters how many fit
 * @returns {string}
 */
function fittedEvents(texts, letters) {
	const whole = texts.join("; ");
	if (whole.length <= letters || texts.length === 1) return cutTo(whole, letters);
	return cutTo(`${texts[0]} and ${things(texts.length - 1, "other event")}`, letters);
}

/** @type {(text: string) => number} */
const pillWidth = text => text.length * LETTER + 16;

/** @type {(state: string, text: string, x: number, y: number) => SVGElement} A text on the cells, around a point. */
const pill = (state, text, x, y) => make("svg:g", { class: `hole ${state}` },
	make("svg:rect", { x: x - pillWidth(text) / 2, y: y - LINE / 2, width: pillWidth(text), height: LINE, rx: LINE / 2 }),
	make("svg:text", { x, y: y + 4, "text-anchor": "middle" }, text));

/**
 * Returns the labels of the rows. A narrow grid omits the IDs if each peer has a short name of its own, so that no name can stand for another peer.
 * @param {import("./model.js").Model} model
 * @param {string[]} ids
 * @param {number} width
 * @returns {string[]}
 */
function rowLabels(model, ids, width) {
	const letters = Math.floor(Math.min(width * 0.42 / LETTER, 36));
	const names = ids.map(model.nameOf);
	const doNamesSuffice = new Set(names).size === ids.length && names.every(name => name && name.length <= letters);
	return width < NARROW && doNamesSuffice ? names : ids.map(id => fittedLabel(model, id, letters));
}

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
