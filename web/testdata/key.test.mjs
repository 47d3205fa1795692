import assert from "node:assert/strict";
import { test } from "node:test";
import { readFileSync } from "node:fs";

const { key, obstacle } = await import("data:text/javascript," + encodeURIComponent(readFileSync(new URL("../files/key.js", import.meta.url), "utf8")));

/** A request of IndexedDB that succeeds with a result. */
function succeeds(result) {
	const request = { result };
	setTimeout(() => request.onsuccess());
	return request;
}

const database = store => ({ open: () => succeeds({ transaction: () => ({ objectStore: () => store }), close() {} }) });

test("a browser that cannot store its key signs with one key until the page is closed", async () => {
	const refuses = { get: () => succeeds(undefined), put() { throw new DOMException("cannot be cloned", "DataCloneError"); } };
	const loses = { get: () => succeeds({ privateKey: null, publicKey: null }) };
	const keys = new Set();
	for (globalThis.indexedDB of [database(refuses), database(loses), undefined]) {
		assert.equal(obstacle(), "");
		const pair = await key();
		assert.equal((await crypto.subtle.sign("Ed25519", pair.privateKey, new Uint8Array(1))).byteLength, 64);
		keys.add(pair);
	}
	assert.equal(keys.size, 1);
});

test("a stored key comes first", async () => {
	const pair = await crypto.subtle.generateKey("Ed25519", false, ["sign", "verify"]);
	globalThis.indexedDB = database({ get: () => succeeds(pair) });
	assert.equal(await key(), pair);
});
