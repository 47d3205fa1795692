// The types of grapevine.js. docs/clients.md is the manual.

/** A string stands for its UTF-8. */
export type Bytes = Uint8Array | string;
/** A message of the API. */
export type Json = Record<string, any>;
export type Abortable = { signal?: AbortSignal };
/** What the application has returned. Code 0 means success. */
export type Result = { code: number; log: string; data: Uint8Array; truncated: boolean };
/** The place of a committed transaction. It has no result if the peers have no application. */
export type Receipt = { id: string; height: number; index: number; result?: Result };
/** The application's answer to a query, and the height that it reflects. */
export type Answer = { code: number; log: string; data: Uint8Array; height: number };
/** A place in any chain. To continue a stream later, store a checkpoint instead. */
export type Cursor = { height: number; index?: number };
/** A committed payload. A stream continues after it at `{height, index: index + 1}`. */
export type Entry = { height: number; index: number; time: string; id: string; sender: string; payload: Uint8Array; result?: Result };
/** The matches of one block, or none if it only reports progress, and the cursor after them. */
export type Batch = {
  entries: Entry[];
  next: Cursor;
  /** The same place, with the network and the last block that was read. */
  checkpoint: string;
};
/** A block's header as the API has it, and its payloads. */
export type Block = { header: Json; entries: Entry[] };
/** The CryptoKeyPair of Web Crypto, under a name that does not need the types of browsers. */
export type KeyPair = { privateKey: CryptoKeyOfRuntime; publicKey: CryptoKeyOfRuntime };
type CryptoKeyOfRuntime = Awaited<ReturnType<typeof crypto.subtle.importKey>>;

export interface Options {
  /** Signs transactions. */
  key?: KeyPair;
  /** The ID of the genesis. By default that of the peers, which must agree. */
  network?: string;
  /** A bearer token for all peers, or one for each address. */
  token?: string | Record<string, string>;
  /** In Node.js: the certificates to trust instead of the system's, as PEM text, for all peers or for each address. */
  ca?: string | Record<string, string>;
  /**
   * For how many milliseconds a call or a stream continues while no peer answers, or all are busy: 60,000. With busy peers it counts
   * from the last success of any submission of this client.
   */
  patience?: number;
  /** Allows a token without TLS to a host that is not loopback. */
  allowCleartext?: boolean;
}

/** Selects the payloads of a stream. Times as text are in RFC 3339. */
export interface Filter {
  /** Keys or peer IDs. */
  senders?: string[];
  prefix?: Bytes;
  /** Waits until each block is executed, and gives each entry its result. Otherwise failed transactions look like all others. */
  results?: boolean;
  /** Selects the transactions whose result has the code 0. It implies results. */
  successful?: boolean;
  /** Skips the blocks with an earlier time. */
  since?: Date | string;
  /** Ends the stream before the first block with this time or a later one. */
  until?: Date | string;
  /** Ends the stream after the block at this height. */
  to?: number;
}

declare class TxError extends Error {
  /** The ID of the transaction. It is empty in a page that is served without HTTPS, which cannot compute hashes. */
  id: string;
}

/** No peer has taken the transaction in this call. */
export class Refused extends TxError {
  constructor(code: string, reason: string, check?: Result);
  code: string;
  reason: string;
  /** The application's result, if that has refused it. */
  check: Result | undefined;
}

/** No block has the transaction, and none ever will. Its payload may be signed again. */
export class Expired extends TxError {}

/** The transaction may be committed, now or later. Do not sign its payload again: call `commit(error.tx)`. */
export class Unknown extends TxError {
  constructor(tx: Uint8Array, cause: unknown);
  tx: Uint8Array;
}

/** The transaction is committed, as `receipt` shows, but no peer has returned the application's result. */
export class NoResult extends TxError {
  constructor(receipt: Receipt, cause: unknown);
  receipt: Receipt;
}

/** submitAll has failed for some payloads. The others may be committed. */
export class Incomplete extends Error {
  constructor(outcomes: (Receipt | Error)[]);
  /** What submit would return or throw for each payload. */
  outcomes: (Receipt | Error)[];
}

/** No peer has the next block of a stream any more. */
export class Pruned extends Error {}

/** What a stream has read so far is from another network, or from a branch that the peers have abandoned. */
export class OtherChain extends Error {}

/** Returns a new key, which scripts cannot export. A browser can keep it in IndexedDB. */
export function generateKey(): Promise<KeyPair>;

/** Reads the text of a key file: 64 hexadecimal digits as `peer` writes them, or PKCS #8 in PEM. */
export function importKey(text: string): Promise<KeyPair>;

/** A client of a network. Calls may overlap. Errors of other classes than those of this package mean that the call has had no effect. */
export class Client {
  /** @param peers The addresses of the peers' APIs, host:port or URLs, in the order of preference. */
  constructor(peers: string[], options?: Options);

  /** Asks a peer for the height of the chain. It is never lower than one that a peer has reported before. */
  height(options?: Abortable): Promise<number>;

  /** Returns the answer of any endpoint, such as /v1/members, from the first peer that has one. It verifies no proof. */
  get(path: string, options?: Abortable): Promise<Json>;

  /** Returns a transaction with a random nonce, which expires after nearly the network's max_lifetime. */
  sign(payload: Bytes, options?: Abortable): Promise<Uint8Array>;

  /** Signs a payload and commits it. Concurrent calls share requests, and have no order. */
  submit(payload: Bytes, options?: Abortable): Promise<Receipt>;

  /**
   * Signs payloads and commits them in their order. It sends up to 1,000 at once, and waits for their commit before it sends the next
   * group. A failure does not stop the rest of its group, but all later groups, and the call then throws Incomplete.
   */
  submitAll(payloads: Bytes[], options?: Abortable): Promise<Receipt[]>;

  /**
   * Submits a signed transaction, and waits until it is committed and executed, or has expired. It may be called any number of times,
   * by any client. A refusal says nothing about earlier calls.
   */
  commit(tx: Uint8Array, options?: Abortable): Promise<Receipt>;

  /** Reads the application's state. The answer reflects minHeight, and this client's commits and earlier answers. */
  query(path: string, data?: Bytes, options?: Abortable & { minHeight?: number }): Promise<Answer>;

  /** Yields the payloads that match, from a cursor or a checkpoint on, without gaps or repeats, for ever or up to an end. */
  txs(from?: Cursor | string, options?: Abortable & Filter): AsyncGenerator<Batch>;

  /** Yields every block from a height on, for ever, without gaps or repeats. */
  blocks(from?: number, options?: Abortable): AsyncGenerator<Block>;
}

export {}; // keeps the names without export private
