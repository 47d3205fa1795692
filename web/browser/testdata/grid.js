// Reads the grid as its viewer does: from the pixels. A test runs this script in the page.

globalThis.grid = {
	canvas: document.getElementById("grid-cells"),
	ways: ["own", "push", "shards", "pull", "catch-up"],

	/** @type {(state: string) => number[]} Red, green and blue. */
	colour(state) {
		const hex = getComputedStyle(this.canvas).getPropertyValue(`--cell-${state}`);
		return hex.match(/\w\w/g).map(digits => parseInt(digits, 16));
	},

	/** @type {(peers: number, row: number, height: number) => {x: number, y: number}} The middle of a cell, in the window. */
	centre(peers, row, height) {
		const box = this.canvas.getBoundingClientRect(), { first = 1, span = 1 } = this.canvas.dataset;
		return { x: box.left + (height - first + 0.5) * box.width / span, y: box.top + (row + 0.5) * box.height / peers };
	},

	/** @type {(peers: number, blocks: number) => Promise<string[][]>} The states of the cells, by height from 1 and by row. */
	async read(peers, blocks) {
		await new Promise(requestAnimationFrame);
		const box = this.canvas.getBoundingClientRect();
		const copy = new OffscreenCanvas(this.canvas.width, this.canvas.height).getContext("2d", { willReadFrequently: true });
		copy.drawImage(this.canvas, 0, 0);

		return Array.from({ length: blocks }, (_, i) => Array.from({ length: peers }, (_, row) => {
			// A line of pixels above the mark, long enough to cross a stroke of the hatching.
			const { x, y } = this.centre(peers, row, i + 1);
			const { data } = copy.getImageData(x - box.left - 3, y - box.top - 9, 6, 1);
			const has = colour => [0, 4, 8, 12, 16, 20].some(at => colour.every((value, channel) => Math.abs(data[at + channel] - value) < 4));
			return [...this.ways, "missing"].find(state => has(this.colour(state))) ?? "blank";
		}));
	},

	/** @type {() => number} The least ratio between the luminances of two ways, as WCAG defines contrast. */
	leastContrast() {
		const luminances = this.ways.map(way => {
			const [red, green, blue] = this.colour(way).map(value => ((value / 255 + 0.055) / 1.055) ** 2.4);
			return 0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05;
		}).sort((a, b) => a - b);
		return Math.min(...luminances.slice(1).map((luminance, i) => luminance / luminances[i]));
	},

	/** Moves a replay to just before its last event. */
	rewindToLastEvent() {
		const [run] = JSON.parse(document.getElementById("recorded").textContent).runs;
		const end = Math.max(...run.arrivals.map(arrival => run.blocks[arrival[0]].at + arrival[5] / 1000));

		const slider = document.getElementById("time");
		slider.value = Math.floor(slider.max * run.events.at(-1).at / end) - 1;
		slider.dispatchEvent(new Event("input"));
	},
};
