// Who got a block from whom, as a tree.

/** How wide the bend is by which a line leaves another. */
export const BEND = 9;

/**
 * Puts arrivals in the order in which a tree is read: each follows the one that it got the block from, the earlier
 * branch first. Returns rows {arrival, parent}, where parent is the row of the one before, or -1 where that is nobody. Who
 * is named by others and has not reported when it had the block has a row too, whose arrival has no way and no time. Two peers
 * may each say that they got it from the other: the earlier one then stands alone.
 */
export function tree(arrivals) {
	const byTime = [...arrivals].sort((a, b) => a.ms - b.ms);
	const children = new Map(byTime.map(a => [a.peer, []]));
	const roots = [];
	for (const a of byTime) {
		if (a.from && !children.has(a.from)) {
			children.set(a.from, []);
			roots.push({ peer: a.from, from: "", via: "", ms: NaN });
		}
		(a.from && a.from !== a.peer ? children.get(a.from) : roots).push(a);
	}
	const rows = [], placed = new Set();
	const grow = root => {
		const open = [{ arrival: root, parent: -1 }];
		while (open.length) {
			const row = open.pop();
			if (placed.has(row.arrival.peer)) continue;
			placed.add(row.arrival.peer);
			const parent = rows.push(row) - 1;
			for (const next of children.get(row.arrival.peer).toReversed()) open.push({ arrival: next, parent });
		}
	};
	roots.forEach(grow);
	for (const a of byTime) if (!placed.has(a.peer)) grow(a); // of a circle
	return rows;
}

/**
 * Where the lines to the marks of a tree's rows begin, from left to right, x being where a row's mark is. Peers pass a block on
 * before they have all of it: a line may begin at the one that leads to the mark before, which then begins early enough.
 */
export function branches(rows, x, left) {
	const starts = rows.map(() => left), first = rows.map(x);
	for (let i = rows.length - 1; i >= 0; i--) {
		const { parent } = rows[i];
		if (parent < 0) continue;
		starts[i] = Math.max(left, Math.min(x(rows[parent]), first[i] - BEND));
		first[parent] = Math.min(first[parent], starts[i]);
	}
	return starts;
}
