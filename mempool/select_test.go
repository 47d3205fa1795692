package mempool

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/block"
)

// names formats transactions as sender and nonce: "a0 b0 a1", and nil as "-".
func names(txs []*block.Tx) string {
	var out []string
	for _, t := range txs {
		if t == nil {
			out = append(out, "-")
			continue
		}
		out = append(out, fmt.Sprintf("%c%d", t.Sender[0], t.Nonce))
	}
	return strings.Join(out, " ")
}

// parse returns the transactions that names formats, each with an optional payload size and expiry: "a0 b0/50
// a1/0@7".
func parse(t *testing.T, s string) []*block.Tx {
	t.Helper()
	var txs []*block.Tx
	for _, f := range strings.Fields(s) {
		var from rune
		var nonce uint64
		payload, expiry := 0, uint64(100)
		at, exp, hasExp := strings.Cut(f, "@")
		id, size, hasSize := strings.Cut(at, "/")
		scan := func(s, format string, to ...any) {
			if _, err := fmt.Sscanf(s, format, to...); err != nil {
				t.Fatalf("%q: %v", f, err)
			}
		}
		scan(id, "%c%d", &from, &nonce)
		if hasSize {
			scan(size, "%d", &payload)
		}
		if hasExp {
			scan(exp, "%d", &expiry)
		}
		txs = append(txs, newTx(byte(from), nonce, expiry, payload))
	}
	return txs
}

func TestSelect(t *testing.T) {
	const unit = block.TxOverhead // an empty transaction
	tests := []struct {
		name, offered              string
		count, preferred, absolute int
		want                       string
	}{
		{"in order of arrival", "a0 a1 a2", 10, 10 * unit, 10 * unit, "a0 a1 a2"},
		{"one of each in turn", "a0 a1 a2 a3 b0 c0 c1", 10, 10 * unit, 10 * unit, "a0 b0 c0 a1 c1 a2 a3"},
		{"count", "a0 a1 a2 b0 c0 c1", 4, 10 * unit, 10 * unit, "a0 b0 c0 a1"},
		{"count of one", "a0 b0", 1, 10 * unit, 10 * unit, "a0"},
		{"count of none", "a0", 0, 10 * unit, 10 * unit, ""},
		{"preferred bytes", "a0 a1 a2 b0", 10, 3 * unit, 10 * unit, "a0 b0 a1"},
		{"preferred bytes to the byte", "a0 b0/50", 10, 2*unit + 50, 10 * unit, "a0 b0"},
		{"one byte short", "a0 b0/50", 10, 2*unit + 49, 10 * unit, "a0"},
		{"a large one alone", "a0/1000 a1 b0", 10, 3 * unit, 10 * unit, "a0"},
		{"a large one of the absolute size", "a0/1000 b0", 10, unit, unit + 1000, "a0"},
		{"too large for any block", "a0/1000 a1 b0", 10, unit, unit + 999, "a1"},
		{"a large one later waits, its sender's next too", "a0 b0/1000 b1 c0 c1", 10, 4 * unit, 20 * unit, "a0 c0 c1"},
		{"what does not fit lets others by", "a0 a1/60 b0 b1/10 c0", 10, 4*unit + 20, 10 * unit, "a0 b0 c0 b1"},
		{"expired", "a0@4 a1@5 b0@4", 10, 10 * unit, 10 * unit, "a1"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			p := mustOpen(t, Config{Height: 3})
			wantAll(t, p.Offer(t0, parse(t, tt.offered)), Accepted)
			height := uint64(4)
			if strings.Contains(tt.offered, "@") {
				p.table.height, height = 4, 5 // as if expired transactions had not been removed
			}
			for range 2 { // Select does not modify the pool
				if got := names(p.Select(time.Time{}, height, tt.count, tt.preferred, tt.absolute)); got != tt.want {
					t.Fatalf("selected %q, want %q", got, tt.want)
				}
			}
		})
	}
}

func TestSelectOnlyAboveTheLastBlock(t *testing.T) {
	p := mustOpen(t, Config{Height: 3})
	txs := parse(t, "a0 b0")
	p.Offer(t0, txs)
	for height := uint64(1); height < 7; height++ {
		if got := p.Select(time.Time{}, height, 10, 1000, 1000); (len(got) > 0) != (height == 4) {
			t.Errorf("at height %d: %q", height, names(got))
		}
	}
	p.Committed(t0, 4, txs[:1])
	if got := names(p.Select(time.Time{}, 5, 10, 1000, 1000)); got != "b0" {
		t.Errorf("after the block: %q", got)
	}
}

// Each sender has its turn, even if there are more senders than places in a block, and however many transactions
// the others have.
func TestSelectStarvesNoSender(t *testing.T) {
	p := mustOpen(t, Config{})
	const senders, places, each = 50, 20, 30
	for n := range each {
		for s := range senders {
			p.Offer(t0, []*block.Tx{newTx(byte(s), uint64(n), 1000, 0)})
		}
	}
	got := make(map[byte]int)
	for height := uint64(1); height <= 50; height++ {
		txs := p.Select(time.Time{}, height, places, 1<<20, 1<<20)
		for _, tx := range txs {
			if tx.Nonce != uint64(got[tx.Sender[0]]) {
				t.Fatalf("sender %d: nonce %d is selected as its number %d", tx.Sender[0], tx.Nonce, got[tx.Sender[0]])
			}
			got[tx.Sender[0]]++
		}
		p.Committed(t0, height, txs)
	}
	for s := range senders {
		if got[byte(s)] != 50*places/senders {
			t.Errorf("sender %d got %d places, want %d", s, got[byte(s)], 50*places/senders)
		}
	}
}

// A large transaction that does not fit beside others is soon the first in a block.
func TestSelectStarvesNoLargeTransaction(t *testing.T) {
	p := mustOpen(t, Config{})
	for n := range 40 {
		p.Offer(t0, []*block.Tx{newTx('a', uint64(n), 1000, 0), newTx('b', uint64(n), 1000, 0)})
	}
	large := newTx('z', 0, 1000, 5000)
	p.Offer(t0, []*block.Tx{large})
	for height := uint64(1); height < 5; height++ {
		txs := p.Select(time.Time{}, height, 10, 4*block.TxOverhead, 10_000)
		if len(txs) == 1 && txs[0].ID() == large.ID() {
			return
		}
		p.Committed(t0, height, txs)
	}
	t.Fatal("four blocks do not contain the large transaction")
}

// An orderer asks for the oldest transaction after each message, and the check of a change with many writers takes tens of milliseconds.
func TestOldestEligibleChecksNoChangeAgain(t *testing.T) {
	var checks int
	var outdated error
	p := mustOpen(t, Config{CheckConfig: func(*block.Tx) error { checks++; return outdated }})
	change := block.TxFields{Kind: block.KindConfig, Expiry: block.ConfigExpiry, Payload: []byte("change")}.WithSignature(block.Signature{})
	mustSubmit(t, p, t0, change)
	checks = 0
	if oldest := p.OldestEligible(1); !oldest.Equal(t0) || checks > 0 {
		t.Errorf("the oldest transaction arrived at %v, after %d checks", oldest, checks)
	}
	outdated = block.ErrExpired
	if p.Committed(t0, 1, nil); !p.OldestEligible(2).IsZero() {
		t.Error("an outdated change is eligible")
	}
}

// Any client can let thousands of transactions expire at one height, and the pool is locked while it checks a change.
func TestExpiriesCheckNoChangeAgain(t *testing.T) {
	var checks int
	p := mustOpen(t, Config{CheckConfig: func(*block.Tx) error { checks++; return nil }})
	mustSubmit(t, p, t0, block.TxFields{Kind: block.KindConfig, Expiry: block.ConfigExpiry, Payload: []byte("change")}.WithSignature(block.Signature{}))
	for nonce := range uint64(100) {
		mustSubmit(t, p, t0, newTx('a', nonce, 1, 0))
	}
	checks = 0
	if p.Committed(t0, 1, nil); checks != 1 || p.Stats().Expired != 100 {
		t.Errorf("the change is checked %d times after a block by which %d transactions expire, want once and 100", checks, p.Stats().Expired)
	}
}

// Anybody can put a signed change into thousands of transactions of his own.
func TestSurplusChangesAreNotChecked(t *testing.T) {
	var checks int
	p := mustOpen(t, Config{CheckConfig: func(*block.Tx) error { checks++; return nil }})
	var copies []*block.Tx
	for nonce := range uint64(100) {
		copies = append(copies, block.TxFields{Kind: block.KindConfig, Nonce: nonce, Expiry: block.ConfigExpiry, Payload: []byte("change")}.WithSignature(block.Signature{}))
	}
	if p.Offer(t0, copies); checks != maxChanges {
		t.Errorf("the pool checks %d copies of a change while it is locked, want %d", checks, maxChanges)
	}
	checks = 0
	if txs := p.Select(t0.Add(-1), 1, 10, 1000, 1000); len(txs) > 0 || checks > 0 {
		t.Errorf("of the changes that are too young, %d are selected and %d are checked", len(txs), checks)
	}
}

// No leader can include a change of rules that the ledger has not reached, so an orderer must not hold the leader to account for it.
func TestEarlyChangeWaitsForItsRules(t *testing.T) {
	var early error
	cfg := Config{Journal: t.TempDir(), CheckConfig: func(*block.Tx) error { return early }}
	p := mustOpen(t, cfg)
	change := block.TxFields{Kind: block.KindConfig, Expiry: block.ConfigExpiry, Payload: []byte("change")}.WithSignature(block.Signature{})
	mustSubmit(t, p, t0, change)
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	early = ErrEarly
	p = mustOpen(t, cfg)
	for height := uint64(1); height <= 2; height++ {
		if _, arrival := p.Watch(height, Backlog{}); !arrival.IsZero() || !p.OldestEligible(height).IsZero() {
			t.Errorf("an early change is eligible at height %d", height)
		}
		if height == 2 {
			early = nil
		}
		p.Committed(t0, height, nil)
	}
	if id, _ := p.Watch(3, Backlog{}); id != change.ID() {
		t.Error("the change is not watched under its rules")
	}
}
