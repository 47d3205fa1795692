// One block: how it came to every peer.

import { attribute, byId, keep, make, write, writeWords } from "./dom.js";
import { NONE, byName, bytes, count, duration, share, things } from "./format.js";
import { sample, timeLine } from "./line.js";
import { WAYS } from "./model.js";
import { Pages } from "./pages.js";
import { contentOf } from "./tx.js";

/** How long a block is shown before a newer one takes its place, in ms. */
const DWELL = 2000;
/** For how long, in ms, one that is not on all peers yet is passed over for one that is. */
const YOUNG = 2000;
const ROWS = 15;
/** Blocks up to this size are fetched with what their transactions say. */
const SMALL = 1 << 19;

export class OneBlock {
	#model;
	#source;
	#changed;
	#chosen = null; // height; null: the newest
	#height = 0; // that is shown
	#since = -Infinity;
	#drawn = ""; // what the picture was made of
	#line = null;
	#pointed = false;
	#silent = 0; // peers that have the block, and have not told since when
	#missing = ""; // which peers lack the block, in words
	#arrivals;
	#txPages;
	#txs = { height: 0, list: [], note: "" };

	constructor(model, source, changed) {
		this.#model = model;
		this.#source = source;
		byId("block-follow").addEventListener("click", () => {
			if (this.#chosen === null) return this.choose(this.#height);
			history.replaceState(null, "", "#blocks");
			this.choose(null);
		});
		this.choose = height => {
			this.#chosen = height;
			changed();
		};
		const line = byId("block-line");
		line.addEventListener("pointermove", event => {
			if (!this.#line) return;
			const box = this.#line.svg.getBoundingClientRect();
			const arrival = this.#line.mark((event.clientY - box.top) * this.#line.svg.viewBox.baseVal.height / box.height);
			this.#pointed = arrival !== null;
			if (arrival) byId("block-caption").textContent = told(arrival, model.label);
		});
		line.addEventListener("pointerleave", () => {
			this.#line?.mark(-1);
			this.#pointed = false;
			this.#caption();
		});
		new ResizeObserver(changed).observe(line);
		this.#arrivals = new Pages(byId("block-arrivals-pages"), ROWS, "arrivals", changed);
		this.#txPages = new Pages(byId("block-txs-pages"), ROWS, "transactions", changed);
		// Who opens a table wants to read it: the block stays.
		for (const id of ["block-arrivals", "block-txs"]) byId(id).addEventListener("toggle", () => byId(id).open ? this.choose(this.#height) : changed());
		this.#changed = changed;
	}

	/** Height of the block that is shown; null: none. */
	get height() { return this.#height || null; }

	/** @returns {number | null} Height of the block that the reader has chosen; null: the view follows the chain. */
	get chosen() { return this.#chosen; }

	/** The newest block of which something is to be seen. */
	#newest(now) {
		const { top } = this.#model;
		if (this.#source.recorded) return top;
		for (let height = top; height > top - 500; height--) {
			const block = this.#model.block(height);
			if (!block?.seen) break;
			if (this.#model.reach(block).awaited === 0 || block.time < now - YOUNG) return height;
		}
		return top;
	}

	draw(now) {
		const at = performance.now(), wanted = this.#chosen ?? this.#newest(now);
		if (wanted !== this.#height && (this.#chosen !== null || (at - this.#since > DWELL || this.#source.recorded) && !this.#pointed)) [this.#height, this.#since] = [wanted, at];
		const block = this.#model.block(this.#height);
		attribute(byId("block-follow"), "aria-pressed", this.#chosen === null);
		byId("block").hidden = !this.#height;
		byId("block-arrivals").hidden = !block;
		byId("block-txs").hidden = !block || this.#source.recorded;
		if (!block) return this.#drawNone();
		write(byId("block-title"), `Block ${count(block.height)}`);
		const reach = this.#model.reach(block);
		const last = reach.on < reach.of ? "the last of those" : "the last";
		write(byId("block-note"), `on ${share(reach)} peers` + (block.times.length > 0 ? `, ${last} after ${duration(block.times.at(-1))}` : ""));
		write(byId("block-facts"), block.seen ? [`Made at ${this.#source.clock(block.time)}`, Number.isNaN(block.txs) ? "" : things(block.txs, "transaction"), bytes(block.bytes), `ID ${block.id.slice(0, 16)}`].filter(Boolean).join(" · ") : "");
		this.#silent = block.arrivals && block.time < now - YOUNG ? Math.max(0, reach.on - block.arrivals.size) : 0;
		const missing = this.#model.counted.filter(m => this.#model.misses(m, block, now));
		this.#missing = missingText(missing.map(m => this.#model.label(m.peer_id)));
		this.#picture(block, reach.of - reach.silent - missing.length);
		if (byId("block-arrivals").open) this.#drawArrivals(block);
		if (byId("block-txs").open) this.#drawTxs(block);
	}

	/** Says that the block is not known: it may be fetched now, or not be made yet. */
	#drawNone() {
		write(byId("block-title"), `Block ${count(this.#height)}`);
		write(byId("block-note"), "not here yet");
		write(byId("block-facts"), "");
		[this.#drawn, this.#line, this.#silent] = ["", null, 0];
		this.#missing = "";
		byId("block-line").replaceChildren();
		this.#caption();
	}

	#drawArrivals(block) {
		const rows = [...block.arrivals?.values() ?? []].sort((a, b) => a.ms - b.ms);
		keep(byId("block-arrivals-rows"), this.#arrivals.of(rows), a => a.peer, buildArrival, (row, a) => {
			const { label } = this.#model;
			const texts = [label(a.peer), duration(a.ms), a.via, a.from ? label(a.from) : NONE, a.hop < 0 ? NONE : count(a.hop), a.reporter === "" ? "this peer" : a.reporter === a.peer ? "itself" : label(a.reporter)];
			texts.forEach((text, i) => writeWords(i ? row.cells[i] : row.querySelector("a"), text));
		});
	}

	#drawTxs(block) {
		if (this.#txs.height !== block.height) this.#fetchTxs(block);
		const { list, note } = this.#txs;
		write(byId("block-txs-note"), note);
		keep(byId("block-txs-rows"), this.#txPages.of(list), t => t.id, t => make("tr", {},
			make("td", {}, make("a", { href: `#tx/${t.id}`, class: "id" }, t.id.slice(0, 8))), make("td", { class: "text" }, make("bdi", {}, t.text))), () => {});
	}

	async #fetchTxs({ height, bytes: size }) {
		const txs = this.#txs = { height, list: [], note: "Asking this peer…" };
		try {
			const { body } = await this.#source.ask(`v1/blocks/${height}?txs=${size <= SMALL ? "full" : "ids"}`);
			txs.list = body.transactions.map(t => ({ id: t.id, text: contentOf(t, 60) }));
			if (!txs.list.length) txs.list = body.tx_ids.map(id => ({ id, text: "" }));
			txs.note = size <= SMALL ? "" : "The block is large: follow a transaction to read it.";
		} catch (error) {
			txs.note = `This peer did not return the transactions: ${error.message}`;
		}
		this.#changed();
	}

	#picture(block, room) {
		const place = byId("block-line"), width = Math.floor(place.clientWidth);
		const drawn = `${block.height} ${block.id} ${block.arrivals?.size} ${width} ${room} ${this.#silent} ${this.#missing}`;
		if (drawn === this.#drawn || !width) return;
		this.#drawn = drawn;
		this.#line = block.arrivals?.size ? timeLine(block, width, room, this.#model.label) : null;
		place.replaceChildren(this.#line?.svg ?? make("p", { class: "none" }, "The arrival times of this block are no longer available."));
		this.#caption();
	}

	#caption() {
		const block = this.#model.block(this.#height), ways = new Map();
		for (const a of block?.arrivals?.values() ?? []) ways.set(a.via, (ways.get(a.via) ?? 0) + 1);
		const caption = byId("block-caption");
		caption.replaceChildren(...WAYS.filter(w => ways.has(w)).map(w => make("span", { class: "legend" }, sample(w), `${w} ${count(ways.get(w))}`)));
		if (this.#missing) caption.append(make("span", { class: "partial" }, this.#missing), " ");
		if (this.#line && !this.#line.even) caption.append("The time axis is logarithmic. ");
		if (this.#silent) caption.append(`${things(this.#silent, "other peer has", "other peers have")} it too, but did not report since when.`);
	}
}

/**
 * @param {string[]} labels of the peers that lack a block
 * @returns {string}
 */
function missingText(labels) {
	if (!labels.length) return "";
	return `Missing at ${labels.length > 4 ? things(labels.length, "peer") : labels.toSorted(byName.compare).join(", ")}.`;
}

const buildArrival = a => make("tr", {},
	make("th", { scope: "row" }, make("a", { href: `#peer/${a.peer}`, class: "id", title: a.peer })),
	make("td", { class: "number" }), make("td"), make("td", { class: "id" }), make("td", { class: "number spare" }), make("td", { class: "spare" }));

/** An arrival in words. */
export function told(a, label) {
	const name = label(a.peer), after = `after ${duration(a.ms)}`;
	if (!a.via) return `${name} had it before others, and has not reported when.`;
	if (a.via === "own") return `${name} made it, and had it ${after}.`;
	const between = a.hop > 0 ? `, with ${things(a.hop, "peer")} before that` : "";
	return `${name} had it by ${a.via}${a.from ? ` from ${label(a.from)}` : ""} ${after}${between}.`;
}
