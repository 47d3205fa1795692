// The peers of a client: requests, and failover between them. Only grapevine.js uses this module.

/**
 * @typedef {import("./grapevine.js").Abortable} Abortable
 * @typedef {import("./grapevine.js").Json} Json
 * @typedef {import("./grapevine.js").Options} Options
 */

export const turn = 3000; // ms for which a peer may make no progress before another one is tried
export const answerTimeout = 5000; // ms of silence, beyond what a request asks the peer to wait
export const heartbeatTimeout = 30000; // ms; a stream has a heartbeat every 20 s

/** No peer has the next block of a stream any more. */
export class Pruned extends Error {}

/** The course of one operation over the peers. */
export class Tour {
  /** @type {Map<Peer, PeerError>} */
  errors = new Map();
  /** @type {Set<Peer>} Those that have failed in this round. */
  tried = new Set();
  since = Infinity;
  pause = 25;

  /** @param {Peers} peers @param {AbortSignal} [signal] */
  constructor(peers, signal) {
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
   * @param {(peer: Peer) => Promise<Json>} call
   */
  async do(call) {
    if (!this.peers.chosen && this.errors.size === 0) this.peer = await this.peers.choose(this.signal);
    for (;;) {
      this.signal?.throwIfAborted();
      try {
        if (!this.peer.checked) await this.peers.status(this.peer, this.signal);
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
    this.peer.checked = false;
    this.errors.set(this.peer, error);
    this.tried.add(this.peer);
    this.since = Math.min(this.since, performance.now());
    if (this.tried.size === this.peers.all.length) {
      const errors = [...this.errors.values()], pauses = errors.filter((e) => !e.final).map((e) => e.pause);
      const patience = this.since + this.peers.patience - performance.now();
      if (pauses.length === 0 || patience <= 0) {
        const message = errors.map((e) => e.message).join("\n");
        throw errors.every((e) => e.message.includes("no longer held")) ? new Pruned(message) : new Error(message);
      }
      this.tried = new Set(this.peers.all.filter((peer) => this.errors.get(peer)?.final));
      this.pause = Math.min(2 * this.pause, 1000);
      await sleep(Math.min(Math.max(this.pause, Math.min(...pauses)), patience), this.signal);
    }
    this.rotate();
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

  /** @param {Peer[]} all @param {Options} options */
  constructor(all, { network, patience = 60000 }) {
    this.all = all;
    this.current = all[0]; // operations begin there
    this.chosen = all.length === 1;
    this.network = network;
    this.patience = patience;
  }

  /**
   * Notes a peer's status, or throws an error if it is that of another network.
   * @param {Peer} peer @param {Json} status
   */
  record(peer, status) {
    const network = (this.network ||= String(status.genesis_id));
    peer.checked = status.genesis_id === network;
    if (!peer.checked) {
      const theirs = `${status.chain_id} with genesis ${String(status.genesis_id).slice(0, 8)}`;
      throw new PeerError(`${peer.address} is in the network ${theirs}, not ${network.slice(0, 8)}: give only peers of one network`, { final: true });
    }
    this.hasApp ||= Boolean(status.app);
    this.height = Math.max(this.height, status.height);
    return status;
  }

  /** @param {Peer} peer @param {AbortSignal} [signal] */
  async status(peer, signal) {
    return this.record(peer, await peer.status({ signal }));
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
  constructor(message, { final = false, aborted = false, arrived = false, silent = false, pause = 0 } = {}) {
    super(message);
    this.final = final; // a retry will not cure it
    this.aborted = aborted; // a query has failed in its replica, and would harm the others too
    this.arrived = arrived; // the peer may have carried the request out
    this.silent = silent; // it has sent nothing for too long
    this.pause = pause; // ms that it has asked for
  }
}

/** @typedef {Abortable & {body?: Json, timeout?: number}} Request */

/**
 * Tells an option with a value for each address from one for all peers, which may also be a Buffer.
 * @param {unknown} option
 * @returns {option is Record<string, string>}
 */
const isByAddress = (option) => Object.prototype.toString.call(option) === "[object Object]";

/**
 * Throws an error if one peer could get the token of another. A self-signed certificate or an operator's own CA can claim any name.
 * @param {string[]} addresses @param {Options} options
 */
export function checkTrust(addresses, { token, ca }) {
  if (isByAddress(ca)) {
    if (Object.keys(ca).some((address) => !addresses.includes(address))) throw new Error("ca has an address that is not among the peers: spell it in the same way");
  } else if (isByAddress(token) && String(ca).split("CERTIFICATE-----").length > 3) { // each has a first and a last line
    throw new Error("ca has several certificates, so one peer could pose as another and get its token: give ca for each address, as token is");
  }
}

/** The API of one peer. */
export class Peer {
  /** It has shown the right network, and has not failed since. */
  checked = false;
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
    if (token) this.#headers.Authorization = `Bearer ${token}`;
    this.address = address;
    this.url = (hasScheme ? address : `${needsTLS || ca ? "https" : "http"}://${address}`).replace(/\/$/, "");
    this.ca = /^https:/i.test(this.url) ? ca : undefined;
  }

  /**
   * @param {string} path @param {Request} request
   * @returns {Promise<Json>}
   */
  async ask(path, request) {
    let text = "";
    for await (const part of this.#read(path, request)) text += part;
    return this.#parse(text);
  }

  /**
   * Is like ask, but fails if the answer lacks a field, as that of another service at the peer's address does.
   * @param {string} field @param {string} path @param {Request} request
   */
  async askFor(field, path, request) {
    const answer = await this.ask(path, request);
    if (!answer?.[field]?.length) throw new PeerError(`${this.address} has answered without ${field}: want the address of a peer's API`, { arrived: true });
    return answer;
  }

  /** @param {Request} request */
  status(request) {
    return this.askFor("genesis_id", "/v1/status", request);
  }

  /**
   * Yields the messages of a stream, which always ends with an error.
   * @param {string} path @param {Request} request
   */
  async *lines(path, request) {
    let rest = "";
    for await (const part of this.#read(path, request)) {
      const lines = part.split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop() ?? "";
      for (const line of lines.filter((line) => line.trim())) {
        const message = this.#parse(line);
        if (message.code) throw new PeerError(`${this.address}: ${message.message}`, { final: ["not_found", "failed_precondition"].includes(message.code) });
        yield message;
      }
    }
    throw new PeerError(`${this.address} has closed the stream`);
  }

  /** @param {string} text @returns {Json} */
  #parse(text) {
    try {
      return JSON.parse(text);
    } catch {
      throw new PeerError(`${this.address} has not answered in JSON: want the address of a peer's API`, { arrived: true });
    }
  }

  /**
   * Sends a request, and yields the text of the answer as it arrives. The time-out is for each silence.
   * @param {string} path @param {Request} request
   */
  async *#read(path, { body, signal, timeout = answerTimeout }) {
    signal?.throwIfAborted();
    const controller = new AbortController(), abort = () => controller.abort();
    /** @type {<T>(promise: Promise<T>) => Promise<T>} */
    const timed = (promise) => {
      const timer = setTimeout(abort, timeout);
      return promise.finally(() => clearTimeout(timer));
    };
    signal?.addEventListener("abort", abort);
    try {
      const headers = body ? { ...this.#headers, "Content-Type": "application/json" } : this.#headers;
      const init = { method: body ? "POST" : "GET", headers, body: body && JSON.stringify(body), signal: controller.signal };
      const response = await timed(this.ca ? fetchTrusting(this.ca, this.url + path, init) : fetch(this.url + path, { ...init, redirect: "manual" }));
      if (response.status !== 200 || !response.body) throw await timed(this.#refusal(response));
      const reader = response.body.getReader(), decoder = new TextDecoder();
      for (let part; !(part = await timed(reader.read())).done; ) yield decoder.decode(part.value, { stream: true });
    } catch (error) {
      signal?.throwIfAborted();
      if (error instanceof PeerError) throw error;
      if (controller.signal.aborted) throw new PeerError(`${this.address} has not answered within ${timeout} ms`, { arrived: true, silent: true });
      const { code = "", message } = Object(error).cause ?? error; // browsers give no code
      const final = /CERT|SELF_SIGNED|UNABLE_TO_VERIFY/.test(code);
      throw new PeerError(`${this.address}: ${message || code}`, { final, arrived: !final && !/ECONNREFUSED|ENOTFOUND|EAI_AGAIN/.test(code) });
    } finally {
      signal?.removeEventListener("abort", abort);
      abort();
    }
  }

  /** @param {Response} response */
  async #refusal(response) {
    const { status, headers } = response, { code, message = `HTTP ${status}` } = await response.json().catch(() => ({})); // a proxy sends no JSON
    const final = status < 500 && status !== 408 && status !== 429;
    return new PeerError(`${this.address}: ${message}`, { final, aborted: code === "aborted", arrived: !final, pause: 1000 * Number(headers.get("Retry-After")) || 0 });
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
  const answer = await new Promise((resolve, reject) => https.request(url, { ...options, ca }, resolve).on("error", reject).end(body));
  return new Response(answer, { status: answer.statusCode, headers: answer.headers });
}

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
