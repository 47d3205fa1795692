// The peers of a client: requests, and failover between them. Programs do not import this module.

/** @import { Abortable, Json, Options } from "./types.js" */
/** @import { Slot } from "./window.js" */

import { Window } from "./window.js";

export const turn = 3000; // ms for which a peer may make no progress before another one is tried
export const answerTimeout = 5000; // ms of silence, beyond what a request asks the peer to wait
export const heartbeatTimeout = 30000; // ms; a stream has a heartbeat every 20 s
const uploadRate = 50; // bytes per ms at which a request gets time for its upload; the system's buffers hide its progress
const maxRequests = 32; // at one peer at a time; each takes a connection, and a peer allows 64 from one address
// The codes of errors that a peer sends only before it carries a submission out. An HTTP status proves nothing: a proxy also sends 403,
// 404 or 405 in place of an answer that it has lost or withheld.
const refusalCodes = ["invalid_argument", "not_found", "permission_denied", "resource_exhausted", "unauthenticated", "unimplemented"];
const untrusted = /^(CERT_|UNABLE_TO_|(DEPTH_ZERO_)?SELF_SIGNED_|ERR_TLS_CERT_)/; // codes of a peer's certificate that has ended the handshake

const statusShape = { genesis_id: "", height: 0, limits: { max_lifetime: 0 } };

/**
 * Reports whether a value has the fields of an example, with the same types. The first element of a list stands for all.
 * @param {any} value @param {any} shape @returns {boolean}
 */
function fits(value, shape) {
  if (Array.isArray(shape)) return Array.isArray(value) && value.every((element) => fits(element, shape[0]));
  if (value === null || typeof value !== typeof shape) return false;
  return typeof shape !== "object" || Object.keys(shape).every((field) => fits(value[field], shape[field]));
}

/** No peer has the next block of a stream any more. */
export class Pruned extends Error {
  name = "Pruned";
}

/** What a stream has read so far is from another network, or from a branch that the peers have abandoned. */
export class OtherChain extends Error {
  name = "OtherChain";
}

/** The course of one operation over the peers. */
export class Tour {
  /** @type {Map<Peer, PeerError>} */
  errors = new Map();
  /** @type {Set<Peer>} Those that have failed in this round. */
  tried = new Set();
  since = Infinity;
  pause = 25;

  /** @param {Peers} peers @param {AbortSignal} [signal] @param {Slot} [slot] That of a call which commits transactions. */
  constructor(peers, signal, slot) {
    this.slot = slot;
    this.peers = peers;
    this.peer = peers.current;
    this.signal = signal;
  }

  /** Forgets all failures, and renews the patience. */
  progress() {
    this.errors.clear();
    this.tried.clear();
    this.since = Infinity;
    this.pause = 25;
  }

  status() {
    return this.do((peer) => this.peers.status(peer, this.signal));
  }

  /**
   * Calls a function with one peer after another, until it succeeds or the tour is over.
   * @template T @param {(peer: Peer) => Promise<T>} call
   */
  async do(call) {
    if (!this.peers.chosen && this.errors.size === 0) this.peer = await this.peers.choose(this.signal);
    for (;;) {
      this.signal?.throwIfAborted();
      try {
        if (!this.peer.checked) await this.peers.sharedStatus(this.peer, this.signal);
        return await call(this.peer);
      } catch (error) {
        if (!(error instanceof PeerError) || error.aborted) throw error;
        await this.fail(error);
      }
    }
  }

  /**
   * Moves to the next peer, after a pause if all have failed. Throws an error if the tour is over.
   * @param {PeerError} error
   */
  async fail(error) {
    const awaitsCapacity = Boolean(this.slot) && (error.overloaded || error.executing || error.pause > 0);
    if (!awaitsCapacity) this.peer.checked = false;
    this.errors.set(this.peer, error);
    this.tried.add(this.peer);
    this.since = Math.min(this.since, performance.now());
    if (awaitsCapacity) this.#renewPatience();

    const errors = [...this.errors.values()], pauses = errors.filter((e) => !e.final).map((e) => e.pause);
    const patience = this.since + this.peers.patience - performance.now();
    const haveAllFailed = errors.length === this.peers.all.length;
    if (haveAllFailed && patience <= 0) this.peers.window.dismissOverdue();
    if (haveAllFailed && (pauses.length === 0 || patience <= 0)) throw this.#failure();

    if (this.tried.size === this.peers.all.length) {
      this.tried = new Set(this.peers.all.filter((peer) => this.errors.get(peer)?.final));
      this.pause = Math.min(2 * this.pause, 1000);
      const pauseEnds = performance.now() + Math.min(Math.max(this.pause, Math.min(...pauses)), patience);
      if (this.slot && errors.some((e) => e.overloaded)) await this.#backOff(this.slot);
      await sleep(Math.max(pauseEnds - performance.now(), 0), this.signal);
    }
    this.rotate();
  }

  /** A peer that is overloaded is healthy while the client's other calls succeed. */
  #renewPatience() {
    this.since = Math.max(this.since, this.peers.window.progressAt);
  }

  /** @param {Slot} slot */
  async #backOff(slot) {
    const hasRoom = await this.peers.window.backOff(slot, this.since, this.signal);
    this.signal?.throwIfAborted();
    if (!hasRoom) {
      this.peers.window.dismissOverdue();
      throw this.#failure();
    }
    this.#renewPatience();
  }

  /** Returns the error of an operation at which every peer has failed. */
  #failure() {
    const errors = [...this.errors.values()];
    const message = errors.map((e) => e.message).join("\n");
    if (errors.every((e) => e.message.includes("has another chain"))) return new OtherChain(message);
    return errors.every((e) => e.message.includes("no longer held")) ? new Pruned(message) : new Error(message);
  }

  rotate() {
    this.moveOn((peer) => !this.tried.has(peer));
  }

  /**
   * Moves to the next peer that fits, if there is one.
   * @param {(peer: Peer) => boolean} fits
   */
  moveOn(fits) {
    const { all } = this.peers, at = all.indexOf(this.peer) + 1;
    const peer = [...all.slice(at), ...all.slice(0, at)].find(fits) ?? this.peer;
    if (this.peers.current === this.peer) this.peers.current = peer;
    this.peer = peer;
  }
}

/** The peers of one network, and what they have reported. */
export class Peers {
  hasApp = false;
  /** The highest height that a peer has reported. */
  height = 0;
  /** The highest height of this client's commits and answers. */
  floor = 0;
  /** @type {Map<Peer, Promise<Json>>} The running requests of sharedStatus. */
  #asking = new Map();

  /** @param {Peer[]} all @param {Options} options */
  constructor(all, { network, patience = 60000 }) {
    this.all = all;
    this.current = all[0]; // operations begin there
    this.chosen = all.length === 1;
    this.network = network;
    this.patience = patience;
    this.window = new Window(patience);
  }

  /**
   * Notes a peer's status, or throws an error if it is that of another network.
   * @param {Peer} peer @param {Json} status
   */
  record(peer, status) {
    const network = (this.network ||= String(status.genesis_id));
    peer.network = network;
    peer.checked = status.genesis_id === network;
    if (!peer.checked) throw peer.inOtherNetwork(`the network ${status.chain_id}`, status.genesis_id);
    peer.hasPromptRefusals = Boolean(status.prompt_refusals);
    this.hasApp ||= Boolean(status.app);
    this.height = Math.max(this.height, status.height);
    return status;
  }

  /** @param {Peer} peer @param {AbortSignal} [signal] */
  async status(peer, signal) {
    return this.record(peer, await peer.status({ signal }));
  }

  /**
   * Is like status, but joins a running request. The failure of one shared submission would otherwise cause hundreds.
   * @param {Peer} peer @param {AbortSignal} [signal]
   */
  async sharedStatus(peer, signal) {
    for (let running = this.#asking.get(peer); running; running = this.#asking.get(peer)) {
      try {
        return await (signal ? untilAborted(running, signal) : running);
      } catch (error) {
        signal?.throwIfAborted();
        if (error instanceof PeerError) throw error; // otherwise only the call that asked has ended
      }
    }

    const own = this.status(peer, signal).finally(() => this.#asking.delete(peer));
    this.#asking.set(peer, own);
    return own;
  }

  /** @param {number} height */
  reached(height) {
    this.height = Math.max(this.height, height);
    this.floor = Math.max(this.floor, height);
  }

  /**
   * Returns the statuses of the peers that answer.
   * @param {AbortSignal} [signal]
   */
  async survey(signal) {
    const answers = await Promise.allSettled(this.all.map(async (peer) => ({ peer, status: await peer.status({ signal, timeout: turn }) })));
    return answers.flatMap((answer) => (answer.status === "fulfilled" ? [answer.value] : []));
  }

  /**
   * Compares the networks of all peers. Returns the first that is ready, or else the one with the longest chain.
   * @param {AbortSignal} [signal]
   */
  async choose(signal) {
    const answers = await this.survey(signal);
    for (const { peer, status } of answers) this.record(peer, status);
    const best = answers.find((a) => a.status.ready) ?? answers.sort((a, b) => b.status.height - a.status.height)[0];
    this.chosen ||= Boolean(best);
    return (this.current = best?.peer ?? this.current);
  }
}

/** The failure of one peer. */
export class PeerError extends Error {
  /** @param {string} message */
  constructor(message, { final = false, aborted = false, noEffect = false, silent = false, overloaded = false, executing = false, pause = 0 } = {}) {
    super(message);
    this.final = final; // a retry will not cure it
    this.aborted = aborted; // a query has failed in its replica, and would harm the others too
    this.noEffect = noEffect; // it is proven: the request had no connection, or a peer itself has refused it
    this.silent = silent; // it has sent nothing for too long
    this.overloaded = overloaded; // it has refused a transaction for lack of capacity
    this.executing = executing; // its application has not reached a committed transaction yet
    this.pause = pause; // ms that it has asked for
  }
}

/**
 * The answer must fit the shape, and come from the client's network unless anyNetwork is set. The time-out is for each silence.
 * @typedef {Abortable & {body?: Json, timeout?: number, shape?: Json, anyNetwork?: boolean, isStream?: boolean}} Request
 */

/**
 * Tells an option with a value for each address from one for all peers, which may also be a Buffer.
 * @param {unknown} option
 * @returns {option is Record<string, string>}
 */
const isByAddress = (option) => Object.prototype.toString.call(option) === "[object Object]";

/** @param {unknown} pem Text or bytes, or a list of them. @returns {number} */
function countCertificates(pem) {
  if (Array.isArray(pem)) return pem.reduce((sum, part) => sum + countCertificates(part), 0);
  return (pem instanceof Uint8Array ? new TextDecoder().decode(pem) : String(pem)).match(/-BEGIN [\w ]*CERTIFICATE-/g)?.length ?? 0;
}

/**
 * Warns of security options that only other clients have, since a program may pass all its settings. It throws an error
 * only if the peers would go unverified: a missing credential shows in their refusals, but a missing check never does.
 * @param {Options} options
 */
function checkForeignOptions(options) {
  for (const [name, value] of Object.entries(options)) {
    if (!value || ["ca", "token", "network"].includes(name)) continue;

    const isCredential = /^(cert(_?file)?|key_?file|tokens?|token_?file)$/i.test(name);
    const isTrust = /^(ca(_?file)?|fingerprints?)$/i.test(name);
    const isNetwork = /^network$/i.test(name);
    if (!isCredential && !isTrust && !isNetwork) continue;

    const message = `the JavaScript client has no option ${name}: it signs with key, authenticates with token, ` +
      "and verifies peers with network and with ca, which is the text of a PEM file";
    const losesCheck = (isTrust && !options.ca) || (isNetwork && !options.network);
    if (losesCheck) throw new Error(message);
    console.warn(`grapevine-client: ${message}`);
  }
}

/**
 * Throws an error if a security option would have no effect, or if one peer could get the token of another.
 * @param {string[]} addresses @param {Options} options
 */
export function checkTrust(addresses, options) {
  const { token, ca } = options;
  checkForeignOptions(options);
  for (const [name, option] of Object.entries({ token, ca })) {
    if (isByAddress(option) && Object.keys(option).some((address) => !addresses.includes(address))) {
      throw new Error(`${name} has an address that is not among the peers: spell it in the same way`);
    }
  }
  const counts = (isByAddress(ca) ? Object.values(ca) : [ca]).filter((text) => text || text === "").map(countCertificates);
  if (counts.includes(0)) throw new Error("ca has no certificate: want the text of a PEM file, or leave it out to trust the system's");
  if (ca && !Object(globalThis).process?.versions?.node) throw new Error("ca works only in Node.js: add the certificate to those that the browser trusts");
  // A self-signed certificate or an operator's own CA can claim any name.
  if (isByAddress(token) && !isByAddress(ca) && counts[0] > 1) {
    throw new Error("ca has several certificates, so one peer could pose as another and get its token: give ca for each address, as token is");
  }
}

/** Limits the number of running requests. The others wait in the order of their calls. */
class Queue {
  #running = 0;
  /** @type {Set<(error?: unknown) => void>} */
  #waiting = new Set();

  /** @param {AbortSignal} [signal] @returns {Promise<unknown>} */
  async enter(signal) {
    signal?.throwIfAborted();
    if (this.#running < maxRequests) return this.#running++;
    return new Promise((resolve, reject) => {
      const abort = () => wake(signal?.reason);
      const wake = (/** @type {unknown} */ error) => {
        this.#waiting.delete(wake);
        signal?.removeEventListener("abort", abort);
        if (error === undefined) resolve(this.#running++);
        else reject(error);
      };
      this.#waiting.add(wake);
      signal?.addEventListener("abort", abort);
    });
  }

  leave() {
    this.#running--;
    const [first] = this.#waiting;
    first?.();
  }

  /** Ends all waits, so that they do not take a time-out each. @param {PeerError} error */
  fail(error) {
    for (const wake of this.#waiting) wake(error);
  }
}

/** Decides how long uploads may take. They share one link, so those that have timed out together would otherwise do so again. */
export class Uplink {
  #running = 0; // bytes
  #backlog = 0; // the most bytes that were running at a time-out, until the last running upload succeeds

  /** Calls send with the ms that an upload may take. @param {number} bytes @param {(time: number) => Promise<string>} send */
  async upload(bytes, send) {
    if (bytes === 0) return send(0);

    this.#running += bytes;
    try {
      const answer = await send(Math.max(bytes, this.#backlog) / uploadRate);
      const isLast = this.#running === bytes;
      if (isLast) this.#backlog = 0;
      return answer;
    } catch (error) {
      if (error instanceof PeerError && error.silent) this.#backlog = Math.max(this.#backlog, this.#running);
      throw error;
    } finally {
      this.#running -= bytes;
    }
  }
}

/** The API of one peer. */
export class Peer {
  /** It has shown the right network, and has not failed since. */
  checked = false;
  /** The client's, once this peer has been compared with it. */
  network = "";
  /** It knows the fields prompt_refusals and ids. Releases up to 0.7.0 refuse a request that has them. */
  hasPromptRefusals = false;
  #queue = new Queue();
  #uplink = new Uplink();
  /** @type {Record<string, string>} */
  #headers = {};

  /** @param {string} address @param {Options} options */
  constructor(address, { token: tokens, ca: cas, allowCleartext }) {
    const token = isByAddress(tokens) ? tokens[address] : tokens, ca = isByAddress(cas) ? cas[address] : cas, hasScheme = address.includes("://");
    const { hostname, username, protocol } = new URL(hasScheme ? address : `http://${address}`);
    if (username || !/^https?:$/.test(protocol)) throw new Error(`address of ${hostname}: want host:port or a URL, without a user name`);
    if (token && /[^!-~]/.test(token)) throw new Error("the token has spaces or characters that are not ASCII: want it as peer token create has printed it");
    const needsTLS = token && !allowCleartext && !/^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
    if (needsTLS && hasScheme && protocol === "http:") throw new Error(`${address} has no TLS, so the token would cross the network in clear text: use https://`);
    if (ca && hasScheme && protocol === "http:") throw new Error(`${address} has no TLS, but there is a CA: use https://`);
    if (token) this.#headers.Authorization = `Bearer ${token}`;
    this.address = address;
    this.url = (hasScheme ? address : `${needsTLS || ca ? "https" : "http"}://${address}`).replace(/\/$/, "");
    this.ca = ca;
  }

  /**
   * @param {string} path @param {Request} request
   * @returns {Promise<Json>}
   */
  async ask(path, request) {
    await this.#queue.enter(request.signal);
    try {
      const body = request.body && JSON.stringify(request.body);
      const answer = await this.#uplink.upload(body?.length ?? 0, async (uploadTime) => {
        let text = "";
        for await (const part of this.#read(path, request, body, uploadTime)) text += part;
        return text;
      });
      return this.#checked(this.#parse(answer), request);
    } catch (error) {
      if (error instanceof PeerError && error.silent) this.#queue.fail(new PeerError(error.message, { noEffect: true }));
      throw error;
    } finally {
      this.#queue.leave();
    }
  }

  /** @param {Request} request */
  status(request) {
    return this.ask("/v1/status", { ...request, shape: statusShape, anyNetwork: true });
  }

  /**
   * Yields the messages of a stream, and then throws an error. The caller stops at a message that marks the end.
   * @param {string} path @param {Request} request
   */
  async *lines(path, request) {
    let rest = "";
    for await (const part of this.#read(path, { ...request, isStream: true })) {
      const lines = part.split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? "";
      for (const line of lines.filter((line) => line.trim())) {
        const message = this.#parse(line);
        if (message?.code) throw new PeerError(`${this.address}: ${message.message}`, { final: ["not_found", "failed_precondition"].includes(message.code) });
        yield this.#checked(message, request);
      }
    }
    throw new PeerError(`${this.address} has closed the stream`);
  }

  /** Returns the error for an answer of another network, which commits nothing that is signed for this one. @param {string} name @param {string} genesis */
  inOtherNetwork(name, genesis) {
    return new PeerError(`${this.address} is in ${name} with genesis ${genesis.slice(0, 8)}, not ${this.network.slice(0, 8)}: give only peers of one network`, { final: true, noEffect: true });
  }

  /** Returns the error for a damaged answer, or that of another service. */
  unreadable() {
    return new PeerError(`${this.address} has sent an answer that is damaged or no peer's: want the address of a peer's API`);
  }

  /** @param {string} text @returns {Json} */
  #parse(text) {
    try {
      return JSON.parse(text);
    } catch {
      throw this.unreadable();
    }
  }

  /** @param {Json} answer @param {Request} request */
  #checked(answer, { shape = {} }) {
    if (!fits(answer, shape)) throw this.unreadable();
    return answer;
  }

  /**
   * Sends a request, and yields the text of the answer as it arrives.
   * @param {string} path @param {Request} request @param {string} [body]
   */
  async *#read(path, { signal, timeout = answerTimeout, anyNetwork, isStream }, body, uploadTime = 0) {
    signal?.throwIfAborted();
    const controller = new AbortController(), abort = () => controller.abort();
    /** @type {<T>(promise: Promise<T>, extra?: number) => Promise<T>} */
    const timed = (promise, extra = 0) => {
      const timer = setTimeout(abort, timeout + extra);
      return untilAborted(promise, controller.signal).finally(() => clearTimeout(timer));
    };
    signal?.addEventListener("abort", abort);
    try {
      const headers = body ? { ...this.#headers, "Content-Type": "application/json" } : this.#headers;
      const init = { method: body ? "POST" : "GET", headers, body, signal: controller.signal };
      const sent = this.ca ? fetchTrusting(this.ca, this.url + path, init) : fetch(this.url + path, { ...init, redirect: "manual" });
      const response = await timed(sent, uploadTime);
      const network = response.headers.get("Grapevine-Network");
      if (network && !anyNetwork && network !== this.network) throw this.inOtherNetwork("a network", network);
      if (response.status !== 200 || !response.body) throw await timed(this.#refusal(response, isStream));
      const reader = response.body.getReader(), decoder = new TextDecoder();
      for (let part; !(part = await timed(reader.read())).done; ) yield decoder.decode(part.value, { stream: true });
    } catch (error) {
      signal?.throwIfAborted();
      if (error instanceof PeerError) throw error;
      if (controller.signal.aborted) throw new PeerError(`${this.address} has not answered within ${timeout} ms`, { silent: true });
      const cause = Object(error).cause ?? error, { code = "", message, errors = [cause] } = cause; // browsers give no code
      if (!this.checked && /wrong version number|packet length too long/.test(message)) { // a damaged record has the same error
        throw new PeerError(`${this.address} does not use TLS: use http://`, { final: true });
      }
      const final = /CERT|SELF_SIGNED|UNABLE_TO_VERIFY/.test(code);
      const noEffect = untrusted.test(code) || errors.every((/** @type {Json} */ e) => ["connect", "getaddrinfo"].includes(e.syscall));
      throw new PeerError(`${this.address}: ${message || code}`, { final, noEffect });
    } finally {
      signal?.removeEventListener("abort", abort);
      abort();
    }
  }

  /** @param {Response} response @param {boolean} [isStream] */
  async #refusal(response, isStream) {
    const { status, headers } = response, answer = await response.json().catch(() => null); // a proxy sends no JSON
    const { code, message = `HTTP ${status} ${answer ? JSON.stringify(answer).slice(0, 500) : response.statusText}` } = Object(answer);
    // A peer's status 429 means a request that is too large, or invalid credentials. For a stream it means that too many are open.
    const final = code === "resource_exhausted" ? !isStream : status < 500 && status !== 408 && status !== 429;
    const pause = 1000 * Number(headers.get("Retry-After")) || 0;
    const isOlder = isStream && String(message).includes("unknown query parameter");
    const advice = isOlder ? "its software is older than this client, so upgrade it or ask another peer: " : "";
    return new PeerError(`${this.address}: ${advice}${message}`, { final, aborted: code === "aborted", noEffect: refusalCodes.includes(code), pause });
  }
}

/**
 * Is like fetch in Node.js, which has no option for a CA.
 * @param {string} ca @param {string} url @param {{method: string, headers: Record<string, string>, body?: string, signal: AbortSignal}} init
 * @returns {Promise<Response>}
 */
async function fetchTrusting(ca, url, { body, ...options }) {
  const module = "node:https"; // in a variable, so that bundlers leave it alone
  const https = await import(/* @vite-ignore */ /* webpackIgnore: true */ module);
  /** @type {any} */
  const answer = await new Promise((resolve, reject) => {
    // NODE_TLS_REJECT_UNAUTHORIZED=0 would otherwise turn the verification off.
    const request = https.request(url, { ...options, ca, rejectUnauthorized: true }, resolve).on("error", reject);
    request.on("socket", (/** @type {any} */ socket) => socket.off("error", ignore).on("error", ignore)).end(body);
  });
  return new Response(answer, { status: answer.statusCode, headers: answer.headers });
}

/**
 * Returns a promise that also ends with a signal. In Node.js, the read of a damaged compressed answer never ends, even if it is aborted.
 * @template T @param {Promise<T>} promise @param {AbortSignal} signal @returns {Promise<T>}
 */
export function untilAborted(promise, signal) {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    signal.addEventListener("abort", abort);
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
    if (signal.aborted) abort();
  });
}

/** Listens for a socket's errors. Node.js removes its own listener when it aborts a complete answer, and the error would end the process. */
function ignore() {}

/** @param {number} ms @param {AbortSignal} [signal] @returns {Promise<void>} It resolves early if the signal aborts. */
export function sleep(ms, signal) {
  return new Promise((resolve) => {
    const timer = setTimeout(wake, signal?.aborted ? 0 : ms);
    signal?.addEventListener("abort", wake);
    function wake() {
      clearTimeout(timer);
      signal?.removeEventListener("abort", wake);
      resolve();
    }
  });
}
