// A recorded network, in one file: the same views, and a slider for time.

import { compare } from "./compare.js";
import { byId, make, write } from "./dom.js";
import { duration, moment } from "./format.js";
import { Recording, recordedModel } from "./recording.js";
import { Views } from "./views.js";

/** How fast it plays, beside the time that it took. */
const SPEEDS = [["in real time", 1], ["10 times slower", 0.1], ["100 times slower", 0.01], ["10 times faster", 10]];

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

const model = recordedModel();
const views = new Views(), controls = make("div", { id: "player" });
byId("top").prepend(controls);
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
compare(byId("blocks"), data);
write(byId("blocks-none"), "No block was made.");
