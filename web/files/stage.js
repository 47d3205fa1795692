// One block on its way: the picture of the network beside the tree, both at the time that the playback has reached.

import { byId, make, write } from "./dom.js";
import { count, duration } from "./format.js";
import { TimeLine } from "./line.js";
import { DRAWN_WAYS, crossAt, lookOf, sample, shapeOf } from "./marks.js";
import { Picture } from "./picture.js";
import { Playback } from "./playback.js";
import { wayTo } from "./scene.js";
import { told, toldArrival } from "./told.js";

/**
 * @typedef {import("./scene.js").Scene} Scene
 * @typedef {import("./scene.js").Row} Row
 */

/** Two events are told apart if they are this share of the axis apart. */
const NOTICEABLE = 0.02;

export class Stage {
	playback;
	#names;
	#picturePlace = byId("block-picture");
	#linePlace = byId("block-line");
	/** @type {{scene: Scene, picture: Picture, line: TimeLine} | null} */
	#shown = null;
	/** What that was made of. */
	#key = "";
	/** The peer under the pointer, or "". */
	#pointed = "";
	#ms = Infinity;

	/**
	 * @param {import("./picture.js").Names} names
	 * @param {() => void} changed has the page drawn
	 * @param {() => void} touched is called when the reader takes control of the time
	 */
	constructor(names, changed, touched) {
		this.#names = names;
		this.playback = new Playback(byId("block-stage"), { draw: (ms, travels) => this.#draw(ms, travels), touched });

		this.#picturePlace.addEventListener("pointermove", event => this.#point(this.#shown?.picture.rowAt(pointIn(this.#picturePlace, event))));
		this.#linePlace.addEventListener("pointermove", event => this.#overLine(event));
		this.#linePlace.addEventListener("pointerdown", event => this.#overLine(event));
		for (const place of [this.#picturePlace, this.#linePlace]) {
			place.addEventListener("pointerleave", () => this.#point(undefined));
			new ResizeObserver(changed).observe(place);
		}
	}

	/** @returns {boolean} Whether another block would interrupt the reader. */
	get isWatched() { return this.playback.isMoving || this.#pointed !== ""; }

	/** @param {Scene} scene */
	show(scene) {
		const widths = [this.#picturePlace, this.#linePlace].map(place => Math.floor(place.clientWidth));
		const key = JSON.stringify([widths, innerHeight, scene.axis.end, scene.rows.map(row => [this.#names.label(row.peer), row.part, row.isMissing])]);
		if (key === this.#key || !widths[0]) return;
		this.#key = key;

		const picture = new Picture(scene, { width: widths[0], windowHeight: innerHeight }, this.#names);
		const line = new TimeLine(scene, widths[1], this.#names.label);
		this.#shown = { scene, picture, line };
		this.#picturePlace.replaceChildren(picture.svg);
		this.#linePlace.replaceChildren(line.svg);
		byId("block-legend").replaceChildren(...legendOf(scene));

		this.playback.setAxis(scene.axis);
		this.#point(scene.rows.find(row => row.peer === this.#pointed));
	}

	/** Shows nothing. */
	clear() {
		this.#shown = null;
		this.#key = "";
		this.#pointed = "";
		for (const place of [this.#picturePlace, this.#linePlace, byId("block-legend")]) place.replaceChildren();
	}

	/**
	 * @param {number} ms
	 * @param {boolean} travels
	 */
	#draw(ms, travels) {
		this.#ms = ms;
		this.#shown?.picture.draw(ms, travels);
		this.#shown?.line.draw(ms);
		this.#narrate();
	}

	/** @param {PointerEvent} event A mouse that is pressed on the tree moves the time. A finger scrolls the page instead. */
	#overLine(event) {
		if (!this.#shown) return;
		const { line } = this.#shown, point = pointIn(this.#linePlace, event);
		const isDragged = event.pointerType === "mouse" && event.buttons === 1;

		this.#point(isDragged ? undefined : line.rowAt(point));
		if (isDragged) this.playback.scrub(line.positionAt(point));
	}

	/** @param {Row | undefined} row */
	#point(row) {
		if (!this.#shown) return;
		const { scene, picture, line } = this.#shown, way = wayTo(scene, row);

		this.#pointed = row?.peer ?? "";
		picture.mark(way);
		line.mark(way);
		this.#narrate();
	}

	/** Says how far the block has come, and what has happened last, or to the peer under the pointer. */
	#narrate() {
		if (!this.#shown) return;
		const { rows, axis } = this.#shown.scene, ms = this.#ms;
		const reached = rows.filter(row => row.ms <= ms), final = rows.filter(row => lookOf(row, ms) === "final");
		write(byId("block-tally"), `arrived at ${count(reached.length)}, final at ${count(final.length)} of ${count(rows.length)}`);

		const pointed = rows.find(row => row.peer === this.#pointed);
		write(byId("block-event"), pointed ? told(pointed.part, pointed.isMissing, this.#names.label) : lastEventText(reached, ms, axis, this.#names.label));
	}
}

/**
 * @param {Element} place
 * @param {MouseEvent} event
 * @returns {import("./places.js").Point}
 */
function pointIn(place, event) {
	const { left, top } = (place.firstElementChild ?? place).getBoundingClientRect();
	return { x: event.clientX - left, y: event.clientY - top };
}

/**
 * @param {Row[]} reached the peers that have the block at a time
 * @param {number} ms that time
 * @param {Scene["axis"]} axis
 * @param {(id: string) => string} label
 * @returns {string}
 */
function lastEventText(reached, ms, { positionOf }, label) {
	if (ms === Infinity) return "Point at a peer to see its way.";

	/** @type {(row: Row) => boolean} With one orderer, the finality follows the arrival at once, and is no news. */
	const isFinalNews = row => row.final <= ms && positionOf(row.final) - positionOf(row.ms) > NOTICEABLE;
	/** @type {(row: Row) => number} */
	const lastNews = row => isFinalNews(row) ? row.final : row.ms;
	const row = reached.toSorted((a, b) => lastNews(a) - lastNews(b)).at(-1);
	if (!row) return "";

	return isFinalNews(row) ? `It was final at ${label(row.peer)} after ${duration(row.final)}.` : toldArrival(row.part, label);
}

/**
 * Explains the marks that a scene has.
 * @param {Scene} scene
 * @returns {Element[]}
 */
function legendOf({ rows, axis }) {
	/** @type {(picture: SVGElement, text: string) => Element} */
	const entry = (picture, text) => make("span", { class: "legend" }, picture, text);
	const looks = new Set(rows.map(row => lookOf(row, Infinity))), circle = shapeOf("push");

	const entries = DRAWN_WAYS.flatMap(way => {
		const peers = rows.filter(row => row.via === way && !Number.isNaN(row.ms)).length;
		const name = way === "shards" ? "push as shards" : way;
		return peers ? [entry(sample(`mark final ${way}`, shapeOf(way), way !== "own"), `${name} ${count(peers)}`)] : [];
	});
	entries.push(entry(sample("mark arrived", circle), "arrived"), entry(sample("mark final", circle), "final"));
	if (looks.has("unknown")) entries.push(entry(sample("mark unknown", circle), "time unknown"));
	if (looks.has("missing")) entries.push(entry(sample("mark missing", crossAt), "missing"));
	if (!axis.isEven) entries.push(entry(sample("compressed", shapeOf("shards")), "compressed time"));
	return entries;
}
