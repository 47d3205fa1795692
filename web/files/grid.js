// The whole network in one picture: a row for each peer, a column for each height, and in each cell the way of arrival.

import { isPush, partOf } from "./account.js";
import { LATE, LATE_AFTER, MISSING, UNREPORTED, countStates, recentRange, rowsOf } from "./cells.js";
import { attribute, byId, keep, make, write, writeWords } from "./dom.js";
import { count, seconds } from "./format.js";
import { paintCells } from "./gridcanvas.js";
import { Frame } from "./gridframe.js";
import { sidesOf, withRows } from "./sides.js";
import { told } from "./told.js";

/**
 * @typedef {import("./cells.js").Range} Range
 * @typedef {import("./gridframe.js").Cell} Cell
 */

const LEGEND = [
	{ state: "own", meaning: "made the block" },
	{ state: "push", meaning: "a neighbour sent it" },
	{ state: "shards", meaning: "of those pushes, in pieces", isRare: true },
	{ state: "pull", meaning: "asked a neighbour" },
	{ state: "catch-up", meaning: "fetched after a gap" },
	{ state: MISSING, meaning: "away or behind" },
	{ state: LATE, meaning: `took more than ${seconds(LATE_AFTER)}`, isRare: true },
	{ state: UNREPORTED, meaning: "has it; way unknown, as from before a restart", isRare: true },
];

/** Zooming in ends at so many columns. */
const LEAST_SPAN = 12;

/** By how many rows and heights a key moves the cursor. */
const MOVES = { ArrowUp: [-1, 0], ArrowDown: [1, 0], ArrowLeft: [0, -1], ArrowRight: [0, 1] };

/** @type {(n: number, least: number, most: number) => number} */
const clamp = (n, least, most) => Math.max(least, Math.min(n, most));

export class Grid {
	#model;
	#source;
	#changed;
	#block;
	/** @type {Frame | null} As it was drawn last. */
	#frame = null;
	/** @type {Range | null} What the buttons have chosen. If first is Infinity, it follows the chain. */
	#chosen = null;
	/** @type {Cell | null} While somebody points at a cell, the columns and the rows stand still. */
	#cursor = null;

	/**
	 * @param {import("./model.js").Model} model
	 * @param {object} source as views.js describes it
	 * @param {() => void} changed
	 * @param {import("./block.js").OneBlock} block the view to which a cell leads
	 */
	constructor(model, source, changed, block) {
		this.#model = model;
		this.#source = source;
		this.#changed = changed;
		this.#block = block;

		const plot = byId("grid-plot");
		plot.addEventListener("pointermove", event => this.#point(this.#cellUnder(event)));
		plot.addEventListener("pointerleave", () => this.#point(null));
		plot.addEventListener("blur", () => this.#point(null));
		plot.addEventListener("click", event => this.#open(this.#cellUnder(event)));
		plot.addEventListener("keydown", event => this.#press(event));

		byId("grid-in").addEventListener("click", () => this.#zoom(1 / 3));
		byId("grid-out").addEventListener("click", () => this.#zoom(3));
		byId("grid-older").addEventListener("click", () => this.#pan(-1 / 2));
		byId("grid-newer").addEventListener("click", () => this.#pan(1 / 2));
		byId("grid-reset").addEventListener("click", () => this.#choose(null));

		new ResizeObserver(changed).observe(plot);
		matchMedia("(prefers-color-scheme: dark)").addEventListener("change", changed);
	}

	/** @param {number} now */
	draw(now) {
		byId("grid").hidden = !this.#model.counted.length;
		const width = byId("grid-plot").clientWidth;
		if (!width) return;

		const range = this.#range(), rows = rowsOf(this.#model, range, now);
		const sides = this.#cursor ? withRows(this.#frame.sides, rows) : sidesOf(rows);
		const flags = this.#source.flags?.() ?? [];
		const frame = new Frame(this.#model, range, sides, { width, flags });
		this.#frame = frame;

		const canvas = byId("grid-cells");
		Object.assign(canvas.style, { left: `${frame.area.left}px`, top: `${frame.area.top}px` });
		Object.assign(canvas.dataset, range);
		paintCells(canvas, frame.area, range, frame.rows);

		const { chosen } = this.#block;
		attribute(byId("grid-frame"), "height", frame.height);
		attribute(byId("grid-chosen"), "d", chosen && frame.shows(chosen) ? frame.outline(chosen) : "");
		byId("grid-labels").replaceChildren(...frame.peerLabels(), ...frame.heightLabels(), ...frame.eventLabels(), ...frame.holeLabels(), ...frame.bands());

		this.#drawCursor();
		this.#drawButtons(range);
		drawLegend(countStates(rows));
		drawEvents(flags);
	}

	/** @returns {Range} All heights that the grid can show: those of a recording, or as many as the model keeps arrivals for. */
	#extent() {
		if (this.#source.recorded) return this.#source.range();

		const { top, limits, counted } = this.#model;
		const span = Math.min(top, limits.blocks, Math.ceil(limits.arrivals / counted.length));
		return { first: top - span + 1, span };
	}

	/** @returns {Range} The heights to show now. */
	#range() {
		if (this.#cursor) return this.#frame.range;
		const extent = this.#extent();
		if (!this.#chosen) return this.#source.recorded ? extent : recentRange(this.#model);

		const { first, span } = this.#chosen;
		return { first: clamp(first, extent.first, this.#model.top - span + 1), span };
	}

	/** @param {Range | null} range One that includes the newest block follows the chain. Null is the default. */
	#choose(range) {
		const follows = range !== null && range.first + range.span > this.#model.top;
		this.#chosen = follows ? { ...range, first: Infinity } : range;
		this.#cursor = null;
		this.#changed();
	}

	/** @param {number} factor of the number of columns. The chosen block stays in sight, or else the last column. */
	#zoom(factor) {
		const old = this.#range(), { chosen } = this.#block;
		const span = clamp(Math.round(old.span * factor), LEAST_SPAN, this.#extent().span);
		const first = chosen && this.#frame.shows(chosen) ? chosen - Math.floor(span / 2) : old.first + old.span - span;
		this.#choose({ first, span });
	}

	/** @param {number} share of the columns by which to move */
	#pan(share) {
		const { first, span } = this.#range();
		this.#choose({ first: first + Math.round(span * share), span });
	}

	/** @param {Range} range */
	#drawButtons({ first, span }) {
		const extent = this.#extent();
		byId("grid-in").disabled = span <= LEAST_SPAN;
		byId("grid-out").disabled = span >= extent.span;
		byId("grid-older").disabled = first <= extent.first;
		byId("grid-newer").disabled = first + span > this.#model.top;
		byId("grid-reset").disabled = this.#chosen === null;
	}

	/**
	 * @param {MouseEvent} event
	 * @returns {Cell | null}
	 */
	#cellUnder(event) {
		const { left, top } = byId("grid-plot").getBoundingClientRect();
		const cell = this.#frame?.cellAt(event.clientX - left, event.clientY - top);
		return cell && cell.height <= this.#model.top ? cell : null;
	}

	/** @param {KeyboardEvent} event */
	#press(event) {
		if (event.key === "Enter") this.#open(this.#cursor);
		if (event.key === "Escape") this.#point(null);
		const isMove = Object.hasOwn(MOVES, event.key) && !event.altKey && !event.metaKey;
		if (!isMove) return;
		event.preventDefault();

		const { range, rows } = this.#frame, [down, right] = MOVES[event.key];
		const last = Math.min(range.first + range.span - 1, this.#model.top);
		if (!this.#cursor) return this.#point({ row: 0, height: last });

		const { row, height } = this.#cursor;
		this.#point({ row: clamp(row + down, 0, rows.length - 1), height: clamp(height + right, range.first, last) });
	}

	/** @param {Cell | null} cell */
	#open(cell) {
		if (!cell?.height) return;
		const place = `#block/${cell.height}`;
		if (location.hash === place) dispatchEvent(new Event("hashchange")); // the tree may be out of sight
		else location.hash = place;
	}

	/** @param {Cell | null} cell */
	#point(cell) {
		if (this.#cursor && !cell) this.#changed();
		this.#cursor = cell;
		this.#drawCursor();
	}

	#drawCursor() {
		const frame = this.#frame, tip = byId("grid-tip");
		const { row, height } = this.#cursor ?? {};
		const member = frame?.shows(height) ? frame.rows[row]?.member : undefined;

		const hint = `How each block came to each peer.${this.#model.top ? " Click to play one." : ""}`;
		write(byId("grid-note"), member ? "The columns stand still while you point at them." : hint);
		attribute(byId("grid-cursor"), "d", member ? frame.outline(height, row, 1) : "");
		writeWords(tip, member ? `Block ${count(height)}: ${this.#describe(member, height)}` : "");
		if (!member) return;

		const rightmost = frame.area.left + frame.area.width - tip.offsetWidth;
		tip.style.left = `${clamp(frame.x(height) - tip.offsetWidth / 2, 0, rightmost)}px`;
		tip.style.top = `${frame.y(row) - tip.offsetHeight - 8}px`;
	}

	/**
	 * @param {import("./model.js").Member} member
	 * @param {number} height
	 * @returns {string}
	 */
	#describe(member, height) {
		const model = this.#model, block = model.block(height) ?? { height };
		return told(partOf(model, member, block), model.misses(member, block, this.#source.now()), model.label);
	}
}

/** @param {import("./gridframe.js").Flag[]} flags all of them, since the marks above the cells may lack room */
function drawEvents(flags) {
	const list = byId("grid-events"), heights = [...new Set(flags.map(flag => flag.height))];
	list.hidden = !flags.length;

	keep(list.querySelector("ul"), heights, height => height, () => make("li"), (item, height) => {
		const texts = flags.filter(flag => flag.height === height).map(flag => flag.text);
		write(item, `Before block ${count(height)}: ${texts.join("; ")}`);
	});
}

/** @param {Map<string, number>} counts of the cells in sight, by state */
function drawLegend(counts) {
	const entries = LEGEND.filter(({ state, isRare }) => !isRare || counts.has(state));
	const build = ({ state, meaning }) => make("li", {},
		make("canvas", { "aria-hidden": "true" }), make("span", {}, `${state} `, make("b")), make("small", {}, meaning));
	const pushes = [...counts].reduce((sum, [state, cells]) => isPush(state) ? sum + cells : sum, 0);

	keep(byId("grid-legend"), entries, entry => entry.state, build, (item, { state }) => {
		const cell = { state, first: 1, span: 1 };
		paintCells(item.querySelector("canvas"), { width: 23, height: 24 }, cell, [{ runs: [cell] }]);
		write(item.querySelector("b"), count(state === "push" ? pushes : counts.get(state) ?? 0));
	});
}
