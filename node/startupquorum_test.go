package node_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/ordering"
)

// In a network with a single peer the orderer needs no special setting: it waits half a minute for other peers,
// signs, and records that it has found none.
func TestOrdererWithoutKnownPeersSignsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 1, func(_ int, c *node.Config) { home(t, c); c.Alone = true })
		defer w.stop()
		commit := func() time.Duration {
			t.Helper()
			tx := w.tx("a transaction")
			w.submit(0, tx)
			return w.waitFor(time.Minute, "the transaction is committed", func() bool { return w.committedEverywhere([]*block.Tx{tx}) })
		}
		commit()
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.Alone = false })
		if took := commit(); took < 25*time.Second || took > 35*time.Second {
			t.Errorf("the orderer signed after %v, want half a minute", took)
		}
		w.stopNode(0)
		w.restart(0, func(*node.Config) {})
		if took := commit(); took > 5*time.Second {
			t.Errorf("after the next start the orderer signed after %v, want at once", took)
		}
	})
}

// newSoloNetwork returns three peers with homes, of which the first one orders. With BFT, the rules have changed once.
func newSoloNetwork(t *testing.T, isBFT bool) *testNetwork {
	if isBFT {
		w := newBFTNetwork(t, 3, 2)
		w.commit(2, w.change(0, chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(1).Public()}), time.Minute)
		return w
	}
	return newTestNetwork(t, 3, func(i int, c *node.Config) {
		if c.Dir = t.TempDir(); i == 0 {
			home(t, c)
		}
	})
}

// stopAndLose stops a node, and deletes files of its home.
func (w *testNetwork) stopAndLose(i int, names ...string) {
	w.stopNode(i)
	for _, name := range names {
		testkit.NoError(w.t, os.RemoveAll(filepath.Join(w.configs[i].Dir, name)))
	}
}

// A peer with blocks, no log and nobody to dial catches up with the peers that dial it. So it is new in a later set.
func TestLargeDialledPeerBecomesOrderer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSoloNetwork(t, true)
		defer w.stop()
		w.stopAndLose(1, homefile.VoteLog, homefile.LogUsed, homefile.Neighbours)
		w.restart(1, func(c *node.Config) { c.Bootstrap = nil })
		w.commit(2, w.tx("by one"), time.Minute)
		time.Sleep(12 * time.Second) // for the startup quorum
		w.commit(2, w.change(1, chain.Step{Action: chain.AddOrderer, Key: nodeKey(1).Public()}), time.Minute)
		w.commit(2, w.tx("by both"), 20*time.Second)
	})
}

// appoint commits the change that replaces the only orderer.
func (w *testNetwork) appoint(rules uint32, from, to int) {
	w.t.Helper()
	add, remove := chain.Step{Action: chain.AddOrderer, Key: nodeKey(to).Public()}, chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(from).Public()}
	w.commit(2, w.change(rules, add, remove), time.Minute)
}

// The orderer of the genesis starts with an empty home. It signs if it is appointed again after it has caught up. It does not if it only
// fetches an appointment, after which its last process may have signed.
func TestLargeReinstalledOrdererSignsOnlyAfterANewAppointment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSoloNetwork(t, false)
		defer w.stop()
		reinstall := func(alone bool) {
			w.stopNode(0)
			w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap, c.Alone = t.TempDir(), w.nodes[1].Addrs(), alone })
			time.Sleep(12 * time.Second) // for the startup quorum
		}
		w.appoint(0, 0, 1)
		reinstall(false)
		w.appoint(1, 1, 0)
		w.appoint(2, 0, 1) // the reinstalled orderer signs this block
		w.appoint(3, 1, 0)
		tip := w.nodes[2].Tip()
		for _, alone := range []bool{false, true} {
			reinstall(alone)
			w.submit(0, w.tx("pending"))
			time.Sleep(time.Second)
			if err, got := w.nodes[0].Ready(), w.nodes[0].Tip(); !errors.Is(err, ordering.ErrNoLock) || got != tip {
				t.Errorf("alone %v: the height is %d, and Ready returns %v: want %d, and a missing lock", alone, got.Height, err, tip.Height)
			}
		}
	})
}

// The only orderer is restored with its current lock and without a log. It adds a second orderer before its replica has caught up.
func TestLargeRestoredOrdererTakesPartInTheSetThatItBegins(t *testing.T) {
	for _, isBFT := range []bool{false, true} {
		t.Run(fmt.Sprint("BFT ", isBFT), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, isBFT)
				defer w.stop()
				w.commit(2, w.tx("by one"), time.Minute)
				time.Sleep(3 * time.Second) // for the startup quorum of the second orderer
				w.stopAndLose(0, homefile.VoteLog, homefile.LogUsed)
				var isChanged atomic.Bool
				lateReplica := func(cfg ordering.ReplicaConfig) (ordering.Consensus, error) {
					wait := cfg.Wait
					cfg.Wait = func(now time.Time, height uint64) error {
						if !isChanged.Load() {
							return errors.New("not yet")
						}
						return wait(now, height)
					}
					return ordering.NewReplica(cfg)
				}
				w.restart(0, func(c *node.Config) { c.Bootstrap, c.NewConsensus = w.nodes[1].Addrs(), lateReplica })
				add := chain.Step{Action: chain.AddOrderer, Key: nodeKey(1).Public()}
				change := w.change(1, add)
				if !isBFT {
					change = w.change(0, add, chain.Step{Action: chain.SetOrdererThreshold, Value: 2})
				}
				w.commit(0, change, time.Minute)
				isChanged.Store(true)
				w.commit(2, w.tx("by both"), 20*time.Second)
			})
		})
	}
}
