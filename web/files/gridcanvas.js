// Paints the cells of the grid. There may be hundreds of thousands, so they are pixels of a canvas, and not elements.
//
// No state depends on its hue. The ways differ in lightness, and bear their marks where there is room. A hole is hatched,
// and a late cell is underlined.

import { LATE, MISSING, UNMADE, UNREPORTED } from "./cells.js";
import { shapeOf } from "./marks.js";
import { WAYS } from "./model.js";

/** Sizes in CSS pixels. */
const SEPARATE = 7; // rows of this height have gaps between them
const MARKED = 8; // cells of this width have gaps between them, and of this height marks
const MARK_PITCH = 18; // the distance of the marks in a run of narrower cells
const HATCH_PITCH = 6;
const HAIRLINE = 0.5; // the least width of a run, so that one pull among thousands of pushes remains visible

/** The order of painting. Where cells share a pixel, the rarer state is on top. */
const LAYERS = [UNMADE, UNREPORTED, ...WAYS, MISSING, LATE];

/**
 * Fills a canvas with rows of cells. The colours are those of the style sheet.
 * @param {HTMLCanvasElement} canvas
 * @param {{width: number, height: number}} size in CSS pixels
 * @param {import("./cells.js").Range} range
 * @param {{runs: import("./cells.js").Run[]}[]} rows
 */
export function paintCells(canvas, size, range, rows) {
	canvas.width = Math.round(size.width * devicePixelRatio);
	canvas.height = Math.round(size.height * devicePixelRatio);
	canvas.style.width = `${size.width}px`;
	canvas.style.height = `${size.height}px`;

	const painter = new Painter(canvas, range, rows.length);
	for (const state of LAYERS) painter.paint(state, rows);
	painter.separateColumns();
}

/** Works in the pixels of the screen, which keeps edges sharp. */
class Painter {
	#pen;
	#range;
	#cellWidth;
	#cellHeight;
	#pixel = devicePixelRatio; // the size of a CSS pixel
	#style = getComputedStyle(document.documentElement);

	/**
	 * @param {HTMLCanvasElement} canvas
	 * @param {import("./cells.js").Range} range
	 * @param {number} rowCount
	 */
	constructor(canvas, range, rowCount) {
		this.#pen = canvas.getContext("2d");
		this.#range = range;
		this.#cellWidth = canvas.width / range.span;
		this.#cellHeight = canvas.height / rowCount;
	}

	/**
	 * Paints all cells of one state.
	 * @param {string} state
	 * @param {{runs: import("./cells.js").Run[]}[]} rows
	 */
	paint(state, rows) {
		const pen = this.#pen, marks = [];
		const isBackground = state === "push" && !this.#columnGap(); // scattered marks on it would look like events
		const isMarked = WAYS.includes(state) && !isBackground && this.#cellHeight >= MARKED * this.#pixel;

		pen.fillStyle = state === MISSING ? this.#hatching() : this.#colour(`--cell-${state}`);
		rows.forEach(({ runs }, i) => {
			const { top, height } = this.#band(state, i);

			for (const run of runs) {
				if (run.state !== state) continue;
				const left = this.#x(run.first);
				const width = Math.max(this.#x(run.first + run.span) - left, HAIRLINE * this.#pixel);
				if (state === LATE && this.#rowGap()) pen.clearRect(left, top, width, -Math.floor(height / 2)); // sets the line off from a dark cell
				pen.fillRect(left, top, width, height);
				if (isMarked) marks.push(this.#marks(run, top + height / 2));
			}
		});
		if (!isMarked) return;

		pen.fillStyle = this.#colour(`--mark-${state}`);
		pen.fill(new Path2D(marks.join("")));
	}

	/**
	 * Returns the part of a row that a state covers: a dash, an underline, or all of it.
	 * @param {string} state
	 * @param {number} row
	 * @returns {{top: number, height: number}}
	 */
	#band(state, row) {
		const top = edge(row, this.#cellHeight);
		const height = edge(row + 1, this.#cellHeight) - top - this.#rowGap();
		const line = Math.min(Math.ceil(height / 12), height / 3);

		if (state === UNREPORTED) return { top: top + Math.floor((height - line) / 2), height: line };
		if (state === LATE) return { top: top + height - line, height: line };
		return { top, height };
	}

	/** Cuts the runs into their cells, if those are wide enough. */
	separateColumns() {
		const { first, span } = this.#range, gap = this.#columnGap();
		if (!gap) return;
		for (let i = 1; i <= span; i++) this.#pen.clearRect(this.#x(first + i) - gap, 0, gap, this.#pen.canvas.height);
	}

	/**
	 * Returns the path of a run's marks. Of narrow cells only some have one, at fixed heights, so that the marks move with the blocks.
	 * @param {import("./cells.js").Run} run
	 * @param {number} y
	 * @returns {string}
	 */
	#marks({ state, first, span }, y) {
		const gap = this.#columnGap();
		const cellsPerMark = gap ? 1 : Math.ceil(MARK_PITCH * this.#pixel / this.#cellWidth);
		const radius = Math.min(4 * this.#pixel, 0.28 * this.#cellHeight, 0.3 * this.#cellWidth * cellsPerMark);

		let path = "";
		for (let height = Math.ceil(first / cellsPerMark) * cellsPerMark; height + cellsPerMark <= first + span; height += cellsPerMark) {
			const middle = (this.#x(height) + this.#x(height + cellsPerMark) - gap) / 2;
			path += shapeOf(state)(middle, y, radius);
		}
		return path;
	}

	/** @returns {CanvasPattern} */
	#hatching() {
		const side = Math.round(HATCH_PITCH * this.#pixel);
		const tile = Object.assign(document.createElement("canvas"), { width: side, height: side }).getContext("2d");

		tile.strokeStyle = this.#colour("--cell-missing");
		tile.lineWidth = this.#pixel;
		tile.stroke(new Path2D(`M0 ${side}L${side} 0M-1 1L1 -1M${side - 1} ${side + 1}l2 -2`));
		return this.#pen.createPattern(tile.canvas, "repeat");
	}

	/** @type {(height: number) => number} The left edge of a block's column. */
	#x = height => edge(height - this.#range.first, this.#cellWidth);

	/** @type {() => number} */
	#columnGap = () => this.#cellWidth < MARKED * this.#pixel ? 0 : Math.round(this.#pixel);

	/** @type {() => number} */
	#rowGap = () => this.#cellHeight < SEPARATE * this.#pixel ? 0 : Math.max(1, Math.round(this.#cellHeight / 10));

	/** @type {(name: string) => string} */
	#colour = name => this.#style.getPropertyValue(name);
}

/**
 * Where a row or a column begins: at a whole pixel, unless several share one.
 * @type {(index: number, size: number) => number}
 */
const edge = (index, size) => size < 1 ? index * size : Math.round(index * size);
