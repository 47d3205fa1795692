// The clock of a block's moving picture, and its controls. It asks for frames only while it plays and is in sight.

import { TimeAxis } from "./axis.js";
import { attribute, byId, write } from "./dom.js";
import { count, duration } from "./format.js";

/** How long the even part of an axis plays, in ms. */
const EVEN_PLAY = 4000;
/** The longest time that one frame advances, in ms. A hidden tab gets no frames, and continues where it was. */
const LONGEST_FRAME = 100;

/** In which direction a key goes to the next event. */
const STEPS = new Map([["ArrowLeft", -1], ["ArrowDown", -1], ["ArrowRight", 1], ["ArrowUp", 1]]);

export class Playback {
	#button = byId("block-play");
	#slider = /** @type {HTMLInputElement} */ (byId("block-time"));
	#reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");
	#axis = new TimeAxis([], []);
	/** The time that is shown, in ms since the block was made. Infinity is the end, which later reports may move. */
	#ms = Infinity;
	#isPlaying = false;
	#isInSight = false;
	#frameRequest = 0;
	#listener;

	/**
	 * @param {Element} stage what has to be in sight
	 * @param {object} listener
	 * @param {(ms: number, travels: boolean) => void} listener.draw shows a time; travels is false if the reader wants no motion
	 * @param {() => void} listener.touched is called when the reader uses a control
	 */
	constructor(stage, listener) {
		this.#listener = listener;

		this.#button.addEventListener("click", () => this.#toggle());
		this.#slider.addEventListener("input", () => this.scrub(this.#slider.valueAsNumber / Number(this.#slider.max)));
		this.#slider.addEventListener("pointerdown", () => this.#pauseAt(this.#ms));
		this.#slider.addEventListener("keydown", event => this.#press(event));
		this.#reducedMotion.addEventListener("change", () => this.stopAt(Infinity));

		new IntersectionObserver(entries => {
			this.#isInSight = entries[entries.length - 1].isIntersecting;
			this.#schedule();
		}).observe(stage);
	}

	/** @returns {boolean} Whether somebody can see it play. */
	get isMoving() { return this.#isPlaying && this.#isInSight; }

	/**
	 * Shows the same time on another axis.
	 * @param {TimeAxis} axis
	 */
	setAxis(axis) {
		this.#axis = axis;
		this.#draw();
	}

	/** Plays from the beginning. A reader who wants no motion sees the end. */
	start() {
		if (this.#reducedMotion.matches) this.stopAt(Infinity);
		else this.#set(0, true);
	}

	/**
	 * Stands still at a time.
	 * @param {number} ms Infinity is the end
	 */
	stopAt(ms) { this.#set(ms, false); }

	/**
	 * Pauses at a position of the axis, for the reader.
	 * @param {number} position
	 */
	scrub(position) { this.#pauseAt(this.#axis.timeAt(position)); }

	/** @param {number} ms */
	#pauseAt(ms) {
		this.#listener.touched();
		this.stopAt(ms < this.#axis.end ? ms : Infinity);
	}

	#toggle() {
		this.#listener.touched();
		this.#set(this.#ms >= this.#axis.end ? 0 : this.#ms, !this.#isPlaying);
	}

	/** @param {KeyboardEvent} event */
	#press(event) {
		const step = STEPS.get(event.key);
		const isOurs = (step || event.key === " ") && !event.altKey && !event.metaKey;
		if (!isOurs) return;
		event.preventDefault();
		if (!step) return this.#toggle();

		const { events, end } = this.#axis, now = Math.min(this.#ms, end);
		this.#pauseAt(step > 0 ? events.find(ms => ms > now) ?? end : events.findLast(ms => ms < now) ?? 0);
	}

	/**
	 * @param {number} ms
	 * @param {boolean} isPlaying
	 */
	#set(ms, isPlaying) {
		this.#ms = ms;
		this.#isPlaying = isPlaying;
		this.#draw();
		this.#schedule();
	}

	/** @param {number} [lastFrame] its time; the first frame has none before it */
	#schedule(lastFrame) {
		cancelAnimationFrame(this.#frameRequest);
		if (this.isMoving) this.#frameRequest = requestAnimationFrame(frame => this.#advance(frame, lastFrame ?? frame));
	}

	/**
	 * @param {number} frame
	 * @param {number} lastFrame
	 */
	#advance(frame, lastFrame) {
		const axis = this.#axis;
		const perMs = axis.positionOf(axis.evenUntil) / EVEN_PLAY;
		const position = axis.positionOf(this.#ms) + perMs * Math.min(frame - lastFrame, LONGEST_FRAME);
		if (position >= 1) return this.stopAt(Infinity);

		this.#ms = axis.timeAt(position);
		this.#draw();
		this.#schedule(frame);
	}

	#draw() {
		const axis = this.#axis, ms = Math.min(this.#ms, axis.end);
		write(this.#button, this.#isPlaying ? "Pause" : "Play");
		this.#slider.valueAsNumber = axis.positionOf(ms) * Number(this.#slider.max);
		attribute(this.#slider, "aria-valuetext", `${duration(ms)} of ${duration(axis.end)}`);
		write(byId("block-clock"), duration(ms));
		write(byId("block-pace"), ms > axis.evenUntil ? "compressed time" : paceText(EVEN_PLAY / axis.evenUntil));

		this.#listener.draw(this.#ms > axis.end ? Infinity : ms, !this.#reducedMotion.matches);
	}
}

/**
 * @param {number} slowdown
 * @returns {string}
 */
function paceText(slowdown) {
	if (slowdown >= 1.5) return `${count(slowdown)} times slower`;
	return slowdown > 1 / 1.5 ? "about real time" : `${count(1 / slowdown)} times faster`;
}
