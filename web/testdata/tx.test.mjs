import assert from "node:assert/strict";
import { test } from "node:test";
import { readFileSync } from "node:fs";

const file = path => readFileSync(new URL(path, import.meta.url), "utf8");
const { contentOf, expiryAt, fromHex, hex, idOf, readable, signed } = await import("data:text/javascript," + encodeURIComponent(file("../files/tx.js")));

/** The keys that a seed makes. */
async function keysOf(seed, publicKey) {
	const head = fromHex("302e020100300506032b657004220420"); // of PKCS #8
	return {
		privateKey: await crypto.subtle.importKey("pkcs8", Buffer.concat([head, fromHex(seed)]), "Ed25519", false, ["sign"]),
		publicKey: await crypto.subtle.importKey("raw", fromHex(publicKey), "Ed25519", true, ["verify"]),
	};
}

test("signed bytes are those of the vectors", async () => {
	const v = JSON.parse(file("../../block/testdata/vectors.json"));
	assert.ok(v.transactions.length >= 3);
	for (const { bytes, id } of v.transactions) {
		const wanted = fromHex(bytes), view = new DataView(wanted.buffer);
		const keys = await (bytes.slice(4, 68) === v.sender ? keysOf(v.sender_seed, v.sender) : keysOf(v.orderer_seed, v.orderer));
		const got = await signed(keys, v.genesis, { nonce: view.getBigUint64(34), expiry: view.getBigUint64(42), payload: wanted.slice(54, -64) });
		assert.equal(hex(got), bytes);
		assert.equal(await idOf(got), id);
	}
});

test("expiry", () => assert.deepEqual([expiryAt(7, 10_000), expiryAt(7, 100_000)], [9007n, 98_007n]));

test("payloads as people read them", () => {
	const text = t => readable(new TextEncoder().encode(t));
	assert.equal(text("<b>hello</b>\n"), "<b>hello</b>\n");
	assert.equal(readable(Uint8Array.of(0xff, 0x00)), "0xff00");
	assert.equal(text("a\x1bb"), "0x611b62");
	assert.equal(readable(new TextEncoder().encode("x".repeat(50)), 10), "x".repeat(10) + "…");
});

test("only a transaction of kind 0 is shown as a payload", () => {
	assert.equal(contentOf({ kind: 0, payload: btoa("hello") }), "hello");
	assert.match(contentOf({ kind: 2, payload: "" }), /^No payload: the marker/);
	assert.equal(contentOf({ kind: 3, payload: btoa("hello") }), "No payload: kind 3");
});
