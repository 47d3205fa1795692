// Feeds a model from the API of the node that serves the page, while somebody looks at it.
//
// There is one stream, of arrivals, and one request at a time besides: a browser opens six connections to a host for all
// of its tabs together. A tab that is hidden has neither.

import { clock } from "./format.js";
import { askForToken, currentToken, nextToken } from "./token.js";

/** How many blocks are fetched when the page opens, and after a gap. */
const HISTORY = 300;
/** From how many blocks back the stream is to tell what is remembered. */
const OVERLAP = 20;
const POLL = 1000, SILENCE = 50_000, PATIENCE = 10_000;
const LONGEST_PAUSE = 5000;

/** An answer that is no success, in the API's words. */
export class Refusal extends Error {
	/** @type {boolean} Whether the page asks for a token because of it. */
	needsToken = false;

	/** Answer is the body, if it is JSON. */
	constructor(status, message, answer = null) {
		super(message);
		this.status = status;
		this.answer = answer;
	}
}

/** Asks the API, whose address is relative to the page's. */
export async function ask(path, options = {}) {
	const token = currentToken(), headers = { ...options.headers, ...token && { Authorization: `Bearer ${token}` } };
	const res = await fetch(path, { cache: "no-store", redirect: "error", ...options, headers });
	if (res.ok) return res;
	const text = await res.text();
	let message = text, answer = null;
	try {
		answer = JSON.parse(text);
		message = answer.message ?? text;
	} catch { /* a proxy's answer, say */ }
	const refusal = new Refusal(res.status, message.trim().slice(0, 500) || `the answer is ${res.status}`, answer);
	refusal.needsToken = askForToken(token, answer);
	throw refusal;
}

/** What an error has of the API's words. */
const said = error => error instanceof Refusal ? error.message : "";

export const askJSON = async (path, options) => (await ask(path, options)).json();

/** Yields what each line of a stream holds, and says when it is open. One that is silent for longer than the node ever is has broken. */
async function* lines(path, signal, opened) {
	const silence = new AbortController();
	let timer;
	const heard = () => {
		clearTimeout(timer);
		timer = setTimeout(() => silence.abort(new Error("the stream is silent")), SILENCE);
	};
	heard();
	try {
		const res = await ask(path, { signal: AbortSignal.any([signal, silence.signal]) });
		opened?.();
		const reader = res.body.pipeThrough(new TextDecoderStream()).getReader();
		let rest = "";
		for (;;) {
			const { value, done } = await reader.read();
			if (done) return;
			heard();
			const parts = (rest + value).split("\n");
			rest = parts.pop();
			for (const part of parts) {
				if (!part.trim()) continue;
				const line = JSON.parse(part);
				if (line.code && line.message) throw new Refusal(0, line.message);
				yield line;
			}
		}
	} finally {
		clearTimeout(timer);
	}
}

export class Live {
	recorded = false;
	ask = askJSON;
	clock = clock;
	since = null; // since when the node does not answer
	why = ""; // and what was said instead
	refused = ""; // why there is no stream of arrivals
	skew = 0; // by how much the node's clock is ahead of the browser's, in ms
	#locked = false; // the node does not answer without a token
	#polled = false; // the model has the status and the members
	#fetched = false; // and the last blocks, unless the node refuses them
	#model;
	#changed;
	#stop = null;
	#reopen = null; // ends the stream, for another to begin at once
	#opened = null; // is told when one has begun

	/** Tells changed whenever there is something new to draw. */
	constructor(model, changed) {
		this.#model = model;
		this.#changed = changed;
		document.addEventListener("visibilitychange", () => this.#turn());
		this.#turn();
	}

	/** Whether the model still lacks a part of its first data. What it has would be shown as no peers, and no blocks a second. */
	get loading() { return !this.#polled || !this.#fetched; }

	/** @returns {boolean} Whether the node shows nothing without another token. */
	get locked() { return this.since !== null && this.#locked; }

	/** The time by the node's clock, which is the one that blocks have. */
	now() { return Date.now() + this.skew; }

	#turn() {
		if (document.hidden) {
			this.#stop?.abort();
			this.#stop = null;
		} else if (!this.#stop) {
			this.#stop = new AbortController();
			const { signal } = this.#stop;
			this.#again(signal, () => this.#poll(signal));
			this.#again(signal, () => this.#follow(signal));
		}
	}

	/** Does something until the signal, which begins anew when it fails: soon at first, and then less often. */
	async #again(signal, run) {
		for (let pause = 250; !signal.aborted; pause = Math.min(pause * 2, LONGEST_PAUSE)) {
			const begun = Date.now();
			try {
				await run();
			} catch (error) {
				if (signal.aborted) return;
				if (error.needsToken && error.message.includes("needs the scope")) { // asking again is of no use
					await nextToken();
					pause = 125;
				}
			}
			if (Date.now() - begun > 4 * LONGEST_PAUSE) pause = 250;
			await new Promise(done => setTimeout(done, pause * (0.75 + Math.random() / 2)));
		}
	}

	async #poll(signal) {
		const get = async path => {
			const res = await ask(path, { signal: AbortSignal.any([signal, AbortSignal.timeout(PATIENCE)]) });
			const ahead = Date.parse(res.headers.get("date")) - Date.now();
			this.skew = Math.abs(ahead) > 2000 ? ahead : 0; // the header has whole seconds
			return res.json();
		};
		try {
			for (let turn = 0; !signal.aborted; turn++) {
				const status = await get("v1/status"), before = this.#model.status?.genesis_id;
				if (before && before !== status.genesis_id) return location.reload(); // another network is at this address now
				this.#model.setStatus(status);
				const many = this.#model.members.length > 200;
				if (turn % (many ? 5 : 2) === 0) this.#model.setMembers((await get("v1/members")).members, this.now());
				if (turn % 5 === 0) this.#model.setNetwork(await get("v1/network"));
				this.since = null;
				this.#polled = true;
				this.#changed();
				await new Promise(done => setTimeout(done, POLL));
			}
		} catch (error) {
			if (!signal.aborted) this.since ??= Date.now();
			this.why = said(error);
			this.#locked = error.needsToken === true;
			this.#changed();
			throw error;
		}
	}

	async #follow(signal) {
		while (!signal.aborted) {
			const reopen = this.#reopen = new AbortController();
			try {
				return await this.#stream(AbortSignal.any([signal, reopen.signal]));
			} catch (error) {
				if (reopen.signal.aborted) continue;
				this.refused = said(error);
				this.#fetched ||= this.refused !== "";
				throw error;
			}
		}
	}

	async #stream(signal) {
		const { height, base } = await askJSON("v1/status", { signal });
		const { top, pooled } = this.#model;
		const from = Math.max(1, height - HISTORY + 1, Math.min(top, height) - OVERLAP);
		const lacksHistory = height > top + OVERLAP || top === 0 || !this.#fetched;
		const firstHeld = Math.max(from, base);
		if (lacksHistory && firstHeld <= height) await this.history(firstHeld, height, signal);
		this.#fetched = true;
		this.#changed();
		const path = `v1/arrivals?from=${from}` + (pooled.id && `&tx=${pooled.id}`);
		for await (const line of lines(path, signal, () => {
			this.refused = "";
			this.#opened?.();
		})) {
			this.#model.addArrivals(line.arrivals ?? [], line.missed);
			this.#model.addPooled(line.pooled ?? []);
			this.#changed();
		}
	}

	/** Has the stream tell how a transaction comes into the pools, too. It is best asked before there is the transaction. */
	async seek(id) {
		if (this.#model.pooled.id === id) return;
		this.#model.seek(id);
		const open = new Promise(done => this.#opened = done);
		this.#reopen?.abort();
		await Promise.race([open, new Promise(done => setTimeout(done, POLL))]);
	}

	/** Fetches a block, if there is one at a height. */
	async block(height) {
		this.#model.addBlock(await askJSON(`v1/blocks/${height}?txs=none`));
		this.#changed();
	}

	/** Fetches blocks by their heights, which the chain has to have. */
	async history(from, to, signal = new AbortController().signal) {
		const enough = new AbortController();
		try {
			for await (const block of lines(`v1/blocks?from=${from}&txs=none`, AbortSignal.any([signal, enough.signal]))) {
				this.#model.addBlock(block);
				if (block.header.height >= to) break;
			}
		} finally {
			enough.abort();
		}
		this.#changed();
	}

	/** What keeps the page from showing how things are now; "" if nothing does. */
	trouble() {
		if (this.locked) return ""; // the form for the token says so
		if (this.since === null) return this.refused && `This peer does not report how blocks arrive: ${this.refused}. The page keeps retrying.`;
		return `This peer has not answered since ${clock(this.since)}. The data shown is from that time. The page keeps retrying.` + (this.why ? ` Its last answer: ${this.why}` : "");
	}
}
