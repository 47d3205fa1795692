package txs

import (
	"math"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
)

var start = time.Unix(1_000_000, 0)

func at(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }

func TestOneSideOfAConnectionComparesAtOnce(t *testing.T) {
	r := NewReconciler(Config{Self: "m"}, 1, start)
	r.PeerUp(at(0), "z")
	r.PeerUp(at(0), "a")
	got := compared(r)
	if len(got) != 1 || got[0].To != "z" || got[0].Low != 0 {
		t.Fatalf("sent inventories %+v, want one to z from hash 0, since a begins its own exchange", got)
	}
}

// compared returns the inventories among the reconciler's effects.
func compared(r *Reconciler) (list []SendInventory) {
	for _, x := range r.Effects() {
		if c, ok := x.(SendInventory); ok {
			list = append(list, c)
		}
	}
	return list
}

func TestLargePoolsAreComparedRangeByRange(t *testing.T) {
	r := NewReconciler(Config{Self: "a"}, 1, start)
	r.PeerUp(at(0), "b")
	x := compared(r)[0]
	r.InventorySent("b", 1000)
	r.OnInventory(at(5), "b", block.SipKey{K0: 1}, true, nil) // belongs to another exchange
	if got := r.Effects(); len(got) > 0 {
		t.Fatalf("a stale reply caused %+v, want nothing", got)
	}
	r.OnInventory(at(10), "b", x.Salt, true, nil)
	got := compared(r)
	if len(got) != 1 || got[0].Low != 1001 || got[0].Salt != x.Salt {
		t.Fatalf("sent inventories %+v, want one from hash 1001 with the same salt", got)
	}
	r.InventorySent("b", math.MaxUint64)
	r.OnInventory(at(20), "b", x.Salt, true, nil)
	if got := r.Effects(); len(got) > 0 || len(r.exchanges) > 0 {
		t.Fatalf("after the last range the exchange continues with %+v", got)
	}
}

// Requests take turns. An exchange continues after the answer, with the same range if the answer
// was cut short.
func TestRequestsFollowOneAnother(t *testing.T) {
	r := NewReconciler(Config{Self: "a", Preferred: only("b", "c")}, 1, start)
	for _, p := range []wire.PeerID{"b", "c"} {
		r.PeerUp(at(0), p)
	}
	list := compared(r)
	x, y := list[0], list[1]
	r.InventorySent("b", 1000)
	r.InventorySent("c", math.MaxUint64)
	r.OnInventory(at(10), "b", x.Salt, true, []uint64{1, 2, 3})
	if got := r.Effects(); len(got) != 1 || got[0].(RequestTxs).From != "b" || len(got[0].(RequestTxs).Hashes) != 3 {
		t.Fatalf("effects are %+v, want a request to b for three transactions", got)
	}
	r.OnInventory(at(20), "c", y.Salt, true, []uint64{4, 5})
	if got := r.Effects(); len(got) > 0 {
		t.Fatalf("effects are %+v before b has answered, want none", got)
	}
	r.OnTxs(at(30), "b", WantBytes-50, 1, 100)
	r.OnTxs(at(40), "b", 0, 0, 100)
	if got := compared(r); len(got) != 1 || got[0].Low != 0 || got[0].Salt != x.Salt {
		t.Fatalf("after an answer that was cut short the inventories are %+v, want the same range", got)
	}
	r.OnTxs(at(45), "c", 0, 0, 100)
	r.OnInventory(at(50), "b", x.Salt, true, []uint64{3})
	r.Effects()
	r.OnTxs(at(60), "b", 50, 1, 100)
	r.OnTxs(at(70), "b", 0, 0, 100)
	if got := compared(r); len(got) != 1 || got[0].Low != 1001 {
		t.Fatalf("after a complete answer the inventories are %+v, want the next range", got)
	}
	if r.Stats().Missing != 6 {
		t.Errorf("%d transactions were missing, want 6", r.Stats().Missing)
	}
}

// An answer that was cut short is followed by another exchange at once, even if the neighbour had begun the last one.
func TestAnswerCutShortIsFollowedByAComparison(t *testing.T) {
	r := NewReconciler(Config{Self: "z"}, 1, start)
	r.PeerUp(at(0), "b")
	r.OnInventory(at(10), "b", block.SipKey{K0: 9}, false, []uint64{1, 2})
	r.Effects()
	r.OnTxs(at(20), "b", WantBytes, 1, 100)
	r.OnTxs(at(20), "b", 0, 0, 100)
	got := compared(r)
	if len(got) != 1 || got[0].To != "b" || got[0].First {
		t.Fatalf("sent inventories %+v, want one to b", got)
	}
	r.InventorySent("b", math.MaxUint64)
	r.OnInventory(at(30), "b", got[0].Salt, true, []uint64{1, 2})
	r.Effects()
	r.OnTxs(at(40), "b", WantBytes, 0, 100) // the pool is full
	r.OnTxs(at(40), "b", 0, 0, 100)
	if got := r.Effects(); len(got) > 0 {
		t.Errorf("after an answer that added nothing the effects are %+v, want none", got)
	}
}

// A neighbour has one request until that times out. Neighbours that are not preferred delay only each other.
func TestRequestsTimeOut(t *testing.T) {
	r := NewReconciler(Config{Self: "z", Preferred: only("preferred")}, 1, start)
	request := func(ms int, p wire.PeerID) bool { return r.Request(at(ms), p, block.SipKey{}, []uint64{1}) }
	if !request(0, "b") || request(999, "c") || !request(999, "preferred") {
		t.Fatal("want a request to b, none to c at the same time, and one to the preferred neighbour")
	}
	r.PeerDown("c")
	if request(1999, "b") || !request(2000, "b") {
		t.Error("want another request to b after two seconds without an answer")
	}
	if r.PeerDown("b"); !request(2000, "d") {
		t.Error("a request to a disconnected neighbour delays another request")
	}
}

func TestExchangesAreRandomizedAndTimeOut(t *testing.T) {
	r := NewReconciler(Config{Self: "z"}, 1, start)
	for _, p := range []wire.PeerID{"a", "b", "c"} {
		r.PeerUp(start, p)
	}
	now, salts, peers := start, map[block.SipKey]bool{}, map[wire.PeerID]bool{}
	for range 200 {
		next := r.Deadline()
		if next.Before(now) || next.Sub(now) > 2*time.Second {
			t.Fatalf("next deadline is %v away", next.Sub(now))
		}
		now = next
		r.Tick(now)
		for _, x := range compared(r) {
			salts[x.Salt], peers[x.To] = true, true
		}
	}
	s := r.Stats()
	if len(salts) != int(s.Exchanges) || len(peers) != 3 {
		t.Errorf("%d salts in %d exchanges with %d peers: want a fresh salt each, and all three peers", len(salts), s.Exchanges, len(peers))
	}
	if s.Timeouts < s.Exchanges-3 || s.Timeouts == 0 {
		t.Errorf("%d of %d exchanges without an answer ended", s.Timeouts, s.Exchanges)
	}
}

func tx(size int) *block.Tx {
	return block.TxFields{Expiry: 1, Payload: make([]byte, size-block.TxOverhead)}.WithSignature(block.Signature{})
}

func TestBatcher(t *testing.T) {
	var b Batcher
	if !b.Deadline().IsZero() || b.Peek(at(0)) != nil {
		t.Fatal("an empty batcher has a batch due")
	}
	b.Add(tx(200))
	if got := b.Peek(at(0)); len(got) != 1 {
		t.Fatalf("%d transactions are due after a pause, want the first one at once", len(got))
	}
	b.Sent(at(0), 1)
	b.Add(tx(200), tx(200))
	if b.Peek(at(49)) != nil {
		t.Error("a small batch is due 49 ms after the last one, want 50 ms")
	}
	if got := b.Peek(at(50)); len(got) != 2 || !b.Deadline().Equal(at(50)) {
		t.Errorf("%d transactions are due at 50 ms with deadline %v, want 2 and 50 ms", len(got), b.Deadline().Sub(start))
	}
	b.Sent(at(50), 2)
	for range 200 {
		b.Add(tx(1000))
	}
	for n := 200; n > 0; {
		got := b.Peek(at(51)) // full batches do not wait
		if n >= 33 && len(got) != 32 {
			t.Fatalf("%d transactions of 1 kB in a batch, want 32 within %d bytes", len(got), BatchBytes)
		}
		if len(got) == 0 {
			got = b.Peek(at(101))
		}
		b.Sent(at(51), len(got))
		n -= len(got)
	}
	b.Add(tx(60_000))
	if got := b.Peek(at(200)); len(got) != 1 {
		t.Errorf("%d transactions are due, want only the one larger than a batch", len(got))
	}
}

// Batches grow with the load and with the number of receivers.
func TestBatchSizes(t *testing.T) {
	for _, c := range []struct{ perSecond, receivers, least, most int }{
		{333, 3, 1, 1}, {2500, 3, 20, 30}, {17, 29, 1, 1}, {333, 29, 15, 18}, {100, 127, 5, 6},
	} {
		var b Batcher
		last := 0
		for i := range 2 * c.perSecond {
			now := start.Add(time.Duration(i) * time.Second / time.Duration(c.perSecond))
			b.Add(tx(200))
			if n := len(b.Peek(now)); n > 0 {
				b.SentTo(now, n, c.receivers)
				last = n
			}
		}
		if last < c.least || last > c.most {
			t.Errorf("%d tx/s to %d receivers: batches of %d, want %d to %d", c.perSecond, c.receivers, last, c.least, c.most)
		}
	}
}
