// Feeds a model from a recorded run. Like the model, it knows no page.

import { clock, duration } from "./format.js";
import { Model, WAYS } from "./model.js";

/**
 * @typedef {[number, number][]} Ranges
 *
 * @typedef {object} Run As web.Run in Go has it. A block also gets its waits: how long it took to each member, ascending.
 * @property {number} start
 * @property {{name: string, away: Ranges | null, left?: Ranges, joins?: number, unlogged?: Ranges, skipped?: Ranges}[]} peers
 * @property {{height: number, id: string, at: number, txs: number, bytes: number, producer?: number, waits: number[]}[]} blocks
 * @property {number[][]} arrivals
 * @property {{at: number, text: string}[]} [events]
 * @property {boolean} [no_chain]
 */

/** @type {() => Model} Returns a model for recordings. Their file is in memory anyway, so it forgets nothing. */
export const recordedModel = () => Object.assign(new Model({ blocks: Infinity, arrivals: Infinity }), { allTell: true });

/** The grid of a short run has so many columns. */
const LEAST_SPAN = 12;

/** A run, as web.Run in Go has it, which fills a model up to a time. Times are in ms from when it began. */
export class Recording {
	at = 0;
	/** @type {import("./cells.js").Range} */
	range;
	/** @type {import("./gridframe.js").Flag[]} */
	flags;
	#run;
	#model;
	#arrivals; // in the order of time
	#next = 0;
	#blocks = 0;

	/**
	 * @param {Run} run
	 * @param {Model} model
	 */
	constructor(run, model) {
		this.#run = run;
		this.#model = model;
		this.#arrivals = run.arrivals.map(([block, peer, way, from, hop, micros, arrived]) => ({ block: run.blocks[block], peer, way, from, hop, micros, arrived }))
			.map(a => Object.assign(a, { at: a.block.at + a.micros / 1000, newcomer: false })).sort((a, b) => a.at - b.at);
		for (const b of run.blocks) b.waits = [];
		for (const a of this.#arrivals) {
			a.newcomer = (run.peers[a.peer].joins ?? -Infinity) > a.block.at;
			if (!a.newcomer) a.block.waits.push(a.micros / 1000);
			if (WAYS[a.way] === "own") a.block.producer ??= a.peer;
		}

		const first = run.blocks[0]?.height ?? 1, afterLast = (run.blocks.at(-1)?.height ?? 0) + 1;
		this.range = { first, span: Math.max(afterLast - first, LEAST_SPAN) };
		this.flags = (run.events ?? []).map(({ at, text }) => ({ text, height: run.blocks.find(b => b.at >= at)?.height ?? afterLast }));
		model.noChain = run.no_chain === true;

		this.end = Math.max(1, this.#arrivals.at(-1)?.at ?? 0, run.blocks.at(-1)?.at ?? 0, run.events?.at(-1)?.at ?? 0);
		this.begin = Math.max(0, Math.min(run.blocks[0]?.at ?? 0, this.end) - this.end * 0.01);
		this.seek(this.end);
	}

	now() { return this.#run.start + this.at; }
	/** @type {(time: number) => string} */
	clock = time => this.#run.start ? clock(time) : duration(time - this.#run.start);

	/**
	 * Has the model know what had happened by a time.
	 * @param {number} at
	 */
	seek(at) {
		const { blocks, peers, start } = this.#run;
		if (at < this.at) {
			this.#model.forget();
			[this.#next, this.#blocks] = [0, 0];
		}
		this.at = at;
		/** @type {(period: [number, number]) => boolean} */
		const isCurrent = ([from, to]) => from <= at && at < to;
		const joined = peers.filter(({ joins = 0 }) => joins <= at);
		this.#model.setMembers(joined.map(({ name, away, left, joins, unlogged, skipped }) => {
			const gone = away?.find(isCurrent);
			const state = left?.some(isCurrent) ? "left" : gone ? "dead" : "alive";
			return { peer_id: name, height: 0, state, silent: gone ? (at - gone[0]) * 1e6 : 0, joined: joins ? start + joins : -Infinity, unlogged, skipped };
		}));
		for (; blocks[this.#blocks]?.at <= at; this.#blocks++) {
			const b = blocks[this.#blocks];
			const header = { height: b.height, id: b.id, time: new Date(start + b.at).toISOString(), txs: b.txs || NaN, bytes: b.bytes };
			this.#model.addBlock({ header, fact: null }, peers[b.producer ?? -1]?.name ?? "");
			Object.assign(this.#model.block(b.height), { time: start + b.at, span: b.waits.at(-1) ?? 0 }); // a date has only whole ms
		}
		const first = this.#next;
		while (this.#arrivals[this.#next]?.at <= at) this.#next++;
		this.#model.addArrivals(this.#arrivals.slice(first, this.#next).map(a => ({
			peer_id: peers[a.peer].name, reporter: peers[a.peer].name, height: a.block.height, id: a.block.id,
			via: WAYS[a.way] ?? "", from: peers[a.from]?.name ?? "", hop: a.hop, latency: a.micros * 1000,
			arrived: a.arrived === undefined ? null : a.arrived * 1000, newcomer: a.newcomer,
		})));
		this.#model.setStatus({ height: this.#model.top, ready: true, base: 1 });
	}
}
