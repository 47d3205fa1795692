// Reads the moving picture as its viewer does: from where the shapes are. A test runs this script in the page.

/**
 * @typedef {{x: number, y: number}} Point
 * @typedef {{way: string, from: number, to: number, travels: boolean}} Move Peers are given by the numbers in their names.
 */

Object.assign(globalThis, (() => {
	/** @type {(selector: string) => SVGPathElement[]} */
	const all = selector => /** @type {SVGPathElement[]} */ ([...document.querySelectorAll(`#block-picture ${selector}`)]);

	/** @type {(text: string | null) => number[]} */
	const numbersIn = text => text?.match(/-?[\d.]+/g)?.map(Number) ?? [];

	/** @type {(paths: SVGPathElement[], point: Point) => string} The classes of the path that covers a point, without the first. */
	const covering = (paths, { x, y }) => [...paths.find(path => path.isPointInFill(new DOMPoint(x, y)))?.classList ?? []].slice(1).join(" ");

	/** @returns {Point[]} by the peers' numbers */
	function places() {
		/** @type {Point[]} */
		const points = [];
		for (const label of all(".peer")) {
			const [x, y] = numbersIn(label.getAttribute("transform"));
			points[Math.abs(numbersIn(label.children[0].textContent)[0])] = { x, y };
		}
		return points;
	}

	/** @type {(way: string, line: number[], peers: Point[]) => Move} A line begins beside one peer, and points at another. */
	function moveOf(way, [x1, y1, x2, y2], peers) {
		/** @type {(cost: (peer: Point) => number) => number} */
		const best = cost => peers.map(cost).reduce((least, value, i, costs) => value < costs[least] ? i : least, 0);
		const from = best(peer => Math.hypot(peer.x - x1, peer.y - y1)), start = peers[from];

		/** @type {(point: Point) => number} */
		const angleOf = ({ x, y }) => Math.atan2(y - start.y, x - start.x);
		const to = best(peer => peer === start ? Infinity : -Math.cos(angleOf(peer) - angleOf({ x: x2, y: y2 })));
		return { way, from, to, travels: covering(all(".token"), { x: x2, y: y2 }).endsWith(way) };
	}

	/** @returns {{looks: string[], moves: Move[]}} */
	function readPicture() {
		const peers = places();
		const moves = all(".link").flatMap(path => {
			const lines = path.getAttribute("d")?.split("M").slice(1) ?? [];
			return lines.map(line => moveOf(path.classList[1], numbersIn(line), peers));
		});
		return { looks: peers.map(peer => covering(all(".mark"), peer)), moves };
	}

	/** @type {(height: number, ms: number) => ReturnType<typeof readPicture>} */
	function pictureAt(height, ms) {
		history.replaceState(null, "", `#block/${height}/${ms.toFixed(3)}`);
		dispatchEvent(new Event("hashchange"));
		return readPicture();
	}

	/** @returns {Promise<number>} How many frames the page asks for during ten frames. */
	async function framesAsked() {
		const request = requestAnimationFrame;
		let asked = 0;
		globalThis.requestAnimationFrame = callback => {
			asked++;
			return request(callback);
		};
		for (let i = 0; i < 10; i++) await new Promise(request);
		globalThis.requestAnimationFrame = request;
		return asked;
	}

	return { readPicture, pictureAt, framesAsked };
})());
