package txroute

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
)

// While distances count up, an orderer seems reachable through the neighbours. So its return is no news.
func TestQuickRestartOfAnOrdererIsFollowedByAResend(t *testing.T) {
	n := newNet(t, "aA", "ab", "bA")
	n.censors = true
	first := testTx(0, 250)
	n.peers["a"].cfg.Pending = func() []*block.Tx { return nil }
	n.peers["a"].reroute(n.now)
	n.peers["a"].cfg.Pending = func() []*block.Tx { return []*block.Tx{first} }
	n.submit("a")
	n.run(2 * delay)
	n.peers["a"].PeerDown(n.now, "A")
	n.peers["b"].PeerDown(n.now, "A")
	clear(n.peers["A"].pool)
	n.run(500 * ms)
	n.peers["a"].PeerUp(n.now, "A", true, delay)
	n.peers["b"].PeerUp(n.now, "A", true, delay)
	second := n.submit("a")
	if n.run(2 * delay); n.peers["A"].pool[second] && !n.peers["A"].pool[first.ID()] {
		t.Error("the restarted orderer has the second transaction, and not the first")
	}
}

// Two next hops drop a transaction, and gossip does not arrive.
func TestRetriesTakeEachNeighbour(t *testing.T) {
	n := newNet(t, "ax", "xA", "ay", "yA", "ab", "bc", "cA")
	n.peers["x"].hold, n.peers["y"].hold, n.losesGossip = drop, drop, true
	n.peers["a"].cfg.Pending = func() []*block.Tx { return []*block.Tx{testTx(0, 250)}[len(n.latency):] }
	n.submit("a")
	n.wantCommitted(2 * maxFlightAge)
	if n.run(2 * maxFlightAge); !n.peers["a"].retries.dueAt.IsZero() {
		t.Error("the retries go on after the commit")
	}
}

// The orderer may have refused the excess.
func TestExcessIsForwardedAgainWithinAWindow(t *testing.T) {
	n, list := newNet(t, "ab", "xb", "bA"), []*block.Tx{testTx(0, 250)}
	b := n.peers["b"]
	b.OnRouted(n.now, "x", []uint64{excessMark, toA[0]}, list)
	if first, second := b.OnRouted(n.now, "a", toA, list), b.OnRouted(n.now, "a", toA, list); first != 1 || second != 0 {
		t.Errorf("it is forwarded %d and %d times, want 1 and 0", first, second)
	}
}

// A flood can make every transaction late. That must not end the only route, or shrink a window.
func TestStrikesOnlyRankNeighbours(t *testing.T) {
	n := newNet(t, "ab", "xb", "bc", "cA")
	b := n.peers["b"]
	n.censors = true
	b.OnRouted(n.now, "x", []uint64{excessMark, toA[0]}, []*block.Tx{testTx(100, 250)})
	if n.run(maxTimeout); b.table.byID["c"].strikes > 0 {
		t.Error("excess causes a strike")
	}
	for i := range noRoute {
		b.OnRouted(n.now, "x", toA, []*block.Tx{testTx(101+i, 250)})
		n.run(maxTimeout)
	}
	if !n.peers["a"].table.reachesLeader() || n.nextHop("b") != n.peers["c"] {
		t.Fatal("the strikes have ended the route")
	}
	var list []*block.Tx
	for i := range fairBytes / 2 / minCost {
		list = append(list, testTx(200+i, 250))
	}
	if _, excess := excessOf(n, "b", "a", toA, list); excess > 0 {
		t.Errorf("%d transactions within the window are marked as excess", excess)
	}
}

// A relay that has never seen the transaction sends the retry along a longer route too. A repetition adds no copies.
func TestRetryPassesAFaultyNextHop(t *testing.T) {
	n, list := newNet(t, "ab", "bx", "xA", "bc", "cd", "dA"), []*block.Tx{testTx(0, 250)}
	n.peers["x"].hold, n.censors = drop, true
	for range 2 {
		n.peers["b"].OnRouted(n.now, "a", []uint64{retryMark, toA[0]}, list)
		n.run(4 * delay)
	}
	if !n.peers["A"].pool[list[0].ID()] || n.copies > 5 {
		t.Errorf("the pools of %s have it after %d messages, want A among them and at most 5", n.holders(list[0].ID()), n.copies)
	}
}

func TestWindowOutlastsAConnection(t *testing.T) {
	n := newNet(t, "ab", "bA")
	n.censors = true
	var list []*block.Tx
	for i := range fairBytes/minCost + 1 {
		list = append(list, testTx(i, 250))
	}
	excessOf(n, "b", "a", toA, list[1:])
	n.peers["b"].PeerDown(n.now, "a")
	n.peers["b"].PeerUp(n.now, "a", true, delay)
	n.run(ms)
	if _, excess := excessOf(n, "b", "a", toA, list[:1]); excess != 1 {
		t.Error("the new connection has a new window")
	}
}

// Only retries arrive, and a block brings a few transactions of each.
func TestCommitsClockTheRetries(t *testing.T) {
	n := newNet(t, "ab", "bA")
	a := n.peers["a"]
	n.censors = true
	var pending []*block.Tx
	for i := range 500 {
		pending = append(pending, testTx(i, 50))
	}
	a.cfg.Pending = func() []*block.Tx { return pending }
	a.Submit(n.now, pending)
	n.run(time.Minute)
	for height := uint64(1); len(pending) > 10; height++ {
		if a.Committed(n.now, "A", 2*height, nil); a.HasEffects() {
			t.Fatal("a block without a retried transaction causes a retry")
		}
		list := pending[:10]
		pending = pending[10:]
		a.Committed(n.now, "A", 2*height+1, list)
		if !slices.ContainsFunc(a.Effects(), func(x Effect) bool {
			m := x.(Send).Msg.(*message.Txs)
			return m.Orderers[0] == retryMark && m.Txs[0] == pending[0]
		}) {
			t.Fatalf("no retry follows a commit, with %d transactions pending", len(pending))
		}
		if wait := a.retries.dueAt.Sub(n.now); wait > minTimeout {
			t.Fatalf("the next time-out is in %v, want at most %v", wait, minTimeout)
		}
		n.run(delay)
	}
}

func TestFlappingRouteDoesNotScanThePool(t *testing.T) {
	n := newNet(t, "ab", "bA")
	a, scans := n.peers["a"], 0
	a.cfg.Pending = func() []*block.Tx { scans++; return nil }
	n.submit("a")
	n.wantCommitted(minTimeout / 2)
	routes := &message.Routes{List: a.table.byID["b"].advertised}
	for range 100 {
		a.OnRoutes(n.now, "b", &message.Routes{})
		a.OnRoutes(n.now, "b", routes)
	}
	if scans > 1 {
		t.Errorf("the pool is scanned %d times, although nothing is pending", scans)
	}
}
