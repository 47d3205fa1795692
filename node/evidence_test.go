package node_test

import (
	"fmt"
	"net"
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
	"grapevine/genesis"
	"grapevine/internal/test/simlinks"
	"grapevine/node"
)

// forkWhileDown returns a network whose stopped node 2 has another block at height 2 than the others, as after a careless --reset-lock.
// The others have a number of blocks above that height.
func forkWhileDown(t *testing.T, ahead int) *testNetwork {
	w := newNetworkOnDisk(t, 3)
	w.commit(1, w.tx("the first"), time.Minute)
	w.stopNode(1)
	w.commitAt(2, w.tx("only at node 2"))
	w.stopNode(2)
	w.stopNode(0)
	if err := os.RemoveAll(w.configs[0].Dir); err != nil {
		t.Fatal(err)
	}
	w.restart(1, func(*node.Config) {})
	w.restart(0, func(c *node.Config) {
		c.Dir = t.TempDir()
		home(t, c)
		c.NewChain, c.ResetLock = false, true
	})
	for i := range 1 + ahead {
		w.commitAt(1, w.tx(fmt.Sprint("after the reset ", i)))
	}
	return w
}

// A node returns with a block that the orderer has signed again. All nodes halt with evidence, although no further block is cut.
func TestAReturningNodeRevealsAFork(t *testing.T) {
	for _, ahead := range []int{0, 2} {
		t.Run(fmt.Sprint(ahead, " blocks ahead"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := forkWhileDown(t, ahead)
				defer w.stop()
				w.restart(2, func(*node.Config) {})
				w.waitUntilHalted("halted at height")
				synctest.Wait()
				for i, c := range w.configs {
					if _, err := os.Stat(filepath.Join(c.Dir, "evidence")); err != nil {
						t.Errorf("node %d: %v", i, err)
					}
				}
			})
		})
	}
}

// A node cannot tell at its start that a trusted block above its tip is of another branch. It finds out, and names a remedy that works.
func TestTrustAboveTheTipOfAnotherBranch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := forkWhileDown(t, 2)
		defer w.stop()
		trusted := w.nodes[1].Tip()
		trust := func(c *node.Config) { c.Trust = block.Tip{Height: trusted.Height, ID: trusted.ID} }
		w.restart(2, trust)
		w.waitFor(time.Minute, "the node names the remedy", func() bool {
			text := fmt.Sprint(w.nodes[2].Ready())
			return strings.Contains(text, "move ledger/ away") && !strings.Contains(text, "administrators")
		})
		w.stopNode(2)
		if err := os.RemoveAll(filepath.Join(w.configs[2].Dir, "ledger")); err != nil {
			t.Fatal(err)
		}
		w.restart(2, trust)
		w.commit(2, w.tx("all together"), time.Minute)
		w.wantReady()
	})
}

// commitAt submits a transaction to a node, and waits until that node has the next block.
func (w *testNetwork) commitAt(i int, tx *block.Tx) {
	w.t.Helper()
	height := w.nodes[i].Tip().Height
	w.submit(i, tx)
	w.waitFor(time.Minute, "the node has the next block", func() bool { return w.nodes[i].Tip().Height > height })
}

func newNetworkOnDisk(t *testing.T, n int) *testNetwork {
	return newTestNetwork(t, n, func(i int, c *node.Config) {
		if c.Dir = t.TempDir(); i == 0 {
			home(t, c)
		}
	})
}

// A node is behind, and has evidence against the orderer that it knows. The others have replaced that orderer, and have never halted.
func TestEvidenceAgainstAReplacedOrdererDoesNotHoldANodeThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnDisk(t, 3)
		defer w.stop()
		former := w.configs[0].Key
		w.commit(1, w.tx("the first"), time.Minute)
		w.stopNode(2)
		w.commitAt(1, w.change(0, chain.Step{Action: chain.RemoveOrderer, Key: former.Public()}, chain.Step{Action: chain.AddOrderer, Key: w.configs[1].Key.Public()}))
		w.commitAt(1, w.tx("by the second orderer"))
		signed := func(payload string) block.SignedHeader {
			return former.SignHeader(chain.AtGenesis(w.genesis).Draft(time.Now().UnixNano(), former.Public(), []*block.Tx{w.tx(payload)}))
		}
		if err := os.WriteFile(filepath.Join(w.configs[2].Dir, "evidence"), chain.Equivocation(signed("a"), signed("b")).Encode(), 0o644); err != nil {
			t.Fatal(err)
		}
		w.restart(2, func(*node.Config) {})
		w.waitFor(2*time.Minute, "the node catches up", func() bool { return w.nodes[2].Tip() == w.nodes[1].Tip() && w.nodes[2].Ready() == nil })
	})
}

// A node was away when the network halted, so that it cannot judge the evidence when it connects. It halts after it has caught up.
func TestANodeThatCatchesUpWithAHaltedNetworkHalts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnDisk(t, 3)
		defer w.stop()
		w.stopNode(2)
		for _, payload := range []string{"a", "b", "c"} {
			w.commitAt(1, w.tx(payload))
		}
		w.announce(1, w.forge(1, 2, w.configs[0].Key))
		w.waitFor(time.Minute, "the others halt", func() bool { return w.nodes[0].Ready() != nil && w.nodes[1].Ready() != nil })
		w.restart(2, func(*node.Config) {})
		w.waitUntilHalted("halted at height 3")
	})
}

// forge returns another block at the height after a node's first blocks, which a thief signs with the orderer's key.
func (w *testNetwork) forge(i int, below uint64, orderer sig.Key) *block.Block {
	w.t.Helper()
	s := chain.AtGenesis(w.genesis)
	for height := uint64(1); height <= below; height++ {
		b, err := w.nodes[i].Block(height)
		if err != nil {
			w.t.Fatal(err)
		}
		var seal *block.Seal
		if s.Rules().IsRecovery(&b.Header) {
			seal = w.sealByAdministrator(b)[0].Seal
		}
		c, err := s.Rules().CheckSealed(b, seal, chain.Verified{})
		if err != nil {
			w.t.Fatal(err)
		}
		if s, err = s.Apply(c, func(block.ID) (uint64, error) { return 0, nil }); err != nil {
			w.t.Fatal(err)
		}
	}
	txs := []*block.Tx{w.tx("by a thief")}
	return block.New(orderer.SignHeader(s.Draft(time.Now().UnixNano(), orderer.Public(), txs)), txs)
}

// waitUntilHalted waits until all nodes have halted.
func (w *testNetwork) waitUntilHalted(words string) {
	w.t.Helper()
	w.waitFor(time.Minute, "all nodes halt", func() bool {
		return !slices.ContainsFunc(w.nodes, func(nd *node.Node) bool {
			err := nd.Ready()
			return err == nil || !strings.Contains(err.Error(), words)
		})
	})
}

func (w *testNetwork) wantReady() {
	w.t.Helper()
	for i, nd := range w.nodes {
		if err := nd.Ready(); err != nil {
			w.t.Errorf("node %d: %v", i, err)
		}
	}
}

// replaceThief replaces the only orderer, whose key is stolen. The administrator's block follows the last block of a node.
func (w *testNetwork) replaceThief(i int, administrator sig.Key, change *block.Tx) {
	w.t.Helper()
	h, err := w.nodes[i].DraftRecovery(time.Now(), nil, change, administrator.Public())
	if err != nil {
		w.t.Fatal(err)
	}
	closing := block.New(administrator.SignHeader(h), []*block.Tx{change})
	id := closing.ID()
	s := &block.Seal{Kind: block.SealByAdministrators, Signers: 1, Signatures: []block.Signature{administrator.Sign(block.DomainAdministratorSeal, w.genesis.ID(), id[:])}}
	if err := w.nodes[i].Recover(w.t.Context(), []chain.Sealed{{Block: closing, Seal: s}}); err != nil {
		w.t.Fatal(err)
	}
}

// A thief signs a second block with the key of the only orderer, which halts all nodes. The administrator replaces the orderer, and all
// nodes go on: also one that was away, and one that restarts with the evidence on its disk.
func TestLargeTheNetworkGoesOnAfterTheTheftOfAKey(t *testing.T) {
	for _, hasAdministrators := range []bool{true, false} {
		t.Run(fmt.Sprint("administrators ", hasAdministrators), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testStolenKey(t, hasAdministrators) })
		})
	}
}

func testStolenKey(t *testing.T, hasAdministrators bool) {
	var g *genesis.Genesis
	w := newTestNetwork(t, 5, func(i int, c *node.Config) {
		if g == nil {
			content := *c.Genesis
			if !hasAdministrators {
				content.Administrators = genesis.Administrators{}
			}
			var err error
			if g, err = genesis.New(content); err != nil {
				t.Fatal(err)
			}
		}
		c.Genesis = g
		if c.Dir = t.TempDir(); i == 0 {
			home(t, c)
		}
	})
	defer w.stop()
	w.genesis = g
	key := func(i int) block.PublicKey { return w.configs[i].Key.Public() }
	w.commit(3, w.tx("the first"), time.Minute)
	w.commit(3, w.tx("the second"), time.Minute)
	forged := w.forge(3, 1, w.configs[0].Key)
	w.announce(3, forged, forged.Txs...)
	w.waitUntilHalted("halted at height 2")
	w.stopNode(4)
	w.restart(4, func(*node.Config) {})
	w.stopNode(1)

	steps := []chain.Step{{Action: chain.RemoveOrderer, Key: key(0)}, {Action: chain.AddOrderer, Key: key(2)}}
	authority := administrator
	if !hasAdministrators { // the orderer's key is the only authority: it names an administrator
		authority = w.configs[0].Key
		steps = append(steps, chain.Step{Action: chain.SetHeaderVersion, Value: block.HeaderVersion3},
			chain.Step{Action: chain.AddAdministrator, Key: administrator.Public()}, chain.Step{Action: chain.RemoveAdministrator, Key: key(0)})
	}
	change := chain.SignedChange{Change: chain.Change{Steps: steps}}
	change.Sign(authority, g.ID())
	w.replaceThief(3, authority, change.Tx(w.sender, g.ID()))
	w.restart(1, func(*node.Config) {})
	w.commit(3, w.tx("by the second orderer"), time.Minute)
	w.announce(3, forged, forged.Txs...)
	w.stopNode(4)
	w.restart(4, func(*node.Config) {})
	w.commit(4, w.tx("the last"), time.Minute)
	w.wantReady()
}

// A thief cuts off two nodes, and they append the thief's block. When the link works again, all nodes halt. The administrator goes on from
// the others' block. The two nodes name the block that they would have to give up, and follow when their operator agrees.
func TestLargeTheAdministratorChoosesABranch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 5, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		w.commit(3, w.tx("the first"), time.Minute)
		isCutOff := func(a net.Addr) bool { return slices.Contains([]int{3, 4, 50}, simlinks.Host(a)) }
		lost := func(from, to net.Addr) bool { return isCutOff(from) != isCutOff(to) }
		forged := w.forge(3, 1, w.configs[0].Key)
		w.partition.Store(&lost)
		w.announce(3, forged, forged.Txs...)
		w.waitFor(time.Minute, "the two nodes have the thief's block", func() bool { return w.nodes[3].Tip().ID == forged.ID() && w.nodes[4].Tip().ID == forged.ID() })
		w.submit(1, w.tx("the second"))
		w.waitFor(time.Minute, "the others have another block", func() bool { return w.nodes[2].Tip().Height == 2 })
		w.partition.Store(nil)
		w.waitUntilHalted("halted at height 2")

		key := func(i int) block.PublicKey { return w.configs[i].Key.Public() }
		w.replaceThief(1, administrator, w.change(0, chain.Step{Action: chain.RemoveOrderer, Key: key(0)}, chain.Step{Action: chain.AddOrderer, Key: key(2)}))
		b, err := w.nodes[1].Block(2)
		if err != nil {
			t.Fatal(err)
		}
		advice := fmt.Sprintf("--trust 2:%s", b.ID())
		w.waitFor(5*time.Minute, "the two nodes name their block", func() bool {
			return !slices.ContainsFunc(w.nodes[3:], func(nd *node.Node) bool {
				err := nd.Ready()
				return err == nil || !strings.Contains(err.Error(), advice)
			})
		})
		for i := 3; i < 5; i++ {
			w.stopNode(i)
			w.restart(i, func(c *node.Config) { c.Trust = block.Tip{Height: 2, ID: b.ID()} })
		}
		w.commit(4, w.tx("all together"), 5*time.Minute)
		w.wantReady()
	})
}

// The key of the next orderer is stolen too. A node has kept the evidence and lost its ledger, so that it cannot know who ordered at that
// height. It starts nevertheless, and goes on with the others.
func TestEvidenceAboveTheLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 5, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		key := func(i int) block.PublicKey { return w.configs[i].Key.Public() }
		replace := func(rules uint32, from, to int) {
			t.Helper()
			w.replaceThief(3, administrator, w.change(rules, chain.Step{Action: chain.RemoveOrderer, Key: key(from)}, chain.Step{Action: chain.AddOrderer, Key: key(to)}))
			w.commit(3, w.tx(fmt.Sprint("by orderer ", to)), time.Minute)
		}
		w.commit(3, w.tx("the first"), time.Minute)
		w.announce(3, w.forge(3, 0, w.configs[0].Key))
		w.waitUntilHalted("halted at height 1")
		replace(0, 0, 2)
		height := w.nodes[3].Tip().Height
		w.announce(3, w.forge(3, height-1, w.configs[2].Key))
		w.waitUntilHalted(fmt.Sprint("halted at height ", height))
		w.stopNode(4)
		if err := os.RemoveAll(filepath.Join(w.configs[4].Dir, "ledger")); err != nil {
			t.Fatal(err)
		}
		w.restart(4, func(*node.Config) {})
		replace(1, 2, 1)
		w.wantReady()
	})
}

// A node has evidence about a branch that the administrators have left out, above the height of their block. It starts, and its files
// verify, also when their chain has reached the height of the evidence.
func TestEvidenceOfAnAbandonedBranchAllowsAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		w.commit(1, w.tx("the first"), time.Minute)
		w.stopNode(0)
		thief := w.configs[0].Key
		signed := func(payload string) block.SignedHeader {
			branch := chain.AtGenesis(w.genesis).WithTip(block.Tip{Height: 2, ID: block.ID{1}})
			return thief.SignHeader(branch.Draft(time.Now().UnixNano(), thief.Public(), []*block.Tx{w.tx(payload)}))
		}
		w.replaceThief(1, administrator, w.change(0, chain.Step{Action: chain.RemoveOrderer, Key: thief.Public()}, chain.Step{Action: chain.AddOrderer, Key: w.configs[1].Key.Public()}))
		reach := func(height uint64) {
			t.Helper()
			w.submit(1, w.tx(fmt.Sprint("at height ", height)))
			w.waitFor(5*time.Minute, "the node has the next block", func() bool { return w.nodes[2].Tip().Height == height })
		}
		reach(3)
		w.stopNode(2)
		if err := os.WriteFile(filepath.Join(w.configs[2].Dir, "evidence"), chain.Equivocation(signed("a"), signed("b")).Encode(), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := node.Verify(w.configs[2], nil); err != nil {
			t.Error(err)
		}
		w.restart(2, func(*node.Config) {})
		reach(4)
	})
}
