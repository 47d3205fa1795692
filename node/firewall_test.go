package node_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// firewallMemory is how long a firewall lets answers pass after an outgoing packet. It is Linux's default for UDP.
const firewallMemory = 30 * time.Second

// behindFirewalls returns a partition in which the nodes from index first on receive only answers. Two of them never reach each other, even
// if both dial, as behind NATs that change the ports.
func behindFirewalls(first, nodes int) func(from, to net.Addr) bool {
	var sent sync.Map // the time of the last outgoing packet, by its source and destination
	return func(from, to net.Addr) bool {
		source, destination := simlinks.Host(from), simlinks.Host(to)
		if destination < first || destination >= nodes {
			sent.Store([2]int{source, destination}, time.Now())
			return false
		}
		last, ok := sent.Load([2]int{destination, source})
		return !ok || time.Since(last.(time.Time)) > firewallMemory
	}
}

// firewallNetwork is a network whose last nodes can only dial out. It records when all ledgers have a transaction.
type firewallNetwork struct {
	*testNetwork
	mu      sync.Mutex
	ledgers map[block.ID]int // that have a transaction
	last    map[block.ID]time.Time
}

// newFirewallNetwork starts nodes that know only the first one, with 50 ms one way. The first reachable ones accept connections.
func newFirewallNetwork(t *testing.T, nodes, reachable, orderers int, admission string) *firewallNetwork {
	o := genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}
	if orderers > 1 {
		o = raftOrdering(orderers)
		o.Type = "bft"
	}
	definition := *genesisOrderedBy(t, o)
	definition.Admission.Type, definition.Coding = admission, genesis.ReedSolomon
	for i := 0; i < nodes && admission == "list"; i++ {
		definition.Admission.Peers = append(definition.Admission.Peers, genesis.PeerID(nodeKey(i).Public()))
	}
	g, err := genesis.New(definition)
	if err != nil {
		t.Fatal(err)
	}
	w := &firewallNetwork{ledgers: map[block.ID]int{}, last: map[block.ID]time.Time{}}
	w.testNetwork = openNodes(t, nodes, usualLink, func(i int, c *node.Config) {
		c.Genesis, c.NewChain, c.Bootstrap, c.OnBlock = g, true, c.Bootstrap[:min(i, 1)], w.record
	})
	w.genesis = g
	w.latency.Store(int64(50 * time.Millisecond))
	w.partition.Store(new(behindFirewalls(reachable, nodes)))
	w.runAll()
	w.awaitReady()
	return w
}

func (w *firewallNetwork) record(_ context.Context, b *block.Block) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range b.TxIDs() {
		w.ledgers[id]++
		w.last[id] = time.Now()
	}
	return nil
}

// p99 submits transactions of 250 bytes at all nodes in turn, and returns the 99th percentile of the time until all ledgers have one.
func (w *firewallNetwork) p99(count int, every time.Duration) time.Duration {
	requested := map[block.ID]time.Time{}
	for i := range count {
		tx := w.tx(fmt.Sprintf("%0120d", i))
		requested[tx.ID()] = time.Now()
		w.submit(i%len(w.nodes), tx)
		time.Sleep(every) // virtual
	}
	var took []time.Duration
	w.waitFor(time.Minute, "all ledgers have all transactions", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		for id, at := range requested {
			if w.ledgers[id] == len(w.nodes) {
				took = append(took, w.last[id].Sub(at))
				delete(requested, id)
			}
		}
		return len(requested) == 0
	})
	slices.Sort(took)
	return took[len(took)*99/100]
}

// Members that only dial out stay connected through an idle time longer than a firewall's memory. They then submit and receive without a
// detour, and return to a restarted peer that cannot dial them.
func TestLargeMembersThatOnlyDialOut(t *testing.T) {
	t.Run("permissioned", func(t *testing.T) { onlyDialOut(t, "list", 8) })
	// Only a connection proves that a member of an open network exists, so these members count none of their kind.
	t.Run("open", func(t *testing.T) { onlyDialOut(t, "open", 5) })
}

func onlyDialOut(t *testing.T, admission string, seenFromInside float64) {
	synctest.Test(t, func(t *testing.T) {
		const nodes, reachable = 8, 4
		w := newFirewallNetwork(t, nodes, reachable, 1, admission)
		defer w.stop()
		time.Sleep(2 * firewallMemory) // virtual
		connected := func() bool {
			for i, n := range w.nodes {
				if want := map[bool]int{true: nodes - 1, false: reachable}[i < reachable]; len(n.Neighbours()) != want {
					return false
				}
			}
			return true
		}
		if !connected() {
			t.Fatal("the members behind firewalls are not the neighbours of exactly those that accept connections")
		}
		for i, n := range w.nodes {
			want := map[bool]float64{true: nodes, false: seenFromInside}[i < reachable]
			if alive := w.series(i)["grapevine_live_members"]; alive != want || n.DegradedReason() != "" {
				t.Errorf("node %d sees %v live members, and reports %q", i, alive, n.DegradedReason())
			}
		}
		const threeRoundTrips = 300 * time.Millisecond
		testkit.AtMost(t, "p99 of transactions", w.p99(2*nodes, 50*time.Millisecond), threeRoundTrips)
		w.stopNode(1)
		w.restart(1, func(*node.Config) {})
		w.waitFor(time.Minute, "the members have dialled the restarted peer", connected)
	})
}

// All ledgers get all of 500 transactions a second while half of the members only dial out.
func TestSoakLatencyBehindFirewalls(t *testing.T) {
	nodes, txs := 12, 500
	if testkit.IsCampaign() {
		nodes, txs = 30, 3000
	}

	for orderers, admission := range map[int]string{1: "open", 4: "list"} {
		p99 := map[int]time.Duration{}
		for _, reachable := range []int{nodes, nodes / 2} {
			synctest.Test(t, func(t *testing.T) {
				w := newFirewallNetwork(t, nodes, reachable, orderers, admission)
				defer w.stop()
				time.Sleep(firewallMemory) // virtual
				w.p99(nodes, 50*time.Millisecond)
				p99[reachable] = w.p99(txs, 2*time.Millisecond)
			})
		}
		t.Logf("%d orderers, admission %s, 500 tx/s: p99 %v, and %v with half of the members behind firewalls", orderers, admission, p99[nodes], p99[nodes/2])
		testkit.AtMost(t, "factor by which firewalls raise the p99", p99[nodes/2].Seconds()/p99[nodes].Seconds(), 1.5)
	}
}
