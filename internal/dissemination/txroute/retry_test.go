package txroute

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Blocks come without the transaction. Its first copies are lost, and gossip never arrives.
func TestRetryReachesTheLeaderInEveryState(t *testing.T) {
	for name, c := range map[string]struct {
		links                           []string
		members                         int
		leader                          wire.PeerID
		gossips, isBehind, isFromBefore bool
	}{
		"sparse":                          {links: []string{"ab", "bA"}, members: 1000},
		"routing is disabled":             {links: []string{"ab", "bA"}, members: 1000, gossips: true},
		"behind":                          {links: []string{"ab", "bA"}, members: 1000, isBehind: true},
		"full mesh":                       {links: []string{"ab", "bA", "aA"}, members: 3},
		"full mesh with a missing link":   {links: []string{"ab", "bA"}, members: 3},
		"full mesh with distant members":  {links: []string{"ab", "bc", "cA"}, members: 4},
		"full mesh with a false route":    {links: []string{"ax", "ab", "bA"}, members: 4},
		"from the journal, with no route": {links: []string{"ab", "bA"}, members: 3, isFromBefore: true},
		"an older leader":                 {links: []string{"a1", "ab", "bA"}, members: 4, leader: "1"},
		"behind an older leader's relay":  {links: []string{"ab", "b1", "A1"}, members: 1000, leader: "1"},
	} {
		t.Run(name, func(t *testing.T) {
			n, list := newNet(t, c.links...), []*block.Tx{testTx(0, 250)}
			a := n.peers["a"]
			for _, p := range n.peers {
				if p.SetMembers(n.now, c.members); c.leader != "" {
					n.leader = c.leader
					p.SetOrderers(n.now, []wire.PeerID{c.leader})
				}
			}
			n.run(2 * time.Second)
			if x := n.peers["x"]; x != nil {
				x.hold = drop
				a.OnRoutes(n.now, "x", &message.Routes{List: []message.Route{{Orderer: toA[0], Hops: 1}}})
			}
			a.cfg.Pending, a.cfg.Gossip, n.losesGossip = func() []*block.Tx { return list[len(n.latency):] }, c.gossips, true
			if c.isFromBefore {
				a.isIdle = false // as after a start
			} else {
				a.Submit(n.now, list)
			}
			a.SetBehind(n.now, c.isBehind)
			a.Tick(n.now)
			a.Effects()
			for height := range uint64(5) {
				a.Committed(n.now, n.leader, height+1, nil)
				n.run(minTimeout)
			}
			if len(n.latency) == 0 {
				t.Errorf("only the pools of %q have it", n.holders(list[0].ID()))
			}
		})
	}
}

func TestFullMeshNeedsNoRetryWithoutBlocks(t *testing.T) {
	n := newNet(t, "aA")
	n.peers["a"].SetMembers(n.now, 2)
	n.censors, n.peers["a"].cfg.Pending = true, func() []*block.Tx { return []*block.Tx{testTx(0, 250)} }
	n.submit("a")
	if n.run(maxFlightAge); n.copies != 1 {
		t.Errorf("%d messages, want 1", n.copies)
	}
}

func TestWindowIsHeldUntilCommitOrExpiry(t *testing.T) {
	n := newNet(t, "ab", "bA")
	n.censors = true
	var list []*block.Tx
	for i := range fairBytes/minCost + 3 {
		list = append(list, testTx(i, 250))
	}
	excessOf(n, "b", "a", toA, list[3:])
	n.run(2 * maxFlightAge)
	if _, excess := excessOf(n, "b", "a", toA, list[:1]); excess != 1 {
		t.Error("time alone has opened the window")
	}
	if sent, excess := excessOf(n, "b", "a", []uint64{retryMark, toA[0]}, []*block.Tx{list[1], list[3]}); len(sent) != 2 || excess > 0 {
		t.Errorf("%d of 2 retries are forwarded, %d as excess", len(sent), excess)
	}
	n.peers["b"].Committed(n.now, "A", 1, nil)
	n.run(maxFlightAge + expiryStep)
	if _, excess := excessOf(n, "b", "a", toA, list[2:3]); excess > 0 {
		t.Error("expired transactions hold the window")
	}
}

func TestRetryKeepsItsMarkOnTheOnlyWay(t *testing.T) {
	n := newNet(t, "ab", "bc", "cA")
	n.peers["b"].OnRouted(n.now, "a", []uint64{retryMark, toA[0]}, []*block.Tx{testTx(0, 250)})
	if list := n.peers["b"].Effects(); len(list) != 1 || list[0].(Send).Msg.(*message.Txs).Orderers[0] != retryMark {
		t.Errorf("the effects are %v, want a marked copy", list)
	}
}

// Three transactions are overdue, and two blocks are appended together. The driver encodes effects in another goroutine, and so
// after both. A nil transaction ends the process there.
func TestCommitDoesNotChangeARetryThatIsNotSentYet(t *testing.T) {
	n := newNet(t, "ab", "bA")
	a := n.peers["a"]
	n.censors = true
	list := []*block.Tx{testTx(0, 50), testTx(1, 50), testTx(2, 50)}
	a.cfg.Pending = func() []*block.Tx { return list }
	a.Submit(n.now, list)
	n.run(5 * time.Second)
	a.Committed(n.now, "A", 1, list[:1])
	a.Committed(n.now, "A", 2, list[1:2])
	for _, x := range a.Effects() {
		if m, ok := x.(Send).Msg.(*message.Txs); ok && slices.Contains(m.Txs, nil) {
			t.Error("a retry has a nil transaction, on which message.Encode panics")
		}
	}
}

func TestFalsePredecessorClosesNoWay(t *testing.T) {
	n := newNet(t, "ab", "xb", "bA")
	b, tx := n.peers["b"], testTx(0, 250)
	asRetry := []uint64{retryMark, toA[0]}

	b.OnRouted(n.now, "x", asRetry, []*block.Tx{tx.WithPredecessor(block.ID{1})})
	if got := b.OnRouted(n.now, "a", asRetry, []*block.Tx{tx}); got != 1 {
		t.Errorf("the origin's copy is forwarded %d times", got)
	}

	b.Committed(n.now, "A", 1, []*block.Tx{tx})
	if left := len(b.flights.byKey) + len(b.flights.byID) + len(b.flights.used); left > 0 {
		t.Errorf("%d entries remain after the commit", left)
	}
}

func TestBlockIntervalIsNoFailureOfARoute(t *testing.T) {
	n := newNet(t, "ab", "bA")
	n.queueing = 10 * time.Second
	n.peers["a"].SetBlockInterval(n.queueing)
	n.submit("a")
	n.wantCommitted(n.queueing + 5*delay)

	if strikes := n.peers["a"].table.byID["b"].strikes; strikes > 0 || n.copies != 2 {
		t.Errorf("%d strikes and %d messages, want 0 and 2", strikes, n.copies)
	}
}
