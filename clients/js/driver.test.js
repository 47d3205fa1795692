// Makes the calls that internal/test/clientsuite requests. Requests and replies are lines of JSON, whose fields its driver_test.go describes.

import { setMaxListeners } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";

import * as grapevine from "grapevine-client";

import { answerTimeout, Peer, PeerError, Uplink } from "./peers.js";

/** @import { Client, Entry, Json, Receipt } from "grapevine-client" */

/** @type {Map<string, Client>} */
const clients = new Map();
/** @type {Map<string, AsyncGenerator<Json>>} */
const streams = new Map();
/** @type {Map<string, AbortController>} */
const controllers = new Map();
/** @type {Map<string, number>} In milliseconds, by address. */
const slacks = new Map();

for (const name of ["ask", "lines"]) {
  const method = Peer.prototype[name];
  Peer.prototype[name] = function (/** @type {string} */ path, /** @type {Json} */ request) {
    return method.call(this, path, { ...request, timeout: (request.timeout ?? answerTimeout) + slacks.get(this.address) });
  };
}

let skipped = 0; // ms
const now = performance.now.bind(performance);
performance.now = () => now() + skipped;

/** Makes a call with a buffer, which the program overwrites at once. @param {Buffer} buffer @param {(bytes: Buffer) => Promise<Receipt>} call */
function reusing(buffer, call) {
  const receipt = call(buffer);
  buffer.fill(0);
  return receipt;
}

/** Encodes objects, and appends a suffix to all payloads. */
class Subclass extends grapevine.Client {
  suffix = " signed";

  /** @param {any} value @param {{signal?: AbortSignal, isDefault?: boolean}} options @returns {Promise<any>} */
  async sign(value, options = { isDefault: true }) {
    if (!options.isDefault) throw new Error("sign has got options that the program has not given");
    if (value instanceof Frame) {
      value.stamp();
      return super.sign(value);
    }
    const tx = await super.sign(`${value.text ?? value}${this.suffix}`); // only a Buffer gives its bytes as text
    return tx.buffer; // commit takes that too
  }
}

/** Relies on getting options, and reads the payload only after a pause. */
class Pausing extends grapevine.Client {
  /** @param {any} payload @param {Json} options */
  async sign(payload, options) {
    await Promise.resolve();
    options.isSigned = true;
    return super.sign(`${payload.text ?? text(payload)}${payload.suffix ?? " signed"}`, options);
  }

  /** @param {Uint8Array} tx @param {Json} options */
  async commit(tx, options) {
    options.signal?.throwIfAborted();
    if (!options.isSigned) throw new Error("commit has got other options than sign");
    return super.commit(tx, options);
  }
}

/** Bytes with a field, whose constructor takes no length. */
class Message extends Uint8Array {
  /** @param {string} body @param {string} suffix */
  constructor(body, suffix) {
    super(Buffer.from(body));
    this.suffix = suffix;
  }
}

/** Bytes with a private field, which no copy can have. */
class Sealed extends Uint8Array {
  #suffix = " private";

  get text() {
    return text(this) + this.#suffix;
  }
}

/** Bytes that sign changes through a method, and then signs as they are. */
class Frame extends Uint8Array {
  view = new DataView(this.buffer);

  stamp() {
    this.view.setUint8(this.length - 1, "!".charCodeAt(0));
  }
}

/** Bytes that a getter reads. */
class Letter extends Uint8Array {
  get text() {
    return text(this);
  }
}

/** Submits a payload in some form, and then changes all that sign reads. @param {Subclass} client @param {string} kind @param {string} payload */
async function submitAs(client, kind, payload) {
  if (kind === "list") return (await client.submitAll([payload]))[0];

  const blocker = new AbortController();
  if (kind.endsWith("behind a full window")) client.commit(new Uint8Array(16 << 20), { signal: blocker.signal, isSigned: true }).catch(() => {});

  const values = {
    text: payload,
    buffer: Buffer.from(payload),
    object: { text: payload },
    message: new Message(payload, " tagged"),
    labelled: Object.assign(Buffer.from(payload), { suffix: " labelled" }),
    sealed: new Sealed(Buffer.from(payload)),
    frame: new Frame(Buffer.from(`${payload}?`)),
    letter: new Letter(Buffer.from(payload)),
  };
  const receipt = client.submit(/** @type {Json} */ (values)[kind.split(" ")[0]]);
  values.buffer.fill(0);
  const mayReadTheOriginalLater = client instanceof Pausing && !kind.endsWith("behind a full window");
  if (!mayReadTheOriginalLater) for (const name of ["message", "labelled", "sealed", "frame", "letter"]) values[name].fill(0);
  if (client instanceof Subclass) values.object.text = "changed"; // no release has copied objects
  client.suffix = " signed later";

  blocker.abort();
  return receipt;
}

const text = (/** @type {Uint8Array | undefined} */ bytes) => new TextDecoder().decode(bytes);
const base64 = (/** @type {Uint8Array} */ bytes) => Buffer.from(bytes).toString("base64");
const read = (/** @type {string} */ path) => readFileSync(path, "utf8");
const prefixOf = (/** @type {Json} */ r) => (r.prefix === "null" ? null : r.prefix ? Buffer.from(r.payload) : r.payload);
const receiptOf = (/** @type {Receipt} */ r) => ({ id: r.id, height: r.height, value: r.result?.log });

/** @type {Record<string, (request: Json, client: Client, options: {signal?: AbortSignal}) => Promise<Json | void>>} */
const calls = {
  async new({ client, peers, slack, subclass, options: { key, ca, patience, ...others } }) {
    for (const address of peers) slacks.set(address, 1000 * slack);
    controllers.set(client, new AbortController());
    setMaxListeners(0, controllers.get(client).signal);
    const cas = typeof ca === "object" ? Object.fromEntries(Object.entries(ca).map(([address, path]) => [address, read(path)])) : ca && read(ca);
    const Class = { encoding: Subclass, pausing: Pausing }[subclass] ?? grapevine.Client;
    clients.set(client, new Class(peers, { ...others, key: await grapevine.importKey(read(key)), ca: cas, patience: patience && 1000 * patience }));
  },
  cancel: async ({ client }) => controllers.get(client).abort(new grapevine.Expired("the transaction has expired")),
  skip: async ({ seconds }) => void (skipped += 1000 * seconds),
  async "upload-times"() {
    const uplink = new Uplink();
    const timeOut = () => uplink.upload(50_000, () => Promise.reject(new PeerError("", { silent: true })));
    await Promise.allSettled([timeOut(), timeOut()]);

    const times = [];
    for (const bytes of [0, 50_000, 50_000]) times.push(await uplink.upload(bytes, async (ms) => `${ms / 1000}`));
    return { value: times.join(" ") };
  },
  height: async (_, client, options) => ({ height: await client.height(options) }),
  get: async ({ path }, client, options) => ({ value: JSON.stringify(await client.get(path, options)) }),
  sign: async ({ payload }, client, options) => ({ tx: base64(await client.sign(payload, options)) }),
  submit: async ({ payload }, client, options) => receiptOf(await reusing(Buffer.from(payload), (bytes) => client.submit(bytes, options))),
  commit: async ({ tx }, client, options) => receiptOf(await reusing(Buffer.from(tx, "base64"), (bytes) => client.commit(bytes, options))),
  "submit-as": async ({ kind, payload }, client) => receiptOf(await submitAs(/** @type {Subclass} */ (client), kind, payload)),
  async "submit-all"({ payloads }, client, options) {
    const outcomes = await client.submitAll(payloads, options).catch((error) => error.outcomes ?? Promise.reject(error));
    return { each: outcomes.map((o) => (o instanceof Error ? failureOf(o) : { outcome: "ok", ...receiptOf(o) })) };
  },
  async query({ path, payload }, client, options) {
    const { data, height } = await client.query(path, payload, options);
    return { value: text(data), height };
  },
  txs: async (r, client, options) => void streams.set(r.client, client.txs(r.from, { ...options, prefix: prefixOf(r), senders: r.senders })),
  async read({ checkpoint, options: { since, until, ...others } }, client) {
    /** @type {Json} */
    const got = { payloads: [], warnings: 0 };
    console.warn = () => got.warnings++;
    for await (const batch of client.txs(checkpoint, { ...others, since: since && new Date(since), until: until && new Date(until) })) {
      got.payloads.push(...batch.entries.map((e) => text(e.payload) + (e.result ? `(${e.result.code} ${e.result.log})` : "")));
      got.value = batch.checkpoint;
    }
    return got;
  },
  blocks: async (r, client, options) => void streams.set(r.client, client.blocks(r.from.height, options)),
  async next({ client }) {
    const { header, next, entries } = (await streams.get(client).next()).value;
    return { height: header?.height ?? next.height - 1, payloads: entries.map((/** @type {Entry} */ e) => text(e.payload)) };
  },
  close: async ({ client }) => void (await streams.get(client)?.return(undefined)),
};

/** @param {Json} request @returns {Promise<Json>} */
async function reply(request) {
  try {
    const signal = request.timeout ? AbortSignal.timeout(1000 * request.timeout) : controllers.get(request.client)?.signal;
    return { outcome: "ok", ...(await calls[request.call](request, clients.get(request.client), { signal })) };
  } catch (error) {
    return failureOf(error);
  }
}

/** @param {any} error @returns {Json} */
function failureOf(error) {
  const isOwn = error.name in grapevine && error instanceof grapevine[error.name];
  const outcome = isOwn || error instanceof TypeError ? error.name : ["Error", "TimeoutError"].includes(error.name) ? "Error" : error.stack;
  const details = isOwn ? { id: error.id, code: error.code, check: error.check?.code, tx: error.tx && base64(error.tx), height: error.receipt?.height } : {};
  return { outcome, error: error.message, ...details };
}

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line);
  reply(request).then((answer) => console.log(JSON.stringify({ number: request.number, ...answer })));
}
process.exit();
