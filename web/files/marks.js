// The marks of peers, which the tree, the moving picture, the grid and the legends share.

import { UNREPORTED } from "./cells.js";
import { make } from "./dom.js";
import { WAYS } from "./model.js";

/**
 * @typedef {(x: number, y: number, radius: number) => string} Shape It returns a path.
 * @typedef {"waiting" | "arrived" | "final" | "missing" | "unknown"} Look
 */

/** The ways, and what stands for an unknown one. */
export const DRAWN_WAYS = [...WAYS, UNREPORTED];

/** @type {Record<string, Shape>} */
const SHAPES = {
	own: (x, y, r) => `M${x - r} ${y}l${r} ${-r}l${r} ${r}l${-r} ${r}z`,
	push: (x, y, r) => `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0z`,
	shards: (x, y, r) => `M${x - r * 0.9} ${y - r * 0.9}h${r * 1.8}v${r * 1.8}h${-r * 1.8}z`,
	pull: (x, y, r) => `M${x} ${y - r}l${r} ${r * 1.8}h${-2 * r}z`,
	"catch-up": (x, y, r) => `M${x} ${y + r}l${r} ${-r * 1.8}h${-2 * r}z`,
	[UNREPORTED]: (x, y, r) => `M${x - r} ${y - r * 0.4}h${r * 2}v${r * 0.8}h${-r * 2}z`,
};

/** @type {(way: string) => Shape} A way is told from the others by its shape too. */
export const shapeOf = way => SHAPES[way];

/** @type {Shape} */
export const crossAt = (x, y, r) => `M${x - r} ${y - r}l${2 * r} ${2 * r}m0 ${-2 * r}l${-2 * r} ${2 * r}`;

/** The classes of all marks. */
export const MARKS = ["mark waiting", "mark unknown", "mark missing", ...["arrived", "final"].flatMap(look => DRAWN_WAYS.map(way => `mark ${look} ${way}`))];

/**
 * How a peer looks at a time.
 * @param {import("./scene.js").Row} row
 * @param {number} ms since the block was made
 * @returns {Look}
 */
export function lookOf(row, ms) {
	if (row.isMissing) return "missing";
	if (Number.isNaN(row.ms)) return row.via === "own" ? "arrived" : "unknown"; // whoever makes a block has it
	if (row.final <= ms) return "final";
	return row.ms <= ms ? "arrived" : "waiting";
}

/**
 * Returns a small picture for a legend.
 * @param {string} classes
 * @param {Shape} shape
 * @param {boolean} hasLine whether the way's line leads to the mark
 * @returns {SVGElement}
 */
export function sample(classes, shape, hasLine = false) {
	const left = hasLine ? -28 : -6;
	const line = hasLine ? [make("svg:path", { class: "link", d: `M${left} 0H-5` })] : [];
	const attributes = { viewBox: `${left} -6 ${6 - left} 12`, width: 6 - left, height: 12, "aria-hidden": "true" };
	const mark = make("svg:path", { class: classes, d: shape(0, 0, 4.8) });
	return make("svg:svg", { ...attributes, class: classes.split(" ").filter(name => DRAWN_WAYS.includes(name)).join("") }, ...line, mark);
}
