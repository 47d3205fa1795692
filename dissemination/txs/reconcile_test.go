package txs

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// only returns a Config.Preferred for the given peers.
func only(preferred ...wire.PeerID) func(wire.PeerID) bool {
	return func(p wire.PeerID) bool { return slices.Contains(preferred, p) }
}

// On average, every second exchange is with a preferred neighbour.
func TestHalfOfTheExchangesAreWithPreferredPeers(t *testing.T) {
	now := time.Unix(1e9, 0)
	r := NewReconciler(Config{Self: "z", Preferred: only("07", "nobody")}, 1, now)
	for i := range 50 {
		r.PeerUp(now, wire.PeerID(fmt.Sprintf("%02d", i)))
	}
	with := 0
	const rounds = 400
	for range rounds {
		now = r.Deadline()
		r.Tick(now)
		for _, x := range compared(r) {
			if x.To == "07" {
				with++
			}
			r.InventorySent(x.To, ^uint64(0))
			r.OnInventory(now, x.To, x.Salt, true, nil)
		}
	}
	if with < rounds*4/10 || with > rounds*6/10 {
		t.Errorf("%d of %d exchanges are with the preferred neighbour, want about half", with, rounds)
	}
}

// asked returns the neighbours that the effects request transactions from.
func asked(r *Reconciler) (peers []wire.PeerID) {
	for _, x := range r.Effects() {
		if q, ok := x.(RequestTxs); ok {
			peers = append(peers, q.From)
		}
	}
	return peers
}

// After a restart all neighbours offer the same transactions. Only one that has another transaction too is asked after the first.
func TestOfferedTxsAreFetchedOnce(t *testing.T) {
	pooled := false
	r := NewReconciler(Config{Self: "z", Unknown: func(_ block.SipKey, hashes []uint64) []uint64 {
		return slices.DeleteFunc(hashes, func(h uint64) bool { return pooled && h == 1 })
	}}, 1, start)
	for i := range 100 {
		r.OnInventory(at(0), wire.PeerID(fmt.Sprint(i)), block.SipKey{K0: uint64(i)}, false, []uint64{1})
	}
	r.OnInventory(at(0), "origin", block.SipKey{}, false, []uint64{1, 2})
	pooled = true
	r.OnTxs(at(100), "0", 100, 1, 100)
	r.OnTxs(at(100), "0", 0, 0, 100)
	if got := asked(r); !slices.Equal(got, []wire.PeerID{"0", "origin"}) {
		t.Errorf("asked %v, want the first neighbour and the origin", got)
	}
}

// A neighbour that always has another offer delays the others by one turn, however it answers.
func TestNoNeighbourKeepsTheTurn(t *testing.T) {
	for name, answer := range map[string]func(r *Reconciler, ms int){
		"never":      func(*Reconciler, int) {},
		"known ones": func(r *Reconciler, ms int) { r.OnTxs(at(ms), "faulty", 1000, 0, 100) },
		"just in time": func(r *Reconciler, ms int) {
			if ms%900 == 0 {
				r.OnTxs(at(ms), "faulty", 100, 1, 100)
				r.OnTxs(at(ms), "faulty", 0, 0, 100)
			}
		},
	} {
		r, answered := NewReconciler(Config{Self: "z"}, 1, start), 0
		for ms := 0; ms < 60_000; ms += 50 {
			answer(r, ms)
			r.OnInventory(at(ms), "faulty", block.SipKey{}, false, []uint64{1})
			if ms%1500 == 0 {
				r.OnInventory(at(ms), "honest", block.SipKey{}, false, []uint64{7})
			}
			if !r.Deadline().After(at(ms)) {
				r.Tick(at(ms))
			}
			if slices.Contains(asked(r), "honest") && ms%1500 <= 1000 {
				answered++
				r.OnTxs(at(ms), "honest", 100, 1, 100)
				r.OnTxs(at(ms), "honest", 0, 0, 100)
			}
		}
		if answered != 40 {
			t.Errorf("%s: %d of 40 offers of the honest neighbour were requested within a second", name, answered)
		}
	}
}

// Answers that arrive slowly show a full link, which further requests would fill with the same transactions.
func TestSlowAnswersPostponeFurtherRequests(t *testing.T) {
	r := NewReconciler(Config{Self: "z"}, 1, start)
	for i := range 100 {
		r.OnInventory(at(0), wire.PeerID(fmt.Sprint(i)), block.SipKey{}, false, []uint64{1})
	}
	var answering []wire.PeerID
	for ms := 0; ms < 20_000; ms += 250 { // 2 Mbit/s
		r.Tick(at(ms))
		answering = append(answering, asked(r)...)
		r.OnTxs(at(ms), answering[ms/250%len(answering)], 60<<10, 1, 100)
	}
	if len(answering) > 6 {
		t.Errorf("%d neighbours are asked within 20 s, want at most 6", len(answering))
	}
}
