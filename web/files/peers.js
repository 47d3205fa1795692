// The members of the network, those first of whom nothing is heard, and why one is judged as it is.

import { attribute, byId, keep, make, write, writeWords } from "./dom.js";
import { NONE, byName, clock, count, duration, moment, seconds, things } from "./format.js";
import { isAway, roleOf } from "./model.js";
import { Pages } from "./pages.js";

const ROWS = 15;

/** What the states mean. Whatever else there may be stands as it is. */
const STATES = { alive: "live", suspect: "suspect", dead: "unreachable", left: "has left", tentative: "tentative", asked: "being asked" };
const ORDER = ["dead", "suspect", "asked", "tentative", "alive", "left"];

const ms = nanoseconds => nanoseconds / 1e6;
const ahead = m => m.clock_ahead ? `${duration(Math.abs(ms(m.clock_ahead)))} ${m.clock_ahead > 0 ? "ahead" : "behind"}` : m.neighbour || m.self ? "agrees" : NONE;

/** How far a member is behind. One beyond a partition may just as well be ahead. */
function behind(m, model, now) {
	if (isAway(m)) return "unknown";
	const blocks = model.behind(m, now);
	return blocks ? things(blocks, "block") : NONE;
}

/** Told are those that the node tells of members now, and that no recording has. */
const COLUMNS = [
	{ name: "Peer", value: () => 0 },
	{ name: "State", value: m => ORDER.indexOf(m.state), cell: m => (STATES[m.state] ?? m.state) + (m.silent ? ` for ${seconds(ms(m.silent))}` : "") },
	{ name: "Height", number: true, spare: true, value: (m, model) => -model.heightOf(m), cell: (m, model) => (isAway(m) ? "≥ " : "") + count(model.heightOf(m)) },
	{ name: "Behind", number: true, value: (m, model, now) => -model.behind(m, now), cell: behind },
	{ name: "Round trip", told: true, number: true, spare: true, value: m => m.round_trip || Infinity, cell: m => m.round_trip ? duration(ms(m.round_trip)) : NONE },
	{ name: "Passed on", number: true, title: "How often a peer had a block from this one first, since this page was opened", value: (m, model) => -model.gave(m.peer_id), cell: (m, model) => count(model.gave(m.peer_id)) },
	{ name: "Clock", told: true, wide: true, value: m => -Math.abs(m.clock_ahead), cell: ahead },
	{ name: "Software", told: true, wide: true, value: m => m.software, cell: m => m.software || NONE },
];

const classes = c => [c.number && "number", c.spare && "spare", c.wide && "wide-only"].filter(Boolean).join(" ");

export class Peers {
	#model;
	#source;
	#columns;
	#changed;
	#pages;
	#column = COLUMNS[1];
	#chosen = "";
	#account = null; // as /v1/members/{peer} has it
	#looking = null;

	constructor(model, source, changed) {
		this.#model = model;
		this.#source = source;
		this.#columns = COLUMNS.filter(c => !c.told || !source.recorded);
		this.#changed = changed;
		this.#pages = new Pages(byId("peers-pages"), ROWS, "peers", changed);
		byId("peers-head").append(make("tr", {}, ...this.#columns.map(c => make("th", { scope: "col", class: classes(c) }, make("button", {
			type: "button", title: c.title, click: () => {
				this.#column = c;
				this.#pages.show(0);
				changed();
			},
		}, c.name)))));
		byId("peer-close").addEventListener("click", () => {
			const row = byId("peers-rows").querySelector("[aria-current] a");
			history.replaceState(null, "", "#peers");
			this.choose("");
			row?.focus();
		});
	}

	/** Shows why a member is judged as it is; "" shows nobody. */
	choose(id) {
		this.#looking?.abort();
		this.#looking = new AbortController();
		[this.#chosen, this.#account] = [id, null];
		if (id && !this.#source.recorded) this.#look(this.#looking.signal);
		this.#changed();
	}

	async #look(signal) {
		while (!signal.aborted) {
			if (!document.hidden) {
				try {
					this.#account = await this.#source.ask(`v1/members/${encodeURIComponent(this.#chosen)}`, { signal });
				} catch (error) {
					if (signal.aborted) return;
					this.#account = { error: error.message };
				}
				this.#changed();
			}
			await new Promise(done => setTimeout(done, 2000));
		}
	}

	draw(now) {
		const model = this.#model, { value } = this.#column;
		const order = (a, b) => a < b ? -1 : a > b ? 1 : 0;
		const rows = model.members.map(m => ({ m, key: value(m, model, now) }))
			.sort((a, b) => order(a.key, b.key) || byName.compare(model.label(a.m.peer_id), model.label(b.m.peer_id))).map(r => r.m);
		[...byId("peers-head").rows[0].cells].forEach((th, i) => attribute(th, "aria-sort", this.#columns[i] === this.#column ? "ascending" : undefined));
		keep(byId("peers-rows"), this.#pages.of(rows), m => m.peer_id, m => build(m, this.#columns), (row, m) => {
			attribute(row, "aria-current", m.peer_id === this.#chosen ? "true" : undefined);
			attribute(row, "class", m.state === "alive" || m.state === "left" ? "" : "absent");
			const roles = [m.self && "this peer", roleOf(model.status, m.peer_id)].filter(Boolean).join(", ");
			writeWords(row.querySelector("a"), model.label(m.peer_id)); // apart from the roles, which a name must not imitate
			write(row.querySelector("small"), roles);
			this.#columns.forEach((c, i) => i && write(row.cells[i], c.cell(m, model, now)));
		});
		this.#drawAccount();
	}

	#drawAccount() {
		const a = this.#account;
		byId("peer").hidden = !a;
		if (!a) return;
		write(byId("peer-title"), `Peer ${this.#model.label(this.#chosen)}`);
		const facts = a.error ? [["Not known", a.error]] : account(a);
		const software = this.#model.members.find(m => m.peer_id === this.#chosen)?.software;
		if (software) facts.push(["Software", software]);
		keep(byId("peer-facts"), [["ID", this.#chosen], ...facts], ([name, , key]) => key ?? name, ([name]) => make("div", {}, make("dt", {}, name), make("dd")), (e, [, text]) => write(e.lastElementChild, text));
	}
}

function build(m, columns) {
	const cells = columns.slice(1).map(c => make("td", { class: classes(c) }));
	return make("tr", {}, make("th", { scope: "row" }, make("a", { href: `#peer/${m.peer_id}`, class: "id", title: m.peer_id }), " ", make("small")), ...cells);
}

/** Why a member is judged as it is, in words. */
function account(a) {
	const judged = j => `${STATES[j.state] ?? j.state}: nothing had been heard of it for ${duration(ms(j.silent))}`
		+ (j.accusers.length ? `, and ${things(j.accusers.length, "neighbour")} suspected it too` : "");
	return [
		["Now", `${STATES[a.now.state] ?? a.now.state}, last heard of ${duration(ms(a.now.silent))} ago` + (a.pause ? `; usually every ${duration(ms(a.pause))}` : "")],
		["Suspected by", `${count(a.suspected_by)} of ${things(a.voters, "vote")}`],
		["Connection", a.neighbour ? "this peer is connected to it" : "none from this peer"],
		["Clock", ahead(a)],
		["Addresses", a.addrs.join("  ") || NONE],
		...Object.entries(a.tags ?? {}).sort().map(([key, value]) => ["Its tag", `${key}=${value}`, `tag ${key}`]),
		...(a.two_faced ? [["Equivocation", "It has signed conflicting records, and its votes are ignored for an hour."]] : []),
		...a.history.toReversed().map(j => [Date.now() - Date.parse(j.at) < 12 * 3600_000 ? clock(Date.parse(j.at)) : moment(Date.parse(j.at)), judged(j), j.at + j.state]), // two can come at one time
	];
}
