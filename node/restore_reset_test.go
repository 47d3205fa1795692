package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/node"
)

// Two orderers have to sign each block. One has lost its state while a proposed block waits for its signature. It takes part again at
// the operator's word, and signs the block.
func TestLargeResetLockDuringProposal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRaftNetwork(t, 4, 2)
		defer w.stop()
		time.Sleep(20 * time.Second)
		w.commit(3, w.tx("the first"), time.Minute)
		leader := w.producer()
		lost := 1 - leader
		w.stopNode(lost)
		tx := w.tx("the second")
		w.submit(leader, tx)
		time.Sleep(30 * time.Second)
		if err := os.Remove(filepath.Join(w.configs[lost].Dir, "orderer.wal")); err != nil {
			t.Fatal(err)
		}
		w.restart(lost, func(c *node.Config) { c.ResetLock = true })
		took := w.waitFor(2*time.Minute, "all nodes have committed the transaction", func() bool { return w.committedEverywhere([]*block.Tx{tx}) })
		t.Logf("the orderer signs again after %v", took)
	})
}

// All orderers have lost their logs. They order transactions again at the operators' word.
func TestLargeResetLockOfAllOrderers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const orderers = 4
		w := newRaftNetwork(t, 6, orderers)
		defer w.stop()
		w.commit(5, w.tx("the first"), time.Minute)
		for i := range orderers {
			w.stopNode(i)
			if err := os.Remove(filepath.Join(w.configs[i].Dir, "orderer.wal")); err != nil {
				t.Fatal(err)
			}
		}
		for i := range orderers {
			w.restart(i, func(c *node.Config) { c.ResetLock = true })
		}
		t.Logf("the next block took %v", w.commit(5, w.tx("the second"), 2*time.Minute))
		for i, nd := range w.nodes {
			if err := nd.Ready(); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
	})
}

// An orderer has got a new life before. Then two of four orderers lose their logs, and start without --reset-lock, so that they ask for new
// lives, which the others are too few to seal. The operators start them again with the flag, together or one after the other, and the
// network goes on.
func TestSoakResetLockAfterAPlainStart(t *testing.T) {
	resetAfterPlainStart(t, 1, true)
	resetAfterPlainStart(t, 2, true, false)
}

func resetAfterPlainStart(t *testing.T, losses int, ways ...bool) {
	for _, together := range ways {
		t.Run(fmt.Sprint("together ", together), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newRaftNetwork(t, 6, 4)
				defer w.stop()
				w.commit(5, w.tx("the first"), time.Minute)
				lose := func(i int) {
					t.Helper()
					w.stopNode(i)
					if err := os.Remove(filepath.Join(w.configs[i].Dir, "orderer.wal")); err != nil {
						t.Fatal(err)
					}
					w.restart(i, func(c *node.Config) { c.ResetLock = false })
				}
				lose(1)
				w.waitFor(5*time.Minute, "orderer 1 has a new life", func() bool { return w.nodes[1].Ready() == nil })
				time.Sleep(2 * time.Minute)
				for range losses {
					lose(1)
					lose(2)
					time.Sleep(time.Minute)
					for i := 1; i < 3; i++ {
						w.stopNode(i)
						w.restart(i, func(c *node.Config) { c.ResetLock = true })
						if !together {
							time.Sleep(2 * time.Minute)
						}
					}
					t.Logf("the next block took %v", w.commit(5, w.tx(fmt.Sprint("after a loss at ", time.Now())), 3*time.Minute))
					w.waitFor(3*time.Minute, "all orderers take part", func() bool {
						return !slices.ContainsFunc(w.nodes, func(nd *node.Node) bool { return nd.Ready() != nil })
					})
					w.commit(5, w.tx(fmt.Sprint("by all at ", time.Now())), time.Minute)
				}
			})
		})
	}
}

// No block can be sealed without the restored orderer, so its status has to name the flag.
func TestLargeRestoredOneOfTwoNamesARemedy(t *testing.T) {
	for name, create := range networksOfSeveral {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := create(t, 2, 2)
				defer w.stop()
				w.commit(1, w.tx("first"), time.Minute)
				w.stopNode(0)
				markRestored(t, w.configs[0].Dir)
				w.restart(0, func(c *node.Config) { c.Bootstrap = w.allButOrderer(0) })
				w.awaitProblem(0, 2*time.Minute, "--reset-lock")
			})
		})
	}
}

// Both orderers are restored and reset. The bootstrap peer with the last block is down.
func TestLargeRestoredOrderersDoNotVouchForEachOther(t *testing.T) {
	for name, create := range networksOfSeveral {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := create(t, 3, 2)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dirs := []string{w.copyHome(0), w.copyHome(1)}
				last := w.lastBlockAtTwo(0)
				w.stopNode(1)
				for i, dir := range dirs {
					markRestored(t, dir)
					w.restart(i, func(c *node.Config) { c.Dir, c.Bootstrap, c.ResetLock = dir, w.allButOrderer(i), true })
				}
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

// One of three orderers of an open network is restored from its key. Another one, with the last block, is down.
func TestLargeResetWaitsForTheOtherOrderers(t *testing.T) {
	for name, create := range networksOfSeveral {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := create(t, 3, 3)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				w.stopNode(1)
				time.Sleep(10 * time.Second)
				last := w.lastBlockAtTwo(0)
				w.restart(1, asBefore)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap, c.NewChain = t.TempDir(), w.nodes[1].Addrs(), false })
				time.Sleep(time.Minute)
				w.stopNode(0)
				w.restart(0, func(c *node.Config) { c.ResetLock = true })
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}
