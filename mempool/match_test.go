package mempool

import (
	"math"
	"slices"
	"testing"
	"time"

	"grapevine/block"
)

var testKey = block.SipKey{K0: 1, K1: 2}

// twins returns two transactions with the same short ID under testKey. The nonces are from a search of 2^25.
func twins(t *testing.T) (a, b *block.Tx) {
	t.Helper()
	a, b = newTx(1, 5687016, 1000, 0), newTx(1, 6851131, 1000, 0)
	if testKey.Short(a.ID()) != testKey.Short(b.ID()) || a.ID() == b.ID() {
		t.Fatal("the pair has no common short ID: has the format of a transaction changed?")
	}
	return a, b
}

func ids(txs []*block.Tx) []block.ID {
	var out []block.ID
	for _, t := range txs {
		out = append(out, t.ID())
	}
	return out
}

func TestMatch(t *testing.T) {
	p := mustOpen(t, Config{})
	a, b := twins(t)
	have, lack := run(2, 300), run(3, 3)
	p.Offer(t0, have)

	inBlock := []*block.Tx{have[7], lack[0], a, have[299], have[0], lack[1]}
	shorts := testKey.List(ids(inBlock))
	want := []*block.Tx{have[7], nil, nil, have[299], have[0], nil}
	if got := p.Match(testKey, shorts); names(got) != names(want) {
		t.Fatalf("matched %q, want %q", names(got), names(want))
	}
	p.Offer(t0, []*block.Tx{a})
	want[2] = a
	if got := p.Match(testKey, shorts); names(got) != names(want) {
		t.Fatalf("matched %q, want %q", names(got), names(want))
	}
	p.Offer(t0, []*block.Tx{b, have[1]})
	want[2] = nil
	if got := p.Match(testKey, shorts); names(got) != names(want) {
		t.Fatalf("matched %q, want %q: two of the pool have one short ID", names(got), names(want))
	}
	p.Committed(t0, 1, []*block.Tx{b})

	twice := testKey.List(ids([]*block.Tx{have[1], a, b, have[2], have[2]}))
	if got := p.Match(testKey, twice); names(got) != names([]*block.Tx{have[1], nil, nil, nil, nil}) {
		t.Fatalf("matched %q, though two places have one short ID", names(got))
	}
	if got := p.Match(testKey, nil); len(got) != 0 {
		t.Fatalf("matched %q to an empty list", names(got))
	}
}

func TestInventory(t *testing.T) {
	p := mustOpen(t, Config{})
	txs := run(1, 1000)
	p.Offer(t0, txs)
	var all []uint64
	for _, tx := range txs {
		all = append(all, testKey.Sum64(tx.ID()))
	}
	slices.Sort(all)
	const top = math.MaxUint64
	tests := []struct {
		name      string
		low, high uint64
		limit     int
		want      []uint64
		covered   uint64
	}{
		{"everything", 0, top, 2000, all, top},
		{"a small part", 0, top, 100, all[:100], all[99]},
		{"exactly as many", 0, top, 1000, all, top},
		{"one too many", 0, top, 999, all[:999], all[998]},
		{"the lowest", 0, top, 10, all[:10], all[9]},
		{"a range, ends included", all[100], all[200], 1000, all[100:201], all[200]},
		{"a range, cut", all[100], all[200], 50, all[100:150], all[149]},
		{"nothing there", all[5] + 1, all[6] - 1, 50, nil, all[6] - 1},
		{"an empty range", 10, 9, 50, nil, 9},
	}
	for _, tt := range tests {
		got, covered := p.InventoryBefore(testKey, time.Time{}, tt.low, tt.high, tt.limit)
		if !slices.Equal(got, tt.want) || covered != tt.covered {
			t.Errorf("%s: %d hashes, covered to %x; want %d, %x", tt.name, len(got), covered, len(tt.want), tt.covered)
		}
	}
}

// A comparison of pools can leave out recent transactions, which gossip may still be delivering.
func TestInventoryOfSettledTransactions(t *testing.T) {
	p := mustOpen(t, Config{})
	old, recent := run(1, 5), run(2, 5)
	p.Offer(t0, old)
	p.Offer(t0.Add(time.Second), recent)
	for _, tt := range []struct {
		name string
		by   time.Time
		want int
	}{
		{"before all", t0.Add(-1), 0},
		{"before the recent ones", t0, 5},
		{"after all", t0.Add(time.Second), 10},
		{"no limit", time.Time{}, 10},
	} {
		if got, _ := p.InventoryBefore(testKey, tt.by, 0, math.MaxUint64, 100); len(got) != tt.want {
			t.Errorf("%s: %d hashes, want %d", tt.name, len(got), tt.want)
		}
	}
}

// A neighbour may have transactions in its pool that this peer has already committed.
func TestUnknown(t *testing.T) {
	p := mustOpen(t, Config{})
	available, committed, unknown := run(1, 3), run(2, 3), run(3, 2)
	p.Offer(t0, slices.Concat(available, committed))
	p.Committed(t0, 1, committed)
	var hashes, want []uint64
	for _, tx := range slices.Concat(available, committed) {
		hashes = append(hashes, testKey.Sum64(tx.ID()))
	}
	for _, tx := range unknown {
		want = append(want, testKey.Sum64(tx.ID()))
	}
	hashes = append(hashes, want...)
	slices.Sort(hashes)
	slices.Sort(want)
	if got := p.Unknown(testKey, hashes); !slices.Equal(got, want) {
		t.Errorf("%x are unknown, want %x", got, want)
	}
}

// The result is in the order of the hashes.
func TestBySaltedHash(t *testing.T) {
	p := mustOpen(t, Config{})
	txs := run(1, 100)
	p.Offer(t0, txs[:90])
	hash := func(i int) uint64 { return testKey.Sum64(txs[i].ID()) }
	hashes := []uint64{hash(5), hash(95), hash(3), hash(80)}
	for fit, want := range []string{"", "\x015", "\x015 \x013", "\x015 \x013 \x0180"} {
		if got := names(p.BySaltedHash(testKey, hashes, (fit+1)*block.TxOverhead-1)); got != want {
			t.Errorf("room for %d: %q, want %q", fit, got, want)
		}
	}
}

func TestBySaltedHashInTurnsTakesTurnsAndKeepsASendersOrder(t *testing.T) {
	p := mustOpen(t, Config{})
	p.from("crowd", parse(t, "a0 b0 c0 d0")...)
	p.from("x", parse(t, "s0 s1")...)
	p.from("y", parse(t, "s2")...)
	hashes, _ := p.InventoryBefore(testKey, time.Time{}, 0, ^uint64(0), 100)
	if got := names(p.BySaltedHashInTurns(testKey, hashes, 1<<20)); got != "a0 s0 b0 s1 c0 s2 d0" {
		t.Errorf("the order is %q", got)
	}
}

func TestOldestListsTheFirstTransactionsOfEachSource(t *testing.T) {
	p, key := mustOpen(t, Config{}), block.SipKey{K0: 1}
	flood, own := run(1, 50), run(2, 5)
	wantAll(t, p.OfferUnchecked(t0, "flooder", flood, func(txs []*block.Tx) []error { return make([]error, len(txs)) }), Accepted)
	mustSubmit(t, p, t0, own...)

	var want []uint64
	for _, tx := range slices.Concat(flood[:3], own[:3]) {
		want = append(want, key.Sum64(tx.ID()))
	}
	slices.Sort(want)
	if got := p.Oldest(key, t0, len(want)); !slices.Equal(got, want) {
		t.Errorf("the inventory is %x, want %x", got, want)
	}
}

func TestOldestHasTheSameTransactionsWithAndWithoutTurns(t *testing.T) {
	p := mustOpen(t, Config{})
	settled, young := run(1, 5), run(2, 5)
	p.Offer(t0, settled)
	p.Offer(t0.Add(time.Second), young)

	for limit := range len(settled) + 2 {
		var want []uint64
		for _, tx := range settled[:min(limit, len(settled))] {
			want = append(want, testKey.Sum64(tx.ID()))
		}
		slices.Sort(want)
		if got := p.Oldest(testKey, t0, limit); !slices.Equal(got, want) {
			t.Errorf("limit %d: the inventory is %x, want %x", limit, got, want)
		}
	}
}

func TestOldestDoesNotAllocateForEachTransaction(t *testing.T) {
	const count = 500
	p := mustOpen(t, Config{})
	p.Offer(t0, run(1, count))

	if n := testing.AllocsPerRun(3, func() { p.Oldest(testKey, t0, count) }); n > count/10 {
		t.Errorf("an inventory of %d transactions takes %.0f allocations", count, n)
	}
}

func TestUnknownSearchesEarlierBlocksUntilItHasFoundAll(t *testing.T) {
	p := mustOpen(t, Config{})
	earlier, later, available := run(1, 3), run(2, 3), run(3, 3)
	p.Committed(t0, 1, earlier)
	p.Committed(t0, 2, later)
	p.Offer(t0, available)

	var hashes []uint64
	for _, tx := range []*block.Tx{earlier[0], later[2], available[0]} {
		hashes = append(hashes, testKey.Sum64(tx.ID()))
	}
	if got := p.Unknown(testKey, hashes); len(got) > 0 {
		t.Errorf("%x are unknown", got)
	}
}
