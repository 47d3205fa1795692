// Client of a Grapevine network, for Node.js 20 and browsers. docs/clients.md is the manual.
//
// It uses one peer at a time, and moves on when that peer fails or lags behind. Every retry sends the same signed bytes, which the chain
// commits at most once. Peers need release 0.4.0 or later.

/**
 * @typedef {Uint8Array | string} Bytes A string stands for its UTF-8.
 * @typedef {{signal?: AbortSignal}} Abortable
 * @typedef {{code: number, log: string, data: Uint8Array, truncated: boolean}} Result Of the application; code 0 means success.
 * @typedef {{id: string, height: number, index: number, result?: Result}} Receipt It has no result if the peers have no application.
 * @typedef {{code: number, log: string, data: Uint8Array, height: number}} Answer With the height that it reflects.
 * @typedef {{height: number, index?: number}} Cursor A place in the chain.
 * @typedef {{height: number, index: number, time: string, id: string, sender: string, payload: Uint8Array}} Entry
 *   A committed payload. A stream continues after it at `{height, index: index + 1}`.
 * @typedef {{entries: Entry[], next: Cursor}} Batch The matches of one block, or none if it only reports progress.
 * @typedef {Record<string, any>} Json A message of the API.
 * @typedef {{header: Json, entries: Entry[]}} Block
 */

/**
 * @typedef {object} Options
 * @property {CryptoKeyPair} [key] Signs transactions.
 * @property {string} [network] The ID of the genesis. By default that of the peers, which must agree.
 * @property {string | Record<string, string>} [token] A bearer token for all peers, or one for each address.
 * @property {string | Record<string, string>} [ca] In Node.js: the certificates to trust instead of the system's, as PEM text, for all peers
 *   or for each address.
 * @property {number} [patience] For how many milliseconds a call or a stream continues while no peer answers, or all are busy: 60,000.
 * @property {boolean} [allowCleartext] Allows a token without TLS to a host that is not loopback.
 */

import { answerTimeout, checkTrust, heartbeatTimeout, Peer, PeerError, Peers, sleep, Tour, turn } from "./peers.js";

export { Pruned } from "./peers.js";

const peersOwn = ["halted", "not_admitted", "undetermined"]; // refusals that another peer may not share

/** No peer has taken the transaction in this call. */
export class Refused extends Error {
  /** @param {string} code @param {string} reason @param {Result} [check] Of the application, if that has refused it. */
  constructor(code, reason, check) {
    super(`the transaction was refused: ${reason}`);
    this.code = code;
    this.reason = reason;
    this.check = check;
  }
}

/** No block has the transaction, and none ever will. Its payload may be signed again. */
export class Expired extends Error {}

/** The transaction may be committed, now or later. Do not sign its payload again: call `commit(error.tx)`. */
export class Unknown extends Error {
  /** @param {Uint8Array} tx @param {unknown} cause */
  constructor(tx, cause) {
    super(`the outcome is unknown, so commit the same transaction again: ${cause}`, { cause });
    this.tx = tx;
  }
}

/** The transaction is committed, as `receipt` shows, but no peer has returned the application's result. */
export class NoResult extends Error {
  /** @param {Receipt} receipt @param {unknown} cause */
  constructor(receipt, cause) {
    super(`the transaction is in block ${receipt.height}, but its result is unknown: ${cause}`, { cause });
    this.receipt = receipt;
  }
}

/** Returns a new key, which scripts cannot export. A browser can keep it in IndexedDB. */
export async function generateKey() {
  return /** @type {CryptoKeyPair} */ (await crypto.subtle.generateKey("Ed25519", false, ["sign", "verify"]));
}

/**
 * Reads the text of a key file: 64 hexadecimal digits as `peer` writes them, or PKCS #8 in PEM.
 * @param {string} text
 * @returns {Promise<CryptoKeyPair>}
 */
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

/** A client of a network. Calls may overlap. Errors of other classes than those above mean that the call has had no effect. */
export class Client {
  #peers;
  #key;

  /**
   * @param {string[]} peers The addresses of the peers' APIs, host:port or URLs, in the order of preference.
   * @param {Options} [options]
   */
  constructor(peers, options = {}) {
    if (!Array.isArray(peers) || peers.length === 0) throw new Error('peers: want a list of addresses, such as ["127.0.0.1:9700"]');
    checkTrust(peers, options);
    this.#peers = new Peers(peers.map((address) => new Peer(address, options)), options);
    this.#key = options.key;
  }

  /**
   * Asks a peer for the height of the chain. It is never lower than one that a peer has reported before.
   * @param {Abortable} [options]
   */
  async height({ signal } = {}) {
    await new Tour(this.#peers, signal).status();
    return this.#peers.height;
  }

  /**
   * Returns the answer of any endpoint, such as /v1/txs/ID/proof, from the first peer that has one.
   * @param {string} path @param {Abortable} [options]
   */
  async get(path, { signal } = {}) {
    if (!path.startsWith("/")) throw new Error(`path ${path}: want one that begins with a slash`); // else it would change the token's host
    return new Tour(this.#peers, signal).do((peer) => peer.ask(path, { signal }));
  }

  /**
   * Returns a transaction with a random nonce, which expires after nearly the network's max_lifetime.
   * @param {Bytes} payload @param {Abortable} [options]
   */
  async sign(payload, { signal } = {}) {
    if (!this.#key) throw new Error("signing: the client has no key: give it one from generateKey or importKey");
    const body = bytesOf(payload);
    const { genesis_id, limits } = await new Tour(this.#peers, signal).status();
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

  /**
   * Signs a payload and commits it.
   * @param {Bytes} payload @param {Abortable} [options]
   */
  async submit(payload, options) {
    return this.commit(await this.sign(payload, options), options);
  }

  /**
   * Submits a signed transaction, and waits until it is committed and executed, or has expired. It may be called any number of times,
   * by any client. A refusal says nothing about earlier calls.
   * @param {Uint8Array} tx @param {Abortable} [options]
   */
  async commit(tx, { signal } = {}) {
    const commit = new Commit(new Tour(this.#peers, signal), tx);
    try {
      return await commit.run();
    } catch (error) {
      if (error instanceof Expired) throw error;
      if (commit.receipt) throw new NoResult(commit.receipt, error);
      throw commit.inDoubt ? new Unknown(tx, error) : (commit.refusal ?? error);
    }
  }

  /**
   * Reads the application's state. The answer reflects minHeight, and this client's commits and earlier answers.
   * @param {string} path @param {Bytes} [data] @param {Abortable & {minHeight?: number}} [options]
   * @returns {Promise<Answer>}
   */
  async query(path, data = "", { minHeight = 0, signal } = {}) {
    const body = { path, data: toBase64(bytesOf(data)), min_height: Math.max(minHeight, this.#peers.floor), wait: turn * 1e6 };
    const answer = await new Tour(this.#peers, signal).do((peer) => peer.ask("/v1/query", { body, signal, timeout: turn + answerTimeout }));
    this.#peers.reached(answer.height);
    return { code: answer.code, log: answer.log, data: fromBase64(answer.data), height: answer.height };
  }

  /**
   * Yields the payloads that match, from a cursor on, for ever, without gaps or repeats. Senders are keys or peer IDs.
   * @param {Cursor} [from] @param {Abortable & {senders?: string[], prefix?: Bytes}} [options]
   * @returns {AsyncGenerator<Batch>}
   */
  async *txs(from = { height: 1 }, { senders = [], prefix = "", signal } = {}) {
    const first = Math.max(from.height, 1);
    const filter = `prefix=${toHex(bytesOf(prefix)).replace(/../g, "%$&")}${senders.map((s) => `&sender=${encodeURIComponent(s)}`).join("")}`;
    let parent = "";
    const path = (/** @type {number} */ height) => `/v1/txs?from=${height}&index=${height === first ? (from.index ?? 0) : 0}&parent=${parent}&${filter}`;
    for await (const batch of this.#follow(first, path, (batch) => batch.height, signal)) {
      parent = batch.block_id;
      yield { entries: batch.txs.map((/** @type {Json} */ t) => entryOf(batch, t.index, t.tx)), next: { height: batch.height + 1, index: 0 } };
    }
  }

  /**
   * Yields every block from a height on, for ever, without gaps or repeats.
   * @param {number} [from] @param {Abortable} [options]
   * @returns {AsyncGenerator<Block>}
   */
  async *blocks(from = 1, { signal } = {}) {
    let parent;
    for await (const { header, body } of this.#follow(Math.max(from, 1), (h) => `/v1/blocks?txs=full&from=${h}`, (b) => b.header.height, signal)) {
      if (parent && header.parent !== parent) throw new Error(`block ${header.height} does not follow the block before it: the peers have different chains`);
      parent = header.id;
      yield { header, entries: /** @type {Json[]} */ (body.transactions).flatMap((tx, i) => (tx.kind === 0 ? [entryOf(header, i, tx)] : [])) };
    }
  }

  /**
   * Yields the messages of a stream from a height on, and continues it at other peers.
   * @param {number} height @param {(height: number) => string} path @param {(message: Json) => number} heightOf @param {AbortSignal} [signal]
   */
  async *#follow(height, path, heightOf, signal) {
    const peers = this.#peers, tour = new Tour(peers, signal);
    for (;;) {
      await tour.status();
      const opened = performance.now();
      try {
        for await (const message of tour.peer.lines(path(height), { signal, timeout: peers.all.length > 1 ? turn : heartbeatTimeout })) {
          if (heightOf(message) < height) continue; // a heartbeat
          height = heightOf(message) + 1;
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
  /** Some peer may have the transaction. */
  inDoubt = false;
  /** @type {Receipt | undefined} */
  receipt;
  /** @type {Refused | undefined} */
  refusal;

  /** @param {Tour} tour @param {Uint8Array} tx */
  constructor(tour, tx) {
    this.tour = tour;
    this.body = { txs: [toBase64(tx)], wait: turn * 1e6 };
  }

  async run() {
    for (;;) {
      const [verdict] = (await this.tour.do((peer) => this.send(peer))).verdicts;
      if (verdict.status === "refused") {
        await this.refused(verdict);
        continue;
      }
      this.inDoubt = true;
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

  /** @param {Peer} peer */
  async send(peer) {
    try {
      return await peer.askFor("verdicts", "/v1/txs", { body: this.body, signal: this.tour.signal, timeout: turn + answerTimeout });
    } catch (error) {
      this.inDoubt ||= !(error instanceof PeerError) || error.arrived;
      throw error;
    }
  }

  /** @param {Json} verdict */
  async refused(verdict) {
    if (verdict.code === "expired" && !this.receipt) throw new Expired(`the transaction has expired: ${verdict.reason}`);
    this.refusal = new Refused(verdict.code, verdict.reason, resultOf(verdict));
    this.inDoubt ||= verdict.code === "undetermined";
    if (!verdict.retry && !this.inDoubt && !peersOwn.includes(verdict.code)) throw this.refusal;
    await this.tour.fail(new PeerError(`${this.tour.peer.address}: ${verdict.reason}`, { final: !verdict.retry }));
  }
}

/** @param {Json} verdict @returns {Result | undefined} */
function resultOf({ result: r }) {
  return r ? { code: r.code, log: r.log, data: fromBase64(r.data), truncated: r.truncated } : undefined;
}

/** @param {Json} block @param {number} index @param {Json} tx @returns {Entry} */
function entryOf({ height, time }, index, { id, sender, payload }) {
  return { height, index, time, id, sender, payload: fromBase64(payload) };
}

/** @param {Bytes} bytes */
function bytesOf(bytes) {
  if (typeof bytes === "string") return new TextEncoder().encode(bytes);
  if (bytes instanceof Uint8Array) return bytes;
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
