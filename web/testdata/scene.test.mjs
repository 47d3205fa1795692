import assert from "node:assert/strict";
import { test } from "node:test";

import { random } from "./arrivals.mjs";
import { url } from "./modules.mjs";

const { TimeAxis } = await import(url("axis"));
const { lookOf } = await import(url("marks"));
const { aroundProducer } = await import(url("places"));
const { progressOf, sceneOf } = await import(url("scene"));

/** @type {(peer: string, way: string | null, sender: string | null, arrivedMs: number | null, finalMs: number | null) => object} */
const part = (peer, way, sender, arrivedMs, finalMs) => ({ peer, wasMember: true, has: way !== null, way, sender, hop: null, arrivedMs, finalMs });

/** @type {(peers: object[], missing?: string[]) => object} Peer "a" is the producer. The scene also has its rows by their peers. */
function scene(peers, missing = []) {
	const made = sceneOf({ height: 1, producer: "a", peers }, new Set(missing));
	return { ...made, ...Object.fromEntries(made.rows.map(row => [row.peer, row])) };
}

test("late peers leave two thirds of the axis to the others, even as a majority", () => {
	const late = ["d", "e", "f", "g", "h", "i", "j", "k", "l", "m"].map((peer, i) => part(peer, "catch-up", "b", 40_000 + 100 * i, 40_001 + 100 * i));
	const { axis } = scene([part("a", "own", null, 2, 5), part("b", "push", "a", 60, 65), part("c", "push", "b", 120, 125), ...late]);

	assert.ok(axis.positionOf(125) > 0.66);
	assert.ok(axis.positionOf(40_900) - axis.positionOf(40_000) > 0.1, "their own wave is no instant either");
	assert.equal(axis.positionOf(40_901), 1);
});

test("an axis stays even if compressing would gain little", () => {
	assert.equal(new TimeAxis([55, 110, 320, 460], [55, 110]).isEven, true);
	assert.equal(new TimeAxis([55, 110, 320, 660], [55, 110]).isEven, false);
});

test("a seal that comes late does not collapse the hops", () => {
	const { axis } = scene([part("a", "own", null, 2, 4000), part("b", "push", "a", 60, 4001), part("c", "push", "b", 120, 4002)]);
	assert.ok(axis.positionOf(120) - axis.positionOf(60) > 0.3);
});

test("an axis ascends, and its positions lead back to their times", () => {
	const next = random(1);
	for (let count = 0; count < 50; count++) {
		const times = Array.from({ length: count }, () => 10 ** (6 * next() - 1));
		const axis = new TimeAxis([...times, NaN, -3], times);

		assert.equal(axis.positionOf(axis.end), 1);
		axis.events.forEach((ms, i) => {
			assert.ok(Math.abs(axis.timeAt(axis.positionOf(ms)) - ms) < 1e-6);
			assert.ok(i === 0 || axis.positionOf(ms) > axis.positionOf(axis.events[i - 1]));
		});
	}
});

test("a push runs between two measured times, and a pull claims no start", () => {
	const s = scene([part("a", "own", null, 10, 300), part("b", "push", "a", 110, 300), part("c", "pull", "b", 500, 510)]);

	assert.deepEqual([10, 60, 110].map(ms => progressOf(s, s.b, ms).toFixed(2)), ["0.00", "0.50", "1.00"]);
	assert.deepEqual([109, 110, 299, 300].map(ms => lookOf(s.b, ms)), ["waiting", "arrived", "arrived", "final"]);
	assert.deepEqual([s.b.isStartKnown, s.c.isStartKnown], [true, false]);
	assert.deepEqual([400, 490, 500].map(ms => Math.sign(progressOf(s, s.c, ms))), [0, 1, 1]);
});

test("relayed shards claim no start either", () => {
	const s = scene([part("a", "own", null, 0, 300), part("b", "shards", "a", 160, 300), part("c", "shards", "b", 161, 300)]);
	assert.deepEqual([s.b.isStartKnown, s.c.isStartKnown], [true, false]);
	assert.ok(progressOf(s, s.c, 150) > 0);
});

test("what is unknown gets no time and no move", () => {
	const newcomer = { ...part("f", "catch-up", "a", 90_000, 90_000), wasMember: false };
	const s = scene([
		part("a", "own", null, null, null), part("b", "push", "a", null, 200), part("c", null, null, null, null),
		part("d", null, null, null, null), part("e", "push", "gone", 50, 60), newcomer,
	], ["d"]);

	assert.deepEqual(s.rows.map(row => `${row.peer} ${lookOf(row, Infinity)} ${progressOf(s, row, Infinity)}`),
		["a arrived 0", "b final 1", "e final 0", "c unknown 0", "d missing 0"]);
	assert.equal(s.b.isStartKnown, false);
	assert.equal(s.axis.end, 200);
});

test("a hundred peers stand apart, and inside the picture, whatever their tree", () => {
	const next = random(2);
	const senders = { star: () => 0, random: i => Math.floor(next() * i), "three each": i => Math.floor((i - 1) / 3), unknown: () => -1 };
	for (const [name, senderOf] of Object.entries(senders)) {
		const id = i => i ? `peer ${i}` : "a";
		const { rows } = scene(Array.from({ length: 100 }, (_, i) => part(id(i), "push", i ? id(senderOf(i)) : null, i, i)));
		const { places, radius } = aroundProducer(rows, "a", { x: 0, y: 0, rx: 250, ry: 250 });

		const points = [...places.values()];
		assert.ok(radius >= 3, `${name}: the radius is ${radius}`);
		points.forEach((p, i) => {
			assert.ok(Math.hypot(p.x, p.y) <= 250.001, name);
			assert.ok(points.slice(0, i).every(q => Math.hypot(p.x - q.x, p.y - q.y) >= 2 * radius), name);
		});
	}
});
