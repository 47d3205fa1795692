// A transaction's canonical bytes, as the package block documents them, and its signature.

const DOMAIN = "grapevine transaction 1\0";
const VERSION = 1, PAYLOAD = 0, HEAD = 54;

export const hex = bytes => Array.from(bytes, b => b.toString(16).padStart(2, "0")).join("");
export const fromHex = text => Uint8Array.from(text.match(/../g) ?? [], pair => parseInt(pair, 16));

function join(...parts) {
	const out = new Uint8Array(parts.reduce((n, p) => n + p.length, 0));
	let at = 0;
	for (const p of parts) {
		out.set(p, at);
		at += p.length;
	}
	return out;
}

/**
 * Signs a transaction. Nonce and expiry are BigInts: both have 64 bits, which a number does not hold. The pair of keys is
 * WebCrypto's; genesis is the network's ID in hexadecimal digits.
 */
export async function signed(keys, genesis, { nonce, expiry, payload }) {
	const sender = new Uint8Array(await crypto.subtle.exportKey("raw", keys.publicKey));
	const head = new DataView(new ArrayBuffer(HEAD));
	head.setUint8(0, VERSION);
	head.setUint8(1, PAYLOAD);
	new Uint8Array(head.buffer).set(sender, 2);
	head.setBigUint64(34, nonce);
	head.setBigUint64(42, expiry);
	head.setUint32(50, payload.length);
	const content = join(new Uint8Array(head.buffer), payload);
	const signature = await crypto.subtle.sign("Ed25519", keys.privateKey, join(new TextEncoder().encode(DOMAIN), fromHex(genesis), content));
	return join(content, new Uint8Array(signature));
}

/** A transaction's ID: the hash of all its bytes. */
export const idOf = async bytes => hex(new Uint8Array(await crypto.subtle.digest("SHA-256", bytes)));

/**
 * Returns the peer ID of a public key: Base58 of libp2p's prefix, whose first byte is zero, and the key.
 * @param {Uint8Array} key
 * @returns {string}
 */
export function peerID(key) {
	const digits = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz";
	let text = "";
	for (let n = BigInt(`0x2408011220${hex(key)}`); n > 0n; n /= 58n) text = digits[Number(n % 58n)] + text;
	return digits[0] + text;
}

/** An expiry as peer tx submit chooses it: what others, who may be some blocks behind, take too. */
export const expiryAt = (height, lifetime) => BigInt(height) + BigInt(lifetime) - BigInt(Math.min(Math.floor(lifetime / 10), 2000));

export const base64 = bytes => btoa(Array.from(bytes, b => String.fromCharCode(b)).join(""));
export const fromBase64 = text => Uint8Array.from(atob(text), c => c.charCodeAt(0));

/** Whether a transaction changes the network's rules. */
export const changesRules = tx => tx.kind === 1;

/** What the other kinds of transactions are for. */
const PURPOSES = { 1: "A change of the network's rules: see peer chain show", 2: "No payload: the marker of an orderer, for its return or for an idle block" };

/** What a transaction says, as people read it. */
export const contentOf = (tx, most) => tx.kind ? PURPOSES[tx.kind] ?? `No payload: kind ${tx.kind}` : readable(fromBase64(tx.payload), most);

/** A payload as people read it: as text if it is text, else its bytes. */
export function readable(bytes, most = 2000) {
	let text;
	try {
		text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
	} catch { /* it is none */ }
	if (text === undefined || /[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]/.test(text)) text = "0x" + hex(bytes.subarray(0, most));
	return text.length > most ? text.slice(0, most) + "…" : text;
}
