package node_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/admin/recovery"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/auditlog"
	"grapevine/node"
)

// sealByAdministrator seals blocks with the signature of the only administrator.
func (w *testNetwork) sealByAdministrator(blocks ...*block.Block) (sealed []chain.Sealed) {
	for _, b := range blocks {
		id := b.ID()
		s := &block.Seal{Kind: block.SealByAdministrators, Signers: 1, Signatures: []block.Signature{administrator.Sign(block.DomainAdministratorSeal, w.genesis.ID(), id[:])}}
		sealed = append(sealed, chain.Sealed{Block: b, Seal: s})
	}
	return sealed
}

// replaceLost replaces orderers as peer chain recover does. All nodes from the given one on are running, and the survivors among them
// are orderers.
func (w *testNetwork) replaceLost(running int, survivors []int, steps ...chain.Step) {
	w.t.Helper()
	request := &chain.FreezeRequest{Set: w.genesis.ID()}
	request.Sign(administrator, w.genesis.ID())
	var logs []recovery.Log
	for _, i := range survivors {
		f, blocks, certificate, err := w.nodes[i].FreezeWithCertificate(w.t.Context(), request)
		if err != nil {
			w.t.Fatalf("node %d: %v", i, err)
		}
		if !f.Verify(w.genesis.ID()) || f.Orderer != w.configs[i].Key.Public() {
			w.t.Errorf("node %d has not signed its answer", i)
		}
		logs = append(logs, recovery.Log{Frozen: f, Blocks: blocks, Certificate: certificate})
	}
	top := slices.MaxFunc(w.nodes[running:], func(a, b *node.Node) int { return int(a.Tip().Height) - int(b.Tip().Height) })
	unsealed, err := recovery.Choose(chain.FromGenesis(w.genesis), top.Tip(), time.Now(), logs)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Logf("the chain ends at height %d, and %d blocks are not sealed", top.Tip().Height, len(unsealed))
	tx := w.change(0, steps...)
	h, err := top.DraftRecovery(time.Now(), unsealed, tx, administrator.Public())
	if err != nil {
		w.t.Fatal(err)
	}
	closing := block.New(administrator.SignHeader(h), []*block.Tx{tx})
	if err := top.Recover(w.t.Context(), w.sealByAdministrator(append(unsealed, closing)...)); err != nil {
		w.t.Fatal(err)
	}
}

// Most orderers are lost for good, while transactions arrive. The administrator names others, and nothing that was committed is
// missing. Then the lost orderers return after all. They follow the chain, and do no harm.
func TestLargeLostOrderersAreReplaced(t *testing.T) {
	for _, c := range []struct{ orderers, lost int }{{4, 2}, {3, 2}} {
		t.Run(fmt.Sprintf("%d of %d", c.lost, c.orderers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newRaftNetwork(t, 7, c.orderers)
				defer w.stop()
				var all []*block.Tx
				w.commit(6, w.tx("the first"), time.Minute)
				for i := range 20 {
					all = append(all, w.tx(fmt.Sprint("before ", i)))
					w.submit(6, all[i])
					time.Sleep(20 * time.Millisecond)
				}
				if c.orderers == 3 { // otherwise the lost orderers may have sealed a block that nobody else has
					w.waitFor(time.Minute, "all blocks are everywhere", func() bool { return w.committedEverywhere(all) })
				}
				var steps []chain.Step
				var survivors []int
				for i := range c.orderers {
					if i >= c.lost {
						survivors = append(survivors, i)
						continue
					}
					w.stopNode(i)
					steps = append(steps, chain.Step{Action: chain.RemoveOrderer, Key: w.configs[i].Key.Public()},
						chain.Step{Action: chain.AddOrderer, Key: w.configs[c.orderers+i].Key.Public()})
				}
				time.Sleep(5 * time.Second)
				w.replaceLost(c.lost, survivors, steps...)
				late := w.tx("after the recovery")
				w.submit(6, late)
				took := w.waitFor(time.Minute, "there are blocks again", func() bool {
					b, err := w.nodes[6].Block(w.nodes[6].Tip().Height)
					return err == nil && slices.Contains(b.TxIDs(), late.ID())
				})
				t.Logf("the next block took %v", took)
				for i := range c.lost {
					w.restart(i, func(*node.Config) {})
					if c.orderers == 3 { // together, two of three could still seal a block before they catch up
						w.waitFor(time.Minute, "it has caught up", func() bool { return w.nodes[i].Tip().Height >= w.nodes[6].Tip().Height })
					}
				}
				all = append(all, late)
				w.commit(0, w.tx("by a lost orderer that has returned"), time.Minute)
				w.waitFor(time.Minute, "nothing is lost", func() bool { return w.committedEverywhere(all) })
				for i, nd := range w.nodes {
					if err := nd.Ready(); err != nil {
						t.Errorf("node %d: %v", i, err)
					}
				}
			})
		})
	}
}

// The only orderer is lost with its key. Another peer takes its place. Then the orderer returns.
func TestTheOnlyOrdererIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 4, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		time.Sleep(30 * time.Second)
		w.commit(3, w.tx("by the first orderer"), time.Minute)
		w.stopNode(0)
		key := func(i int) block.PublicKey { return w.configs[i].Key.Public() }
		w.replaceLost(1, nil, chain.Step{Action: chain.RemoveOrderer, Key: key(0)}, chain.Step{Action: chain.AddOrderer, Key: key(2)})
		late := w.tx("by the second orderer")
		w.submit(3, late)
		w.waitFor(time.Minute, "there is a block of the second orderer", func() bool { return w.nodes[3].Tip().Height == 3 })
		w.restart(0, func(*node.Config) {})
		w.commit(0, w.tx("the first orderer is back"), time.Minute)
		for i, nd := range w.nodes {
			if err := nd.Ready(); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
	})
}

// Two of three orderers are cut off, and go on ordering. The administrator takes them for destroyed, and replaces them. When the link
// works again, the two stop and name their blocks, and all other nodes go on. The two follow when their operators agree.
func TestLargeBlocksThatARecoveryLeavesOut(t *testing.T) { testLeftOut(t, 0) }

// The outage is so long that the connections time out.
func TestSoakBlocksThatARecoveryLeavesOut(t *testing.T) { testLeftOut(t, 2*time.Minute) }

func testLeftOut(t *testing.T, outage time.Duration) {
	synctest.Test(t, func(t *testing.T) { leaveOut(t, outage) })
}

func leaveOut(t *testing.T, outage time.Duration) {
	w := newRaftNetwork(t, 6, 3)
	defer w.stop()
	w.commit(5, w.tx("the first"), time.Minute)
	isCutOff := func(a net.Addr) bool { return simlinks.Host(a) < 2 }
	lost := func(from, to net.Addr) bool { return isCutOff(from) != isCutOff(to) }
	w.partition.Store(&lost)
	height := w.nodes[0].Tip().Height
	w.submit(0, w.tx("left out"))
	w.waitFor(time.Minute, "the two orderers go on", func() bool { return w.nodes[0].Tip().Height > height && w.nodes[1].Tip().Height > height })
	key := func(i int) block.PublicKey { return w.configs[i].Key.Public() }
	w.replaceLost(2, []int{2}, chain.Step{Action: chain.RemoveOrderer, Key: key(0)}, chain.Step{Action: chain.RemoveOrderer, Key: key(1)},
		chain.Step{Action: chain.AddOrderer, Key: key(3)}, chain.Step{Action: chain.AddOrderer, Key: key(4)})
	w.waitFor(time.Minute, "the others have the administrator's block", func() bool {
		return !slices.ContainsFunc(w.nodes[2:], func(nd *node.Node) bool { return nd.Tip().Height <= height })
	})
	time.Sleep(outage)
	w.partition.Store(nil)
	w.waitFor(5*time.Minute, "the two former orderers stop", func() bool {
		return !slices.ContainsFunc(w.nodes[:2], func(nd *node.Node) bool {
			err := nd.Ready()
			return err == nil || !strings.Contains(err.Error(), "goes on without this peer's blocks from height 2 to 2")
		})
	})
	b, err := w.nodes[5].Block(2)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		w.stopNode(i)
		w.restart(i, func(c *node.Config) { c.Trust = block.Tip{Height: 2, ID: b.ID()} })
	}
	last := w.tx("the last")
	w.submit(5, last)
	w.waitFor(5*time.Minute, "all nodes have the last transaction", func() bool { return w.committedEverywhere([]*block.Tx{last}) })
	for i, nd := range w.nodes {
		if err := nd.Ready(); err != nil {
			t.Errorf("node %d: %v", i, err)
		}
	}
}

// The only orderer is cut off, and goes on alone while another one replaces it. When the link works again, it stops and names its block,
// which halts nobody else.
func TestLargeTheOnlyOrdererWasCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 4, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		time.Sleep(30 * time.Second)
		w.commit(3, w.tx("the first"), time.Minute)
		isOrderer := func(a net.Addr) bool { return simlinks.Host(a) == 0 }
		lost := func(from, to net.Addr) bool { return isOrderer(from) != isOrderer(to) }
		w.partition.Store(&lost)
		w.submit(0, w.tx("left out"))
		w.waitFor(time.Minute, "the orderer goes on alone", func() bool { return w.nodes[0].Tip().Height == 2 })
		key := func(i int) block.PublicKey { return w.configs[i].Key.Public() }
		w.replaceLost(1, nil, chain.Step{Action: chain.RemoveOrderer, Key: key(0)}, chain.Step{Action: chain.AddOrderer, Key: key(2)})
		w.waitFor(time.Minute, "the others have the administrator's block", func() bool {
			return !slices.ContainsFunc(w.nodes[1:], func(nd *node.Node) bool { return nd.Tip().Height < 2 })
		})
		w.partition.Store(nil)
		w.waitFor(5*time.Minute, "the former orderer stops", func() bool {
			err := w.nodes[0].Ready()
			return err != nil && strings.Contains(err.Error(), "goes on without this peer's blocks from height 2 to 2")
		})
		b, err := w.nodes[3].Block(2)
		if err != nil {
			t.Fatal(err)
		}
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.Trust = block.Tip{Height: 2, ID: b.ID()} })
		w.commit(3, w.tx("all together"), 5*time.Minute)
		for i, nd := range w.nodes {
			if err := nd.Ready(); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
	})
}

// Node 1 was appointed in a branch that a recovery leaves out. The recovered chain appoints it too.
func TestSoakAbandonedAppointmentHasARemedy(t *testing.T) {
	for _, c := range []struct{ before, signed int }{{1, 0}, {3, 0}, {3, 1}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestNetwork(t, 4, func(_ int, c *node.Config) { home(t, c) })
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				time.Sleep(15 * time.Second)
				w.stopNode(2)
				w.stopNode(3)
				r := rules{testNetwork: w, height: 1}
				for range c.before {
					r.commit(w.tx("abandoned"), 0, 1)
				}
				r.change([]int{0, 1}, addOrdererStep(1), removeOrdererStep(0))
				for range c.signed {
					r.commit(w.tx("abandoned"), 0, 1)
				}
				time.Sleep(time.Second)
				w.stopNode(0)
				w.stopAndLose(1, "ledger")
				w.restart(2, asBefore)
				w.restart(3, asBefore)
				time.Sleep(15 * time.Second)
				w.replaceLost(2, nil, addOrdererStep(2), removeOrdererStep(0))
				w.restart(1, func(c *node.Config) { c.Bootstrap, c.Trust = w.allButOrderer(1)[1:], w.nodes[2].Tip() })
				time.Sleep(time.Minute)
				r = rules{testNetwork: w, height: 2, number: 1}
				r.change([]int{2, 1, 3}, addOrdererStep(1), removeOrdererStep(2))
				time.Sleep(20 * time.Second)
				w.stopNode(1)
				w.restart(1, func(c *node.Config) { c.ResetLock, c.Alone = true, true })
				w.wantNextBlock(2, 1)
			})
		})
	}
}

// A recovery whose last block is refused has still appended those before it.
func TestRecoveryThatFailsHalfWayIsNotLoggedAsFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 2, nil)
		defer w.stop()
		w.commit(1, w.tx("the first"), time.Minute)
		w.stopNode(0)
		tx := w.change(0, chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(0).Public()}, chain.Step{Action: chain.AddOrderer, Key: nodeKey(1).Public()})
		h := testkit.Must(w.nodes[1].DraftRecovery(time.Now(), nil, tx, administrator.Public()))
		closing := block.New(administrator.SignHeader(h), []*block.Tx{tx})
		h.Height += 5
		stray := block.New(administrator.SignHeader(h), []*block.Tx{tx})

		for _, tt := range []struct {
			blocks []*block.Block
			want   auditlog.Outcome
		}{
			{[]*block.Block{stray}, auditlog.Failed},
			{[]*block.Block{closing, stray}, auditlog.Unknown},
			{[]*block.Block{closing}, auditlog.Done},
		} {
			ctx := auditlog.WithNotes(t.Context())
			err := w.nodes[1].Recover(ctx, w.sealByAdministrator(tt.blocks...))
			if got := auditlog.OutcomeOf(ctx, err); got != tt.want {
				t.Errorf("the outcome is %s, want %s: %v", got, tt.want, err)
			}
		}
	})
}
