// Client of a Grapevine network, for Node.js 20 and browsers. docs/clients.md is the manual.
//
// It uses one peer at a time, and moves on when that peer fails or lags behind. Every retry sends the same signed bytes, which the chain
// commits at most once. Peers need release 0.4.0 or later. types.d.ts declares and documents what programs see.

/** @import { Abortable, Answer, Batch, Block, Bytes, Cursor, Entry, Filter, Json, Options, Receipt } from "./types.js" */

import { Commit, commitInOrder, fromBase64, fromHex, Incomplete, own, resultOf, sendCommits, toBase64, toHex } from "./commit.js";
import { copyOf, hasMembers } from "./payload.js";
import { answerTimeout, checkTrust, heartbeatTimeout, OtherChain, Peer, PeerError, Peers, Tour, turn } from "./peers.js";
import { SharedStatus, Sharing } from "./sharing.js";
import { Slot } from "./window.js";

export { Expired, Incomplete, NoResult, Refused, Unknown } from "./commit.js";
export { OtherChain, Pruned } from "./peers.js";

// The limits of a group, which is what submitAll sends in one request. A larger transaction is a group of its own.
const groupTxs = 1000;
const groupBytes = 512 << 10;
const txOverhead = 118; // bytes beside the payload
const checkpointSyntax = /^(\d+)(?:\.(\d+))?(?:@([0-9a-f]{16})(?::([0-9a-f]{64}))?)?$/; // HEIGHT.INDEX@NETWORK:BLOCK

// The fields of answers without which they count as damaged.
const txShape = { id: "", sender: "", payload: "", kind: 0 };
const batchShape = { height: 0, block_id: "", txs: [{ index: 0, tx: txShape }] };
const blockShape = { header: { height: 0, id: "", parent: "" }, body: { transactions: [txShape] } };
const answerShape = { height: 0, code: 0, log: "", data: "" };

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
  #status;
  /** @type {Sharing[]} In the order of the peers. */
  #sharing;
  /** @type {Map<string, Slot>} Those that submit hands to commit, which a subclass may wrap. By signature. */
  #slots = new Map();

  /** @param {string[]} peers @param {Options} [options] */
  constructor(peers, options = {}) {
    if (!Array.isArray(peers) || peers.length === 0) throw new Error('peers: want a list of addresses, such as ["127.0.0.1:9700"]');
    checkTrust(peers, options);
    this.#peers = new Peers(peers.map((address) => new Peer(address, options)), options);
    this.#key = options.key;
    this.#status = new SharedStatus(this.#peers);
    this.#sharing = this.#peers.all.map((peer) => new Sharing(peer));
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
    const [tx] = await this.#signAll([bytesOf(payload)], signal);
    return tx;
  }

  /** The transactions get one expiry, so a peer that is behind takes all or none. @param {Uint8Array[]} payloads @param {AbortSignal} [signal] */
  async #signAll(payloads, signal) {
    if (!this.#key) throw new Error("signing: the client has no key: give it one from generateKey or importKey");
    const { privateKey, publicKey } = this.#key;
    const { genesis_id, limits } = await this.#status.get(signal).catch((error) => Promise.reject(own(error, signal)));
    const sender = new Uint8Array(await crypto.subtle.exportKey("raw", publicKey));
    const expiry = this.#peers.height + limits.max_lifetime - Math.min(Math.floor(limits.max_lifetime / 10), 2000);
    const domain = concat(bytesOf("grapevine transaction 1\0"), fromHex(genesis_id));

    return Promise.all(payloads.map(async (payload) => {
      const head = new Uint8Array(54);
      head[0] = 1;
      head.set(sender, 2);
      crypto.getRandomValues(head.subarray(34, 42));
      const view = new DataView(head.buffer);
      view.setBigUint64(42, BigInt(expiry));
      view.setUint32(50, payload.length);
      const signature = await crypto.subtle.sign("Ed25519", privateKey, concat(domain, head, payload));
      return concat(head, payload, new Uint8Array(signature));
    }));
  }

  /**
   * A subclass may override sign, so that gets the payload in its own class, and at once if the window has room. A plain buffer is copied
   * first, since the caller may reuse it. Only bytes wait for room before they are signed, as a copy, so that the wait costs no lifetime.
   * @param {Bytes} payload @param {Abortable} [options]
   */
  async submit(payload, options) {
    const optionsFor = optionsByMethod(options);
    const isBytes = typeof payload === "string" || payload instanceof Uint8Array;
    if (!isBytes) return this.commit(await this.sign(payload, optionsFor(this.sign)), optionsFor(this.commit));

    const slot = new Slot([txOverhead + sizeOf(payload)]);
    const entry = this.#enter(slot, options?.signal);
    const needsCopy = !slot.hasRoom || !hasMembers(payload);
    if (needsCopy) payload = copyOf(payload);
    if (!slot.hasRoom) await entry;

    try {
      const tx = await this.sign(payload, optionsFor(this.sign));
      return await this.#handToCommit(tx, slot, optionsFor(this.commit));
    } finally {
      this.#peers.window.leave(slot);
    }
  }

  /** @param {Uint8Array} tx @param {Slot} slot @param {Abortable} [options] */
  async #handToCommit(tx, slot, options) {
    const signature = signatureOf(new Uint8Array(tx)); // as commit reads it
    this.#slots.set(signature, slot);
    try {
      return await this.commit(tx, options);
    } finally {
      this.#slots.delete(signature);
    }
  }

  /** @param {Uint8Array} signed @param {Abortable} [options] */
  async commit(signed, { signal } = {}) {
    const tx = new Uint8Array(signed); // a copy, as in bytesOf
    const held = this.#slots.get(signatureOf(tx));
    if (held) return this.#commit(tx, held, signal);
    return this.#inWindow([tx.length], signal, (slot) => this.#commit(tx, slot, signal));
  }

  /**
   * Runs a call once the client's window admits transactions of the given sizes in bytes.
   * @template T @param {number[]} sizes @param {AbortSignal | undefined} signal @param {(slot: Slot) => Promise<T>} call
   */
  async #inWindow(sizes, signal, call) {
    const slot = new Slot(sizes);
    await this.#enter(slot, signal);
    try {
      return await call(slot);
    } finally {
      this.#peers.window.leave(slot);
    }
  }

  /** Waits for room in the window. A slot that need not wait has it when this method returns. @param {Slot} slot @param {AbortSignal} [signal] */
  #enter(slot, signal) {
    return this.#peers.window.enter(slot, signal).catch((error) => Promise.reject(own(error, signal)));
  }

  /** @param {Uint8Array<ArrayBuffer>} tx @param {Slot} slot @param {AbortSignal} [signal] */
  async #commit(tx, slot, signal) {
    const commit = await Commit.of(tx);
    await commitInOrder(new Tour(this.#peers, signal, slot), [commit], async (peer) => {
      const sharing = this.#sharing[this.#peers.all.indexOf(peer)];
      return [await sharing.submit(commit, signal)];
    });
    return commit.outcome();
  }

  /** @param {Bytes[]} payloads @param {Abortable} [options] */
  async submitAll(payloads, { signal } = {}) {
    if (!Array.isArray(payloads)) throw new TypeError("want an array of payloads: use submit for a single one");
    const copies = Array.from(payloads, bytesOf);

    /** @type {(Receipt | Error)[]} */
    const outcomes = [];
    for (const group of groupsOf(copies)) {
      const sizes = group.map((payload) => txOverhead + payload.length);
      const latest = await this.#inWindow(sizes, signal, (slot) => this.#submitGroup(group, slot, signal)).catch((error) => [errorOf(error)]);
      outcomes.push(...latest);
      if (latest.some((outcome) => outcome instanceof Error)) {
        const notSent = new Error("the payload was not sent, since an earlier one has failed");
        throw new Incomplete(copies.map((_, i) => outcomes[i] ?? notSent));
      }
    }
    return /** @type {Receipt[]} */ (outcomes);
  }

  /** It throws an error only before it has sent anything. @param {Uint8Array[]} payloads @param {Slot} slot @param {AbortSignal} [signal] */
  async #submitGroup(payloads, slot, signal) {
    const txs = await this.#signAll(payloads, signal);
    const commits = await Promise.all(txs.map(Commit.of));
    await commitInOrder(new Tour(this.#peers, signal, slot), commits, (peer, open) => sendCommits(peer, open, signal));

    return commits.map((commit) => {
      try {
        return commit.outcome();
      } catch (error) {
        return errorOf(error);
      }
    });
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

/** Returns enough of a signature to tell transactions apart. @param {Uint8Array} tx */
function signatureOf(tx) {
  return tx.subarray(-16).join();
}

/** Divides payloads into groups. @param {Uint8Array[]} payloads */
function* groupsOf(payloads) {
  let from = 0, bytes = 0;
  for (const [i, payload] of payloads.entries()) {
    const size = txOverhead + payload.length;
    const isFull = i - from === groupTxs || bytes + size > groupBytes;
    if (i > from && isFull) {
      yield payloads.slice(from, i);
      from = i;
      bytes = 0;
    }
    bytes += size;
  }
  if (from < payloads.length) yield payloads.slice(from);
}

/** A signal's reason may be any value. @param {unknown} thrown */
function errorOf(thrown) {
  return thrown instanceof Error ? thrown : new Error(`the call was aborted: ${thrown}`, { cause: thrown });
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

    const match = checkpointSyntax.exec(from ? from.trim() : "1");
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

/**
 * Returns a function that gives the options for a method, which a subclass may have overridden. If the caller has given none, a method with a
 * default for them keeps it, and the others share an empty object.
 * @param {Abortable} [given] @returns {(method: Function) => Abortable | undefined}
 */
function optionsByMethod(given) {
  const empty = {};
  return (method) => {
    const hasDefault = method.length === 1; // the length counts the parameters before the first default
    return hasDefault ? given : given ?? empty;
  };
}

/** @param {Bytes} bytes */
function sizeOf(bytes) {
  return (typeof bytes === "string" ? bytesOf(bytes) : bytes).length;
}

/** @param {Uint8Array[]} parts */
function concat(...parts) {
  const all = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  parts.reduce((at, part) => (all.set(part, at), at + part.length), 0);
  return all;
}
