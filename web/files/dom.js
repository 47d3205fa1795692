// What the views need of the page. All texts get in as text, never as markup.

const SVG = "http://www.w3.org/2000/svg";

/** @type {(id: string) => HTMLElement} The element with an ID. */
export const byId = id => document.getElementById(id);

/** Makes an element. Attributes that are functions hear events; a child is a node or a text. */
export function make(name, attributes = {}, ...children) {
	const svg = name.startsWith("svg:");
	const e = svg ? document.createElementNS(SVG, name.slice(4)) : document.createElement(name);
	for (const [key, value] of Object.entries(attributes)) {
		if (typeof value === "function") e.addEventListener(key, value);
		else if (value !== undefined && value !== false) e.setAttribute(key, value === true ? "" : value);
	}
	e.append(...children);
	return e;
}

/** Writes a text where another stands. */
export function write(e, text) {
	if (e.textContent !== text) e.textContent = text;
}

/** Sets an attribute where it has another value; undefined removes it. */
export function attribute(e, key, value) {
	if (value === undefined) e.removeAttribute(key);
	else if (e.getAttribute(key) !== String(value)) e.setAttribute(key, value);
}

/**
 * Gives a parent a child for each item, in their order. A child stays the same while its item's key is there, and keeps
 * the focus even where it has to move.
 */
export function keep(parent, items, key, build, update) {
	const old = new Map([...parent.children].map(e => [e.dataset.key, e]));
	const focused = parent.contains(document.activeElement) ? document.activeElement : null;
	const wanted = items.map(item => {
		const k = String(key(item));
		let e = old.get(k);
		if (e) old.delete(k);
		else (e = build(item)).dataset.key = k;
		update(e, item);
		return e;
	});
	const stays = new Set(wanted);
	for (const e of [...parent.children]) if (!stays.has(e)) e.remove();
	let at = parent.firstElementChild;
	for (const e of wanted) {
		if (e === at) at = at.nextElementSibling;
		else parent.insertBefore(e, at);
	}
	if (focused?.isConnected && document.activeElement !== focused) focused.focus({ preventScroll: true });
}

/** Has a function called when the page is drawn next, but at most some times a second, and not while it is hidden. */
export function throttled(draw, pause = 200) {
	let waits = false, last = -Infinity;
	return () => {
		if (waits) return;
		waits = true;
		setTimeout(() => requestAnimationFrame(() => {
			waits = false;
			last = performance.now();
			draw();
		}), Math.max(0, last + pause - performance.now()));
	};
}

/** Like write, but a line breaks between words before it breaks at a hyphen, as in the name peer-6. */
export function writeWords(element, text) {
	if (element.textContent === text) return;
	element.replaceChildren(...text.split(/( )/).map(part => part.includes("-") ? make("span", { class: "word" }, part) : part));
}
