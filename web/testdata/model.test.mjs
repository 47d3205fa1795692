import assert from "node:assert/strict";
import { test } from "node:test";

import { blockID, members, peerID, random, spread, status } from "./arrivals.mjs";
import { url } from "./modules.mjs";

const { Model, orderersOf, roleOf } = await import(url("model"));
const { branches, tree } = await import(url("tree"));
const { duration, bytes, rough } = await import(url("format"));

const START = Date.parse("2030-01-01T00:00:00Z");

/** A network of so many peers with blocks, two a second. */
function network(peers, blocks, limits) {
	const model = new Model(limits);
	model.setStatus(status(0));
	model.setMembers(members(peers, 0));
	for (let height = 1; height <= blocks; height++) model.addArrivals(spread({ height, peers, at: START + height * 500 }));
	return model;
}

test("a block's spread", () => {
	const model = network(7, 3);
	const block = model.block(3);
	assert.equal(block.txs, 200);
	assert.equal(block.time, START + 1500);
	assert.equal(block.times.length, 6, "the producer's time is no delivery");
	assert.deepEqual(model.reach(block), { on: 7, of: 7, awaited: 0, silent: 0 });
	model.addArrivals(spread({ height: 3, peers: 7, at: START }));
	assert.equal(model.block(3).times.length, 6, "what is told twice counts once");
});

test("peers that do not tell of arrivals", () => {
	const model = new Model();
	model.setStatus(status(0));
	model.setMembers(members(4, 0));
	const own = height => spread({ height, peers: 4, at: START + height * 1000 }).filter(a => a.reporter === "");
	for (let height = 1; height <= 20; height++) model.addArrivals(own(height));
	assert.deepEqual(model.reach(model.block(20)), { on: 2, of: 4, awaited: 2, silent: 3 }, "its sender has it too");
	assert.deepEqual(Object.assign(model, { allTell: true }).reach(model.block(20)), { on: 2, of: 4, awaited: 2, silent: 0 });
	model.allTell = false;
	model.setMembers(members(4, 18));
	const [other] = model.members, now = START + 20_500;
	assert.equal(model.behind(other, now), 0, "what it lacks is too new to say so");
	assert.equal(model.behind(other, now + 10_000), 2);
	assert.equal(model.reach(model.block(18)).on, 4);
});

test("orderers", () => {
	const several = { ...status(0), leader: peerID(2), orderers: [0, 2, 3].map(i => ({ peer_id: peerID(i), reachable: i !== 3 })) };
	assert.deepEqual([0, 1, 2, 3].map(i => roleOf(several, peerID(i))), ["orderer", "", "leader", "orderer"]);
	assert.deepEqual([0, 2].map(i => roleOf({ ...several, leader: "" }, peerID(i))), ["orderer", "orderer"], "no leader is known");
	const one = { ...status(0), leader: peerID(0), orderers: [{ peer_id: peerID(0), reachable: true }] };
	for (const s of [one, status(0)]) assert.deepEqual([0, 1].map(i => roleOf(s, peerID(i))), ["orderer", ""]);
	assert.deepEqual(orderersOf(null), [], "nothing is known yet");
});

test("troubles of the orderers", () => {
	const model = network(4, 1), kinds = () => model.troubles().map(t => t.kind);
	const orderers = [0, 1, 2, 3].map(i => ({ peer_id: peerID(i), reachable: true, not_voting: i === 3, missed_votes: 3 * i }));
	model.status = { ...model.status, orderers };
	assert.deepEqual(model.troubles(), [{ kind: "votes", idle: [orderers[3]] }]);
	model.status.warning = "no further orderer may fail";
	assert.deepEqual(kinds(), ["quorum"], "the warning names the orderer");
	model.status.bft = { equivocations: [{ orderer: peerID(1) }, { orderer: "replaced" }] };
	assert.deepEqual(kinds(), [`equivocation ${peerID(1)}`, "quorum"]);
});

test("the advice of a distant leader is no grave trouble", () => {
	const model = network(4, 1);
	model.status = { ...model.status, bft: { advice: "step down" } };
	assert.deepEqual(model.troubles(), [{ kind: "placement", text: "step down." }]);
});

test("figures", () => {
	const model = network(50, 240);
	const f = model.figures(START + 240 * 500);
	assert.equal(f.height, 240);
	assert.ok(Math.abs(f.blocks - 2) < 0.05, `${f.blocks} blocks a second`);
	assert.ok(Math.abs(f.txs - 400) < 10, `${f.txs} transactions a second`);
	const all = [];
	for (let h = 1; h <= 240; h++) for (const a of model.block(h).arrivals.values()) if (a.via !== "own") all.push(a.ms);
	all.sort((a, b) => a - b);
	for (const [name, share] of [["p50", 0.5], ["p95", 0.95]]) {
		const want = all[Math.ceil(all.length * share) - 1];
		assert.ok(Math.abs(f.spread[name] / want - 1) < 0.02, `${name} is ${f.spread[name]}, want ${want}`);
	}
	assert.equal(f.spread.slowest, all.at(-1));
	assert.equal(model.figures(START + 240 * 500 + 3600_000).spread.total, 0, "what is old does not count");
});

test("what is kept is bounded", () => {
	const model = network(20, 1000, { blocks: 500, arrivals: 2000 });
	assert.equal(model.block(400), undefined);
	assert.equal(model.block(600).arrivals, null);
	assert.equal(model.block(600).times.length, 19);
	assert.equal(model.block(1000).arrivals.size, 20);
	model.addBlock({ header: { height: 3, id: "abc", time: new Date(START).toISOString(), txs: 1, bytes: 1 } });
	assert.equal(model.block(3).txs, 1, "what is looked up is there for a while");
	assert.equal(model.top, 1000);
});

test("members' false word", () => {
	const model = network(7, 3);
	const [lie] = spread({ height: 2 ** 50, peers: 7, at: START });
	model.addArrivals([{ ...lie, reporter: lie.peer_id }]);
	assert.equal(model.block(2 ** 50), undefined);
	assert.equal(model.top, 3);
	// They may say that another block stands at a height, before this peer has its own and after.
	const other = spread({ height: 4, peers: 7, at: START }).map(a => ({ ...a, reporter: a.peer_id, block: undefined, id: blockID(999) }));
	model.addArrivals(other.slice(0, 3));
	model.addArrivals(spread({ height: 4, peers: 7, at: START }));
	model.addArrivals(other);
	assert.equal(model.block(4).id, blockID(4));
	assert.equal(model.block(4).times.length, 6);
	assert.equal(model.figures(START).height, 4);
	model.addArrivals(spread({ height: 4, peers: 20, at: START }));
	assert.equal(model.block(4).times.length, 6, "who is no member counts for nothing");
	const small = new Model({ peers: 10 });
	small.addArrivals(spread({ height: 1, peers: 100, at: START }));
	assert.ok(small.block(1).arrivals.size <= 10);
});

test("a transaction's way into the pools", () => {
	const model = network(4, 1), at = ms => new Date(START + ms).toISOString();
	model.seek("aa");
	model.addPooled([{ peer_id: peerID(1), id: "aa", at: at(0) }, { peer_id: peerID(2), id: "bb", at: at(1) }, { peer_id: "nobody", id: "aa", at: at(2) }, { peer_id: peerID(3), id: "aa", at: at(12) }]);
	assert.deepEqual([...model.pooled.at], [[peerID(1), START], [peerID(3), START + 12]]);
});

test("what is wrong", () => {
	const model = network(4, 3);
	assert.deepEqual(model.troubles(), []);
	model.setStatus({ ...status(3), ready: false, reason: "the journal has failed" });
	assert.match(model.troubles()[0].text, /the journal has failed/);
	const there = members(4, 3);
	there[2] = { ...there[2], state: "dead", silent: 9e9 };
	model.setMembers(there);
	assert.equal(model.troubles()[1].away[0].peer_id, peerID(2));
	there[0].height = 1000;
	model.setMembers(there);
	assert.equal(model.troubles().length, 2, "one member's word is not enough to say that this peer is behind");
});

test("the smaller side of a partition", () => {
	const model = network(7, 3);
	for (const [reached, isMinority] of [[2, true], [5, false]]) {
		model.setMembers(members(7, 3).map((m, i) => ({ ...m, self: i === 0, state: i < reached ? "alive" : "dead" })));
		assert.equal(model.troubles()[0].isMinority, isMinority);
	}
});

test("tree", () => {
	const a = (peer, from, ms) => ({ peer, from, ms });
	const rows = list => tree(list).map(r => [r.arrival.peer, r.parent]);
	assert.deepEqual(rows([a("d", "b", 9), a("c", "a", 3), a("b", "a", 2), a("a", "", 1)]), [["a", -1], ["b", 0], ["d", 1], ["c", 0]]);
	assert.deepEqual(rows([a("a", "b", 1), a("b", "a", 2), a("c", "gone", 3)]), [["gone", -1], ["c", 0], ["a", -1], ["b", 2]]);
	const long = Array.from({ length: 5000 }, (_, i) => a(`${i}`, `${i - 1}`, i));
	assert.equal(tree(long).length, 5001);
});

test("lines to those who have a block before the one that they have it from", () => {
	const next = random(1);
	const arrivals = Array.from({ length: 300 }, (_, i) => ({ peer: `${i}`, from: i ? `${Math.floor(next() * i)}` : "", ms: 50 + next() * 1000 }));
	const rows = tree(arrivals), x = row => row.arrival.ms, starts = branches(rows, x, 0);
	rows.forEach((row, i) => {
		assert.ok(starts[i] <= x(row), "a line goes to the right");
		if (row.parent >= 0) assert.ok(starts[i] >= starts[row.parent] && starts[i] <= x(rows[row.parent]), "it begins at the line to the one before");
	});
});

test("figures as people read them", () => {
	assert.deepEqual([0.84, 9.96, 41.4, 999.6, 4631, 61_000, 3_600_000, 90_061_000].map(duration), ["0.8 ms", "10 ms", "41 ms", "1.0 s", "4.6 s", "1 min 1 s", "1 h", "1 d 1 h"]);
	assert.deepEqual([368, 1840, 1 << 20, 5e8].map(bytes), ["368 B", "1.8 KiB", "1.0 MiB", "477 MiB"]);
	assert.deepEqual([0, 0.04, 3.14, 42.3].map(rough), ["0", "0.04", "3.1", "42"]);
});

test("a name stands beside the ID, and never replaces it", () => {
	const model = new Model(), id = "12D3KooWAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAArysbZpP2";
	model.setMembers([{ peer_id: id, state: "alive", name: "alice" }]);
	assert.equal(model.label(id), "alice (rysbZpP2)");
	model.setMembers([{ peer_id: id, state: "alive" }]);
	assert.equal(model.label(id), "rysbZpP2");
});
