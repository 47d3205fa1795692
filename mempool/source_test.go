package mempool

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/block"
)

// from offers valid transactions of a neighbour to the pool.
func (p *Pool) from(source string, txs ...*block.Tx) []Verdict {
	return p.OfferUnchecked(t0, source, txs, func(list []*block.Tx) []error { return make([]error, len(list)) })
}

// If a neighbour forwards transactions of many senders, its share of a block is no larger than that of another neighbour or of
// this node's clients.
func TestSelectIsFairAmongSources(t *testing.T) {
	p := mustOpen(t, Config{})
	for n := range 50 {
		p.from("crowd", newTx(byte(n), 0, 1000, 0), newTx(byte(n), 1, 1000, 0))
	}
	p.from("b", parse(t, "x0 x1 y0")...)
	p.Offer(t0, parse(t, "z0 z1"))
	count := func(txs []*block.Tx) string {
		var crowd, b, own int
		for _, tx := range txs {
			switch tx.Sender[0] {
			case 'x', 'y':
				b++
			case 'z':
				own++
			default:
				crowd++
			}
		}
		return fmt.Sprintf("%d of the crowd's, %d of b's, %d own", crowd, b, own)
	}
	if got := count(p.Select(time.Time{}, 1, 6, 1<<20, 1<<20)); got != "2 of the crowd's, 2 of b's, 2 own" {
		t.Errorf("a block of six transactions has %s", got)
	}
	if got := count(p.Select(time.Time{}, 1, 100, 1<<20, 1<<20)); got != "95 of the crowd's, 3 of b's, 2 own" {
		t.Errorf("a block of a hundred transactions has %s", got)
	}
	// Round robin goes on across blocks, for sources and senders.
	seen := map[string]int{}
	for height := uint64(1); height <= 6; height++ {
		txs := p.Select(time.Time{}, height, 1, 1<<20, 1<<20)
		seen[count(txs)]++
		p.Committed(t0, height, txs)
	}
	if seen["1 of the crowd's, 0 of b's, 0 own"] != 2 || seen["0 of the crowd's, 1 of b's, 0 own"] != 2 {
		t.Errorf("six blocks of one have %v, want two of each", seen)
	}
}

// A sender's transactions stay in order, from whatever sources they are.
func TestSelectKeepsASendersOrder(t *testing.T) {
	p := mustOpen(t, Config{})
	p.from("a", parse(t, "s0")...)
	p.from("b", parse(t, "s1 r0")...)
	p.from("a", parse(t, "s2")...)
	if got := names(p.Select(time.Time{}, 1, 10, 1<<20, 1<<20)); got != "s0 r0 s1 s2" {
		t.Errorf("selected %q", got)
	}
}

// A neighbour gets half of the free space, so that there is always some for another one, and for this node's
// clients.
func TestNeighboursHaveALimit(t *testing.T) {
	for _, tt := range []struct {
		name    string
		cfg     Config
		payload int
	}{
		{"transactions", Config{MaxTxs: 120}, 0},
		{"bytes", Config{MaxTxs: 1000, MaxBytes: 120 * (block.TxOverhead + 100)}, 100},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := mustOpen(t, tt.cfg)
			nonce := uint64(0)
			fill := func(source string) (n int) {
				for range 200 {
					nonce++
					v := p.from(source, newTx(byte(nonce), nonce, 1000, tt.payload))[0]
					if v.Status == Accepted {
						n++
					} else if !errors.Is(v.Err, ErrFull) {
						t.Fatalf("%s: %v", source, v.Err)
					}
				}
				return n
			}
			if !p.Room("a") {
				t.Error("an empty pool has no room")
			}
			if n := fill("a"); n != 60 {
				t.Errorf("the first brought %d of 120, want half", n)
			}
			if p.Room("a") || !p.Room("b") {
				t.Error("want room for another, and none for the first")
			}
			if n := fill("b"); n != 30 {
				t.Errorf("the second brought %d of 60, want half", n)
			}
			if n := fill("c"); n != 15 {
				t.Errorf("the third brought %d of 30, want half", n)
			}
			if n := fill(""); n != 15 {
				t.Errorf("this node's clients brought %d, want all that is left", n)
			}
			p.Committed(t0, 1, p.Select(time.Time{}, 1, 1000, 1<<20, 1<<20))
			if len(p.table.sources) != 0 || p.table.ring.Len() != 0 {
				t.Errorf("an empty pool remembers %d sources, %d in the ring", len(p.table.sources), p.table.ring.Len())
			}
		})
	}
}

// passOn offers second-hand transactions of a neighbour to the pool.
func (p *Pool) passOn(source string, txs ...*block.Tx) []Verdict {
	return p.OfferBatches(t0, []Batch{{From: source, Txs: txs, SecondHand: true}}, func(list []*block.Tx) []error { return make([]error, len(list)) })[0]
}

// floodThrough offers transactions of many senders as second-hand ones of each of some neighbours.
func (p *Pool) floodThrough(each int, neighbours ...string) {
	for k, from := range neighbours {
		for i := range each {
			p.passOn(from, block.TxFields{Sender: block.PublicKey{0, byte(k), byte(i), byte(i >> 8)}, Expiry: 1000}.WithSignature(block.Signature{}))
		}
	}
}

func TestSecondHandTxsHaveOneShare(t *testing.T) {
	p := mustOpen(t, Config{MaxTxs: 1000})
	p.floodThrough(1000, "a", "b", "c", "d", "e")
	if count, _, _ := p.Pending(); count > 500+5*ownPlaces {
		t.Errorf("the flood takes %d of 1000 places", count)
	}
	own, passed := parse(t, "s0")[0], parse(t, "r0")[0]
	p.from("a", own)
	p.passOn("f", passed)
	if got := p.Select(time.Time{}, 1, 7*(ownPlaces+1), 1<<20, 1<<20); !slices.Contains(ids(got), own.ID()) || !slices.Contains(ids(got), passed.ID()) {
		t.Error("a neighbour's own transaction, or the first that another passes on, waits behind the flood")
	}
}

// Whoever delivers a transaction first cannot put it, or its sender's later ones, behind a flood.
func TestSenderLeavesTheCommonSource(t *testing.T) {
	for _, again := range []string{"s0", "s1"} {
		p := mustOpen(t, Config{})
		p.floodThrough(100, "a")
		p.passOn("a", parse(t, "s0")...)
		p.from("b", parse(t, again)...)
		if got := p.Select(time.Time{}, 1, 3, 1<<20, 1<<20); !slices.Contains(ids(got), parse(t, "s0")[0].ID()) {
			t.Errorf("after %s from another neighbour the block has %q", again, names(got))
		}
	}
}

// One transaction through a neighbour does not give a sender that neighbour's turns for its others.
func TestSenderHasTurnsOnlyWhereItHasTxs(t *testing.T) {
	p := mustOpen(t, Config{})
	p.from("honest", parse(t, "a0 b0")...)
	p.from("faulty", parse(t, "a1 b1 a2 b2")...)
	p.from("honest", parse(t, "s0")...)
	p.Committed(t0, 1, parse(t, "a0 b0"))
	if ring := &p.table.sources["honest"].ring; ring.Len() != 1 {
		t.Errorf("%d senders have the honest neighbour's turns, want 1", ring.Len())
	}
}

// A flood is in the common share. Each honest neighbour passes on one more of its transactions.
func TestFloodTakesNoTurnsOfHonestNeighbours(t *testing.T) {
	p, err := Open(Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	nonce := uint64(0)
	offer := func(from string, sender byte, count int, secondHand bool) {
		b := Batch{From: from, SecondHand: secondHand}
		for range count {
			nonce++
			b.Txs = append(b.Txs, block.TxFields{Sender: block.PublicKey{sender}, Nonce: nonce, Expiry: 100}.WithSignature(block.Signature{}))
		}
		p.OfferBatches(time.Now(), []Batch{b}, func(list []*block.Tx) []error { return make([]error, len(list)) })
	}
	const neighbours, honestSender = 20, 200
	for i := range byte(neighbours) {
		offer("faulty", i, 200, true)
		offer(fmt.Sprint("honest", i), i, 1, true)
	}
	offer("origin", honestSender, 1000, false)
	honest := 0
	for _, tx := range p.Select(time.Time{}, 1, 1000, 1<<20, 1<<20) {
		if tx.Sender[0] == honestSender {
			honest++
		}
	}
	if want := (1000 - neighbours) / 3; honest < want {
		t.Errorf("the honest origin has %d of 1000 places in the block, want at least %d", honest, want)
	}
}

// A neighbour delivers a sender's transactions before an honest one does, behind its own flood.
func TestSenderLeavesTheSourceOfAFlood(t *testing.T) {
	for _, first := range []string{"s0", "s0 s1"} {
		p := mustOpen(t, Config{})
		for n := range 50 {
			p.from("faulty", newTx(byte(n), 0, 1000, 0))
		}
		p.from("faulty", parse(t, first)...)
		next := parse(t, first)[0]
		p.from("honest", next)
		p.from("faulty", next)
		if got := p.Select(time.Time{}, 1, 2, 1<<20, 1<<20); !slices.Contains(ids(got), next.ID()) {
			t.Errorf("after %s from the faulty neighbour the block has %q", first, names(got))
		}
	}
}
