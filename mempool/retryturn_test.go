package mempool

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"time"

	"grapevine/block"
)

// A faulty relay pushes 900 transactions of a sender as unrouted ones, and keeps the blocks full with 63 keys of its own. The sender's next
// 64 transactions come through the only honest relay, and after each block so does a retry of the oldest ones. The pool and the blocks
// have the default limits.
func TestRetryMovesASendersTurnBesideItsLaterTxs(t *testing.T) {
	const payload, lifetime, floodKeys = 1000, 200, 63
	for name, later := range map[string]int{"no later ones": 0, "later ones": maxRun} {
		t.Run(name, func(t *testing.T) {
			p, now := mustOpen(t, Config{}), time.Unix(1000, 0)
			deliver := func(from string, isRouted bool, txs []*block.Tx) {
				now = now.Add(time.Millisecond)
				p.OfferBatches(now, []Batch{{From: from, Txs: txs, Routed: isRouted}}, func(list []*block.Tx) []error { return make([]error, len(list)) })
			}
			var nonce uint64
			sign := func(key uint16, count int) (txs []*block.Tx) {
				for range count {
					nonce++
					f := block.TxFields{Nonce: nonce, Expiry: lifetime, Payload: make([]byte, payload)}
					binary.BigEndian.PutUint16(f.Sender[:], key)
					txs = append(txs, f.WithSignature(block.Signature{}))
				}
				return txs
			}
			flood := map[uint16]int{}
			refill := func() {
				for key := uint16(1); key <= floodKeys; key++ {
					deliver("faulty", true, sign(key, 2*maxRun-flood[key]))
					flood[key] = 2 * maxRun
				}
			}
			refill()
			pending := sign(0, 900+later)
			deliver("faulty", false, pending[:900])
			deliver("honest", true, pending[900:])
			height := uint64(0)
			for len(pending) > 0 && height < lifetime {
				height++
				txs := p.Select(time.Time{}, height, 10_000, 1<<20, 4<<20)
				p.Committed(now, height, txs)
				for _, tx := range txs {
					if key := binary.BigEndian.Uint16(tx.Sender[:]); key == 0 {
						pending = pending[1:]
					} else {
						flood[key]--
					}
				}
				refill()
				deliver("honest", true, pending[:min(len(pending), 29)]) // a batch of 32 KiB
			}
			if t.Logf("%d blocks", height); len(pending) > 0 {
				t.Errorf("%d of %d transactions expire after %d blocks, with a retry after each", len(pending), 900+later, height)
			}
		})
	}
}

// The turns that adopt compares are counted as entries come, move and go.
func TestSourcesCountTheirTurns(t *testing.T) {
	p, rng := mustOpen(t, Config{}), rand.New(rand.NewPCG(1, 1))
	for step := range 3000 {
		f := block.TxFields{Nonce: rng.Uint64N(100), Expiry: 10}
		f.Sender[0] = byte(rng.IntN(4))
		txs := []*block.Tx{f.WithSignature(block.Signature{})}
		if rng.IntN(3) == 0 {
			p.Committed(t0, 1, txs)
		} else {
			b := Batch{From: string(rune('a' + rng.IntN(5))), Txs: txs, Routed: rng.IntN(2) == 0, SecondHand: rng.IntN(4) == 0}
			p.OfferBatches(t0, []Batch{b}, func(list []*block.Tx) []error { return make([]error, len(list)) })
		}
		for name, src := range p.table.sources {
			want := 0
			for el := src.ring.Front(); el != nil; el = el.Next() {
				if snd := el.Value.(*sender); snd.available.first.isRouted {
					want += min(snd.fromSource, maxRun)
				} else {
					want++
				}
			}
			if src.turns != want {
				t.Fatalf("after step %d, source %q counts %d turns, want %d", step, name, src.turns, want)
			}
		}
	}
}
