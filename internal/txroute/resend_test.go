package txroute

import (
	"testing"

	"grapevine/block"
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
	if n.run(2 * maxFlightAge); !n.peers["a"].retryAt.IsZero() {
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
