// Puts concurrent submissions to one peer into common requests, which cost the network far less. Only grapevine.js uses this module.

/** @import { Peers } from "./peers.js" */
/** @import { Json } from "./types.js" */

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
 * @template Call
 * @typedef {{calls: Set<Call>, bytes: number, controller: AbortController, verdicts: Promise<Map<Call, Json>>}} SharedRequest
 */

/** @template {{tx: Uint8Array, id: string}} Call */
export class Sharing {
  #send;
  #running = 0;
  /** @type {SharedRequest<Call> | undefined} */
  #gathering;

  /** @param {(calls: Call[], signal?: AbortSignal) => Promise<Json[]>} send Makes one request, and returns a verdict for each call. */
  constructor(send) {
    this.#send = send;
  }

  /**
   * Returns the peer's verdict on a call's transaction.
   * @param {Call} call @param {AbortSignal} [signal] @returns {Promise<Json>}
   */
  async submit(call, signal) {
    const isLone = this.#running === 0 && !this.#gathering;
    if (!isLone && call.tx.length <= maxSharedBytes / 2) {
      try {
        const shared = await this.#share(call, signal);
        if (shared.code !== "app_unavailable") return shared; // the application may have failed on another call's payload
      } catch (error) {
        const mayPassAlone = error instanceof PeerError && error.final; // a proxy may refuse the size, or another call's payload
        if (!mayPassAlone) throw error;
      }
    }
    const [verdict] = await this.#counted([call], signal);
    return verdict;
  }

  /** @param {Call} call @param {AbortSignal} [signal] */
  async #share(call, signal) {
    if (!this.#gathering || !this.#mayJoin(this.#gathering, call)) this.#gathering = this.#newRequest();
    const request = this.#gathering;
    request.calls.add(call);
    request.bytes += call.tx.length;

    try {
      const verdicts = await (signal ? untilAborted(request.verdicts, signal) : request.verdicts);
      return /** @type {Json} */ (verdicts.get(call));
    } finally {
      request.calls.delete(call);
      const isAbandoned = request.calls.size === 0 && request !== this.#gathering;
      if (isAbandoned) request.controller.abort();
    }
  }

  /** @param {SharedRequest<Call>} request @param {Call} call */
  #mayJoin(request, call) {
    // A peer of 0.6.0 may refuse the second copy in a request, and commit the first.
    const isRepeated = [...request.calls].some((other) => other.id === call.id);
    return !isRepeated && request.bytes + call.tx.length <= maxSharedBytes;
  }

  #newRequest() {
    const pause = Math.min(Math.max(this.#running, 1) * gatherStep, maxGather);
    const gathered = new Promise((resolve) => setTimeout(resolve, pause));
    /** @type {SharedRequest<Call>} */
    const request = { calls: new Set(), bytes: 0, controller: new AbortController(), verdicts: gathered.then(() => this.#run(request)) };
    return request;
  }

  /** @param {SharedRequest<Call>} request */
  async #run(request) {
    if (this.#gathering === request) this.#gathering = undefined;
    const calls = [...request.calls];
    const verdicts = calls.length > 0 ? await this.#counted(calls, request.controller.signal) : [];
    return new Map(calls.map((call, i) => [call, verdicts[i]]));
  }

  /** @param {Call[]} calls @param {AbortSignal} [signal] */
  async #counted(calls, signal) {
    this.#running++;
    try {
      return await this.#send(calls, signal);
    } finally {
      this.#running--;
    }
  }
}

/** Gets one status for all the calls that sign at the same time. */
export class SharedStatus {
  #peers;
  /** @type {Promise<Json | undefined> | undefined} The answer to the running request, or nothing if that fails or is slow. */
  #asking;

  /** @param {Peers} peers */
  constructor(peers) {
    this.#peers = peers;
  }

  /** Returns a new status. Without a shared one a call asks by itself, so that its errors are its own. @param {AbortSignal} [signal] */
  async get(signal) {
    if (this.#asking) {
      const shared = await (signal ? untilAborted(this.#asking, signal) : this.#asking);
      return shared ?? new Tour(this.#peers, signal).status();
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
