// The time axis of one block, which its tree and its moving picture share. A position on it runs from 0 to 1.
//
// The axis is even for as long as the block spreads at its usual pace. Later times share the last third, so that one peer
// that catches up after a minute does not squeeze the others into an instant.

/** The even part ends with the last event within so many times the usual arrival. */
const USUAL_RANGE = 8;
/** The later events are compressed only if they would make the axis so many times as long. */
const LEAST_GAIN = 2;
/** The share of the axis that the later events get. */
const COMPRESSED_SHARE = 1 / 3;
/** The even part has at most so many intervals between its ticks. */
const INTERVALS = 6;

export class TimeAxis {
	/** @type {number[]} The times of all events, ascending, in ms since the block was made. The first one is 0. */
	events;
	/** @type {number} The time at which the even part ends. */
	evenUntil;
	/** @type {number[]} The axis is linear between these times, */
	#times;
	/** @type {number[]} which have these positions. */
	#positions;

	/**
	 * @param {number[]} events all times that the axis has to show; unknown ones are NaN
	 * @param {number[]} arrivals those of them that set the usual pace
	 */
	constructor(events, arrivals) {
		this.events = [...new Set([0, ...events.filter(ms => ms > 0)])].sort(ascending);

		const usual = Math.max(firstQuartile(arrivals) ?? this.events[this.events.length - 1], 1);
		const last = Math.max(usual, this.events[this.events.length - 1]);
		const lastUsual = Math.max(usual, this.events.findLast(ms => ms <= USUAL_RANGE * usual) ?? 0);
		this.evenUntil = last > LEAST_GAIN * lastUsual ? lastUsual : last;

		const later = this.events.filter(ms => ms > this.evenUntil);
		this.#times = [0, this.evenUntil, ...later];

		// A later interval gets room by its logarithm: a long silence takes little, and the wave that ends it stays a wave.
		let total = 0;
		const sums = later.map((ms, i) => total += Math.log1p((ms - this.#times[i + 1]) / usual));
		this.#positions = [0, later.length ? 1 - COMPRESSED_SHARE : 1, ...sums.map(sum => 1 - COMPRESSED_SHARE * (1 - sum / total))];
	}

	/** @returns {number} The last time on the axis. */
	get end() { return this.#times[this.#times.length - 1]; }

	/** @returns {boolean} Whether no part is compressed. */
	get isEven() { return this.evenUntil === this.end; }

	/** @type {(ms: number) => number} */
	positionOf = ms => interpolate(this.#times, this.#positions, ms);

	/** @type {(position: number) => number} */
	timeAt = position => interpolate(this.#positions, this.#times, position);

	/** @returns {number[]} Round times for the even part. */
	ticks() {
		const least = this.evenUntil / INTERVALS, power = 10 ** Math.floor(Math.log10(least));
		const step = Math.max(1, power * ([1, 2, 5].find(digit => digit * power >= least) ?? 10));
		return Array.from({ length: Math.floor(this.evenUntil / step) + 1 }, (_, i) => i * step);
	}
}

/** @type {(a: number, b: number) => number} */
const ascending = (a, b) => a - b;

/** @type {(times: number[]) => number | undefined} */
const firstQuartile = times => times.toSorted(ascending)[Math.floor((times.length - 1) / 4)];

/**
 * Maps a value from one ascending scale to another. A value beyond the scale maps to its end.
 * @param {number[]} from
 * @param {number[]} to
 * @param {number} value
 * @returns {number}
 */
function interpolate(from, to, value) {
	if (value >= from[from.length - 1]) return to[to.length - 1];
	if (value <= from[0]) return to[0];

	let low = 0, high = from.length - 1;
	while (high - low > 1) {
		const middle = (low + high) >> 1;
		if (from[middle] <= value) low = middle;
		else high = middle;
	}
	return to[low] + (to[high] - to[low]) * (value - from[low]) / (from[high] - from[low]);
}
