// Client of a Grapevine network, for Node.js 20 and browsers. docs/clients.md is the manual.
//
// It uses one peer at a time, and moves on when that peer fails or lags behind. Every retry sends the same signed bytes, which the chain
// commits at most once. Peers need release 0.4.0 or later. types.d.ts declares and documents what programs see.

/** @import { Abortable, Answer, Batch, Block, Bytes, Cursor, Entry, Json, Options, Receipt, Result } from "./types.js" */

import { answerTimeout, checkTrust, heartbeatTimeout, Peer, PeerError, Peers, sleep, Tour, turn } from "./peers.js";

export { Pruned } from "./peers.js";

const peersOwn = ["halted", "not_admitted", "undetermined"]; // refusals that another peer may not share
const maxRequest = 4 << 20; // bytes above which a peer gives no verdict on a transaction, but refuses the request; no network allows as much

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

  /** @param {Cursor} [from] @param {Abortable & {senders?: string[], prefix?: Bytes}} [options] @returns {AsyncGenerator<Batch>} */
  async *txs(from = { height: 1 }, { senders = [], prefix = "", signal } = {}) {
    const first = Math.max(from.height, 1);
    const filter = `prefix=${toHex(bytesOf(prefix)).replace(/../g, "%$&")}${senders.map((s) => `&sender=${encodeURIComponent(s)}`).join("")}`;
    let parent = "";
    const path = (/** @type {number} */ height) => `/v1/txs?from=${height}&index=${height === first ? (from.index ?? 0) : 0}&parent=${parent}&${filter}`;
    for await (const batch of this.#follow(first, path, (batch) => [batch.height, batch.block_id !== ""], batchShape, signal)) {
      parent = batch.block_id;
      yield { entries: batch.txs.map((/** @type {Json} */ t) => entryOf(batch, t.index, t.tx)), next: { height: batch.height + 1, index: 0 } };
    }
  }

  /** @param {number} [from] @param {Abortable} [options] @returns {AsyncGenerator<Block>} */
  async *blocks(from = 1, { signal } = {}) {
    let parent;
    const path = (/** @type {number} */ height) => `/v1/blocks?txs=full&from=${height}`;
    for await (const { header, body } of this.#follow(Math.max(from, 1), path, (b, next) => [b.header.height, b.header.height === next], blockShape, signal)) {
      if (parent && header.parent !== parent) throw new Error(`block ${header.height} does not follow the block before it: the peers have different chains`);
      parent = header.id;
      yield { header, entries: /** @type {Json[]} */ (body.transactions).flatMap((tx, i) => (tx.kind === 0 ? [entryOf(header, i, tx)] : [])) };
    }
  }

  /**
   * Yields the messages of a stream from a height on, and continues it at other peers.
   * @param {number} height @param {(height: number) => string} path
   * @param {(message: Json, next: number) => [number, boolean]} placeOf Its height, and whether it continues the stream at the next one.
   * @param {Json} shape @param {AbortSignal} [signal]
   */
  async *#follow(height, path, placeOf, shape, signal) {
    const peers = this.#peers, tour = new Tour(peers, signal);
    for (;;) {
      await tour.status();
      const opened = performance.now();
      try {
        for await (const message of tour.peer.lines(path(height), { signal, shape, timeout: peers.all.length > 1 ? turn : heartbeatTimeout })) {
          const [reached, continues] = placeOf(message, height);
          if (reached < height) continue; // a heartbeat
          if (!continues) throw new PeerError(`${tour.peer.address} has not begun the stream at block ${height}: does a proxy drop the URL's parameters?`, { final: true });
          height = reached + 1;
          tour.progress();
          yield message;
        }
      } catch (error) {
        if (!(error instanceof PeerError)) throw error;
        if (error.silent || (performance.now() - opened > turn && !error.final)) tour.progress(); // the chain may have been idle
        if (!error.silent) {
          await tour.fail(error);
          continue;
        }
        const ahead = (await peers.survey(signal)).filter(({ status: s }) => s.genesis_id === peers.network && s.base <= height && height <= s.height);
        tour.moveOn((peer) => ahead.some((a) => a.peer === peer)); // in turn, since a peer that is ahead may refuse the stream
      }
    }
  }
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
