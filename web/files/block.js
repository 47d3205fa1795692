// One block: how it came to every peer.

import { accountOf } from "./account.js";
import { attribute, byId, keep, make, write, writeWords } from "./dom.js";
import { NONE, byName, bytes, count, duration, share, things } from "./format.js";
import { Pages } from "./pages.js";
import { sceneOf } from "./scene.js";
import { Stage } from "./stage.js";
import { contentOf } from "./tx.js";

/** How long a block stands still before a newer one takes its place, in ms. */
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
	#since = -Infinity; // when it was last played or pointed at, or else shown first
	#plays = true; // whether it is to play as soon as there is something to show
	#stage;
	#arrivals;
	#txPages;
	#txs = { height: 0, list: [], note: "" };

	constructor(model, source, changed) {
		this.#model = model;
		this.#source = source;
		const hold = () => {
			this.#chosen ??= this.height;
			changed();
		};
		byId("block-follow").addEventListener("click", () => {
			if (this.#chosen === null) return hold();
			history.replaceState(null, "", "#block");
			this.choose(null);
		});
		this.choose = height => {
			this.#chosen = height;
			this.#height = 0; // whichever block is next, it is shown at once, and played
			changed();
		};
		this.#stage = new Stage(model, changed, hold);
		this.#arrivals = new Pages(byId("block-arrivals-pages"), ROWS, "arrivals", changed);
		this.#txPages = new Pages(byId("block-txs-pages"), ROWS, "transactions", changed);
		// Who opens a table wants to read it: the block stays.
		for (const id of ["block-arrivals", "block-txs"]) byId(id).addEventListener("toggle", () => byId(id).open ? hold() : changed());
		this.#changed = changed;
	}

	/** Height of the block that is shown; null: none. */
	get height() { return this.#height || null; }

	/** @returns {number | null} Height of the block that the reader has chosen; null: the view follows the chain. */
	get chosen() { return this.#chosen; }

	/**
	 * Chooses a block, and shows it at a time.
	 * @param {number} height
	 * @param {number} ms since it was made
	 */
	stopAt(height, ms) {
		this.#chosen = this.#height = height;
		this.#plays = false;
		this.#stage.playback.stopAt(ms);
		this.#changed();
	}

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

	/** Turns to the chosen block, or to the newest one once the reader has seen this one. */
	#turn(now) {
		const at = performance.now(), wanted = this.#chosen ?? this.#newest(now);
		if (this.#stage.isWatched) this.#since = at;
		const isFirst = this.#height === 0;
		const mayTurn = isFirst || this.#source.recorded || at - this.#since > DWELL;
		if (wanted === this.#height || !mayTurn) return;

		this.#height = wanted;
		this.#since = at;
		this.#plays = isFirst || !this.#source.recorded; // the slider of a recording passes too many blocks to play each
		this.#stage.playback.stopAt(Infinity);
	}

	draw(now) {
		this.#turn(now);
		const block = this.#model.block(this.#height);
		attribute(byId("block-follow"), "aria-pressed", this.#chosen === null);
		byId("block").hidden = !this.#height;
		byId("block-arrivals").hidden = !block;
		byId("block-txs").hidden = !block || this.#source.recorded;
		write(byId("block-title"), `Block ${count(this.#height)}`);
		if (!block) return this.#drawNone();

		const account = accountOf(this.#model, block.height), reach = this.#model.reach(block);
		const last = reach.on < reach.of ? "the last of those" : "the last";
		write(byId("block-note"), `on ${share(reach)} peers` + (block.times.length > 0 ? `, ${last} after ${duration(block.times.at(-1))}` : ""));
		write(byId("block-facts"), block.seen ? [`Made at ${this.#source.clock(block.time)}`, Number.isNaN(block.txs) ? "" : things(block.txs, "transaction"), bytes(block.bytes), `ID ${block.id.slice(0, 16)}`].filter(Boolean).join(" · ") : "");
		const missing = this.#model.counted.filter(member => this.#model.misses(member, block, now));
		this.#drawStage(account, sceneOf(account, new Set(missing.map(member => member.peer_id)), block.span));
		if (byId("block-arrivals").open) this.#drawArrivals(account, block);
		if (byId("block-txs").open) this.#drawTxs(block);
	}

	/** Says that the block is not known: it may be fetched now, or not be made yet. */
	#drawNone() {
		write(byId("block-note"), "not here yet");
		write(byId("block-facts"), "");
		byId("block-figure").hidden = byId("block-none").hidden = true;
		this.#stage.clear();
	}

	/**
	 * @param {import("./account.js").Account} account
	 * @param {import("./scene.js").Scene} scene
	 */
	#drawStage(account, scene) {
		const hasTimes = scene.rows.some(row => !Number.isNaN(row.ms));
		byId("block-figure").hidden = !hasTimes;
		byId("block-none").hidden = hasTimes;
		if (!hasTimes) return this.#stage.clear();

		this.#stage.show(scene);
		if (this.#plays) this.#stage.playback.start();
		this.#plays = false;
		drawCaption(account, scene, this.#model.label);
	}

	/**
	 * @param {import("./account.js").Account} account
	 * @param {import("./model.js").KnownBlock} block
	 */
	#drawArrivals({ peers }, block) {
		const { label } = this.#model;
		const rows = peers.filter(part => part.finalMs !== null).sort((a, b) => (a.arrivedMs ?? a.finalMs) - (b.arrivedMs ?? b.finalMs));
		keep(byId("block-arrivals-rows"), this.#arrivals.of(rows), part => part.peer, buildArrival, (row, part) => {
			const times = part.wasMember === false ? ["joined later", NONE] : [duration(part.arrivedMs), duration(part.finalMs)];
			const { reporter } = block.arrivals.get(part.peer);
			const reportedBy = reporter === "" ? "this peer" : reporter === part.peer ? "itself" : label(reporter);
			const texts = [label(part.peer), ...times, part.way ?? NONE, part.sender ? label(part.sender) : NONE, part.hop === null ? NONE : count(part.hop), reportedBy];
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
}

/**
 * Says whom the picture lacks, and what in it is not measured.
 * @param {import("./account.js").Account} account
 * @param {import("./scene.js").Scene} scene
 * @param {(id: string) => string} label
 */
function drawCaption(account, { rows }, label) {
	const named = peers => peers.length > 4 ? things(peers.length, "peer") : peers.map(({ peer }) => label(peer)).sort(byName.compare).join(", ");
	const missing = rows.filter(row => row.isMissing), newcomers = account.peers.filter(part => part.wasMember === false);
	const notes = [
		newcomers.length > 0 && `Joined later: ${named(newcomers)}.`,
		rows.some(row => Number.isNaN(row.arrived) && !Number.isNaN(row.final)) && "Where only the finality was recorded, the block arrived at that time or earlier (≤).",
		"A push runs from its sender's arrival to its receiver's. Where the start is not measured, as for a pull, a hollow mark travels.",
	];

	const [partial, rest] = byId("block-caption").children;
	write(partial, missing.length ? `Missing at ${named(missing)}. ` : "");
	write(rest, notes.filter(Boolean).join(" "));
}

const buildArrival = a => make("tr", {},
	make("th", { scope: "row" }, make("a", { href: `#peer/${a.peer}`, class: "id", title: a.peer })),
	make("td", { class: "number" }), make("td", { class: "number" }), make("td"), make("td", { class: "id" }), make("td", { class: "number spare" }), make("td", { class: "spare" }));
