// The picture of the network in which one block moves: the peers, and what travels between them, at any time of a scene.
//
// No state depends on its hue. A way has its shape and its line; a peer's mark is hollow until the block is final there.

import { attribute, make } from "./dom.js";
import { byName, duration, short } from "./format.js";
import { DRAWN_WAYS, MARKS, crossAt, lookOf, shapeOf } from "./marks.js";
import { aroundProducer, onRing } from "./places.js";
import { progressOf } from "./scene.js";

/**
 * @typedef {import("./places.js").Point} Point
 * @typedef {import("./scene.js").Scene} Scene
 * @typedef {import("./scene.js").Row} Row
 * @typedef {{nameOf: (id: string) => string, label: (id: string) => string}} Names
 */

/** Up to so many peers stand on one ring, with their names. */
const NAMED = 12, NAMED_IF_NARROW = 8;

/** Sizes in CSS pixels. */
const NARROW = 450;
const NAMED_HEIGHT = 360, DENSE_HEIGHT = 520; // the latter in a window that is twice as high
const LINE = 14, LETTER = 7.3; // of a text
const MARGIN = 12, LABELLED_MARGIN = 66; // around the ring
const LABEL_GAP = 25; // between the centre of a peer and its label

/** For this share of the axis, a ripple shows that a peer has changed. */
const RIPPLE = 0.05;

/** The classes of the paths, from the bottom to the top. There is one for each look, so a thousand peers need no more than ten. */
const LAYERS = [
	...DRAWN_WAYS.flatMap(way => [`link ${way}`, `head ${way}`]),
	...DRAWN_WAYS.map(way => `ripple ${way}`),
	...MARKS,
	...DRAWN_WAYS.flatMap(way => [`glow ${way}`, `token ${way}`, `token unsure ${way}`]),
];

export class Picture {
	/** @type {SVGElement} */
	svg;
	#scene;
	#layout;
	#layers = new Map(LAYERS.map(name => [name, make("svg:path", { class: name })]));
	#marked = make("svg:path", { class: "marked" });
	/** @type {Map<Row, SVGElement>} The line of a peer's label that says how it is doing. */
	#notes = new Map();

	/**
	 * @param {Scene} scene
	 * @param {{width: number, windowHeight: number}} room
	 * @param {Names} names
	 */
	constructor(scene, { width, windowHeight }, names) {
		const isNamed = scene.rows.length <= (width < NARROW ? NAMED_IF_NARROW : NAMED);
		const height = isNamed ? NAMED_HEIGHT : Math.min(width, DENSE_HEIGHT, Math.max(NAMED_HEIGHT, windowHeight / 2));
		const centre = { x: width / 2, y: height / 2 };
		const letters = Math.floor(Math.min(width / 4.4 / LETTER, 16)); // of a label

		this.#scene = scene;
		if (isNamed) {
			const peers = scene.rows.map(row => row.peer).sort((a, b) => byName.compare(names.label(a), names.label(b)));
			const ry = centre.y - LABELLED_MARGIN;
			const rx = Math.min(centre.x - letters * LETTER - LABEL_GAP, 1.5 * ry);
			this.#layout = onRing(peers, { ...centre, rx, ry });
		} else {
			this.#layout = aroundProducer(scene.rows, scene.producer, { ...centre, rx: centre.y - MARGIN, ry: centre.y - MARGIN });
		}

		const rings = this.#layout.rings.map(({ x, y, rx, ry }) => make("svg:ellipse", { class: "ring", cx: x, cy: y, rx, ry }));
		const labels = isNamed ? scene.rows.map(row => this.#label(row, centre, names.nameOf(row.peer), letters)) : [];
		const attributes = { viewBox: `0 0 ${width} ${height}`, width, height, class: isNamed ? "" : "dense", "aria-hidden": "true" };
		this.svg = make("svg:svg", attributes, ...rings, ...this.#layers.values(), this.#marked, ...labels);
	}

	/**
	 * Returns the texts beside a peer, on the outside of the ring. A long name is cut, and never the ID below it.
	 * @param {Row} row
	 * @param {Point} centre
	 * @param {string} name
	 * @param {number} letters how many fit
	 * @returns {SVGElement}
	 */
	#label(row, centre, name, letters) {
		const { x, y } = this.#placeOf(row);
		const side = Math.sign(Math.round(x - centre.x));
		const cutName = name.length > letters ? `${name.slice(0, letters - 1)}…` : name;
		const lines = name ? [["name", cutName], ["id soft", `(${short(row.peer)})`], ["how", ""]] : [["name", short(row.peer)], ["how", ""]];

		const above = -LABEL_GAP - 3 - (lines.length - 1) * LINE, beside = 4 - (lines.length - 1) * LINE / 2, below = LABEL_GAP + LINE - 4;
		const top = side ? beside : y < centre.y ? above : below;
		const texts = lines.map(([kind, text], i) => make("svg:text", { x: side * LABEL_GAP, y: top + i * LINE, class: kind }, text));
		this.#notes.set(row, texts[texts.length - 1]);
		return make("svg:g", { class: "peer", transform: `translate(${x} ${y})`, "text-anchor": ["end", "middle", "start"][side + 1] }, ...texts);
	}

	/**
	 * Shows the network at a time.
	 * @param {number} ms since the block was made
	 * @param {boolean} travels whether moves are shown on their way, and not only once they have arrived
	 */
	draw(ms, travels) {
		/** @type {Map<string, string>} */
		const paths = new Map();
		/** @type {(layer: string, path: string) => void} */
		const add = (layer, path) => void paths.set(layer, (paths.get(layer) ?? "") + path);

		for (const row of this.#scene.rows) {
			this.#drawPeer(row, ms, add);
			const progress = progressOf(this.#scene, row, ms);
			if (progress === 1 || (travels && progress > 0)) this.#drawMove(row, progress, add);
			if (travels && ms < Infinity) this.#drawRipples(row, ms, add);
		}
		for (const [name, layer] of this.#layers) attribute(layer, "d", paths.get(name) ?? "");
	}

	/**
	 * @param {Row} row
	 * @param {number} ms
	 * @param {(layer: string, path: string) => void} add
	 */
	#drawPeer(row, ms, add) {
		const { x, y } = this.#placeOf(row), { radius } = this.#layout;
		const look = lookOf(row, ms);

		if (look === "waiting") add("mark waiting", shapeOf("push")(x, y, radius * 0.55));
		else if (look === "missing") add("mark missing", crossAt(x, y, radius * 0.6));
		else if (look === "unknown") add("mark unknown", shapeOf("push")(x, y, radius * 0.8));
		else add(`mark ${look} ${row.via}`, shapeOf(row.via)(x, y, row.via === "own" ? Math.max(1.25 * radius, 9) : radius));

		const note = this.#notes.get(row), text = noteOf(row, look);
		if (!note || note.textContent === text) return;
		note.textContent = text;
		attribute(note, "class", `how ${look} ${row.via}`);
	}

	/**
	 * Draws the line from a peer's sender, as far as the block has come.
	 * @param {Row} row
	 * @param {number} progress from 0 to 1
	 * @param {(layer: string, path: string) => void} add
	 */
	#drawMove(row, progress, add) {
		const { radius } = this.#layout;
		const from = this.#placeOf(this.#scene.rows[row.parent]), to = this.#placeOf(row);
		const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
		/** @type {(forward: number, sideways?: number) => Point} */
		const along = (forward, sideways = 0) => ({
			x: from.x + (forward * (to.x - from.x) - sideways * (to.y - from.y)) / length,
			y: from.y + (forward * (to.y - from.y) + sideways * (to.x - from.x)) / length,
		});

		const first = Math.min(radius, length / 2), last = Math.max(first, length - radius * 1.25);
		const tip = along(first + progress * (last - first));
		if (progress < 1) {
			add(`link ${row.via}`, through(along(first), tip));
			add(`glow ${row.via}`, shapeOf("push")(tip.x, tip.y, radius * 0.85));
			add(row.isStartKnown ? `token ${row.via}` : `token unsure ${row.via}`, shapeOf(row.via)(tip.x, tip.y, Math.max(2, radius * 0.42)));
			return;
		}

		const head = this.#notes.size ? 10 : 0; // among many peers, every move leads outwards
		add(`link ${row.via}`, through(along(first), along(last - head)));
		if (head) add(`head ${row.via}`, through(tip, along(last - head, head / 2), along(last - head, -head / 2)) + "z");
	}

	/**
	 * @param {Row} row
	 * @param {number} ms
	 * @param {(layer: string, path: string) => void} add
	 */
	#drawRipples(row, ms, add) {
		const { x, y } = this.#placeOf(row), { positionOf } = this.#scene.axis;
		for (const change of [row.arrived, row.final]) {
			const age = change <= ms ? (positionOf(ms) - positionOf(change)) / RIPPLE : Infinity;
			if (age < 1) add(`ripple ${row.via}`, shapeOf("push")(x, y, this.#layout.radius * (1.2 + 0.7 * age)));
		}
	}

	/**
	 * Returns the peer near a point of the picture.
	 * @param {Point} point
	 * @returns {Row | undefined}
	 */
	rowAt({ x, y }) {
		let nearest, least = 2 * this.#layout.radius + 4;
		for (const row of this.#scene.rows) {
			const place = this.#placeOf(row), distance = Math.hypot(place.x - x, place.y - y);
			if (distance < least) [nearest, least] = [row, distance];
		}
		return nearest;
	}

	/**
	 * Shows the way by which the block came to a peer.
	 * @param {Row[]} way that peer, its sender, and so on; empty for none
	 */
	mark(way) {
		const places = way.map(row => this.#placeOf(row));
		const ring = places.length ? shapeOf("push")(places[0].x, places[0].y, this.#layout.radius + 4) : "";
		attribute(this.#marked, "d", ring && ring + through(...places));
	}

	/** @type {(row: Row) => Point} */
	#placeOf = row => /** @type {Point} */ (this.#layout.places.get(row.peer));
}

/** @type {(...points: Point[]) => string} The path of straight lines. */
const through = (...points) => "M" + points.map(({ x, y }) => `${x.toFixed(1)} ${y.toFixed(1)}`).join("L");

/**
 * @param {Row} row
 * @param {import("./marks.js").Look} look
 * @returns {string}
 */
function noteOf(row, look) {
	if (look === "waiting") return "";
	if (look === "missing") return "missing";
	if (Number.isNaN(row.ms)) return row.part.has ? "time unknown" : "no report";
	return (Number.isNaN(row.arrived) ? "≤ " : "") + duration(row.ms);
}
