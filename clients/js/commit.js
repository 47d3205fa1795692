// Commits signed transactions, and decides what the program is told about each. Programs do not import this module.

/** @import { Peer, Tour } from "./peers.js" */
/** @import { Json, Receipt, Result } from "./types.js" */

import { answerTimeout, PeerError, sleep, turn } from "./peers.js";

const peersOwn = ["halted", "not_admitted", "undetermined"]; // refusals that another peer may not share
const overloads = ["busy", "pool_full", "sender_full"]; // refusals that the commits of other transactions cure
const maxRequest = 4 << 20; // bytes above which a peer gives no verdict on a transaction, but refuses the request; no network allows as much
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

export class Incomplete extends Error {
  name = "Incomplete";

  /** @param {(Receipt | Error)[]} outcomes */
  constructor(outcomes) {
    const first = outcomes.findIndex((outcome) => outcome instanceof Error);
    super(`the first failure among ${outcomes.length} payloads is at index ${first}: ${outcomes[first]}`);
    this.outcomes = outcomes;
  }
}

/** The state of one transaction in one call. */
export class Commit {
  /** The number of attempts that are not proven to have had no effect. Only sendCommits changes it. */
  doubts = 0;
  /** Some peer has taken it, so its ID may do for a repetition. */
  isAcknowledged = false;
  isOpen = true;
  /** @type {Receipt | undefined} */
  #receipt;
  /** @type {Refused | undefined} */
  #refusal;
  /** @type {unknown} */
  #error;

  /** @param {Uint8Array<ArrayBuffer>} tx */
  static async of(tx) {
    const digest = await crypto.subtle?.digest("SHA-256", tx); // a page without HTTPS lacks it
    return new Commit(tx, digest ? toHex(new Uint8Array(digest)) : "");
  }

  /** @param {Uint8Array} tx @param {string} id */
  constructor(tx, id) {
    this.tx = tx;
    this.id = id;
    if (tx.length > maxRequest) this.fail(new Refused("too_large", `it is too large: ${tx.length} bytes, want at most the network's max_tx_bytes`));
  }

  /** Returns the receipt of a commit that has ended, or throws its error. */
  outcome() {
    if (this.#error || !this.#receipt) throw this.#error;
    return this.#receipt;
  }

  /** Ends the commit, with an error that tells the program what is safe. @param {unknown} cause */
  fail(cause) {
    this.isOpen = false;
    if (cause instanceof Expired) this.#error = cause;
    else if (this.#receipt) this.#error = new NoResult(this.#receipt, cause);
    else if (this.doubts > 0) this.#error = new Unknown(this.tx, cause);
    else this.#error = this.#refusal ?? cause;
    if (this.#error instanceof TxError) this.#error.id = this.id;
  }

  /**
   * Notes a verdict. Returns the peer's failure, unless the commit has ended or the transaction is pending.
   * @param {Json} verdict @param {Tour} tour @returns {PeerError | undefined}
   */
  record(verdict, { peer, peers, slot }) {
    if (verdict.status === "refused") return this.#refused(verdict, peer);
    if (this.#receipt && !verdict.height) return new PeerError(`${peer.address} does not have the block yet`);
    if (verdict.status !== "committed" || !verdict.height) return undefined;

    this.#receipt = { id: verdict.id, height: verdict.height, index: verdict.index, result: resultOf(verdict) };
    peers.reached(verdict.height);
    this.isOpen = peers.hasApp && !this.#receipt.result;
    const executing = verdict.execution === "pending";
    if (this.isOpen) return new PeerError(`${peer.address} does not have the result`, { final: !executing, executing });

    if (slot) peers.window.progress(slot);
    return undefined;
  }

  /** @param {Json} verdict @param {Peer} peer */
  #refused(verdict, peer) {
    this.#refusal = new Refused(verdict.code, verdict.reason, resultOf(verdict));
    const isCertain = !verdict.retry && this.doubts === 0 && !peersOwn.includes(verdict.code);
    if (verdict.code === "expired" && !this.#receipt) this.fail(new Expired(`the transaction has expired: ${verdict.reason}`));
    else if (isCertain) this.fail(this.#refusal);

    const overloaded = overloads.includes(verdict.code);
    return this.isOpen ? new PeerError(`${peer.address}: ${verdict.reason}`, { final: !verdict.retry, overloaded }) : undefined;
  }
}

/**
 * Submits transactions to a peer, and returns a verdict for each commit.
 * @param {Peer} peer @param {Commit[]} commits @param {AbortSignal} [signal]
 * @param {boolean} [promptRefusals] The peer does not wait for commits if it refuses any transaction.
 */
export async function sendCommits(peer, commits, signal, promptRefusals) {
  const options = { wait: turn * 1e6, prompt_refusals: promptRefusals || undefined };
  /** @type {Json[]} */
  let verdicts;
  for (const commit of commits) commit.doubts++;
  try {
    ({ verdicts } = await post(peer, commits, options, signal));
  } catch (error) {
    const hadNoEffect = error instanceof PeerError && error.noEffect && error !== signal?.reason;
    if (hadNoEffect) for (const commit of commits) commit.doubts--;
    throw error;
  }

  if (verdicts.length !== commits.length || !commits.every((commit, i) => isVerdictOn(verdicts[i], commit))) throw peer.unreadable();
  for (const [i, { id, status, code, in_doubt: inDoubt }] of verdicts.entries()) {
    if (status === "refused" && code !== "undetermined" && !inDoubt) commits[i].doubts--;
    commits[i].id ||= id;
    commits[i].isAcknowledged ||= status !== "refused";
  }
  return verdicts;
}

/**
 * Sends the IDs of transactions if these may do, and otherwise their bytes.
 * @param {Peer} peer @param {Commit[]} commits @param {Json} options @param {AbortSignal} [signal] @returns {Promise<Json>}
 */
async function post(peer, commits, options, signal) {
  const request = { signal, timeout: turn + answerTimeout, shape: verdictsShape };
  const mayUseIDs = peer.hasPromptRefusals && commits.every((commit) => commit.isAcknowledged);
  if (mayUseIDs) {
    try {
      const ids = commits.map((commit) => commit.id);
      return await peer.ask("/v1/txs", { ...request, body: { ids, ...options } });
    } catch (error) {
      const needsBytes = error instanceof PeerError && error.final;
      if (!needsBytes) throw error;
    }
  }

  const txs = commits.map((commit) => toBase64(commit.tx));
  return peer.ask("/v1/txs", { ...request, body: { txs, ...options } });
}

/** @param {Json} verdict @param {Commit} commit */
function isVerdictOn({ status, id }, commit) {
  const hasOtherId = id && commit.id && id !== commit.id;
  return Boolean(status) && !hasOtherId;
}

/**
 * Sends transactions until each commit has ended. A retry also has those that are pending, or the next peer could commit later ones first.
 * @param {Tour} tour @param {Commit[]} commits @param {(peer: Peer, open: Commit[]) => Promise<Json[]>} send
 */
export async function commitInOrder(tour, commits, send) {
  let open = commits.filter((commit) => commit.isOpen);
  const ask = async (/** @type {Peer} */ peer) => {
    const verdicts = await send(peer, open);
    // A peer of release 0.4.0 names no network in its answers, and calls the transactions of other networks expired.
    if (verdicts.some((verdict) => verdict.code === "expired")) await tour.peers.status(peer, tour.signal);
    return verdicts;
  };

  try {
    while (open.length > 0) {
      const verdicts = await tour.do(ask);
      const failures = open.flatMap((commit, i) => commit.record(verdicts[i], tour) ?? []);
      if (failures.length < open.length) tour.progress();
      open = open.filter((commit) => commit.isOpen);

      const hasPending = failures.length < open.length;
      if (hasPending) {
        tour.rotate(); // the peer may be cut off from the orderers
        await sleep(50, tour.signal);
      } else if (failures.length > 0) {
        await tour.fail(failures.find((failure) => !failure.final) ?? failures[0]);
      }
    }
  } catch (error) {
    for (const commit of open) if (commit.isOpen) commit.fail(own(error, tour.signal));
  }
}

/**
 * Returns an error that cannot be taken for this transaction's outcome. A signal's reason may be the outcome of another one.
 * @param {unknown} error @param {AbortSignal} [signal]
 */
export function own(error, signal) {
  return error instanceof TxError && error === signal?.reason ? new Error(`the call was aborted, because of another call: ${error}`, { cause: error }) : error;
}

/** @param {Json} verdict @returns {Result | undefined} */
export function resultOf({ result: r }) {
  return r ? { code: r.code, log: r.log, data: fromBase64(r.data), truncated: r.truncated } : undefined;
}

export const toHex = (/** @type {Uint8Array} */ bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
export const fromHex = (/** @type {string} */ text) => Uint8Array.from(text.match(/../g) ?? [], (digits) => parseInt(digits, 16));
export const toBase64 = (/** @type {Uint8Array} */ bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
export const fromBase64 = (/** @type {string} */ text) => Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
