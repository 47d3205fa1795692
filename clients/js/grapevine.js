// Client of a Grapevine network, for Node.js 20 and browsers. docs/clients.md is the manual.
//
// It uses one peer at a time, and moves on when that peer fails or lags behind. Every retry sends the same signed bytes, which the chain
// commits at most once. Peers need release 0.4.0 or later. types.d.ts declares and documents what programs see.

/** @import { Abortable, Answer, Batch, Block, Bytes, Cursor, Entry, Filter, Json, Options, Receipt, Result } from "./types.js" */

import { answerTimeout, checkTrust, heartbeatTimeout, OtherChain, Peer, PeerError, Peers, sleep, Tour, turn } from "./peers.js";

export { OtherChain, Pruned } from "./peers.js";

const peersOwn = ["halted", "not_admitted", "undetermined"]; // refusals that another peer may not share
const maxRequest = 4 << 20; // bytes above which a peer gives no verdict on a transaction, but refuses the request; no network allows as much
const checkpointSyntax = /^(\d+)(?:\.(\d+))?(?:@([0-9a-f]{16})(?::([0-9a-f]{64}))?)?$/; // HEIGHT.INDEX@NETWORK:BLOCK

// The fields of answers without which they count as damaged.
const txShape = { id: "", sender: "", payload: "", kind: 0 };
const batchShape = { height: 0, block_id: "", txs: [{ index: 0, tx: txShape }] };
const blockShape = { header: { height: 0, id: "", parent: "" }, body: { transactions: [txShape] } };
const answerShape = { height: 0, code: 0, log: "", data: "" };
const verdictsShape = { verdicts: [{ id: "", status: "", code: "", height: 0 }] };

class TxError extends Error {
  id = "";
}

export class Refused extends TxError {
  name = "Refused";

  /** @param {string} code @param {string} reason @param {Result} [check] */
  constructor(code, reason, check) {
    super(`the transaction was refused: ${reason}`);
    this.code = code;
    this.reason = reason;
    this.check = check;
  }
}

export class Expired extends TxError {
  name = "Expired";
}

export class Unknown extends TxError {
  name = "Unknown";

  /** @param {Uint8Array} tx @param {unknown} cause */
  constructor(tx, cause) {
    super(`the outcome is unknown, so commit the same transaction again: ${cause}`, { cause });
    this.tx = tx;
  }
}

export class NoResult extends TxError {
  name = "NoResult";

  /** @param {Receipt} receipt @param {unknown} cause */
  constructor(receipt, cause) {
    super(`the transaction is in block ${receipt.height}, but its result is unknown: ${cause}`, { cause });
    this.receipt = receipt;
  }
}

export async function generateKey() {
  return /** @type {CryptoKeyPair} */ (await crypto.subtle.generateKey("Ed25519", false, ["sign", "verify"]));
}

/** @param {string} text @returns {Promise<CryptoKeyPair>} */
export async function importKey(text) {
  const pem = /-----BEGIN PRIVATE KEY-----([^-]+)-/.exec(text);
  if (!pem && !/^[0-9a-f]{64}$/i.test(text.trim())) {
    throw new Error("want 64 hexadecimal digits or an Ed25519 key in PEM: create one with peer key new --file FILE");
  }
  const der = pem ? fromBase64(pem[1]) : fromHex(`302e020100300506032b657004220420${text.trim()}`); // the header of PKCS #8
  const privateKey = await crypto.subtle.importKey("pkcs8", der, "Ed25519", true, ["sign"]);
  const { kty, crv, x } = await crypto.subtle.exportKey("jwk", privateKey);
  return { privateKey, publicKey: await crypto.subtle.importKey("jwk", { kty, crv, x }, "Ed25519", true, ["verify"]) };
}

export class Client {
  #peers;
  #key;

  /** @param {string[]} peers @param {Options} [options] */
  constructor(peers, options = {}) {
    if (!Array.isArray(peers) || peers.length === 0) throw new Error('peers: want a list of addresses, such as ["127.0.0.1:9700"]');
    checkTrust(peers, options);
    this.#peers = new Peers(peers.map((address) => new Peer(address, options)), options);
    this.#key = options.key;
  }

  /** @param {Abortable} [options] */
  async height({ signal } = {}) {
    await new Tour(this.#peers, signal).status();
    return this.#peers.height;
  }

  /** @param {string} path @param {Abortable} [options] */
  async get(path, { signal } = {}) {
    if (!path.startsWith("/")) throw new Error(`path ${path}: want one that begins with a slash`); // else it would change the token's host
    return new Tour(this.#peers, signal).do((peer) => peer.ask(path, { signal }));
  }

  /** @param {Bytes} payload @param {Abortable} [options] */
  async sign(payload, { signal } = {}) {
    if (!this.#key) throw new Error("signing: the client has no key: give it one from generateKey or importKey");
    const body = bytesOf(payload);
    const { genesis_id, limits } = await new Tour(this.#peers, signal).status().catch((error) => Promise.reject(own(error, signal)));
    const head = new Uint8Array(54);
    head[0] = 1;
    head.set(new Uint8Array(await crypto.subtle.exportKey("raw", this.#key.publicKey)), 2);
    crypto.getRandomValues(head.subarray(34, 42));
    const view = new DataView(head.buffer);
    view.setBigUint64(42, BigInt(this.#peers.height + limits.max_lifetime - Math.min(Math.floor(limits.max_lifetime / 10), 2000)));
    view.setUint32(50, body.length);
    const signed = concat(bytesOf("grapevine transaction 1\0"), fromHex(genesis_id), head, body);
    return concat(head, body, new Uint8Array(await crypto.subtle.sign("Ed25519", this.#key.privateKey, signed)));
  }

  /** @param {Bytes} payload @param {Abortable} [options] */
  async submit(payload, options) {
    return this.commit(await this.sign(payload, options), options);
  }

  /** @param {Uint8Array} signed @param {Abortable} [options] */
  async commit(signed, { signal } = {}) {
    const tx = new Uint8Array(signed); // a copy, as in bytesOf
    const digest = await crypto.subtle?.digest("SHA-256", tx); // a page without HTTPS lacks it
    const commit = new Commit(new Tour(this.#peers, signal), tx, digest ? toHex(new Uint8Array(digest)) : "");
    try {
      return await commit.run();
    } catch (error) {
      const outcome = commit.outcome(own(error, signal));
      if (outcome instanceof TxError) outcome.id = commit.id;
      throw outcome;
    }
  }

  /** @param {string} path @param {Bytes} [data] @param {Abortable & {minHeight?: number}} [options] @returns {Promise<Answer>} */
  async query(path, data = "", { minHeight = 0, signal } = {}) {
    const body = { path, data: toBase64(bytesOf(data)), min_height: Math.max(minHeight, this.#peers.floor), wait: turn * 1e6 };
    const request = { body, signal, timeout: turn + answerTimeout, shape: answerShape };
    const answer = await new Tour(this.#peers, signal).do((peer) => peer.ask("/v1/query", request));
    this.#peers.reached(answer.height);
    return { code: answer.code, log: answer.log, data: fromBase64(answer.data), height: answer.height };
  }

  /** @param {Cursor | string} [from] @param {Abortable & Filter} [options] @returns {AsyncGenerator<Batch>} */
  async *txs(from = { height: 1 }, options = {}) {
    let place = Place.of(from);
    warnOfUnknownOptions(options);
    const filter = filterQuery(options);
    const path = () => `/v1/txs?${place.query()}&${filter}`;
    /** @type {(batch: Json) => [number, boolean]} */
    const placeOf = (batch) => [batch.height, batch.block_id !== "" && obeysFilter(batch, options)];
    const results = options.results || options.successful;

    for await (const batch of this.#follow(place, path, placeOf, batchShape, { signal: options.signal, results })) {
      place = new Place(batch.height + 1, 0, "", batch.block_id);
      const entries = batch.txs.map((/** @type {Json} */ t) => {
        const entry = entryOf(batch, t.index, t.tx);
        return results ? { ...entry, result: resultOf(t) } : entry;
      });
      const checkpoint = `${place.height}@${this.#peers.network?.slice(0, 16)}:${place.block}`;
      yield { entries, next: { height: place.height, index: 0 }, checkpoint };
    }
  }

  /** @param {number} [from] @param {Abortable} [options] @returns {AsyncGenerator<Block>} */
  async *blocks(from = 1, { signal } = {}) {
    let parent;
    const path = (/** @type {number} */ height) => `/v1/blocks?txs=full&from=${height}`;
    /** @type {(block: Json, next: number) => [number, boolean]} */
    const placeOf = ({ header }, next) => [header.height, header.height === next];
    for await (const { header, body } of this.#follow(new Place(from), path, placeOf, blockShape, { signal })) {
      if (parent && header.parent !== parent) throw new OtherChain(`block ${header.height} does not follow the block before it: the peers have different chains`);
      parent = header.id;
      yield { header, entries: /** @type {Json[]} */ (body.transactions).flatMap((tx, i) => (tx.kind === 0 ? [entryOf(header, i, tx)] : [])) };
    }
  }

  /**
   * Yields the messages of a stream up to its end, and continues it at other peers.
   * @param {Place} start @param {(height: number) => string} path
   * @param {(message: Json, next: number) => [number, boolean]} placeOf Its height, and whether it continues the stream at the next one.
   * @param {Json} shape @param {Abortable & {results?: boolean}} options
   */
  async *#follow(start, path, placeOf, shape, { signal, results }) {
    const peers = this.#peers, tour = new Tour(peers, signal);
    const { genesis_id } = await tour.status();
    start.check(genesis_id, peers.height);

    /** Returns the height of the last block that a peer could send now. @param {Json} status */
    const reach = (status) => (results ? (status.app?.height ?? 0) : status.height);
    let height = start.height;
    for (;;) {
      const opened = performance.now();
      try {
        for await (const message of tour.peer.lines(path(height), { signal, shape, timeout: peers.all.length > 1 ? turn : heartbeatTimeout })) {
          const [reached, continues] = placeOf(message, height);
          if (reached >= height) { // else it is a heartbeat
            if (!continues) {
              const text = `has not sent the requested stream at block ${height}: does a proxy drop the URL's parameters?`;
              throw new PeerError(`${tour.peer.address} ${text}`, { final: true });
            }
            height = reached + 1;
            tour.progress();
            yield message;
          }
          if (message.end) return;
        }
      } catch (error) {
        if (!(error instanceof PeerError)) throw error;
        if (error.silent || (performance.now() - opened > turn && !error.final)) tour.progress(); // the chain may have been idle
        if (error.silent) {
          const answers = await peers.survey(signal);
          const ahead = answers.filter(({ status: s }) => s.genesis_id === peers.network && s.base <= height && height <= reach(s));
          tour.moveOn((peer) => ahead.some((a) => a.peer === peer)); // in turn, since a peer that is ahead may refuse the stream
        } else {
          await tour.fail(error);
        }
      }
      await tour.status();
    }
  }
}

/** A cursor with what is known of its chain. */
class Place {
  /**
   * @param {number} height @param {number} index
   * @param {string} network The first digits of its ID.
   * @param {string} block The ID of the last block of which anything was read.
   */
  constructor(height, index = 0, network = "", block = "") {
    this.height = Math.max(height, 1);
    this.index = index;
    this.network = network;
    this.block = block;
  }

  /** @param {Cursor | string} from */
  static of(from) {
    if (typeof from !== "string") return new Place(from.height, from.index ?? 0);

    const match = checkpointSyntax.exec(from || "1");
    if (!match) throw new Error(`checkpoint "${from.slice(0, 120)}": want a whole checkpoint of a stream`);
    const [, height, index = "0", network, block] = match;
    return new Place(Number(height), Number(index), network, block);
  }

  query() {
    const name = this.index > 0 && this.block ? "block_id" : "parent";
    return `from=${this.height}&index=${this.index}&${name}=${this.block}`;
  }

  /** Refuses another network, and warns if the place is beyond the chain. @param {string} network @param {number} tip */
  check(network, tip) {
    if (!network.startsWith(this.network)) {
      throw new OtherChain(`the peers have another chain: their genesis is ${network.slice(0, 16)}, and the checkpoint's is ${this.network}`);
    }

    const lastRead = this.index > 0 ? this.height : this.height - 1;
    if (lastRead > tip) {
      console.warn(`grapevine-client: the cursor is at block ${this.height}, but the chain ends at ${tip}: ` +
        "the stream skips everything below the cursor. Is the peer behind, or is the cursor from another chain?");
    }
  }
}

/** A misspelt filter would select too much. It is no error, since earlier releases took any option. @param {object} options */
function warnOfUnknownOptions(options) {
  const known = ["senders", "prefix", "results", "successful", "since", "until", "to", "signal"];
  for (const name of Object.keys(options)) {
    if (!known.includes(name)) console.warn(`grapevine-client: txs ignores the option ${name}: want one of ${known.join(", ")}`);
  }
}

/** Returns a filter as part of a URL. Older peers refuse parameters that they do not know, so it has only those in use. @param {Filter} filter */
function filterQuery({ senders = [], prefix = "", results, successful, since, until, to }) {
  const parts = [`prefix=${toHex(bytesOf(prefix)).replace(/../g, "%$&")}`, ...senders.map((s) => `sender=${encodeURIComponent(s)}`)];
  if (results) parts.push("results=true");
  if (successful) parts.push("successful=true");

  for (const [name, bound] of Object.entries({ since, until, to })) {
    if (bound === undefined) continue;
    parts.push(`${name}=${encodeURIComponent(bound instanceof Date ? bound.toISOString() : bound)}`);
  }
  return parts.join("&");
}

/** Reports whether a message has the requested results, and lies within the end. @param {Json} batch @param {Filter} filter */
function obeysFilter({ height, txs }, { results, successful, to = Infinity }) {
  if (height > to) return false;
  if (successful) return txs.every((/** @type {Json} */ t) => t.result?.code === 0);
  return !results || txs.every((/** @type {Json} */ t) => t.result);
}

/** The state of one call of Client.commit. */
class Commit {
  /** The number of attempts that are not proven to have had no effect. Only send changes it. */
  doubts = 0;
  /** @type {Receipt | undefined} */
  receipt;
  /** @type {Refused | undefined} */
  refusal;

  /** @param {Tour} tour @param {Uint8Array} tx @param {string} id */
  constructor(tour, tx, id) {
    this.tour = tour;
    this.tx = tx;
    this.id = id;
  }

  /** Returns what the program is told if the call ends with an error. @param {unknown} error */
  outcome(error) {
    if (error instanceof Expired) return error;
    if (this.receipt) return new NoResult(this.receipt, error);
    return this.doubts > 0 ? new Unknown(this.tx, error) : (this.refusal ?? error);
  }

  async run() {
    if (this.tx.length > maxRequest) throw new Refused("too_large", `it is too large: ${this.tx.length} bytes, want at most the network's max_tx_bytes`);
    const body = { txs: [toBase64(this.tx)], wait: turn * 1e6 };
    for (;;) {
      const verdict = await this.tour.do((peer) => this.send(peer, body));
      if (verdict.status === "refused") {
        await this.refused(verdict);
        continue;
      }
      if (this.receipt && !verdict.height) {
        await this.tour.fail(new PeerError(`${this.tour.peer.address} does not have the block yet`));
        continue;
      }
      if (verdict.status !== "committed" || !verdict.height) {
        this.tour.progress();
        this.tour.rotate(); // the peer may be cut off from the orderers
        await sleep(50, this.tour.signal);
        continue;
      }
      this.receipt = { id: verdict.id, height: verdict.height, index: verdict.index, result: resultOf(verdict) };
      this.tour.peers.reached(verdict.height);
      if (this.receipt.result || !this.tour.peers.hasApp) return this.receipt;
      await this.tour.fail(new PeerError(`${this.tour.peer.address} does not have the result`, { final: verdict.execution !== "pending" }));
    }
  }

  /** Returns a peer's verdict. @param {Peer} peer @param {Json} body */
  async send(peer, body) {
    const { peers, signal } = this.tour;
    let verdict;
    this.doubts++;
    try {
      [verdict] = (await peer.ask("/v1/txs", { body, signal, timeout: turn + answerTimeout, shape: verdictsShape })).verdicts;
      if (!verdict?.status || (verdict.id && this.id && verdict.id !== this.id)) throw peer.unreadable();
    } catch (error) {
      if (error instanceof PeerError && error.noEffect && error !== signal?.reason) this.doubts--;
      throw error;
    }
    if (verdict.status === "refused" && verdict.code !== "undetermined") this.doubts--;
    // A peer of release 0.4.0 names no network in its answers, and calls the transactions of other networks expired.
    if (verdict.code === "expired") await peers.status(peer, signal);
    return verdict;
  }

  /** @param {Json} verdict */
  async refused(verdict) {
    if (verdict.code === "expired" && !this.receipt) throw new Expired(`the transaction has expired: ${verdict.reason}`);
    this.refusal = new Refused(verdict.code, verdict.reason, resultOf(verdict));
    if (!verdict.retry && this.doubts === 0 && !peersOwn.includes(verdict.code)) throw this.refusal;
    await this.tour.fail(new PeerError(`${this.tour.peer.address}: ${verdict.reason}`, { final: !verdict.retry }));
  }
}

/**
 * Returns an error that cannot be taken for this transaction's outcome. A signal's reason may be the outcome of another one.
 * @param {unknown} error @param {AbortSignal} [signal]
 */
function own(error, signal) {
  return error instanceof TxError && error === signal?.reason ? new Error(`the call was aborted, because of another call: ${error}`, { cause: error }) : error;
}

/** @param {Json} verdict @returns {Result | undefined} */
function resultOf({ result: r }) {
  return r ? { code: r.code, log: r.log, data: fromBase64(r.data), truncated: r.truncated } : undefined;
}

/** @param {Json} block @param {number} index @param {Json} tx @returns {Entry} */
function entryOf({ height, time }, index, { id, sender, payload }) {
  return { height, index, time, id, sender, payload: fromBase64(payload) };
}

/** Returns a copy, since the caller may reuse its buffer while the call waits. @param {Bytes} bytes */
function bytesOf(bytes) {
  if (typeof bytes === "string") return new TextEncoder().encode(bytes);
  if (bytes instanceof Uint8Array) return new Uint8Array(bytes);
  throw new TypeError("want a string or a Uint8Array: encode an object with JSON.stringify");
}

/** @param {Uint8Array[]} parts */
function concat(...parts) {
  const all = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  parts.reduce((at, part) => (all.set(part, at), at + part.length), 0);
  return all;
}

const toHex = (/** @type {Uint8Array} */ bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
const fromHex = (/** @type {string} */ text) => Uint8Array.from(text.match(/../g) ?? [], (digits) => parseInt(digits, 16));
const toBase64 = (/** @type {Uint8Array} */ bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
const fromBase64 = (/** @type {string} */ text) => Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
