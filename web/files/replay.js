// A recorded network, in one file: the same views, and a slider for time.

import { compare } from "./compare.js";
import { byId, make, write } from "./dom.js";
import { clock, duration, moment } from "./format.js";
import { fitsEvenAxis } from "./line.js";
import { Model, WAYS } from "./model.js";
import { Views } from "./views.js";

/** How fast it plays, beside the time that it took. */
const SPEEDS = [["in real time", 1], ["10 times slower", 0.1], ["100 times slower", 0.01], ["10 times faster", 10]];

/** How long a block took to all, in ms; 0 where the last came so late that a time line to there would show nothing else. */
const evenSpan = waits => fitsEvenAxis(waits) ? waits.at(-1) : 0;

/** The grid of a short run has so many columns. */
const LEAST_SPAN = 12;

/** A run, as web.Run in Go has it, which fills a model up to a time. Times are in ms from when it began. */
class Recording {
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

	constructor(run, model) {
		this.#run = run;
		this.#model = model;
		this.#arrivals = run.arrivals.map(([block, peer, way, from, hop, micros]) => ({ block: run.blocks[block], peer, way, from, hop, micros }))
			.map(a => Object.assign(a, { at: a.block.at + a.micros / 1000 })).sort((a, b) => a.at - b.at);
		for (const b of run.blocks) b.waits = [];
		for (const a of this.#arrivals) a.block.waits.push(a.micros / 1000);

		const first = run.blocks[0]?.height ?? 1, afterLast = (run.blocks.at(-1)?.height ?? 0) + 1;
		this.range = { first, span: Math.max(afterLast - first, LEAST_SPAN) };
		this.flags = (run.events ?? []).map(({ at, text }) => ({ text, height: run.blocks.find(b => b.at >= at)?.height ?? afterLast }));
		model.noChain = run.no_chain === true;

		this.end = Math.max(1, this.#arrivals.at(-1)?.at ?? 0, run.blocks.at(-1)?.at ?? 0, run.events?.at(-1)?.at ?? 0);
		this.begin = Math.max(0, Math.min(run.blocks[0]?.at ?? 0, this.end) - this.end * 0.01);
		this.seek(this.end);
	}

	now() { return this.#run.start + this.at; }
	clock = time => this.#run.start ? clock(time) : duration(time - this.#run.start);

	/** Has the model know what had happened by a time. */
	seek(at) {
		const { blocks, peers, start } = this.#run;
		if (at < this.at) {
			this.#model.forget();
			[this.#next, this.#blocks] = [0, 0];
		}
		this.at = at;
		for (; blocks[this.#blocks]?.at <= at; this.#blocks++) {
			const b = blocks[this.#blocks];
			this.#model.addBlock({ header: { height: b.height, id: b.id, time: new Date(start + b.at).toISOString(), txs: b.txs || NaN, bytes: b.bytes } });
			this.#model.block(b.height).span = evenSpan(b.waits);
		}
		const joined = peers.filter(({ joins = 0 }) => joins <= at);
		this.#model.setMembers(joined.map(({ name, away }) => {
			const gone = away?.find(([from, to]) => from <= at && at < to);
			return { peer_id: name, height: 0, state: gone ? "dead" : "alive", silent: gone ? (at - gone[0]) * 1e6 : 0 };
		}));
		const first = this.#next;
		while (this.#arrivals[this.#next]?.at <= at) this.#next++;
		this.#model.addArrivals(this.#arrivals.slice(first, this.#next).map(a => ({
			peer_id: peers[a.peer].name, reporter: peers[a.peer].name, height: a.block.height, id: a.block.id,
			via: WAYS[a.way], from: peers[a.from]?.name ?? "", hop: a.hop, latency: a.micros * 1000,
		})));
		this.#model.setStatus({ height: this.#model.top, ready: true, base: 1 });
	}
}

/** The controls of time. Changed is called when another time is wanted. */
class Player {
	#slider = make("input", { type: "range", id: "time", min: 0, max: 1000, value: 1000, step: 1 });
	#play = make("button", { type: "button" }, "Play");
	#speed = make("select", { "aria-label": "Speed" }, ...SPEEDS.map(([name, by]) => make("option", { value: by }, name)));
	#where = make("output", { for: "time" });
	#recording;
	#changed;
	#last = null; // when the time moved last, while it plays

	constructor(place, changed) {
		this.#changed = changed;
		place.append(this.#play, make("label", { for: "time", class: "unseen" }, "Time"), this.#slider, this.#where, this.#speed);
		this.#play.addEventListener("click", () => this.#turn(this.#last === null));
		this.#slider.addEventListener("input", () => {
			this.#turn(false);
			const { begin, end } = this.#recording;
			this.wanted = begin + (end - begin) * this.#slider.value / 1000;
			changed();
		});
	}

	show(recording) {
		this.#recording = recording;
		this.wanted = recording.end;
		this.#turn(false);
	}

	#turn(on) {
		const { begin, end } = this.#recording;
		this.#last = on ? performance.now() : null;
		if (on && this.wanted >= end) this.wanted = begin;
		write(this.#play, on ? "Pause" : "Play");
		if (on) requestAnimationFrame(at => this.#step(at));
	}

	#step(at) {
		if (this.#last === null) return;
		this.wanted = Math.min(this.wanted + Math.max(0, at - this.#last) * this.#speed.value, this.#recording.end);
		this.#last = at;
		this.#changed();
		if (this.wanted >= this.#recording.end) this.#turn(false);
		else requestAnimationFrame(next => this.#step(next));
	}

	/** @returns {number} The time that is wanted, after it has moved the recording there. */
	now() {
		if (this.wanted !== this.#recording.at) this.#recording.seek(this.wanted);
		return this.#recording.now();
	}

	/** Is called with the other views. */
	draw() {
		const r = this.#recording;
		if (document.activeElement !== this.#slider || this.#last !== null) this.#slider.value = Math.round(1000 * (r.at - r.begin) / (r.end - r.begin));
		const text = `${duration(r.at)} of ${duration(r.end)}`;
		write(this.#where, text);
		this.#slider.setAttribute("aria-valuetext", text);
	}
}

const data = JSON.parse(byId("recorded").textContent);
for (const e of document.querySelectorAll("[data-live]")) e.remove();
write(byId("chain"), data.title);
const begun = data.runs[0]?.start;
write(byId("self"), (begun ? `Recorded from ${moment(begun)} on, in your time zone. ` : "") + "This file is self-contained, and makes no network requests.");

// The file is in memory anyway, so the model forgets nothing.
const model = Object.assign(new Model({ blocks: Infinity, arrivals: Infinity }), { allTell: true });
const views = new Views(), controls = make("div", { id: "player" });
byId("state").before(controls);
const player = new Player(controls, views.changed);
let recording;
/** For the views: all there is, is here. */
const source = {
	recorded: true,
	now: () => player.now(),
	clock: time => recording.clock(time),
	range: () => recording.range,
	flags: () => recording.flags,
	trouble: () => "",
	history: async () => {},
};

function choose(i) {
	model.forget();
	recording = new Recording(data.runs[i], model);
	player.show(recording);
	views.changed();
}

if (data.runs.length) {
	choose(0);
	views.start(model, source, player);
	if (data.runs.length > 1) {
		controls.prepend(make("select", { "aria-label": "Run", change: event => choose(event.target.selectedIndex) }, ...data.runs.map(run => make("option", {}, run.name))));
	}
	views.changed();
}
compare(byId("grid"), data);
write(byId("blocks-none"), "No block was made.");
