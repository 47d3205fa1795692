// Figures as people read them, each with its unit.

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const clockTime = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit" });
const dayTime = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", year: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit" });

/** What stands where nothing is known. */
export const NONE = "–";

/** A whole number: 12,345. */
export const count = n => whole.format(n);

/** A number of things: "1 block", "12 blocks". */
export const things = (n, one, many = one + "s") => `${count(n)} ${n === 1 ? one : many}`;

/** Three digits at most, where more would not be looked at: 0.42, 3.1, 18, 1,250. */
export function rough(n) {
	if (n === 0) return "0";
	if (n < 0.1) return n.toFixed(2);
	return n < 10 ? n.toFixed(1) : count(n);
}

/** On how many peers a block is, as Model.reach has it. */
export const share = ({ on, of, awaited, silent }) => `${awaited && silent ? "≥ " : ""}${count(on)} of ${count(of)}`;

/** Milliseconds as a duration: "0.8 ms", "41 ms", "4.6 s", "3 min 20 s". */
export function duration(ms) {
	if (!Number.isFinite(ms)) return NONE;
	if (ms < 0) return "−" + duration(-ms);
	if (ms < 9.95) return ms.toFixed(1) + " ms";
	if (ms < 999.5) return ms.toFixed(0) + " ms";
	if (ms < 9950) return (ms / 1000).toFixed(1) + " s";
	return seconds(ms);
}

/** Milliseconds as a duration of whole seconds: "9 s", "3 min 20 s". */
export function seconds(ms) {
	const s = Math.round(ms / 1000);
	if (s < 60) return s + " s";
	const units = [["d", 86400], ["h", 3600], ["min", 60], ["s", 1]];
	const i = units.findIndex(([, size]) => s >= size);
	const [unit, size] = units[i], [small, least] = units[i + 1];
	const rest = Math.floor(s % size / least);
	return `${Math.floor(s / size)} ${unit}` + (rest ? ` ${rest} ${small}` : "");
}

/** How long ago something was: "just now", "8 s ago". */
export const ago = ms => ms < 1500 ? "just now" : seconds(ms) + " ago";

/** Bytes: "368 B", "1.8 KiB". */
export function bytes(n) {
	let unit = 0;
	for (; n >= 1023.5 && unit < 4; unit++) n /= 1024;
	return `${unit && n < 99.95 ? n.toFixed(1) : count(n)} ${["B", "KiB", "MiB", "GiB", "TiB"][unit]}`;
}

/** A time of today, by the reader's clock: "16:06:44". */
export const clock = ms => clockTime.format(ms);

/** A time with its day. */
export const moment = ms => dayTime.format(ms);

/** A peer's short name, as the node's log has it. Those of recordings have a short one already. */
export const short = id => id.length > 20 ? id.slice(-8) : id;

/** The order of names, in which peer-2 comes before peer-10. */
export const byName = new Intl.Collator("en", { numeric: true });
