// The time line of a block: every peer stands where it got the block, tied to the one that it got it from. A thin line leads on to
// where the block became final there.

import { attribute, make } from "./dom.js";
import { duration } from "./format.js";
import { DRAWN_WAYS, crossAt, shapeOf } from "./marks.js";
import { BEND, branches } from "./tree.js";

/**
 * @typedef {import("./scene.js").Scene} Scene
 * @typedef {import("./scene.js").Row} Row
 */

const NAMES = 24; // up to so many peers there is a row with a name for each
const TOP = 22, LEFT = 60, RIGHT = 62, DENSE_RIGHT = 20;
const LINE = 14; // the height of a line of a label
const LETTER = 7.5; // the most pixels that a letter of a label takes, about
const TALLEST_ROW = 44, NAMED_HEIGHT = 330, DENSE_HEIGHT = 490;
const TICK_PITCH = 52;

/** @type {(ms: number) => string} */
const tick = ms => ms === 0 ? "0" : ms < 1000 ? `${ms} ms` : ms < 60_000 ? `${ms / 1000} s` : duration(ms);

/**
 * Splits a label into lines, at spaces where possible.
 * @param {string} text
 * @param {number} most The letters that fit into a line.
 * @returns {string[]}
 */
const wrapped = (text, most) => text.match(new RegExp(`\\S.{0,${Math.max(most, 8) - 1}}(?= |$)|\\S{1,${Math.max(most, 8)}}`, "gu")) ?? [];

export class TimeLine {
	/** @type {SVGElement} */
	svg;
	#scene;
	#isNamed;
	#rowHeight;
	#radius;
	#left;
	#right;
	#bottom;
	/** @type {number[]} Where the line to each row begins. */
	#starts;
	#future = make("svg:path", { class: "future" });
	#now = make("svg:path", { class: "now" });
	#marked = make("svg:path", { class: "marked" });

	/**
	 * @param {Scene} scene
	 * @param {number} width
	 * @param {(id: string) => string} label
	 */
	constructor(scene, width, label) {
		const { rows } = scene;
		this.#scene = scene;
		this.#isNamed = rows.length <= NAMES;
		const labels = this.#isNamed ? rows.map(row => wrapped(label(row.peer), Math.floor(width * 0.3 / LETTER))) : [];

		const textHeight = 6 + LINE * Math.max(1, ...labels.map(lines => lines.length));
		this.#rowHeight = this.#isNamed ? Math.max(textHeight, Math.min(TALLEST_ROW, NAMED_HEIGHT / rows.length)) : DENSE_HEIGHT / rows.length;
		this.#radius = this.#isNamed ? 5.5 : Math.max(1.4, Math.min(4, this.#rowHeight * 0.5));
		this.#left = 12 + (this.#isNamed ? Math.max(LEFT, ...labels.flat().map(text => text.length * LETTER)) : 0);
		const longestTime = LETTER * Math.max(...scene.axis.events.map(ms => `≤ ${duration(ms)}`.length));
		this.#right = width - (this.#isNamed ? Math.max(RIGHT, longestTime) : Math.max(DENSE_RIGHT, longestTime / 2));
		this.#bottom = TOP + rows.length * this.#rowHeight + 6;
		this.#starts = branches(rows, (/** @type {Row} */ row) => this.#x(row.ms), this.#left);

		const names = labels.flatMap((lines, i) => this.#texts(rows[i], i, lines));
		const attributes = { viewBox: `0 0 ${width} ${this.#bottom}`, width, height: this.#bottom, class: this.#isNamed ? "" : "dense", "aria-hidden": "true" };
		this.svg = make("svg:svg", attributes, ...this.#axis(), ...this.#paths(), this.#future, this.#now, this.#marked, ...names);
	}

	/** @type {(ms: number) => number} An unknown time stands at the beginning. */
	#x = ms => this.#left + (this.#right - this.#left) * this.#scene.axis.positionOf(ms || 0);

	/** @type {(row: number) => number} */
	#y = row => TOP + (row + 0.5) * this.#rowHeight;

	/** @returns {SVGElement[]} The ticks. The compressed part is shaded, and has its ticks at events. */
	#axis() {
		const { axis } = this.#scene, elements = [];
		if (!axis.isEven) elements.push(make("svg:path", { class: "compressed", d: this.#between(this.#x(axis.evenUntil), this.#right) }));

		const round = axis.ticks().map(ms => ({ ms, text: tick(ms) }));
		const later = axis.events.filter(ms => ms > axis.evenUntil).map(ms => ({ ms, text: duration(ms) }));
		let lastX = -Infinity;
		for (const { ms, text } of [...round, ...later]) {
			if (this.#x(ms) < lastX + TICK_PITCH) continue;
			lastX = this.#x(ms);
			elements.push(
				make("svg:path", { class: "grid", d: `M${lastX} ${TOP - 4}V${this.#bottom}` }),
				make("svg:text", { x: lastX, y: 12, class: "soft", "text-anchor": "middle" }, text));
		}
		return elements;
	}

	/** @type {(left: number, right: number) => string} The path around a part of the axis, over all rows. */
	#between = (left, right) => `M${left} ${TOP - 4}H${right}V${this.#bottom}H${left}z`;

	/** @returns {SVGElement[]} A path for each way and not for each peer: a thousand take no longer to draw than ten. */
	#paths() {
		const { rows } = this.#scene;
		/** @type {(way: string, ms: number, row: number) => string} */
		const markAt = (way, ms, row) => Number.isNaN(ms) ? "" : shapeOf(way)(this.#x(ms), this.#y(row), this.#radius);
		/** @type {[string, (row: Row, i: number) => string][]} */
		const layers = [
			["wait", (row, i) => row.arrived < row.final ? `M${this.#x(row.arrived)} ${this.#y(i)}H${this.#x(row.final)}` : ""],
			["link", (_, i) => this.#link(i)],
			["mark arrived", (row, i) => markAt(row.via, row.arrived, i)],
			["mark final", (row, i) => markAt(row.via, row.final, i)],
		];

		const paths = layers.flatMap(([layer, pathOf]) => DRAWN_WAYS.map(way => ({
			class: `${layer} ${way}`,
			d: rows.map((row, i) => row.via === way ? pathOf(row, i) : "").join(""),
		})));
		paths.push({ class: "mark missing", d: rows.map((row, i) => row.isMissing ? crossAt(this.#right, this.#y(i), this.#radius * 0.8) : "").join("") });
		return paths.filter(path => path.d).map(path => make("svg:path", path));
	}

	/**
	 * @param {number} i a row
	 * @returns {string} The line from its sender.
	 */
	#link(i) {
		const { parent, ms } = this.#scene.rows[i];
		if (parent < 0 || Number.isNaN(ms)) return "";
		const bend = Math.max(0, Math.min(this.#rowHeight / 2, this.#x(ms) - this.#starts[i], BEND));
		return `M${this.#starts[i]} ${this.#y(parent)}V${this.#y(i) - bend}q0 ${bend} ${bend} ${bend}H${this.#x(ms)}`;
	}

	/**
	 * @param {Row} row
	 * @param {number} i its index
	 * @param {string[]} lines of its label
	 * @returns {SVGElement[]} Its name, and its times.
	 */
	#texts(row, i, lines) {
		const y = this.#y(i) + 4, isTimed = !Number.isNaN(row.ms);
		const texts = lines.map((text, n) => make("svg:text", { x: 0, y: y + (n - (lines.length - 1) / 2) * LINE, class: isTimed ? "name" : "name soft" }, text));
		/** @type {(x: number, text: string, rise?: number, kind?: string) => void} */
		const add = (x, text, rise = 0, kind = "soft") => void texts.push(make("svg:text", { x: x + 9, y: y - rise, class: kind }, text));

		if (row.isMissing) {
			add(this.#right, "missing", 0, "missing");
		} else if (!isTimed) {
			add(this.#left, row.part.has ? "has not reported when" : "no report");
		} else if (this.#x(row.final) - this.#x(row.ms) > 3 * this.#radius) {
			add(this.#x(row.ms) - 4, duration(row.ms), 12);
			add(this.#x(row.final), duration(row.final));
		} else {
			add(this.#x(row.final || row.ms), (Number.isNaN(row.arrived) ? "≤ " : "") + duration(row.ms));
		}
		return texts;
	}

	/**
	 * Moves the line of the present, and fades what comes after it.
	 * @param {number} ms since the block was made
	 */
	draw(ms) {
		const x = this.#x(ms), isOver = ms === Infinity;
		attribute(this.#now, "d", isOver ? "" : `M${x} ${TOP - 4}V${this.#bottom}`);
		attribute(this.#future, "d", isOver ? "" : this.#between(x, this.#right + this.#radius + 2));
	}

	/** @type {(point: import("./places.js").Point) => Row | undefined} */
	rowAt = ({ y }) => this.#scene.rows[Math.floor((y - TOP) / this.#rowHeight)];

	/** @type {(point: import("./places.js").Point) => number} The position on the axis. */
	positionAt = ({ x }) => (x - this.#left) / (this.#right - this.#left);

	/**
	 * Shows the way by which the block came to a peer.
	 * @param {Row[]} way that peer, its sender, and so on; empty for none
	 */
	mark(way) {
		const paths = way.filter(row => !Number.isNaN(row.ms)).map(row => {
			const i = this.#scene.rows.indexOf(row);
			return this.#link(i) + shapeOf(row.via)(this.#x(row.ms), this.#y(i), this.#radius + 1);
		});
		attribute(this.#marked, "d", paths.join(""));
	}
}
