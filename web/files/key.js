// The key with which this browser signs. It is made on first use and kept by the browser, which gives it to nobody, this
// page included. If the browser cannot keep it, the key lasts until the page is closed.

const STORE = "keys", NAME = "sender";

const done = request => new Promise((yes, no) => {
	request.onsuccess = () => yes(request.result);
	request.onerror = () => no(request.error);
});

/** Why this browser cannot sign here; "" if it may be able to. */
export function obstacle() {
	if (globalThis.crypto?.subtle) return "";
	return isSecureContext ? "This browser cannot sign." : "A browser signs only on pages that are served over HTTPS, or from this machine.";
}

let unstored; // the promise of this page's own key

/** Firefox before 136, some versions of Safari, and private windows can make an Ed25519 key, but fail to store it or to read it back. */
export async function key() {
	const made = await (unstored ??= crypto.subtle.generateKey("Ed25519", false, ["sign", "verify"]));
	try {
		const kept = await stored(made);
		return kept.privateKey ? kept : made;
	} catch {
		return made;
	}
}

/** Returns the stored key. If there is none, it stores the given one. */
async function stored(made) {
	const open = indexedDB.open("grapevine", 1);
	open.onupgradeneeded = () => open.result.createObjectStore(STORE);
	const db = await done(open);
	try {
		const there = await done(db.transaction(STORE).objectStore(STORE).get(NAME));
		if (there) return there;
		// Another tab may have been faster: the first stays.
		const store = db.transaction(STORE, "readwrite").objectStore(STORE);
		const first = await done(store.get(NAME));
		if (!first) await done(store.put(made, NAME));
		return first ?? made;
	} finally {
		db.close();
	}
}
