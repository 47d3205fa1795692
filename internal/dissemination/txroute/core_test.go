package txroute

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/p2p/wire"
)

// retriedAfter is the longest time until the first retry: a transaction has to be pending at two looks.
const retriedAfter = 2 * minTimeout

var toA = []uint64{message.ShortPeerID("A")}

func TestTxTakesTheFewestHops(t *testing.T) {
	n := newNet(t, "ab", "bc", "cA", "ad", "dA")
	id := n.submit("a")
	n.wantCommitted(4*delay + 2*ms)
	if got := n.holders(id); got != "Aad" || n.copies != 2 {
		t.Errorf("the pools of %s have it after %d messages, want Aad and 2", got, n.copies)
	}
	n.run(time.Minute)
	n.wantStats("a", Stats{Routed: 1})
	for id, p := range n.peers {
		if !p.Deadline().IsZero() || len(p.flights.byID) > 0 || p.flights.relayedBytes != 0 || len(p.flights.used) > 0 {
			t.Errorf("%s has a timer, or tracks a transaction, in an idle network", id)
		}
	}
}

// The other orderers get each transaction by a way that does not lead through the leader.
func TestEveryOrdererGetsEachTx(t *testing.T) {
	n := newNet(t, "AB", "AC", "AD", "BC", "BD", "CD", "aA", "ab", "bC")
	n.peers["A"].hold = drop
	id := n.submit("a")
	n.run(500 * ms)
	if got := n.holders(id); got != "BCDab" || n.copies != 5 {
		t.Errorf("the pools of %s have it after %d messages, want BCDab and 5", got, n.copies)
	}
	for _, orderer := range []wire.PeerID{"B", "C", "D"} {
		if !n.peers[orderer].IsRouted(id) {
			t.Errorf("%s would take a block with the transaction for warm", orderer)
		}
	}
}

func TestRoutesFollowTheLeader(t *testing.T) {
	n := newNet(t, "AB", "AC", "BC", "aA", "aC", "ab", "bB")
	n.leader = "B"
	n.submit("a")
	n.wantCommitted(5 * delay)
	if got := n.peers["a"].table; got.orderers[got.leader].id != "B" {
		t.Errorf("the leader is %s, want the producer of the last block", got.orderers[got.leader].id)
	}
}

func TestRoutesAvoidLeavingNeighbours(t *testing.T) {
	n := newNet(t, "aA", "ab", "bA")
	n.peers["a"].PeerLeaving(n.now, "A")
	id := n.submit("a")
	if n.wantCommitted(5 * delay); n.holders(id) != "Aab" {
		t.Errorf("the pools of %s have it, want Aab", n.holders(id))
	}
	n.run(avoidFor)
	if d := n.peers["a"].table.orderers[0]; d.hops != 1 {
		t.Errorf("an orderer that has stayed is %d hops away", d.hops)
	}
}

func TestOlderPeers(t *testing.T) {
	t.Run("a route goes around them", func(t *testing.T) {
		n := newNet(t, "a1", "1A", "ab", "bc", "cA")
		id := n.submit("a")
		if n.wantCommitted(6 * delay); n.holders(id) != "Aabc" {
			t.Errorf("the pools of %s have it, want Aabc", n.holders(id))
		}
	})
	t.Run("gossip if there is none", func(t *testing.T) {
		n := newNet(t, "a1", "1A")
		n.submit("a")
		n.wantCommitted(5 * delay)
		n.wantStats("a", Stats{Gossiped: 1})
	})
	t.Run("an older orderer gets them from another one", func(t *testing.T) {
		n := newNet(t, "aA", "A1")
		for _, p := range n.peers {
			p.SetOrderers(n.now, []wire.PeerID{"A", "1"})
		}
		id := n.submit("a")
		if n.wantCommitted(4 * delay); n.holders(id) != "1Aa" {
			t.Errorf("the pools of %s have it, want 1Aa", n.holders(id))
		}
	})
}

func TestWhatIsGossipedAtOnce(t *testing.T) {
	n := newNet(t, "ab", "bA")
	n.peers["b"].cfg.Gossip = true
	n.submit("a")
	n.submit("b")
	n.wantCommitted(5 * delay)
	n.wantStats("b", Stats{Gossiped: 1, Relayed: 1})
	n.peers["a"].Submit(n.now, []*block.Tx{block.TxFields{Kind: block.KindMarker, Expiry: 1}.WithSignature(block.Signature{})})
	n.run(ms)
	n.wantStats("a", Stats{Routed: 1, Gossiped: 1})
}

// In a full mesh nothing is advertised. Among older peers, a batch goes to all, or to the orderer alone if the uplink cannot carry so many copies.
func TestFullMesh(t *testing.T) {
	c, now := New(Config{Self: "a", MeshDegree: 3, Pending: func() []*block.Tx { return nil }}, 1), time.Unix(1000, 0)
	c.SetOrderers(now, []wire.PeerID{"A"})
	for _, id := range "Abcdefghij" {
		c.PeerUp(now, wire.PeerID(id), true, delay)
	}
	for i := range 10 {
		c.Submit(now, []*block.Tx{testTx(i, directBurst/32)})
		c.Tick(now)
		now = now.Add(txs.BatchPause(1, 10))
	}
	c.Tick(now.Add(advertiseInterval))
	if got, effects := c.Stats(), c.Effects(); got != (Stats{Direct: 3, Routed: 7}) || len(effects) != 10 {
		t.Errorf("counts %+v with %d effects, want 3 direct and 7 routed batches, and nothing else", got, len(effects))
	}
}

// A member that only dials out reaches half of a full mesh. An open network does not count the other half as members.
func TestMemberBehindAFirewallRoutes(t *testing.T) {
	for _, members := range []int{9, 5} {
		c, now := New(Config{Self: "a", MeshDegree: 3, Pending: func() []*block.Tx { return nil }}, 1), time.Unix(1000, 0)
		c.SetOrderers(now, []wire.PeerID{"A"})
		for _, id := range "Abcd" {
			c.PeerUp(now, wire.PeerID(id), true, delay)
		}
		c.SetMembers(now, members)
		c.SetKnownMembers(now, 9)
		c.Submit(now, []*block.Tx{testTx(0, 200)})
		if c.Tick(now); c.Stats() != (Stats{Routed: 1}) {
			t.Errorf("counts %+v with %d verified members of 9, want the transaction routed", c.Stats(), members)
		}
	}
}

func TestFaultyRelayIsAvoided(t *testing.T) {
	for name, links := range map[string][]string{
		"it drops":                   {"ax", "xA", "ab", "bc", "cA"},
		"it claims a false distance": {"ax", "ab", "bc", "cd", "dA"},
		"it is two hops away":        {"ab", "bx", "xA", "bc", "cd", "dA"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, links...)
			x := n.peers["x"]
			x.hold, x.lie = drop, []message.Route{{Orderer: toA[0], Hops: 1}}
			for _, neighbour := range x.table.neighbours {
				n.deliver("x", neighbour.id, &message.Routes{})
			}
			n.load("a", 4*time.Second)
			last := n.load("a", 4*time.Second)
			n.wantCommitted(retriedAfter + 7*delay)
			if n.latency[last] > 7*delay {
				t.Errorf("the last transaction took %v, want it routed around the relay", n.latency[last])
			}
		})
	}
}

func TestDroppedTxIsRetried(t *testing.T) {
	n := newNet(t, "ab", "bA", "ac", "cA")
	n.nextHop("a").hold = drop
	n.load("a", 2*time.Second)
	n.wantCommitted(retriedAfter + 5*delay)
	n.wantStats("a", Stats{Routed: 20})
}

// A relay that delays each transaction a little more than the last would otherwise stretch the time-out to its maximum.
func TestRelayCannotStretchTheTimeout(t *testing.T) {
	n := newNet(t, "ab", "bA", "ac", "cA")
	held := time.Duration(0)
	n.nextHop("a").hold = func() time.Duration { held += 30 * ms; return held }
	n.load("a", 20*time.Second)
	n.wantCommitted(2 * minTimeout)
}

func TestLoopEndsAtItsFirstRepetition(t *testing.T) {
	n := newNet(t, "ab", "bc", "Az")
	route := &message.Routes{List: []message.Route{{Orderer: toA[0], Hops: 1}}}
	for _, link := range [][2]wire.PeerID{{"a", "b"}, {"b", "c"}, {"c", "b"}} {
		n.peers[link[1]].lie = route.List
		n.deliver(link[1], link[0], route)
	}
	n.peers["a"].lie = []message.Route{}
	n.submit("a")
	if n.run(minTimeout); n.copies != 3 {
		t.Errorf("%d messages, want 3", n.copies)
	}
}

func TestLostRouteIsNotWaitedFor(t *testing.T) {
	n := newNet(t, "ab", "bc", "ca", "bA")
	n.submit("a")
	n.peers["a"].Tick(n.now)
	n.peers["a"].Effects() // lost with the connection
	n.peers["a"].PeerDown(n.now, "b")
	n.peers["b"].PeerDown(n.now, "a")
	n.wantCommitted(6 * delay)

	n.peers["b"].PeerDown(n.now, "A") // the remaining peers count up until they have no route
	n.run(2 * time.Second)
	n.submit("c")
	n.run(ms)
	if got := n.peers["c"].Stats(); got.Gossiped != 1 {
		t.Errorf("counts %+v while no orderer is reachable, want the transaction gossiped", got)
	}
}

func TestOverloadCausesNoGossip(t *testing.T) {
	t.Run("the queue grows", func(t *testing.T) {
		n := newNet(t, "ab", "bA", "ac", "cA")
		for ; n.queueing < 3*time.Second; n.queueing += 30 * ms {
			n.load("a", 100*ms)
		}
		if got := n.peers["A"].settleAge(n.now, "b"); got < 4*time.Second {
			t.Errorf("reconciliation would spread what has waited for %v at the orderer", got)
		}
		if got := n.peers["b"].settleAge(n.now, "A"); got != txs.SettleAge {
			t.Errorf("an orderer learns only after %v of a transaction that it lacks", got)
		}
		n.wantCommitted(4 * time.Second)
		n.wantStats("a", Stats{Routed: 100})
	})
	t.Run("the queue is long at once", func(t *testing.T) {
		n := newNet(t, "ab", "bA")
		n.queueing = 1500 * ms
		n.load("a", 20*time.Second)
		n.wantCommitted(2 * time.Second)
		n.wantStats("a", Stats{Routed: 200})
	})
	t.Run("a block is slow", func(t *testing.T) {
		n := newNet(t, "ab", "bA")
		n.queueing = 3 * time.Second
		n.load("a", 500*ms)
		n.peers["a"].Announced(n.now, "A", 1)
		n.wantCommitted(4 * time.Second)
		n.wantStats("a", Stats{Routed: 5})
	})
}

// A block may be committed before the core learns of one of its transactions.
func TestTxThatHasLeftThePoolIsNoFailure(t *testing.T) {
	n := newNet(t, "ab", "bA")
	n.censors, n.peers["a"].cfg.InPool = true, func(block.ID) bool { return false }
	n.load("a", 10*time.Second)
	n.peers["b"].Committed(n.now, "A", 1, nil) // their expiry height
	n.run(maxFlightAge + 2*expiryStep)
	if n.wantStats("a", Stats{Routed: 100}); len(n.peers["b"].flights.byID) > 0 {
		t.Error("the relay still tracks transactions that no block has brought")
	}
}

// Identities that flood a relay take bounded memory, and leave room for others.
func TestFloodIsBounded(t *testing.T) {
	n := newNet(t, "rA", "ra", "rs", "rt", "ru", "rv", "rw", "rx")
	r, nonce := n.peers["r"], 0
	const size = 100 << 10
	for _, from := range "stuvwx" {
		forwarded := 0
		for range maxRelayedBytes/2/size + 5 {
			nonce++
			list := []*block.Tx{testTx(nonce, size)}
			forwarded += r.OnRouted(n.now, wire.PeerID(from), toA, list) + r.OnRouted(n.now, wire.PeerID(from), toA, list)
		}
		if forwarded*size > maxRelayedBytes/2 {
			t.Errorf("%d bytes of %c are forwarded", forwarded*size, from)
		}
	}
	if r.flights.relayedBytes > maxRelayedBytes || r.OnRouted(n.now, "a", toA, []*block.Tx{testTx(0, size/2)}) != 1 {
		t.Errorf("the relay tracks %d bytes, or refuses an honest neighbour", r.flights.relayedBytes)
	}
}

// excessOf passes transactions through a relay, and returns its messages' transactions in order, and how many are marked as excess.
func excessOf(n *testNet, relay, from wire.PeerID, orderers []uint64, list []*block.Tx) (sent []*block.Tx, excess int) {
	r := n.peers[relay]
	r.OnRouted(n.now, from, orderers, list)
	r.flushRelayed(n.now)
	for _, x := range r.Effects() {
		m := x.(Send).Msg.(*message.Txs)
		if sent = append(sent, m.Txs...); IsExcess(m.Orderers) {
			excess += len(m.Txs)
		}
	}
	return sent, excess
}

// What a flood leaves unmarked fits into the window at the next relay, and leaves room for others there.
func TestFloodIsMarkedAsExcess(t *testing.T) {
	n := newNet(t, "xr", "ar", "rs", "sA")
	var list []*block.Tx
	for i := range 1000 {
		list = append(list, testTx(i, 100))
	}
	sent, excess := excessOf(n, "r", "x", toA, list[:900])
	fair := len(sent) - excess
	if !slices.Equal(sent, list[:900]) || fair != fairBytes/minCost/2 {
		t.Fatalf("%d transactions are forwarded, %d of them unmarked, or their order has changed", len(sent), fair)
	}
	if _, excess := excessOf(n, "r", "a", toA, list[900:910]); excess > 0 {
		t.Error("the flood takes the window of another neighbour")
	}
	if _, excess := excessOf(n, "s", "r", []uint64{excessMark, toA[0]}, list[fair:900]); excess != 900-fair {
		t.Error("the next relay removes the mark")
	}
	if _, excess := excessOf(n, "s", "r", toA, slices.Concat(list[:fair], list[900:910])); excess > 0 {
		t.Error("the flood takes the whole window at the next relay")
	}
	n.peers["r"].Committed(n.now, "A", 1, list[:1])
	if _, excess := excessOf(n, "r", "x", toA, list[910:912]); excess != 1 {
		t.Error("a committed transaction does not open the window for one more")
	}
}

// A transaction that is larger than a window is no excess, and a flood of such ones leaves room for others at the next relay.
func TestSizeAloneMakesNoExcess(t *testing.T) {
	n := newNet(t, "bq", "qr", "xr", "ar", "rs", "sA")
	var flood []*block.Tx
	for i := range 10 {
		flood = append(flood, testTx(1+i, 2*fairBytes))
	}
	_, excess := excessOf(n, "r", "x", toA, flood)
	if _, next := excessOf(n, "s", "r", toA, flood[excess:]); excess != 8 || next > 0 {
		t.Fatalf("%d of 10 are marked, and %d more at the next relay, want 8 and 0", excess, next)
	}
	for _, hop := range [][2]wire.PeerID{{"b", "q"}, {"q", "r"}, {"r", "s"}} {
		if _, excess := excessOf(n, hop[1], hop[0], toA, []*block.Tx{testTx(0, 1<<20)}); excess > 0 {
			t.Errorf("%s marks the only transaction of an honest origin", hop[1])
		}
	}
}

func TestRelayGathersTxs(t *testing.T) {
	n := newNet(t, "rA", "ra")
	r, messages := n.peers["r"], 0
	for i := range 1000 { // 5,000 a second
		now := n.now.Add(time.Duration(i) * 200 * time.Microsecond)
		r.OnRouted(now, "a", toA, []*block.Tx{testTx(i, 250)})
		r.Tick(now)
		if messages += len(r.Effects()); messages == 0 {
			t.Fatal("the first transaction waits")
		}
	}
	if messages > 30 {
		t.Errorf("%d messages, want at most 30", messages)
	}
}

func TestBurstTakesSeveralRelays(t *testing.T) {
	n := newNet(t, "ab", "bA", "ac", "cA", "ad", "de", "eA")
	for i := range 4 {
		n.peers["a"].Submit(n.now, []*block.Tx{testTx(i, txs.BatchBytes)})
	}
	n.run(time.Second)

	n.wantStats("b", Stats{Relayed: 2})
	n.wantStats("c", Stats{Relayed: 2})
	n.wantStats("d", Stats{})
}

// A transaction that the pool has from its journal leaves as soon as the peer has a route and is not behind.
func TestPendingTxsAreSentToReachableOrderers(t *testing.T) {
	for name, links := range map[string][]string{"direct": {"aA"}, "relayed": {"ab", "bA"}} {
		n, tx := newNet(t, links...), testTx(0, 250)
		a, hop := n.peers["a"], n.nextHop("a").cfg.Self
		routes := &message.Routes{List: a.table.byID[hop].advertised}
		a.cfg.Pending, a.isIdle = func() []*block.Tx { return []*block.Tx{tx} }, false // as after a start
		a.PeerDown(n.now, hop)
		a.SetBehind(n.now, true)
		a.PeerUp(n.now, hop, true, delay)
		a.OnRoutes(n.now, hop, routes)
		if n.run(time.Second); n.copies > 0 {
			t.Errorf("%s: a peer that is behind sends a transaction that may be committed", name)
		}
		a.SetBehind(n.now, false)
		if n.run(3 * delay); !n.peers["A"].pool[tx.ID()] || !a.IsRouted(tx.ID()) {
			t.Errorf("%s: the pools of %s have it, and its origin waits for its block: %v", name, n.holders(tx.ID()), a.IsRouted(tx.ID()))
		}
		a.SetBehind(n.now, true)
		a.SetBehind(n.now, false)
		if n.run(time.Second); n.copies != len(links) {
			t.Errorf("%s: %d messages, want %d", name, n.copies, len(links))
		}
	}
}

// A neighbour decides when its transactions are committed: it routes them to nobody, and gives them to the leader later, or never.
func TestNeighbourCannotStretchTheTimeout(t *testing.T) {
	for name, waits := range map[string][]time.Duration{
		"late":  {800 * ms, 1600 * ms, 3200 * ms},
		"never": {-1100 * ms, -2100 * ms, -4100 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, "ax", "xA")
			for i, wait := range waits {
				list := []*block.Tx{testTx(100+i, 250)}
				n.peers["a"].OnRouted(n.now, "x", []uint64{1}, list)
				if n.run(wait.Abs()); wait > 0 {
					n.peers["a"].Committed(n.now, "A", uint64(i+1), list)
				}
			}
			n.submitLost("a")
			n.wantCommitted(retriedAfter + 5*delay)
		})
	}
}

func TestOnlyTheLeadersHeadersStretchTheTimeout(t *testing.T) {
	n := newNet(t, "ax", "xA", "AB")
	n.peers["a"].Announced(n.now, "B", 1)
	n.submitLost("a")
	n.wantCommitted(retriedAfter + 5*delay)

	n = newNet(t, "ax", "xA", "AB")
	n.peers["a"].Announced(n.now, "A", 1000)
	n.run(time.Second)
	n.leader = "B"
	n.peers["a"].Committed(n.now, "B", 1, nil)
	n.submitLost("a")
	n.wantCommitted(retriedAfter + 6*delay)
}
