// The account of a block: who made it, who was a member then, and how and when it came to each peer. Every view of the live page and of a
// replay takes these facts from here. docs/account.md defines them. What is unknown is null.

/**
 * @typedef {"own" | "push" | "shards" | "pull" | "catch-up"} Way
 *
 * @typedef {object} Account
 * @property {number} height
 * @property {string | null} producer ID of the peer that the header names.
 * @property {Part[]} peers One for each member that counts, and for each former one that has reported the block.
 *
 * @typedef {object} Part One peer's part in an account. Times are in ms since the block was made.
 * @property {string} peer Its ID.
 * @property {boolean | null} wasMember False: it first started after the block was made.
 * @property {boolean} has It is known to have the block. False is no proof of the opposite: see Model.misses.
 * @property {Way | null} way Only the producer's is "own".
 * @property {string | null} sender ID of the neighbour that first announced or sent the block.
 * @property {number | null} hop The number of peers that relayed the announcement: 0 if it came straight from the orderer that spread it.
 * @property {number | null} arrivedMs When it had the whole block. Older peers do not report that.
 * @property {number | null} finalMs When it accepted the block: it had all earlier blocks too and, with several orderers, the seal.
 *
 * @typedef {object} Arrival What the model keeps of a report.
 * @property {string} peer
 * @property {Way | ""} via
 * @property {string} from
 * @property {number} hop Negative: unknown.
 * @property {number} ms The time of finality.
 * @property {number | null} arrivedMs
 * @property {boolean | null} wasMember
 *
 * @typedef {{height: number, time?: number, producer?: string, arrivals?: Map<string, Arrival> | null}} Block
 * @typedef {{peer_id: string}} Member
 * @typedef {object} Model The part of the model that an account needs.
 * @property {Member[]} counted
 * @property {(height: number) => Block | undefined} block
 * @property {(member: any, block: any) => boolean} has
 * @property {(id: string, block: any) => boolean | null} wasMember
 */

/**
 * Returns the account of the block at a height, or null if the model does not know the block.
 * @param {Model} model
 * @param {number} height
 * @returns {Account | null}
 */
export function accountOf(model, height) {
	const block = model.block(height);
	if (!block) return null;

	const members = new Map(model.counted.map(member => [member.peer_id, member]));
	const ids = new Set([...members.keys(), ...block.arrivals?.keys() ?? []]);
	const peers = [...ids].map(id => partOf(model, members.get(id) ?? { peer_id: id }, block));
	return { height, producer: block.producer || null, peers };
}

/**
 * Returns one member's part in the account of a block.
 * @param {Model} model
 * @param {Member} member
 * @param {Block} block
 * @returns {Part}
 */
export function partOf(model, member, block) {
	const peer = member.peer_id, arrival = block.arrivals?.get(peer);
	const way = wayOf(peer, block);
	const wasAnnounced = way !== null && way !== "own" && way !== "catch-up";

	return {
		peer,
		wasMember: arrival?.wasMember ?? model.wasMember(peer, block),
		has: model.has(member, block),
		way,
		sender: arrival?.from || null,
		hop: wasAnnounced && arrival && arrival.hop >= 0 ? arrival.hop : null,
		arrivedMs: arrival?.arrivedMs ?? null,
		finalMs: arrival?.ms ?? null,
	};
}

/**
 * Returns the way by which a block came to a peer. The header is enough to know the producer's.
 * @param {string} peer
 * @param {Block} block
 * @returns {Way | null}
 */
export function wayOf(peer, block) {
	const reported = block.arrivals?.get(peer)?.via;
	return reported || (peer === block.producer ? "own" : null);
}

/**
 * Whether push has brought a block. Shards follow a pushed announcement, so they count as push.
 * @param {string | null} way
 * @returns {boolean}
 */
export const isPush = way => way === "push" || way === "shards";

/**
 * Whether an arrival counts in times, and can be late: a member got a block of another peer, in a known way.
 * @param {Pick<Arrival, "via" | "wasMember">} arrival
 * @returns {boolean}
 */
export const isDelivery = ({ via, wasMember }) => via !== "" && via !== "own" && wasMember !== false;

/**
 * Corrects a report by the header. Older orderers also call a block their own if they have only spread it again.
 * @param {Arrival} arrival
 * @param {Block} block
 * @returns {Arrival}
 */
export function checked(arrival, { producer }) {
	const isFalseClaim = arrival.via === "own" && Boolean(producer) && arrival.peer !== producer;
	return isFalseClaim ? { ...arrival, via: "" } : arrival;
}

const BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";

/**
 * Returns the peer ID for the Ed25519 key in a header.
 * @param {string} key in hexadecimal
 * @returns {string}
 */
export function peerOfKey(key) {
	// The ID is the base58 form of a zero byte, which is written as "1", five fixed bytes, and the key.
	let digits = "";
	for (let rest = BigInt(`0x2408011220${key}`); rest > 0n; rest /= 58n) digits = BASE58[Number(rest % 58n)] + digits;
	return "1" + digits;
}
