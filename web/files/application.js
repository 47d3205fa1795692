// The peer's application: its state, and queries.

import { byId, keep, make, write } from "./dom.js";
import { count, things } from "./format.js";
import { askJSON } from "./live.js";
import { base64, fromBase64, readable } from "./tx.js";

/**
 * The rows of a list for a transaction's result, or for the answer to a query.
 * @param {{code: number, log: string, data: string, truncated?: boolean}} result
 * @returns {[string, string][]}
 */
export function resultFacts({ code, log, data, truncated }) {
	const facts = [["Code", code === 0 ? "0 (success)" : String(code)]];
	if (log) facts.push(["Log", log]);
	if (data) facts.push(["Data", readable(fromBase64(data))]);
	if (truncated) facts.push(["Truncated", "The log or the data exceeded the limits."]);
	return facts;
}

/**
 * Shows rows in a description list.
 * @param {HTMLElement} list
 * @param {[string, string][]} facts
 */
export function drawFacts(list, facts) {
	const build = ([name]) => make("div", {}, make("dt", {}, name), make("dd", { dir: ["Payload", "Log", "Data"].includes(name) ? "auto" : undefined }));
	keep(list, facts, f => f[0], build, (e, [, text]) => write(e.lastElementChild, text));
}

export class Application {
	#model;
	#asked = 0; // counts the queries, so that only the last one's answer is shown

	/** @param {import("./model.js").Model} model */
	constructor(model) {
		this.#model = model;
		byId("query").addEventListener("submit", event => {
			event.preventDefault();
			this.#query();
		});
	}

	/** Asks for a state that has all blocks that the page shows, and so what was submitted from here. */
	async #query() {
		const number = ++this.#asked;
		const request = { path: byId("query-path").value, data: base64(new TextEncoder().encode(byId("query-data").value)), min_height: this.#model.tip };
		let facts = [], problem = "";
		try {
			const answer = await askJSON("v1/query", { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(request) });
			facts = [["Height", count(answer.height)], ...resultFacts(answer)];
		} catch (error) {
			problem = error instanceof TypeError ? "This peer does not answer." : error.message;
		}
		if (number !== this.#asked) return;
		drawFacts(byId("answer"), facts);
		write(byId("query-problem"), problem);
	}

	draw() {
		const app = this.#model.status?.app;
		byId("application").hidden = !app;
		if (!app) return;
		const hash = app.hash ? `, with the hash ${app.hash.slice(0, 16)}` : "";
		const agreeing = app.compared_at ? ` ${things(app.agreeing, "other peer has", "other peers have")} the same state.` : "";
		const differing = app.differing.length ? ` Another state is reported by ${app.differing.map(this.#model.label).join(", ")}.` : "";
		write(byId("application-note"), `At height ${count(app.height)}${hash}.${agreeing}${differing}`);
	}
}
