package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/fresh"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/mempool"
	"grapevine/node"
	"grapevine/ordering"
)

// 10,000 transactions of 1 kB are submitted at once to one of ten peers. With its default settings GossipSub drops most of such a
// burst, and reports no error.
func TestSoakBurst(t *testing.T) {
	const n = 10_000
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 10, nil)
		defer w.stop()
		const each = 500
		payload := make([]byte, 1000)
		all := make([]*block.Tx, 0, n)
		for range n {
			copy(payload, fmt.Sprint(len(all)))
			all = append(all, w.tx(string(payload)))
		}
		for i := 0; i < n; i += each {
			w.submit(3, all[i:i+each]...)
		}
		took := w.waitFor(3*time.Minute, "all nodes have committed every transaction", func() bool {
			for _, nd := range w.nodes {
				if count, _ := nd.Pending(); count > 0 {
					return false
				}
			}
			return w.committedEverywhere(all)
		})
		w.logMetrics("grapevine_message_bytes_total", "grapevine_p2p_pubsub_messages_total", "grapevine_p2p_pubsub_bytes_total", "grapevine_p2p_drops_total", "grapevine_protocol_events_total")
		t.Logf("%d transactions of 1 kB were committed at all ten peers after %v", n, took)
	})
}

// Offered transactions enter only the pool of the node at which they were offered. Other nodes have to fetch them
// when a block contains them.
func TestOfferIsNotGossiped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen := make(chan node.Accepted, 100)
		w := newTestNetwork(t, 3, func(i int, c *node.Config) {
			c.Cutter.Timeout = 500 * time.Millisecond // time for the offers
			if i > 0 {
				c.OnAccepted = func(a node.Accepted) { seen <- a }
			}
		})
		defer w.stop()
		time.Sleep(2 * time.Second) // virtual: GossipSub has its mesh, and could relay them
		txs := []*block.Tx{w.tx("a"), w.tx("b")}
		forged := txs[0].TxFields.WithSignature(txs[1].Signature)
		for _, i := range []int{0, 1} {
			v := w.nodes[i].Offer(time.Now(), []*block.Tx{txs[0], forged, txs[1]})
			if v[0].Status != mempool.Accepted || v[1].Status != mempool.Refused || v[2].Status != mempool.Accepted {
				t.Fatalf("verdicts are %+v: want accepted, refused, accepted", v)
			}
		}
		time.Sleep(400 * time.Millisecond) // virtual: relayed transactions would have arrived
		if n, _ := w.nodes[2].Pending(); n != 0 {
			t.Fatalf("%d offered transactions were relayed", n)
		}
		w.waitFor(5*time.Second, "all nodes have committed the block", func() bool { return w.committedEverywhere(txs) })
		missing := []int{(<-seen).Missing, (<-seen).Missing}
		if slices.Sort(missing); missing[0] != 0 || missing[1] != 2 {
			t.Errorf("%v transactions were missing at the two peers, want 0 where they were offered and 2 where not", missing)
		}
	})
}

func TestProtocolSettingsAreValidated(t *testing.T) {
	key := sig.NewKey([32]byte{1})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())},
		Admission: genesis.Admission{Type: "open"},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		set  func(*node.Config)
		want []string
	}{
		{func(c *node.Config) { c.Protocol.Fresh.Mode = 9 }, []string{"mode", "9"}},
		{func(c *node.Config) { c.Protocol.Fresh.Fanout = -1 }, []string{"fanout", "-1"}},
		{func(c *node.Config) { c.Protocol.Fresh.PullEvery = -time.Second }, []string{"pull_every", "-1s"}},
		{func(c *node.Config) { c.Protocol.Fresh.FetchTimeout = time.Hour }, []string{"fetch_timeout", "1h", "1m"}},
		{func(c *node.Config) {
			c.Protocol.Fresh = fresh.Config{Mode: fresh.PushOnly, Fanout: 5, PullEvery: time.Second}
		}, nil},
	} {
		cfg := node.Config{Genesis: g, Key: key}
		c.set(&cfg)
		err := cfg.Check()
		if (err == nil) != (c.want == nil) {
			t.Errorf("error is %v, want one about %v", err, c.want)
		}
		for _, word := range c.want {
			if err != nil && !strings.Contains(err.Error(), word) {
				t.Errorf("error %q does not contain %s", err, word)
			}
		}
	}
}

// Transactions that were submitted while the orderer was unavailable reach it at the speed of its links after its
// return, and not only one megabyte per exchange.
func TestLargePoolsReconcileQuicklyAfterOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, nil)
		defer w.stop()
		w.stopNode(0)
		var txs []*block.Tx
		payload := strings.Repeat("x", 60_000)
		for range 120 {
			txs = append(txs, w.tx(payload))
		}
		w.submit(1, txs...)          // as one request, since the window does not grow without blocks
		time.Sleep(20 * time.Second) // until all other nodes have the transactions
		w.restart(0, func(*node.Config) {})
		w.waitFor(time.Minute, "the orderer has a neighbour", func() bool { return len(w.nodes[0].Neighbours()) > 0 })
		took := w.waitFor(3500*time.Millisecond, "all nodes have committed all transactions", func() bool { return w.committedEverywhere(txs) })
		testkit.MedianAtMost(t, "time to commit 7 MiB", took, 2500*time.Millisecond)
	})
}

// A peer acknowledges a payload and the second change of the rules while the orderer is down. Then it fetches its ledger again.
func TestLargeAcknowledgedChangeOutlastsTheLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnDisk(t, 2)
		defer w.stop()
		w.commit(1, w.change(0, chain.Step{Action: chain.SetMaxBlockTxs, Value: 500}), time.Minute)
		w.stopNode(0)
		txs := []*block.Tx{w.tx("payload"), w.change(1, chain.Step{Action: chain.SetMaxBlockTxs, Value: 600})}
		w.submit(1, txs...)
		w.stopNode(1)
		testkit.NoError(t, os.RemoveAll(filepath.Join(w.configs[1].Dir, homefile.Ledger)))
		w.restart(0, func(*node.Config) {})
		w.restart(1, func(*node.Config) {})
		w.waitFor(time.Minute, "both are committed", func() bool { return w.committedEverywhere(txs) })
	})
}

// A peer acknowledges a payload, and fetches its ledger again from a neighbour that lacks the block which has added the writer. The orderer
// returns later.
func TestLargeAcknowledgedPayloadOutlastsAStaleNeighbour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnDisk(t, 3)
		defer w.stop()
		w.commit(1, w.change(0, chain.Step{Action: chain.SetWriteAccess, Value: chain.WriteListed}), time.Minute)
		w.stopNode(2)
		w.commitAt(1, w.change(1, chain.Step{Action: chain.AddWriter, Key: w.sender.Public()}))
		w.stopNode(0)
		w.stopNode(1)
		testkit.NoError(t, os.RemoveAll(filepath.Join(w.configs[1].Dir, homefile.Ledger)))
		w.restart(1, func(*node.Config) {})
		time.Sleep(time.Second) // virtual
		tx := w.tx("payload")
		w.submit(1, tx)
		w.restart(2, func(*node.Config) {})
		time.Sleep(time.Minute) // virtual
		w.restart(0, func(*node.Config) {})
		w.waitFor(time.Minute, "the payload is committed", func() bool { return w.committedEverywhere([]*block.Tx{tx}) })
	})
}

// A transaction that is submitted soon after a node's start reaches all other nodes as soon as the node is connected
// to them. This holds if the transaction was submitted just before the connection, whichever side starts
// reconciliation, and even if GossipSub has no mesh yet.
func TestTxsSubmittedSoonAfterStartAreGossiped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(_ int, c *node.Config) {
			c.Cutter = ordering.CutterConfig{Timeout: time.Hour} // transactions stay in the pools
		})
		defer w.stop()
		for restarted := 1; restarted <= 2; restarted++ {
			for after := time.Duration(0); after <= 600*time.Millisecond; after += 200 * time.Millisecond {
				w.stopNode(restarted)
				time.Sleep(time.Second)
				w.restart(restarted, func(*node.Config) {})
				time.Sleep(after)
				before, _ := w.nodes[0].Pending()
				w.submit(restarted, w.tx("acknowledged"))
				w.waitFor(time.Minute, "the node has both neighbours", func() bool { return len(w.nodes[restarted].Neighbours()) == 2 })
				w.waitFor(500*time.Millisecond, "all nodes have the transaction", func() bool {
					one, _ := w.nodes[0].Pending()
					other, _ := w.nodes[3-restarted].Pending()
					return min(one, other) > before
				})
			}
		}
	})
}

// orderedClient submits numbered transactions of one sender to one node.
type orderedClient struct {
	*testNetwork
	txs []*block.Tx
}

// send submits some requests of five transactions, 20 ms apart.
func (c *orderedClient) send(requests int) {
	for range requests {
		for range 5 {
			c.txs = append(c.txs, c.tx("in order"))
		}
		c.submit(1, c.txs[len(c.txs)-5:]...)
		time.Sleep(20 * time.Millisecond) // virtual
	}
}

// wantOrder waits until the orderer has committed all transactions, and checks their order.
func (c *orderedClient) wantOrder() {
	c.t.Helper()
	var nonces []uint64
	next := uint64(1)
	c.waitFor(time.Minute, "all transactions are committed", func() bool {
		for ; next <= c.nodes[0].Tip().Height; next++ {
			b, err := c.nodes[0].Block(next)
			if err != nil {
				c.t.Fatal(err)
			}
			for _, tx := range b.Txs {
				nonces = append(nonces, tx.Nonce)
			}
		}
		return len(nonces) == len(c.txs)
	})
	if !slices.IsSorted(nonces) {
		c.t.Errorf("the chain has the transactions in the order %v", nonces)
	}
}

// The orderer restarts, as in an upgrade, and misses a part of a sender's transactions.
func TestLargeSendersOrderSurvivesARestartOfTheOrderer(t *testing.T) {
	startOrderer := func(c *orderedClient) { c.restart(0, func(c *node.Config) { c.NewChain = false }) }
	for name, afterOutage := range map[string]func(c *orderedClient){
		"the client goes on": func(c *orderedClient) {
			startOrderer(c)
			c.send(50)
		},
		"only another peer has them": func(c *orderedClient) {
			c.stopNode(1)
			startOrderer(c)
		},
		"only the journal has them": func(c *orderedClient) {
			c.stopNode(1)
			c.stopNode(2)
			startOrderer(c)
			c.restart(1, func(*node.Config) {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &orderedClient{testNetwork: newTestNetwork(t, 3, func(_ int, c *node.Config) { c.Dir, c.NewChain = t.TempDir(), true })}
				defer c.stop()
				c.send(2)
				c.wantOrder()
				c.stopNode(0)
				c.send(10)
				afterOutage(c)
				c.wantOrder()
			})
		})
	}
}
