package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/node"
)

// A restored former orderer sees a new block without its startup quorum, so it writes no log. Later its ledger is moved away.
func TestSoakMarkReturnsWithoutLedgerAndLog(t *testing.T) {
	for name, create := range networksOfSeveral {
		for _, way := range []string{"restored", "control never restored"} {
			t.Run(name+" "+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := create(t, 5, 3)
					defer w.stop()
					w.commit(2, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(0), add(1), add(2), add(3), add(4)), time.Minute)
					time.Sleep(15 * time.Second)
					dir := t.TempDir() // the backup has only the key
					markRestored(t, dir)
					w.stopNode(3)
					w.stopNode(4)
					r := rules{testNetwork: w, height: w.nodes[0].Tip().Height, number: 1}
					r.change([]int{0, 1, 2}, chain.Step{Action: chain.SetMaxTxBytes, Value: 40_000})
					time.Sleep(5 * time.Second)
					w.stopNode(1)
					time.Sleep(10 * time.Second)
					steps := []chain.Step{removeOrdererStep(0), removeOrdererStep(1)}
					if name == "raft" {
						steps = append(steps, chain.Step{Action: chain.SetOrdererThreshold, Value: 1})
					}
					r.change([]int{0, 2}, steps...)
					last := w.nodes[2].Tip()
					w.stopNode(0)
					time.Sleep(time.Minute)
					w.restart(0, func(c *node.Config) {
						if c.Bootstrap, c.NewChain = w.allButOrderer(0), false; way != "control never restored" {
							c.Dir = dir
						}
					})
					time.Sleep(15 * time.Second)
					r.commit(w.tx("young"), 2, 0)
					time.Sleep(time.Minute)
					w.stopAndLose(0, homefile.Ledger)
					w.stopNode(2)
					w.restart(3, asBefore)
					w.restart(4, asBefore)
					w.restart(0, asBefore)
					time.Sleep(time.Minute)
					w.restart(1, asBefore)
					w.wantNoOtherBlock(0, last)
				})
			})
		}
	}
}

// A former orderer was restored long ago. It is appointed again, its predecessor stops, and it restarts on the idle chain.
func TestSoakReappointedOrdererRestartsBesideADeadPeer(t *testing.T) {
	for _, way := range []string{"restored", "control"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(0)
				markRestored(t, dir)
				w.appoint(0, 0, 1)
				w.stopNode(0)
				time.Sleep(time.Minute)
				w.restart(0, func(c *node.Config) {
					if c.Bootstrap = w.allButOrderer(0); way == "restored" {
						c.Dir = dir
					}
				})
				time.Sleep(15 * time.Second)
				w.commit(2, w.tx("young"), time.Minute)
				w.appoint(1, 1, 0)
				w.awaitReadyAt(0)
				time.Sleep(30 * time.Second)
				w.stopNode(1)
				w.stopNode(0)
				w.restart(0, asBefore)
				w.wantNextBlock(2, 0)
			})
		})
	}
}

// A single orderer loses its ledger and its lock in its second turn. The peers that answer have only the appointment of its first turn.
func TestLargeLedgerAndLockAreLostInASecondTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(_ int, c *node.Config) { initHome(t, c, true) })
		defer w.stop()
		w.appoint(0, 0, 1)
		w.awaitReadyAt(1)
		time.Sleep(10 * time.Second) // time to save the neighbours
		w.stopNode(0)
		r := rules{testNetwork: w, height: w.nodes[1].Tip().Height, number: 1}
		r.change([]int{1, 2}, addOrdererStep(2), removeOrdererStep(1))
		first := w.nodes[2].Tip()
		r.change([]int{2, 1}, addOrdererStep(1), removeOrdererStep(2))
		w.lastBlockAtTwo(1)
		w.upgrade(1)
		w.stopAndLose(1, homefile.Ledger, homefile.Lock)
		time.Sleep(time.Minute)
		w.restart(0, asBefore)
		w.restart(1, func(c *node.Config) { c.Bootstrap = w.allButOrderer(1) })
		w.wantNoOtherBlock(1, first)
	})
}

// upgrade restarts a node without the files that release 0.4.0 does not write.
func (w *testNetwork) upgrade(i int) {
	w.stopAndLose(i, homefile.LockUsed, homefile.LogUsed)
	w.restart(i, asBefore)
	time.Sleep(time.Second)
}

// Two of three founders lose their ledgers and logs. Their locks still have height 0.
func TestLargeUpgradedFoundersBeginNoSecondChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkConfigured(t, 3, raftOrdering(3), func(_ int, c *node.Config) { initHome(t, c, true) })
		defer w.stop()
		w.awaitReady()
		w.commit(2, w.tx("first"), time.Minute)
		first := w.nodes[2].Tip()
		w.stopNode(2)
		for i := range 2 {
			w.upgrade(i)
			w.stopAndLose(i, homefile.Ledger, homefile.VoteLog)
		}
		w.restart(0, asBefore)
		w.restart(1, asBefore)
		w.wantNoOtherBlock(0, first)
	})
}
