// Where the peers stand in the picture of the network. Lengths are in CSS pixels.

/**
 * @typedef {{x: number, y: number}} Point
 * @typedef {Point & {rx: number, ry: number}} Ellipse
 * @typedef {{places: Map<string, Point>, radius: number, rings: Ellipse[]}} Layout The radius is that of a peer's mark.
 */

const LARGEST_MARK = 17, SMALLEST_MARK = 1.5;

/**
 * Puts a few peers on a ring, clockwise from the top. They keep their places from one block to the next.
 * @param {string[]} peers
 * @param {Ellipse} ring
 * @returns {Layout}
 */
export function onRing(peers, ring) {
	const places = new Map(peers.map((peer, i) => [peer, pointOn(ring, i / peers.length)]));
	return { places, radius: Math.min(LARGEST_MARK, ring.rx / 5), rings: [] };
}

/**
 * Puts many peers on rings around the producer, each one ring further out than its sender, so that the block moves outwards.
 * A peer without a known sender stands on the outermost ring that leaves room for its receivers.
 * @param {{peer: string, parent: number}[]} rows as in a tree: parent is the earlier row of the sender, or -1
 * @param {string | null} producer
 * @param {Ellipse} outer
 * @returns {Layout}
 */
export function aroundProducer(rows, producer, outer) {
	const depths = depthsOf(rows, producer);
	const shares = ringShares(depths);
	/** @type {(share: number) => Ellipse} */
	const ringAt = share => ({ ...outer, rx: outer.rx * share, ry: outer.ry * share });

	// Each peer gets a sector that is wide enough for itself, on its ring, and for all its receivers.
	const widths = rows.map(() => 0), below = rows.map(() => 0);
	let total = 0;
	for (let i = rows.length - 1; i >= 0; i--) {
		widths[i] = Math.max(below[i], depths[i] && 1 / shares[depths[i]]);
		if (rows[i].parent < 0) total += widths[i];
		else below[rows[i].parent] += widths[i];
	}

	/** @type {Map<string, Point>} */
	const places = new Map();
	/** @type {Map<number, number>} Where the free part of a row's sector begins. */
	const free = new Map();
	rows.forEach(({ peer, parent }, i) => {
		const start = free.get(parent) ?? 0;
		free.set(parent, start + widths[i]);
		free.set(i, start + (widths[i] - below[i]) / 2);
		places.set(peer, pointOn(ringAt(shares[depths[i]]), (start + widths[i] / 2) / (total || 1)));
	});

	const least = Math.min(outer.rx, outer.ry);
	const pitch = least * Math.min(2 * Math.PI / total, ...shares.slice(1).map((share, i) => share - shares[i]));
	const radius = Math.max(SMALLEST_MARK, Math.min(0.42 * pitch, LARGEST_MARK * 0.6));
	return { places, radius, rings: shares.slice(1).map(ringAt) };
}

/**
 * Returns the share of the whole radius for each depth. It is the mean of two divisions: into rings of equal area, which
 * leaves room around the producer, and by the number of peers, which makes a crowded ring a large one.
 * @param {number[]} depths
 * @returns {number[]}
 */
function ringShares(depths) {
	const deepest = Math.max(1, ...depths), around = depths.filter(depth => depth > 0);
	return Array.from({ length: deepest + 1 }, (_, ring) => {
		const within = around.filter(depth => depth <= ring).length;
		return (Math.sqrt(ring / deepest) + within / Math.max(around.length, 1)) / 2;
	});
}

/**
 * Returns the number of each row's ring. Only the producer has 0.
 * @param {{peer: string, parent: number}[]} rows
 * @param {string | null} producer
 * @returns {number[]}
 */
function depthsOf(rows, producer) {
	const heights = rows.map(() => 0);
	for (let i = rows.length - 1; i >= 0; i--) {
		const { parent } = rows[i];
		if (parent >= 0) heights[parent] = Math.max(heights[parent], heights[i] + 1);
	}
	const deepest = Math.max(...rows.map(({ peer }, i) => heights[i] + (peer === producer ? 0 : 1)).filter((_, i) => rows[i].parent < 0));

	/** @type {number[]} */
	const depths = [];
	rows.forEach(({ peer, parent }, i) => {
		if (parent >= 0) depths.push(depths[parent] + 1);
		else depths.push(peer === producer ? 0 : deepest - heights[i]);
	});
	return depths;
}

/** @type {(ring: Ellipse, turn: number) => Point} A whole turn is 1. */
const pointOn = ({ x, y, rx, ry }, turn) => ({ x: x + rx * Math.sin(2 * Math.PI * turn), y: y - ry * Math.cos(2 * Math.PI * turn) });
