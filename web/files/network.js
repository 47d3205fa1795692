// What is wrong, and the network in figures.

import { byId, keep, make, write } from "./dom.js";
import { NONE, ago, byName, bytes, clock, count, duration, rough, seconds, short, things } from "./format.js";
import { isAway, orderersOf, roleOf } from "./model.js";

/** A figure: its name, the number, its unit, and what else there is to say. */
const figure = (name, number, unit, note, wide = false) => ({ name, number, unit, note, wide });

export class Network {
	#model;
	#source;
	#announced = "";

	constructor(model, source) {
		this.#model = model;
		this.#source = source;
	}

	draw(now) {
		const { status } = this.#model, { recorded, loading } = this.#source;
		const away = this.#source.trouble();
		if (document.body.classList.toggle("locked", this.#source.locked === true)) return;
		if (loading && !away) return;
		const messages = away ? [{ kind: "silent", grave: true, text: away }] : this.#model.troubles().map(t => ({ ...t, text: textOf(t, this.#model.label) }));
		const laggards = this.#model.laggards(now);
		if (!messages.length && laggards.length) messages.push({ kind: "laggards", text: listed(laggards, "behind", this.#model.label) });
		if (!messages.length && status && !recorded) messages.push({ kind: "fine", text: readyText(this.#model) });
		if (!messages.length && recorded) messages.push({ kind: "fine", text: presenceText(this.#model) });
		if (messages.length) keep(byId("state"), messages, m => m.kind, build, update);
		this.#announce(messages);
		if (!status || loading) return;
		keep(byId("figures"), this.#figures(now), f => f.name, buildFigure, updateFigure);
		if (recorded) return;
		write(byId("gossip"), gossipText(status));
		byId("round").hidden = !status.bft;
		if (status.bft) write(byId("round"), roundText(status.bft, this.#model.label));
		write(byId("chain"), status.chain_id);
		document.title = `${messages[0]?.grave ? "⚠ " : ""}${status.chain_id} – Grapevine`;
		write(byId("self"), `Seen by ${status.name ? `${status.name} (${status.peer_id})` : `peer ${status.peer_id}`}, ${status.software}, up since ${clock(Date.parse(status.started))}. Times are of your time zone.`);
	}

	/** Tells those who do not see the page when there is something else to say, and not each second for how long. */
	#announce(messages) {
		const kinds = messages.map(m => m.kind + (m.away?.length ?? "")).join(" ");
		if (kinds === this.#announced) return;
		this.#announced = kinds;
		write(byId("announced"), messages.map(m => m.text).join(" "));
	}

	#figures(now) {
		const { status, network, counted } = this.#model;
		const f = this.#model.figures(now);
		const chain = [
			figure("Height", count(f.height), "", Number.isNaN(f.age) ? "no block yet" : `last ${ago(f.age)}`),
			figure("Blocks", rough(f.blocks), "/s", "last minute"),
			...Number.isNaN(f.txs) ? [] : [figure("Transactions", rough(f.txs), "/s", "last minute")],
			spreadFigure(f, counted.length),
		];
		const peers = peersFigure(counted);
		if (this.#source.recorded) return [...chain, peers];
		const pools = network?.seen ? `${count(network.seen.pool_txs)} in all pools` : bytes(status.pool_bytes);
		return [
			...chain,
			figure("Waiting here", count(status.pool_txs), status.pool_txs === 1 ? "tx" : "txs", pools),
			peers,
			ordererFigure(this.#model),
		];
	}
}

/** @type {(model: import("./model.js").Model) => string} */
function readyText({ live, counted }) {
	const left = counted.length - live.length;
	return `Ready: ${things(live.length, "peer takes", "peers take")} part, and ${left ? things(left, "has left", "have left") : "nothing is wrong"}.`;
}

/** @type {(model: import("./model.js").Model) => string} What a recording says while nothing is wrong. */
function presenceText({ live, counted }) {
	const left = counted.length - live.length;
	return left ? `${things(left, "peer has left", "peers have left")}.` : "No peer is away.";
}

/**
 * How fast blocks spread. It claims no time for a share of the peers that blocks do not reach.
 * @param {ReturnType<import("./model.js").Model["figures"]>} figures
 * @param {number} peers
 */
function spreadFigure({ spread, lacking }, peers) {
	const median = lacking > peers / 2 ? NONE : duration(spread.p50);
	const withNote = note => figure("Half the peers reached in", median, "", note, true);
	if (lacking) return withNote(`blocks missing at ${count(lacking)} of ${things(peers, "peer")}`);
	if (!spread.total) return withNote("none in the last 5 minutes");
	return withNote(`95 % in ${duration(spread.p95)}, all in ${duration(spread.slowest)}`);
}

/** @param {import("./model.js").Member[]} members */
function peersFigure(members) {
	const away = members.filter(isAway).length, left = members.filter(m => m.state === "left").length;
	const notes = [away && `${count(away)} unreachable`, left && things(left, "has left", "have left")].filter(Boolean);
	return figure("Peers", count(members.length - away - left), `of ${count(members.length)}`, notes.join(", ") || "all reachable");
}

/** The orderer; of several the leader, and how many are away. */
function ordererFigure({ status, members, nameOf }) {
	const orderers = orderersOf(status), away = orderers.filter(o => !o.reachable).length;
	const named = id => nameOf(id) ? [nameOf(id), `(${short(id)})`] : [short(id) || NONE, ""];
	if (orderers.length > 1 && !status.leader && !roleOf(status, status.peer_id)) return figure("Leader", "unknown", "", "until the next block");
	if (orderers.length > 1) return figure("Leader", ...named(status.leader ?? ""), away ? `${away} of ${orderers.length} unreachable` : `of ${orderers.length} orderers`);
	const isSilent = members.some(m => m.peer_id === status.orderer && isAway(m));
	return figure("Orderer", ...named(status.orderer), status.orderer === status.peer_id ? "this peer" : isSilent ? "is unreachable" : "makes the blocks");
}

/** How this peer spreads blocks. */
function gossipText({ mode, fanout }) {
	if (mode === "pull") return "Gossip at this peer: mode pull, which has no fan-out.";
	return `Gossip at this peer: mode ${mode}, fan-out ${fanout || "automatic"}.`;
}

/** The round of BFT, and why it last changed. */
function roundText({ round, last_change: c }, label) {
	const change = c ? ` At block ${count(c.height)}, ${label(c.to)} replaced ${label(c.from)} as the leader: ${c.reason}.` : "";
	return `The orderers are in round ${count(round)} of the next block.${change}`;
}

/** The text of a trouble. */
function textOf({ text, away, isMinority, idle, equivocation: e }, label) {
	if (e) return `Orderer ${label(e.orderer)} has equivocated: it voted for two blocks at height ${count(e.height)}. Its key is stolen or used by two peers, or its home is an old copy. The chain continues.`;
	if (idle) return idle.map(o => `Orderer ${label(o.peer_id)} has not voted for the last ${things(o.missed_votes, "block")}.`).join(" ");
	if (isMinority) return `This peer may be cut off from the network. ${listed(away, "unreachable", label)}`;
	return text ?? listed(away, "unreachable", label);
}

/** @type {(members: import("./model.js").Member[], state: string, label: (id: string) => string) => string} */
function listed(members, state, label) {
	const sorted = members.toSorted((a, b) => byName.compare(label(a.peer_id), label(b.peer_id)));
	const names = sorted.slice(0, 5).map(m => label(m.peer_id) + (m.silent ? ` for ${seconds(m.silent / 1e6)}` : ""));
	const more = members.length > names.length ? `, and ${count(members.length - names.length)} more` : "";
	return `${things(members.length, "peer is", "peers are")} ${state}: ${names.join(", ")}${more}.`;
}

const build = m => make("p", { class: m.kind === "fine" ? "fine" : m.grave ? "trouble grave" : "trouble" },
	...m.equivocation ? [make("span"), " ", make("a", {}, "Save the proof"), " for ", make("code", {}, "peer proof verify"), "."] : []);

function update(e, { text, equivocation }) {
	write(equivocation ? e.firstElementChild : e, text[0].toUpperCase() + text.slice(1));
	if (!equivocation) return;
	const link = e.querySelector("a");
	link.href = `data:text/plain,${encodeURIComponent(equivocation.proof + "\n")}`;
	link.download = `equivocation-${short(equivocation.orderer)}-${equivocation.height}.txt`;
}

const buildFigure = f => make("div", { class: f.wide ? "wide" : "" }, make("dt", {}, f.name), make("dd", {}, make("span"), " ", make("small")), make("dd", { class: "note" }));

function updateFigure(e, f) {
	write(e.querySelector("span"), f.number);
	write(e.querySelector("small"), f.unit);
	write(e.lastElementChild, f.note);
}
