// What a running network and a recorded one are both seen by.
//
// A source says where a view's model comes from. It has now(), the time by the blocks' clock; clock(), which writes a time;
// trouble(), what keeps the model from being right; history() and block(), which fetch blocks; and ask(), which asks the node for
// anything else. While loading is true, the model is incomplete, and only the source's trouble is shown. While locked is true, only
// the form for a token is.
// Of a recorded network, recorded is true, and there is nobody to ask. Its range() has the heights of all its blocks, and flags() its events.

import { OneBlock } from "./block.js";
import { Blocks } from "./blocks.js";
import { byId, throttled } from "./dom.js";
import { Grid } from "./grid.js";
import { Network } from "./network.js";
import { Peers } from "./peers.js";

export class Views {
	#views;
	#network;
	#source;
	/** What the address can name after its #, besides sections. */
	places = {
		block: (name, ms = "") => {
			if (!/^[1-9]\d{0,15}$/.test(name)) return;
			const height = Number(name);
			if (/^\d+(\.\d+)?$/.test(ms)) this.block.stopAt(height, Number(ms));
			else this.block.choose(height);
			if (!this.#source.recorded) this.#source.block(height).catch(() => {});
			this.turnTo("block");
		},
		peer: name => {
			this.peers.choose(decodeURIComponent(name));
			if (!this.#source.recorded) this.turnTo("peer");
		},
	};

	/** Has the page drawn soon. */
	changed = throttled(() => {
		const now = this.#source.now();
		for (const view of this.#source.loading ? [this.#network] : this.#views) view.draw(now);
	});

	/** Views of the model, and others that are drawn with them. */
	start(model, source, ...others) {
		this.#source = source;
		this.block = new OneBlock(model, source, this.changed);
		this.peers = new Peers(model, source, this.changed);
		const blocks = new Blocks(model, source, this.changed);
		blocks.selected = () => this.block.height;
		this.#network = new Network(model, source);
		const grid = new Grid(model, source, this.changed, this.block);
		this.#views = [...others, this.#network, grid, this.block, blocks, this.peers];
		addEventListener("hashchange", () => this.#go());
		this.#go();
	}

	/** Shows what the address names: a section, or one thing. */
	#go() {
		const [kind, name, detail] = location.hash.slice(1).split("/");
		if (name && Object.hasOwn(this.places, kind)) this.places[kind](name, detail);
	}

	/** Brings a section into sight, and the focus with it, unless the page has just been opened. */
	turnTo(id) {
		const section = byId(id);
		section.hidden = false;
		if (document.readyState === "complete") section.focus({ preventScroll: true });
		const { top, bottom } = section.getBoundingClientRect();
		const isInSight = top >= 0 && (top <= innerHeight * 0.6 || bottom <= innerHeight);
		if (!isInSight) section.scrollIntoView();
	}
}
