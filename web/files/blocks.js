// The list of blocks, the newest first, each with the curve of its spread.

import { attribute, byId, keep, make, write } from "./dom.js";
import { NONE, bytes, count, duration, share, things } from "./format.js";

const ROWS = 14;
/** How long, in ms, a block may be on its way before that stands out. */
const PATIENCE = 10_000;
/** How long, in ms, after a block all have told that will. */
const SETTLED = 10_000;
/** How long the rows stay, in ms, while blocks are so frequent that a list that followed them could not be read. */
const DWELL = 2000;

// All curves have one scale of time, so that they can be compared: each of its four parts is ten times the one before.
const LEAST = 1, MOST = 10_000, WIDTH = 240, HEIGHT = 24;
const at = ms => WIDTH * Math.log(Math.min(Math.max(ms, LEAST), MOST) / LEAST) / Math.log(MOST / LEAST);
const marks = ["1 ms", "10 ms", "100 ms", "1 s", "10 s"];

/** The share of peers that have a block, against the time since it was made. */
function curve(times, of) {
	let path = `M0 ${HEIGHT}`;
	const height = i => (HEIGHT - 1 - (HEIGHT - 2) * Math.min(1, i / of)).toFixed(1);
	const every = Math.ceil(times.length / 60);
	for (let i = 0; i < times.length; i += every) path += `H${at(times[i]).toFixed(1)}V${height(Math.min(i + every, times.length))}`;
	return times.length ? path + `H${WIDTH}` : path;
}

export class Blocks {
	#model;
	#source;
	#first = null; // height of the first row; null: the newest
	#held = null; // likewise, while somebody points at the list
	#shown = 0; // height of the first row when the list last followed the chain
	#since = -Infinity; // when that was
	#asked = new Set(); // pages that were fetched
	#begun = null; // when the page was opened
	#settled = Infinity; // when all have told of a block that has come since
	selected = () => null; // height of the block that is shown beside the list

	constructor(model, source, changed) {
		this.#model = model;
		this.#source = source;
		const rows = byId("blocks-rows");
		const hold = () => this.#held ??= this.#first ?? this.#shown;
		const release = () => {
			if (rows.matches(":hover") || rows.contains(document.activeElement)) return;
			this.#held = null;
			changed();
		};
		rows.addEventListener("pointerenter", hold);
		rows.addEventListener("focusin", hold);
		rows.addEventListener("pointerleave", () => setTimeout(release));
		rows.addEventListener("focusout", () => setTimeout(release));
		const turn = to => () => {
			this.#first = to(this.#held ?? this.#first ?? this.#shown);
			if (this.#first >= this.#model.top) this.#first = null;
			this.#held = null;
			changed();
		};
		byId("blocks-newest").addEventListener("click", turn(() => Infinity));
		byId("blocks-newer").addEventListener("click", turn(first => first + ROWS));
		byId("blocks-older").addEventListener("click", turn(first => Math.max(first - ROWS, ROWS)));
		const axis = make("span", { class: "scale", "aria-hidden": "true" }, ...marks.map(m => make("span", {}, m)));
		document.querySelector("th.curve").append(axis);
	}

	draw(now) {
		const { top, status } = this.#model;
		const first = Math.min(this.#held ?? this.#first ?? this.#follow(now), top), base = status?.base || 1;
		const heights = [];
		for (let h = first; h >= base && heights.length < ROWS; h--) heights.push(h);
		const none = !status || this.#model.tip === 0;
		byId("blocks-none").hidden = !status || !none;
		byId("blocks-table").hidden = none;
		keep(byId("blocks-rows"), heights, h => h, build, (e, h) => this.#update(e, h, now));
		this.#complete(heights);
		const newer = this.#held === null && this.#first === null ? 0 : top - first;
		write(byId("blocks-note"), newer > 0 ? `${things(newer, "newer block")}` : this.#silent(now));
		byId("blocks-newest").disabled = byId("blocks-newer").disabled = newer === 0 && this.#first === null;
		byId("blocks-older").disabled = first - ROWS < base;
	}

	/**
	 * Returns the height of the first row of a list that follows the chain. If more than a page of blocks has come within DWELL, the list
	 * moves only once in that time.
	 * @param {number} now the time by the blocks' clock, in ms
	 * @returns {number}
	 */
	#follow(now) {
		const { top } = this.#model, at = performance.now();
		const isBusy = !this.#source.recorded && this.#model.block(top - ROWS)?.time > now - DWELL;
		if (!isBusy || at - this.#since >= DWELL) [this.#shown, this.#since] = [top, at];
		return this.#shown;
	}

	/** Says why counts are low: peers of older releases do not tell. Of others that shows once a block comes. */
	#silent(now) {
		const { top } = this.#model, { silent } = this.#model.reach({ height: top });
		this.#begun ??= now;
		if (this.#settled === Infinity && this.#model.block(top)?.time > this.#begun) this.#settled = performance.now() + SETTLED;
		return silent && performance.now() > this.#settled ? `${things(silent, "peer does", "peers do")} not report when a block arrives` : "";
	}

	#update(row, height, now) {
		const block = this.#model.block(height);
		const [, time, txs, size, spread, on, last] = row.children;
		attribute(row, "aria-current", this.selected() === height ? "true" : undefined);
		if (!block) return;
		write(time, Number.isNaN(block.time) ? NONE : this.#source.clock(block.time));
		write(txs, Number.isNaN(block.txs) ? NONE : count(block.txs));
		write(size, Number.isNaN(block.bytes) ? NONE : bytes(block.bytes));
		const reach = this.#model.reach(block), { times } = block;
		const steps = curve(times, times.length + reach.of - reach.on);
		attribute(spread.querySelector(".steps"), "d", steps);
		attribute(spread.querySelector(".below"), "d", steps + `V${HEIGHT}z`);
		const [number, of] = on.children, [head, tail] = share(reach).split(" of ");
		write(number, head);
		write(of, ` of ${tail}`);
		attribute(of, "class", reach.on === reach.of ? "spare" : undefined); // where there is little room
		const isIncomplete = reach.on < reach.of;
		const isOnItsWay = reach.on + reach.awaited === reach.of && now - block.time <= PATIENCE;
		on.classList.toggle("fresh", isIncomplete && isOnItsWay);
		on.classList.toggle("partial", isIncomplete && !isOnItsWay);
		const isLowerBound = isIncomplete && !isOnItsWay && times.length > 0;
		write(last, (isLowerBound ? "> " : "") + duration(times.at(-1)));
	}

	/** Fetches what of a page is not known, once. */
	#complete(heights) {
		const unknown = heights.filter(h => !this.#model.block(h)?.seen);
		const key = unknown.at(-1);
		if (!unknown.length || this.#asked.has(key)) return;
		this.#asked.add(key);
		this.#source.history(key, unknown[0]).catch(() => this.#asked.delete(key));
	}
}

function build(height) {
	const grid = [1, 2, 3].map(i => `M${WIDTH * i / 4} 0V${HEIGHT}`).join("");
	return make("tr", {},
		make("th", { scope: "row" }, make("a", { href: `#block/${height}` }, count(height))),
		make("td", { class: "spare" }), make("td", { class: "number" }), make("td", { class: "number spare" }),
		make("td", { class: "curve" }, make("svg:svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", "aria-hidden": "true" },
			make("svg:path", { class: "grid", d: grid }), make("svg:path", { class: "below" }), make("svg:path", { class: "steps" }))),
		make("td", { class: "number" }, make("span"), make("span")), make("td", { class: "number" }));
}
