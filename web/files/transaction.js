// A transaction: written and signed here, or looked up, and followed until it is everywhere.

import { drawFacts, resultFacts } from "./application.js";
import { attribute, byId, keep, make, write } from "./dom.js";
import { count, duration, moment, share, things } from "./format.js";
import { key, obstacle } from "./key.js";
import { askJSON, Refusal } from "./live.js";
import { base64, changesRules, contentOf, expiryAt, idOf, peerID, signed } from "./tx.js";

/** The minimum interval between two look-ups, in ms. */
const LOOK = 300;
/** How long the peer holds a submission until it is committed. After that the page shows that the transaction is pending. */
const SUBMIT_WAIT = "1s";
/** How long the peer holds a look-up while the transaction is pending. */
const LOOK_WAIT = "20s";

/** The last step, by the status of the execution. */
const EXECUTION = { pending: "Waits for this peer's application", executed: "Executed by this peer's application", unknown: "This peer does not have the result" };

export class Transaction {
	#model;
	#live;
	#changed;
	#onBlock;
	#id = ""; // that is shown
	#sent = null; // when it was submitted from here
	#found = null; // as /v1/txs has it
	#committed = null; // how long after
	#looking = null;
	#checkedWriters = false;

	/** OnBlock is told the height of the block that has what was submitted. */
	constructor(model, live, changed, onBlock) {
		this.#model = model;
		this.#live = live;
		this.#changed = changed;
		this.#onBlock = onBlock;
		const why = obstacle();
		byId("submit").hidden = why !== "";
		byId("unsigned").hidden = why === "";
		if (why) byId("unsigned").append(`${why} In a terminal, this does the same: `, make("code", {}, `peer tx submit 'hello, world' --api ${location.host}`));
		byId("submit").addEventListener("submit", event => {
			event.preventDefault();
			this.#submit(byId("payload").value || byId("payload").placeholder);
		});
	}

	/**
	 * Replaces the form by an explanation if the rules do not let this browser's key write.
	 * @returns {Promise<void>}
	 */
	async #checkWriters() {
		const { rules } = await askJSON("v1/rules?before=1");
		if (rules.write_access !== "list") return;
		const id = peerID(new Uint8Array(await crypto.subtle.exportKey("raw", (await key()).publicKey)));
		if (rules.writers.includes(id)) return;
		write(byId("own-key"), id);
		[byId("submit").hidden, byId("writers").hidden] = [true, false];
	}

	async #submit(text) {
		const button = byId("submit").querySelector("button");
		button.disabled = true;
		write(byId("submit-problem"), "");
		try {
			const { genesis_id, height, limits } = await askJSON("v1/status");
			const [nonce] = crypto.getRandomValues(new BigUint64Array(1));
			const bytes = await signed(await key(), genesis_id, { nonce, expiry: expiryAt(height, limits.max_lifetime), payload: new TextEncoder().encode(text) });
			const id = await idOf(bytes);
			await this.#live.seek(id);
			const sent = performance.now();
			const { verdicts: [verdict], note } = await askJSON(`v1/txs?wait=${SUBMIT_WAIT}`, {
				method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ txs: [base64(bytes)] }),
			});
			if (verdict.status === "refused") throw new Error(`This peer refuses it${verdict.retry ? " for now" : ""}: ${verdict.reason}`);
			history.replaceState(null, "", `#tx/${id}`);
			this.show(id, sent);
			if (verdict.status === "committed") this.#committed = performance.now() - sent;
			byId("payload").value = "";
			if (note) write(byId("submit-problem"), note);
		} catch (error) {
			write(byId("submit-problem"), error instanceof TypeError ? "This peer does not answer." : error.name === "NotSupportedError" ? "This browser does not support Ed25519, with which transactions are signed: use a newer one, or peer tx submit." : error.message);
		} finally {
			button.disabled = false;
		}
	}

	/** Shows a transaction by its ID, or the beginning of it. */
	show(id, sent = null) {
		this.#looking?.abort();
		this.#looking = new AbortController();
		[this.#id, this.#sent, this.#found, this.#committed] = [id, sent, null, null];
		const right = /^([0-9a-f]{2}){4,32}$/i.test(id);
		write(byId("outcome"), right ? "" : `${id} is not a transaction ID or a prefix of one.`);
		if (right) this.#look(this.#looking.signal);
		this.#changed();
	}

	async #look(signal) {
		while (!signal.aborted) {
			const next = performance.now() + (document.hidden ? 10 * LOOK : LOOK), wait = this.#found ? `?wait=${LOOK_WAIT}` : "";
			const wasCommitted = this.#found?.status === "committed";
			try {
				this.#found = await askJSON(`v1/txs/${encodeURIComponent(this.#id)}${wait}`, { signal });
				this.#id = this.#found.id;
			} catch (error) {
				if (signal.aborted) return;
				if (error instanceof Refusal && error.status === 404) {
					const why = error.answer?.reason || error.answer?.message;
					write(byId("outcome"), `This peer knows no transaction ${this.#id}${this.#sent === null ? "" : " any more"}${why ? `: ${why}` : ""}.`);
					this.#found = null;
					this.#changed();
					return;
				}
			}
			this.#changed();
			if (this.#found?.status === "pending") this.#live.seek(this.#found.id);
			if (this.#found?.status === "committed") {
				if (this.#sent !== null && !wasCommitted) {
					this.#committed ??= performance.now() - this.#sent;
					this.#onBlock(this.#found.height);
				}
				if (this.#found.execution !== "pending") return;
			}
			await new Promise(done => setTimeout(done, next - performance.now()));
		}
	}

	draw() {
		if (!this.#checkedWriters && !obstacle()) this.#checkWriters().catch(() => {}); // the form stays, and a refusal gives the reason
		this.#checkedWriters = true;
		this.#drawInvitation();

		const found = this.#found;
		byId("tx-none").hidden = this.#id !== "";
		byId("steps").hidden = byId("tx-facts").hidden = !found;
		if (!found) return;
		keep(byId("steps"), this.#steps(found), s => s.name, () => make("li"), (e, s) => {
			attribute(e, "class", s.done ? "done" : "due");
			if (s.href) {
				if (!e.firstElementChild) e.replaceChildren(make("a", { href: s.href }, s.text));
				else write(e.firstElementChild, s.text);
			} else {
				write(e, s.text);
			}
		});
		const { tx } = found;
		const facts = !tx ? [["ID", found.id], ["Content", "This peer no longer holds the block."]] : [["ID", found.id], ["Payload", contentOf(tx)], ["Sender", tx.sender], ["Nonce", tx.nonce_text], ["Expires", changesRules(tx) ? "never" : `after block ${count(tx.expiry)}`]];
		drawFacts(byId("tx-facts"), found.result ? [...facts, ...resultFacts(found.result)] : facts);
	}

	#drawInvitation() {
		const isChainEmpty = this.#model.status !== null && this.#model.tip === 0;
		byId("no-block").hidden = !isChainEmpty;
		write(byId("invitation"), isChainEmpty ? "Submit the first transaction, and watch it spread:" : "Write something into the chain, and watch it spread:");
	}

	/** Whose pools it has come into. */
	#pools(id) {
		const { pooled } = this.#model, times = pooled.id === id ? [...pooled.at.values()] : [];
		if (times.length < 2) return this.#sent === null ? "Known to this peer" : "acknowledged by this peer, which forwards it";
		return `${this.#sent === null ? "In" : "in"} the pools of ${things(times.length, "peer")}: the last had it ${duration(Math.max(...times) - Math.min(...times))} after the first`;
	}

	#steps(found) {
		const steps = [{ name: "pool", done: true, text: (this.#sent === null ? "" : "Signed by this browser, and ") + this.#pools(found.id) }];
		if (found.status !== "committed") return [...steps, { name: "block", text: "Waits for a block" }];
		const block = this.#model.block(found.height);
		const when = this.#committed !== null ? `, ${duration(this.#committed)} after it was submitted` : block?.seen ? `, made at ${moment(block.time)}` : "";
		steps.push({ name: "block", done: true, href: `#block/${found.height}`, text: `In block ${count(found.height)}${when}` });
		const reach = this.#model.reach(block ?? { height: found.height });
		steps.push({ name: "peers", done: reach.awaited === 0, text: `On ${share(reach)} peers` });
		if (found.execution) steps.push({ name: "execution", done: Boolean(found.result), text: EXECUTION[found.execution] ?? found.execution });
		return steps;
	}
}
