// Puts concurrent submissions to one peer into common requests, which cost the network far less. Only grapevine.js uses this module.

/** @import { Commit } from "./commit.js" */
/** @import { Peer, Peers } from "./peers.js" */
/** @import { Json } from "./types.js" */

import { sendCommits } from "./commit.js";
import { PeerError, Tour, untilAborted } from "./peers.js";

// A request gathers transactions for so many ms for each request that is still unanswered. So a lone submission leaves at once, and few
// requests are open even if commits are slow. Waiting for an answer instead would miss a block.
const gatherStep = 3;
const maxGather = 100;
// The default max_tx_bytes. A shared request so needs no more of a proxy or of a slow link than a single transaction may.
const maxSharedBytes = 64 << 10;
const statusWait = 1000; // ms for which calls wait for the status that another one has requested

/**
 * A request for several calls. It ends when the last of them has left.
 * @typedef {{calls: Set<Commit>, isAcknowledged: boolean, bytes: number, controller: AbortController, answer: Promise<Answer>}} SharedRequest
 */

/**
 * The verdicts of a request. If the peer has not waited because of a refusal, the calls that it has not refused get theirs in rest.
 * @typedef {{verdicts: Map<Commit, Json>, rest?: Promise<Map<Commit, Json>>}} Answer
 */

export class Sharing {
  #peer;
  #running = 0;
  /** @type {Map<boolean, SharedRequest>} Acknowledged calls gather apart, since their request needs only IDs. */
  #gathering = new Map();

  /** @param {Peer} peer */
  constructor(peer) {
    this.#peer = peer;
  }

  /**
   * Returns the peer's verdict on a call's transaction.
   * @param {Commit} call @param {AbortSignal} [signal] @returns {Promise<Json>}
   */
  async submit(call, signal) {
    const isLone = this.#running === 0 && this.#gathering.size === 0;
    if (!isLone && call.tx.length <= maxSharedBytes / 2) {
      try {
        const shared = await this.#share(call, signal);
        if (shared.code !== "app_unavailable") return shared; // the application may have failed on another call's payload
      } catch (error) {
        const mayPassAlone = error instanceof PeerError && error.final; // a proxy may refuse the size, or another call's payload
        if (!mayPassAlone) throw error;
      }
    }
    const verdicts = await this.#send([call], signal);
    return /** @type {Json} */ (verdicts.get(call));
  }

  /** @param {Commit} call @param {AbortSignal} [signal] */
  async #share(call, signal) {
    let request = this.#gathering.get(call.isAcknowledged);
    if (!request || !this.#mayJoin(request, call)) request = this.#newRequest(call.isAcknowledged);
    request.calls.add(call);
    request.bytes += call.tx.length;

    try {
      const { verdicts, rest } = await (signal ? untilAborted(request.answer, signal) : request.answer);
      const first = /** @type {Json} */ (verdicts.get(call));
      if (!rest || isRefusal(first)) return first;

      const later = await (signal ? untilAborted(rest, signal) : rest);
      return /** @type {Json} */ (later.get(call));
    } finally {
      request.calls.delete(call);
      const isAbandoned = request.calls.size === 0 && !this.#isGathering(request);
      if (isAbandoned) request.controller.abort();
    }
  }

  /** @param {SharedRequest} request @param {Commit} call */
  #mayJoin(request, call) {
    // A peer of 0.6.0 may refuse the second copy in a request, and commit the first.
    const isRepeated = [...request.calls].some((other) => other.id === call.id);
    return !isRepeated && request.bytes + call.tx.length <= maxSharedBytes;
  }

  /** @param {SharedRequest} request */
  #isGathering(request) {
    return this.#gathering.get(request.isAcknowledged) === request;
  }

  /** @param {boolean} isAcknowledged */
  #newRequest(isAcknowledged) {
    const pause = Math.min(Math.max(this.#running, 1) * gatherStep, maxGather);
    const gathered = new Promise((resolve) => setTimeout(resolve, pause));
    /** @type {SharedRequest} */
    const request = { calls: new Set(), isAcknowledged, bytes: 0, controller: new AbortController(), answer: gathered.then(() => this.#run(request)) };
    this.#gathering.set(isAcknowledged, request);
    return request;
  }

  /** @param {SharedRequest} request @returns {Promise<Answer>} */
  async #run(request) {
    if (this.#isGathering(request)) this.#gathering.delete(request.isAcknowledged);
    const calls = [...request.calls];
    const { signal } = request.controller;
    const promptRefusals = calls.length > 1 && this.#peer.hasPromptRefusals;
    const verdicts = await this.#send(calls, signal, promptRefusals);
    const hasWaited = !promptRefusals || ![...verdicts.values()].some(isRefusal);
    if (hasWaited) return { verdicts };

    // No new call joins the others, so no further refusal can end their wait.
    const taken = [...request.calls].filter((call) => !isRefusal(verdicts.get(call)));
    const rest = this.#send(taken, signal);
    rest.catch(() => {}); // all of its calls may leave before they await it
    return { verdicts, rest };
  }

  /** @param {Commit[]} calls @param {AbortSignal} [signal] @param {boolean} [promptRefusals] */
  async #send(calls, signal, promptRefusals) {
    this.#running++;
    try {
      const verdicts = calls.length > 0 ? await sendCommits(this.#peer, calls, signal, promptRefusals) : [];
      return new Map(calls.map((call, i) => [call, verdicts[i]]));
    } finally {
      this.#running--;
    }
  }
}

const isRefusal = (/** @type {Json | undefined} */ verdict) => verdict?.status === "refused";

/** Gets one status for all the calls that sign at the same time. */
export class SharedStatus {
  #peers;
  /** @type {Promise<Json | undefined> | undefined} The answer to the running request, or nothing if that fails or is slow. */
  #asking;

  /** @param {Peers} peers */
  constructor(peers) {
    this.#peers = peers;
  }

  /** Returns a new status. Without a shared one a call makes its own tour, so that its errors are its own. @param {AbortSignal} [signal] */
  async get(signal) {
    if (this.#asking) {
      const shared = await (signal ? untilAborted(this.#asking, signal) : this.#asking);
      return shared ?? new Tour(this.#peers, signal).do((peer) => this.#peers.sharedStatus(peer, signal));
    }

    const status = new Tour(this.#peers, signal).status();
    const slow = new AbortController();
    const timer = setTimeout(() => slow.abort(), statusWait);
    this.#asking = untilAborted(status, slow.signal).catch(() => undefined);
    await this.#asking;
    this.#asking = undefined;
    clearTimeout(timer);
    return status;
  }
}
