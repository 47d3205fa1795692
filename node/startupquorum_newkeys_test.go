package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/founders"
	"grapevine/internal/home/witness"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/ordering"
)

// An orderer of the genesis has a new home, and starts after the first block. Another one has stopped. Without a witness the late one
// reports that it waits for its marker. With a witness it votes, but only after the founders' gate has opened.
func TestLargeLateFounder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBFTNetwork(t, 4, 4)
		defer w.stop()
		newHome := func(c *node.Config) {
			home(t, c)
			if err := founders.Write(c.Dir, nil); err != nil {
				t.Fatal(err)
			}
			if err := witness.Write(c.Dir, c.Key.Public()); err != nil {
				t.Fatal(err)
			}
		}
		has := func(name string) bool {
			_, err := os.Stat(filepath.Join(w.configs[3].Dir, name))
			return err == nil
		}
		w.stopNode(3)
		w.restart(3, newHome)
		time.Sleep(15 * time.Second)
		if has(homefile.VoteLog) || !has(homefile.Witness) {
			t.Fatal("the orderer has passed the founders' gate")
		}
		w.stopNode(3)
		withWitness := w.configs[3].Dir
		w.submit(0, w.tx("the first"))
		w.waitFor(time.Minute, "there is a block", func() bool { return w.nodes[0].Tip().Height == 1 && w.nodes[1].Tip().Height == 1 })
		w.stopNode(2)

		w.restart(3, func(c *node.Config) { home(t, c) })
		w.waitFor(time.Minute, "the orderer reports its marker", func() bool {
			err := w.nodes[3].Ready()
			return err != nil && strings.Contains(err.Error(), "marker") && strings.Contains(w.nodes[3].APIStatus().Warning, "does not vote")
		})
		w.stopNode(3)

		w.restart(3, func(c *node.Config) { c.Dir = withWitness })
		w.waitFor(time.Minute, "there is another block", func() bool { return w.nodes[3].Tip().Height > 1 })
		if has(homefile.Witness) {
			t.Error("the orderer has voted, and keeps its witness")
		}
		w.restart(2, func(*node.Config) {})
	})
}

// A peer without a state stalls in blocks that have one orderer. It may be one of several in later blocks, so it must not record that it
// has signed nothing. No header proves the greater height, as when the peer cannot verify those of later orderers.
func TestLargeStalledPeerHasNotCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 2, func(_ int, c *node.Config) { c.Dir, c.NewChain = t.TempDir(), true })
		defer w.stop()
		w.commit(0, w.tx("the first"), time.Minute)
		w.stopAndLose(1, homefile.VoteLog, homefile.Restored)
		end := time.Now().Add(time.Minute)
		w.restart(1, func(c *node.Config) {
			if err := witness.Write(c.Dir, c.Key.Public()); err != nil { // otherwise only a new block ends its wait
				t.Fatal(err)
			}
			c.NewConsensus = func(cfg ordering.ReplicaConfig) (ordering.Consensus, error) {
				wait := cfg.Wait
				cfg.Wait = func(now time.Time, height uint64) error {
					if now.Before(end) {
						height = 0
					}
					return wait(now, height)
				}
				return ordering.NewReplica(cfg)
			}
		})
		w.waitFor(2*time.Minute, "the peer has a state", func() bool {
			_, err := os.Stat(filepath.Join(w.configs[1].Dir, homefile.VoteLog))
			return err == nil
		})
		if early := time.Until(end); early > 0 {
			t.Errorf("the peer counts as caught up %v before the stall ends", early)
		}
	})
}

// The only orderer of the genesis has become one of four, and claims a false height. The other three dial a new peer before its ledger
// names them. Their heights count nevertheless, so that the new peer catches up, and carries the quorum as the fifth orderer.
func TestLargeFalseHeightOnlyDelaysANewOrderer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newHome := func(c *node.Config) {
			home(t, c)
			if err := witness.Write(c.Dir, c.Key.Public()); err != nil {
				t.Fatal(err)
			}
		}
		w := newTestNetwork(t, 4, func(_ int, c *node.Config) { newHome(c) })
		defer w.stop()
		addOrderer := func(i int) chain.Step { return chain.Step{Action: chain.AddOrderer, Key: nodeKey(i).Public()} }
		w.commit(1, w.tx("the first"), time.Minute)
		w.commit(1, w.change(0, chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT}, addOrderer(1), addOrderer(2), addOrderer(3)), time.Minute)
		w.commit(1, w.tx("by four"), time.Minute)
		for i := range 4 {
			w.stopNode(i)
		}
		added := w.joinWith(newHome)
		_, stop := w.newLiarWith(nodeKey(0), added)
		defer stop()
		for i := 1; i < 4; i++ {
			w.restart(i, func(c *node.Config) { c.Bootstrap = w.nodes[added].Addrs() })
		}
		w.commitAt(1, w.change(1, addOrderer(added)))
		w.commitAt(1, w.tx("by four of five"))
	})
}

// newOrderersWithoutMembers starts the four orderers of a new network whose six plain members never run.
func newOrderersWithoutMembers(t *testing.T, haveNewKeys bool) *testNetwork {
	definition := genesis.Genesis{ChainID: "test", Ordering: raftOrdering(4), Admission: genesis.Admission{Type: "list"}}
	definition.Ordering.Type = "bft"
	definition.Administrators = genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1}
	for i := range byte(6) {
		member := sig.NewKey([32]byte{2, i})
		definition.Admission.Peers = append(definition.Admission.Peers, genesis.PeerID(member.Public()))
	}
	g, err := genesis.New(definition)
	testkit.NoError(t, err)

	w := newTestNetwork(t, 4, func(_ int, c *node.Config) {
		c.Genesis = g
		initHome(t, c, haveNewKeys)
	})
	w.genesis = g
	return w
}

func TestLargeNewOrderersBeginWithoutPlainMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOrderersWithoutMembers(t, true)
		defer w.stop()
		w.stopNode(3)
		w.commitAt(0, w.tx("by three orderers"))

		w.restart(3, asBefore)
		w.awaitReadyAt(3)
	})
}

// A member may have a chain that imported keys have signed.
func TestLargeOrderersWithImportedKeysNameTheMissingMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOrderersWithoutMembers(t, false)
		defer w.stop()
		time.Sleep(time.Minute)

		reason := fmt.Sprint(w.nodes[0].Ready())
		if !strings.Contains(reason, "4 of the 10 peers") || !strings.HasSuffix(reason, "start them, or if they run, let them connect to this peer") {
			t.Errorf("the orderer reports: %s", reason)
		}
	})
}

func TestLargeRejoiningOrdererAdvisesAResetOnlyIfItIsStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBFTNetwork(t, 4, 4)
		defer w.stop()
		w.commit(0, w.tx("the first"), time.Minute)
		w.stopNode(2)
		w.stopAndLose(3, homefile.VoteLog)
		w.restart(3, asBefore)

		w.awaitProblem(3, time.Minute, "marker")
		if reason := fmt.Sprint(w.nodes[3].Ready()); strings.Contains(reason, "--reset-lock") {
			t.Errorf("at first the orderer reports: %s", reason)
		}
		w.awaitProblem(3, time.Minute, "--reset-lock")
		w.restart(2, asBefore)
	})
}

// Three of four orderers get new homes from their deployment while the fourth, which has the chain, is down. They begin no second chain,
// and report why they wait. When the fourth returns, they fetch its chain.
func TestLargeEmptyOrderersBeginNoSecondChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRaftNetwork(t, 4, 4)
		defer w.stop()
		first := w.tx("the first")
		w.commit(3, first, time.Minute)
		for i := range 4 {
			w.stopNode(i)
		}
		for i := range 3 {
			w.restart(i, func(c *node.Config) {
				home(t, c)
				if err := founders.Write(c.Dir, w.genesis.Ordering.PeerIDs()); err != nil {
					t.Fatal(err)
				}
			})
		}
		time.Sleep(20 * time.Second)
		w.submit(0, w.tx("of a second chain"))
		time.Sleep(40 * time.Second)
		for i, n := range w.nodes[:3] {
			if err := n.Ready(); n.Tip().Height > 0 || err == nil || !strings.Contains(err.Error(), string(w.nodes[3].ID())) {
				t.Fatalf("orderer %d is at height %d, and its readiness is %v", i, n.Tip().Height, err)
			}
		}
		w.restart(3, func(*node.Config) {})
		w.waitFor(2*time.Minute, "all have the first chain", func() bool { return w.committedEverywhere([]*block.Tx{first}) })
	})
}
