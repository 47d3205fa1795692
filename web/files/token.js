// The API token of this tab, and the form that asks for it.
//
// The token is in sessionStorage, so that it survives a reload and ends with the tab. It is sent only as a header, to the page's origin.

import { byId, write } from "./dom.js";

const STORED = `grapevine token ${location.pathname}`; // a proxy may serve several nodes on one origin

/** @type {string} The token, or "". */
let token = "";
try {
	token = sessionStorage.getItem(STORED) ?? "";
} catch { /* the browser stores nothing for this site */ }

/** @type {(() => void)[]} Those who wait for a token. */
const waiting = [];

/** @param {string} next The token, or "". */
function set(next) {
	token = next;
	byId("forget").hidden = !token;
	try {
		token ? sessionStorage.setItem(STORED, token) : sessionStorage.removeItem(STORED);
	} catch { /* the token lasts until a reload */ }
}

/** @returns {string} The token, or "". */
export const currentToken = () => token;

/** @returns {Promise<void>} Resolves when the user enters the next token. */
export const nextToken = () => new Promise(done => waiting.push(done));

/**
 * Asks for a token if the node has refused a request for its credentials. An invalid token is dropped, since repeating it would count as guessing.
 * @param {string} sent The request's token, or "".
 * @param {{code?: string, message?: string} | null} refusal The node's answer.
 * @returns {boolean} Whether the request needs another token.
 */
export function askForToken(sent, refusal) {
	const message = refusal?.message ?? "", scope = /needs the scope (\w+)/.exec(message)?.[1];
	const invalid = !scope && (refusal?.code === "unauthenticated" || message.startsWith("too many invalid credentials"));
	if (!scope && !invalid || sent !== token) return false;
	const form = byId("token");
	if (invalid) set("");
	if (invalid || form.hidden) write(byId("token-reason"), invalid ? `This peer refuses the credentials: ${message}` : `This needs a token with the scope ${scope}.`);
	if (form.hidden) {
		form.hidden = false;
		byId("token-text").focus();
	}
	return true;
}

/** Connects the form, and the button that forgets the token. */
export function startToken() {
	byId("forget").hidden = !token;
	byId("token-cleartext").hidden = isSecureContext;
	byId("token-consent").required = !isSecureContext;
	byId("token").addEventListener("submit", event => {
		event.preventDefault();
		set(byId("token-text").value.trim());
		byId("token").reset();
		byId("token").hidden = true;
		for (const done of waiting.splice(0)) done();
	});
	byId("forget").addEventListener("click", () => {
		set("");
		location.reload(); // also forgets what the token has shown
	});
}
