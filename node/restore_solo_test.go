package node_test

import (
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/ordering"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// commitAnother commits one more transaction at all nodes, and returns all transactions.
func (w *testNetwork) commitAnother(all []*block.Tx) []*block.Tx {
	w.t.Helper()
	tx := w.tx("a transaction")
	all = append(all, tx)
	w.submit(1, tx)
	w.waitFor(time.Minute, "all nodes have the transaction", func() bool { return w.committedEverywhere(all) })
	return all
}

// announcer is a peer that announces one block to each neighbour, with the first transactions of the block, and sends nothing else.
type announcer struct {
	host  *p2p.Host
	block *block.Block
	txs   []*block.Tx
}

func (h *announcer) PeerUp(p wire.PeerID, _ wire.Hello) {
	a := &message.Announce{Block: message.Describe(&h.block.Header), Header: h.block.SignedHeader, IDList: h.block.List(), HasIDList: true}
	for i, t := range h.txs {
		a.PrefillIndexes, a.PrefillSizes, a.Prefill = append(a.PrefillIndexes, uint32(i)), append(a.PrefillSizes, t.Size()), append(a.Prefill, t)
	}
	h.host.Send(p, wire.Blocks, message.Encode(a))
}
func (h *announcer) PeerDown(wire.PeerID)                   {}
func (h *announcer) Receive(wire.PeerID, wire.Lane, []byte) {}

// The orderer's data directory is replaced by an old backup, in which ledger, lock and journal agree. The orderer signs
// nothing on top of it: it catches up, reports that its lock is old, and continues when the operator confirms that no
// other node has the key. No peer halts.
func TestLargeRestoredOrdererBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(i int, c *node.Config) {
			if i == 0 {
				home(t, c)
				c.Cutter = ordering.CutterConfig{Timeout: time.Millisecond} // so that it would sign as soon as it could
			}
		})
		defer w.stop()
		var all []*block.Tx
		commitAnother := func() { t.Helper(); all = w.commitAnother(all) }
		commitAnother()
		w.stopNode(0)
		partition := func(net.Addr, net.Addr) bool { return true }
		w.partition.Store(&partition)
		w.restart(0, func(*node.Config) {})
		accepted := w.tx("accepted by the orderer while it hears nobody")
		w.submit(0, accepted)
		w.stopNode(0)
		oldCopy := backup(t, w.configs[0].Dir)
		w.partition.Store(nil)
		w.restart(0, func(*node.Config) {})
		all = append(all, accepted)
		w.waitFor(time.Minute, "all nodes have the accepted transaction", func() bool { return w.committedEverywhere(all) })
		commitAnother()
		w.stopNode(0)

		tx := w.tx("while it signs nothing")
		w.submit(1, tx)
		w.restart(0, func(c *node.Config) { c.Dir = oldCopy })
		w.waitFor(time.Minute, "the orderer has caught up and reports an old lock", func() bool {
			err := w.nodes[0].Ready()
			return w.nodes[0].Tip().Height == 3 && err != nil && strings.Contains(err.Error(), "--reset-lock")
		})
		time.Sleep(time.Minute)
		for i, nd := range w.nodes {
			if h := nd.Tip().Height; h != 3 {
				t.Fatalf("node %d is at height %d, want 3", i, h)
			}
			if err := nd.Ready(); i > 0 && err != nil {
				t.Fatalf("node %d: %v", i, err)
			}
		}
		w.stopNode(0)

		w.restart(0, func(c *node.Config) { c.ResetLock = true })
		all = append(all, tx)
		w.waitFor(time.Minute, "the orderer continues", func() bool { return w.committedEverywhere(all) })
	})
}

// An orderer restored from an old backup can reach only one peer, which has lost its ledger. The backup contains the
// addresses of the other peers, and the orderer signs nothing until most of them have answered.
func TestSoakRestoredOrdererNeedsMajority(t *testing.T) { restoredWithoutMajority(t, 5*time.Minute) }

func restoredWithoutMajority(t *testing.T, outage time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 5, func(i int, c *node.Config) {
			if i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		var all []*block.Tx
		commitAnother := func() { t.Helper(); all = w.commitAnother(all) }
		commitAnother()
		time.Sleep(time.Minute) // time to save its neighbours
		w.stopNode(0)
		oldCopy := backup(t, w.configs[0].Dir)
		w.restart(0, func(*node.Config) {})
		commitAnother()
		w.stopNode(0)
		w.stopNode(4)
		isolated := map[string]bool{}
		for i := 1; i < 4; i++ {
			isolated[w.linkConfig(i).SourceIP.String()] = true
		}
		partition := func(a, b net.Addr) bool {
			return isolated[a.(*net.UDPAddr).IP.String()] != isolated[b.(*net.UDPAddr).IP.String()]
		}
		w.partition.Store(&partition)
		w.restart(4, func(*node.Config) {})
		w.restart(0, func(c *node.Config) { c.Dir = oldCopy })
		w.submit(0, w.tx("another"))
		time.Sleep(outage)
		if err := w.nodes[0].Ready(); err == nil || !strings.Contains(err.Error(), "2 of the 5 peers that this home knew last") {
			t.Errorf("the orderer is at height %d, and Ready returns %v", w.nodes[0].Tip().Height, err)
		}
		w.partition.Store(nil)
		w.waitFor(2*time.Minute, "the orderer has caught up and reports an old lock", func() bool {
			err := w.nodes[0].Ready()
			return w.nodes[0].Tip().Height == 2 && err != nil && strings.Contains(err.Error(), "--reset-lock")
		})
		for i, nd := range w.nodes[1:] {
			if err := nd.Ready(); err != nil {
				t.Errorf("node %d: %v", i+1, err)
			}
		}
	})
}

// The orderer dies right after announcing a block, before it has served the body. An orderer restored from a backup
// that is slightly older gets the header from a peer, and signs no other block at its height.
func TestLargeRestoredOrdererSeesAnnouncedHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 2, func(i int, c *node.Config) {
			if i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		first := w.tx("first")
		w.submit(1, first)
		w.waitFor(time.Minute, "all nodes have the transaction", func() bool { return w.committedEverywhere([]*block.Tx{first}) })
		w.stopNode(0)
		oldCopy := backup(t, w.configs[0].Dir)
		// The lost block, signed with the orderer's key.
		key := w.configs[0].Key
		txs := []*block.Tx{w.tx("nobody has it but the one who died")}
		lost := block.New(key.SignHeader(w.nodes[1].Draft(time.Now(), key.Public(), txs)), txs)
		w.announce(1, lost)

		w.restart(0, func(c *node.Config) { c.Dir = oldCopy })
		w.submit(1, w.tx("another"))
		w.waitFor(time.Minute, "the orderer reports the newer header", func() bool {
			err := w.nodes[0].Ready()
			return err != nil && strings.Contains(err.Error(), "with its signature")
		})
		time.Sleep(time.Minute)
		for i, nd := range w.nodes {
			if h := nd.Tip().Height; h != 1 {
				t.Errorf("node %d is at height %d, want 1", i, h)
			}
		}
		if err := w.nodes[1].Ready(); err != nil {
			t.Error(err)
		}
	})
}

// The same holds for a backup that is far behind, or older than the orderer's appointment.
func TestLargeRestoredOrdererSeesAnnouncedHeaderAfterCatchup(t *testing.T) {
	for name, c := range map[string]struct{ orderer, blocks int }{"far behind": {0, 100}, "appointed later": {1, 1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				w.stopNode(c.orderer)
				oldCopy := backup(t, w.configs[c.orderer].Dir)
				w.restart(c.orderer, func(c *node.Config) { c.Bootstrap = w.nodes[2].Addrs() })
				if c.orderer != 0 {
					w.appoint(0, 0, c.orderer)
				}
				for range c.blocks {
					w.commit(2, w.tx("after the backup"), time.Minute)
				}
				w.stopNode(c.orderer)
				key, txs := nodeKey(c.orderer), []*block.Tx{w.tx("nobody has it but the one who died")}
				w.announce(2, block.New(key.SignHeader(w.nodes[2].Draft(time.Now(), key.Public(), txs)), txs))

				w.restart(c.orderer, func(c *node.Config) { c.Dir, c.ResetLock = oldCopy, true })
				w.submit(2, w.tx("another"))
				time.Sleep(20 * time.Second)
				if err := w.nodes[c.orderer].Ready(); err == nil || !strings.Contains(err.Error(), "with its signature") {
					t.Errorf("Ready returns %v at the orderer, and %v at a peer", err, w.nodes[2].Ready())
				}
			})
		})
	}
}

// An orderer that fetches its chain again does not show how long the chain is.
func TestLargePeerIsNotReadyAtTheHeightOfARefetchingOrderer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNodesOnLinks(t, 4, 4_000_000, func(i int, c *node.Config) {
			if i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		for range 80 {
			w.commit(0, w.tx(strings.Repeat("x", 30_000)), time.Minute)
		}
		w.stopAndLose(0, "ledger")
		w.stopNode(3)
		time.Sleep(15 * time.Second) // until no block is recent
		w.restart(0, func(*node.Config) {})
		end := time.Now().Add(700 * time.Millisecond) // so the orderer answers first
		cut := func(a, b net.Addr) bool {
			return time.Now().Before(end) && (simlinks.Host(a) == 1 || simlinks.Host(a) == 2)
		}
		w.partition.Store(&cut)
		w.restart(3, func(*node.Config) {})
		w.waitFor(time.Minute, "the peer is ready", func() bool { return w.nodes[3].Ready() == nil })
		if got, tip := w.nodes[3].Tip().Height, w.nodes[1].Tip().Height; got+24 < tip {
			t.Errorf("the peer is ready at height %d of %d", got, tip)
		}
	})
}

// The first peer of a network has no bootstrap peers. It is restored from its key while all peers run. A newcomer dials it before they do.
func TestSoakRestoredOrdererIsDialledByANewcomerFirst(t *testing.T) {
	for _, down := range []time.Duration{130 * time.Second, 620 * time.Second} {
		t.Run(down.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				w.stopNode(0)
				time.Sleep(down)
				w.restart(0, func(c *node.Config) { c.Dir, c.ResetLock = t.TempDir(), true })
				defer w.claim(nodeKey(50), 1, 0, nil, 0)()
				w.submit(0, w.tx("pending"))
				w.wantNoFork(1, time.Minute)
			})
		})
	}
}

// The orderer's backup is older than the admission of three of the five members. The other founder has been down since then, and is started
// first, so that all peers run during the restore. As the manual says, the operator names a peer with the latest blocks.
func TestSoakOrdererIsRestoredWithFormerMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 2, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(0, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1)), time.Minute)
		time.Sleep(10 * time.Second) // time to save its neighbours
		w.stopNode(0)
		dir := backup(t, w.configs[0].Dir)
		w.restart(0, func(*node.Config) {})
		time.Sleep(time.Minute)
		w.stopNode(1)
		r := rules{testNetwork: w, height: 1, number: 1}
		r.change([]int{0}, add(2), add(3), add(4))
		r.commit(w.tx("with five members"), 0, w.join(0), w.join(0), w.join(0))
		time.Sleep(15 * time.Second)
		w.stopNode(0)
		w.restart(1, func(*node.Config) {})
		time.Sleep(time.Minute)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.nodes[2].Addrs() })
		w.submit(0, w.tx("after the restore"))
		time.Sleep(time.Minute)
		tip := w.nodes[0].Tip()
		if b, err := w.nodes[2].Block(tip.Height); err != nil || b.ID() != tip.ID {
			t.Fatalf("the orderer has signed a second block at height %d; Ready: %v there, %v at a later member", tip.Height, w.nodes[0].Ready(), w.nodes[2].Ready())
		}
	})
}

// The only orderer is restored from its key, without a flag. Half of its peers report no blocks, and it takes long to fetch its appointment.
func TestSoakRestoredOrdererPassesAnOldAppointment(t *testing.T) {
	for name, wasOneOfTwo := range map[string]bool{"one of two before": true, "appointed again": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var w *testNetwork
				steps := []chain.Step{{Action: chain.RemoveOrderer, Key: nodeKey(1).Public()}}
				if wasOneOfTwo {
					w = newNetworkOnLinks(t, 2, 250_000, raftOrdering(2), func(int, *node.Config) {})
					defer w.stop()
					w.commitLarge(60)
					w.commit(0, w.change(0, append(steps, chain.Step{Action: chain.SetOrdererThreshold, Value: 1})...), time.Minute)
				} else {
					w = newNodesOnLinks(t, 2, 250_000, func(_ int, c *node.Config) { home(t, c) })
					defer w.stop()
					w.commit(0, w.change(0, chain.Step{Action: chain.AddOrderer, Key: nodeKey(1).Public()}, chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(0).Public()}), time.Minute)
					w.commitLarge(60)
					w.commit(0, w.change(1, append(steps, chain.Step{Action: chain.AddOrderer, Key: nodeKey(0).Public()})...), time.Minute)
				}
				w.commitLarge(10)
				w.stopNode(0)
				w.stopNode(1)
				w.restart(1, func(*node.Config) {}) // it now answers pulls with no headers, as it does for old blocks
				defer w.claim(nodeKey(50), 1, 0, nil, 1)()
				time.Sleep(10 * time.Second)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = t.TempDir(), append(w.nodes[1].Addrs(), w.claimant()) })
				w.submit(0, w.tx("pending"))
				w.wantNoFork(1, 2*time.Minute)
				if got, want := w.nodes[0].Tip(), w.nodes[1].Tip(); got != want {
					t.Errorf("the orderer is at height %d of %d: %v", got.Height, want.Height, w.nodes[0].Ready())
				}
			})
		})
	}
}

// claimant returns the address of the peer that claim runs with the key of node 50.
func (w *testNetwork) claimant() string {
	return w.linkConfig(50).Listen[0] + "/p2p/" + genesis.PeerID(nodeKey(50).Public())
}

// The only orderer's machine returns to a snapshot, which nobody marks. Five other peers keep running with the whole
// chain, and can reach the orderer three seconds after its start. Several orderers make no such promise: whether they
// fetch the later blocks before they vote is a race.
func TestLargeRolledBackOrdererAsksTheOtherPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOperated(t, "solo", 6, 1, true)
		defer w.stop()
		w.mustCommit(w.tx("the first"))
		snapshot := w.copyHome(0)
		for range 3 {
			w.mustCommit(w.tx("after the snapshot"))
		}

		w.down(0)
		w.configs[0].Dir = snapshot
		time.Sleep(2 * time.Minute) // virtual
		w.disconnect(w.live()...)
		w.up(0, false)
		w.submit(0, w.tx("after the rollback"))
		time.Sleep(3 * time.Second)
		w.partition.Store(nil)
		w.waitFor(time.Minute, "the orderer has a block 2", func() bool { return w.nodes[0].Tip().Height >= 2 })

		own, err := w.nodes[0].Block(2)
		testkit.NoError(t, err)
		original, err := w.nodes[1].Block(2)
		testkit.NoError(t, err)
		if own.ID() != original.ID() {
			t.Error("two blocks at height 2")
		}
	})
}
