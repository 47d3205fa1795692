package node_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testapp"
	"grapevine/mempool"
	"grapevine/node"
)

// sequenceClient follows the three rules of docs/applications.md: one key, one peer, one request after the other.
type sequenceClient struct {
	w        *testNetwork
	at       int
	key      sig.Key
	payload  func(number int) []byte
	accepted int
	refused  int

	height uint64 // up to which the chain has been read
	chain  []int  // the numbers in the chain
}

// sequenceAt returns a client whose payloads are its numbers, as testapp.Account reads them, padded to a size.
func (w *testNetwork) sequenceAt(at, size int) *sequenceClient {
	padded := func(number int) []byte { return fmt.Appendf(nil, "%0*d", size, number) }
	return &sequenceClient{w: w, at: at, key: sig.NewKey([32]byte{77, byte(at)}), payload: padded}
}

// send submits one request. The next request repeats what this one had refused.
func (c *sequenceClient) send(count int) (txs []*block.Tx) {
	for number := c.accepted; number < c.accepted+count; number++ {
		fields := block.TxFields{Nonce: uint64(number), Expiry: 9000, Payload: c.payload(number)}
		txs = append(txs, c.key.SignTx(c.w.genesis.ID(), fields))
	}
	verdicts, err := c.w.nodes[c.at].Submit(c.w.t.Context(), txs)
	for i := range txs {
		if err != nil || verdicts[i].Status == mempool.Refused {
			c.refused += count - i
			break
		}
		c.accepted++
	}
	return txs
}

// keepSending submits a request after each pause, until the result is called.
func (c *sequenceClient) keepSending(count int, pause time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(c.w.t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ; ctx.Err() == nil; time.Sleep(pause) {
			c.send(count)
		}
	}()
	return func() { cancel(); <-ended }
}

// committed returns how many of the client's transactions the ledger of its peer has.
func (c *sequenceClient) committed() int {
	for n := c.w.nodes[c.at]; c.height < n.Tip().Height; c.height++ {
		b, err := n.Block(c.height + 1)
		if err != nil {
			c.w.t.Fatal(err)
		}
		for _, tx := range b.Txs {
			if tx.Sender == c.key.Public() {
				c.chain = append(c.chain, int(tx.Nonce))
			}
		}
	}
	return len(c.chain)
}

func (c *sequenceClient) await() time.Duration {
	return c.w.waitFor(5*time.Minute, "all are committed", func() bool { return c.committed() >= c.accepted })
}

// wantOrder waits for all accepted transactions, and checks their order.
func (c *sequenceClient) wantOrder() {
	c.w.t.Helper()
	took := c.await()
	overtaken, highest := 0, -1
	for _, number := range c.chain {
		if number < highest {
			overtaken++
		}
		highest = max(highest, number)
	}
	c.w.t.Logf("accepted %d, refused %d, last wait %v;%s", c.accepted, c.refused, took, c.w.ways(c.at))
	if overtaken > 0 {
		c.w.t.Errorf("%d of %d transactions were overtaken", overtaken, c.accepted)
	}
}

// ways returns how many of its clients' transactions a node has sent directly, as slices, by routing and by gossip.
func (w *testNetwork) ways(i int) string {
	w.registries[i] = w.configs[i].Registry
	series := w.series(i)
	var b strings.Builder
	for _, way := range []string{"direct", "sliced", "routed", "fell-back", "gossiped"} {
		fmt.Fprintf(&b, " %s %.0f", way, series[`grapevine_protocol_events_total{core="txs",event="`+way+`"}`])
	}
	return b.String()
}

// meshWithRules returns a running network of BFT with some rules, and its orderers in the order in which they lead.
func meshWithRules(t *testing.T, nodes int, change func(int, *node.Config), rules ...chain.Step) (*testNetwork, []int) {
	o, order := bftOrderers()
	w := newNetworkConfigured(t, nodes, o, change)
	w.awaitReady()
	w.commit(0, w.change(0, append(rules, chain.Step{Action: chain.SetMaxLifetime, Value: 100_000})...), time.Minute)
	time.Sleep(3 * time.Second) // virtual
	return w, order
}

func asItIs(int, *node.Config) {}

// bounce stops a node, and starts it again after a time.
func (w *testNetwork) bounce(i int, down time.Duration) {
	w.stopNode(i)
	time.Sleep(down) // virtual
	w.restart(i, func(*node.Config) {})
}

// cutLink loses the packets between two nodes.
func (w *testNetwork) cutLink(a, b int) {
	w.partition.Store(new(func(from, to net.Addr) bool {
		x, y := simlinks.Host(from), simlinks.Host(to)
		return x == a && y == b || x == b && y == a
	}))
}

// A client sends 1.6 Mbit/s through a member of a full mesh, while the operators do ordinary things.
func TestLargeOrderHoldsDuringOperations(t *testing.T) {
	const origin, relay = 4, 5
	for name, operate := range map[string]func(w *testNetwork, order []int){
		"relay restarts":    func(w *testNetwork, _ []int) { w.bounce(relay, time.Second) },
		"follower restarts": func(w *testNetwork, order []int) { w.bounce(order[1], time.Second) },
		"leader restarts":   func(w *testNetwork, order []int) { w.bounce(order[0], time.Second) },
		"leader steps down": func(w *testNetwork, order []int) {
			if _, err := w.nodes[order[0]].StepDown(w.t.Context()); err != nil {
				w.t.Error(err)
			}
		},
		"rules change": func(w *testNetwork, _ []int) {
			w.submit(relay, w.change(1, chain.Step{Action: chain.SetMaxBlockTxs, Value: 50}, spaceBlocks(200*time.Millisecond)))
		},
		"leader and relay restart": func(w *testNetwork, order []int) {
			w.stopNode(relay)
			w.bounce(order[0], time.Second)
			w.restart(relay, func(*node.Config) {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				accounts := make([]testapp.Account, 6)
				w, order := meshWithRules(t, 6, func(i int, c *node.Config) { c.App = &accounts[i] })
				defer w.stop()
				c := w.sequenceAt(origin, 4000)
				stop := c.keepSending(10, 200*time.Millisecond)
				time.Sleep(time.Second) // virtual
				operate(w, order)
				time.Sleep(2 * time.Second) // virtual
				stop()
				c.wantOrder()
				wantExecuted(c, &accounts[origin])
			})
		})
	}
}

// The origin loses its links with slices under way, acknowledges more, and restarts before its neighbours have noticed.
func TestLargeOrderHoldsWhenTheOriginRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const origin = 4
		w, _ := meshWithRules(t, 6, asItIs)
		defer w.stop()
		c := w.sequenceAt(origin, 4000)
		for round := range 3 {
			c.send(30)
			time.Sleep(5 * time.Millisecond) // virtual
			w.disconnect(origin)
			c.send(30)
			w.stopNode(origin)
			w.partition.Store(nil)
			w.restart(origin, func(c *node.Config) { c.Seed = uint64(100 + round) })
			for range 20 {
				c.send(3)
				time.Sleep(20 * time.Millisecond) // virtual
			}
			time.Sleep(2 * time.Second) // virtual
		}
		c.wantOrder()
	})
}

// wantExecuted checks that the application has found the right sequence number in all accepted transactions.
func wantExecuted(c *sequenceClient, account *testapp.Account) {
	c.w.t.Helper()
	time.Sleep(time.Second) // virtual
	if failed := c.accepted - account.Next(); failed > 0 {
		c.w.t.Errorf("%d of %d accepted transactions have failed with a wrong sequence number", failed, c.accepted)
	}
}

// firewalledNetwork is the network of docs/network.md, in which only the four orderers accept connections.
func firewalledNetwork(t *testing.T, nodes int, change func(int, *node.Config), rules ...chain.Step) *testNetwork {
	o, _ := bftOrderers()
	definition := *genesisOrderedBy(t, o)
	definition.Admission.Type = "list"
	for i := range nodes {
		definition.Admission.Peers = append(definition.Admission.Peers, genesis.PeerID(nodeKey(i).Public()))
	}
	g, err := genesis.New(definition)
	if err != nil {
		t.Fatal(err)
	}
	w := openNodes(t, nodes, usualLink, func(i int, c *node.Config) {
		c.Genesis, c.NewChain, c.Bootstrap = g, true, c.Bootstrap[:min(i, 4)]
		change(i, c)
	})
	w.genesis = g
	w.partition.Store(new(behindFirewalls(4, nodes)))
	w.runAll()
	w.awaitReady()
	time.Sleep(10 * time.Second) // virtual: the members learn of each other
	w.commit(0, w.change(0, append(rules, chain.Step{Action: chain.SetMaxLifetime, Value: 100_000})...), time.Minute)
	return w
}

// Nothing fails. A member behind a firewall sends a request, waits for its block, and sends the next one.
func TestLargeLeastIntervalDoesNotSuspendRouting(t *testing.T) {
	for name, rules := range map[string][]chain.Step{"no interval": nil, "5s": {spaceBlocks(5 * time.Second)}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const member = 6
				accounts := make([]testapp.Account, 7)
				w := firewalledNetwork(t, 7, func(i int, c *node.Config) { c.App = &accounts[i] }, rules...)
				defer w.stop()
				c := w.sequenceAt(member, 300)
				for _, count := range []int{1, 1, 1, 300, 300, 300, 300} {
					c.send(count)
					c.await()
				}
				c.wantOrder()
				wantExecuted(c, &accounts[member])

				// Gossip keeps no order. That seldom shows in virtual time, in which its validators take no time.
				if !strings.HasSuffix(w.ways(member), "fell-back 0 gossiped 0") {
					t.Error("the member has taken the interval for a failed route")
				}
			})
		})
	}
}

// The only orderer is down while a client goes on, and its peer accepts more than a send queue or an inventory holds.
func TestLargeOrderHoldsAfterAnOutage(t *testing.T) {
	for name, load := range map[string]struct{ size, count int }{"6 MB": {8000, 4}, "10,000 small": {20, 50}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newNetworkOnDisk(t, 3)
				defer w.stop()
				w.commit(1, w.tx("first"), time.Minute)
				c := w.sequenceAt(1, load.size)
				stop := c.keepSending(load.count, 100*time.Millisecond)
				w.bounce(0, 22*time.Second)
				time.Sleep(4 * time.Second) // virtual
				stop()
				c.wantOrder()
			})
		})
	}
}

// The origin's link to the leader fails, and all others work.
func TestLargeOrderHoldsWithoutALinkToTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const origin = 4
		w, order := meshWithRules(t, 6, asItIs)
		defer w.stop()
		w.cutLink(origin, order[0])
		c := w.sequenceAt(origin, 1000)
		stop := c.keepSending(70, 4*time.Second)
		time.Sleep(70 * time.Second) // virtual
		stop()
		c.wantOrder()
	})
}
