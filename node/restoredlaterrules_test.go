package node_test

import (
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/simlinks"
	"grapevine/node"
)

// The genesis lists the members, and the network was opened later. A stored neighbour of the minimal backup has the last block.
func TestSoakRollCallKeepsNeighboursOfAnOpenedNetwork(t *testing.T) {
	for _, way := range []string{"minimal", "control with ledger"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newPermissionedNetwork(t, 2)
				defer w.stop()
				if w.configs[0].Dir == "" {
					for i := range 2 {
						w.stopNode(i)
						w.restart(i, func(c *node.Config) { home(t, c); c.Memory = nil })
					}
				}
				w.commit(1, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitAll}), time.Minute)
				w.join(0, 1)
				time.Sleep(90 * time.Second)
				dir := w.copyHome(0)
				if way == "minimal" {
					dir = onlyFiles(t, dir, homefile.Lock, homefile.Neighbours)
				}
				markRestored(t, dir)
				cut := func(a, b net.Addr) bool { return simlinks.Host(a) == 1 || simlinks.Host(b) == 1 }
				w.partition.Store(&cut)
				last := w.lastBlockAtTwo(0)
				time.Sleep(time.Second)
				w.partition.Store(nil)
				for range 7 { // they displace node 2 from the stored neighbours
					w.join(1)
				}
				time.Sleep(time.Minute)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.nodes[1].Addrs() })
				w.wantNoOtherBlock(0, last)
				t.Log("before the restart:", w.nodes[0].Ready())
				w.stopNode(0)
				w.restart(0, asBefore)
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

// The last of three orderers is restored on an idle chain, so its lock has the proof's height, and it has no log. Then its ledger is moved away.
func TestSoakMarkReturnsWithACurrentLockAndNoLog(t *testing.T) {
	for name, create := range networksOfSeveral {
		for _, way := range []string{"restored", "control never restored"} {
			t.Run(name+" "+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := create(t, 5, 3)
					defer w.stop()
					w.commit(2, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(0), add(1), add(2), add(3), add(4)), time.Minute)
					time.Sleep(15 * time.Second)
					w.stopNode(3)
					w.stopNode(4)
					r := rules{testNetwork: w, height: w.nodes[0].Tip().Height, number: 1}
					r.change([]int{0, 1, 2}, chain.Step{Action: chain.SetMaxTxBytes, Value: 40_000})
					time.Sleep(5 * time.Second)
					w.stopNode(1)
					time.Sleep(10 * time.Second)
					steps := []chain.Step{removeOrdererStep(2), removeOrdererStep(1)}
					if name == "raft" {
						steps = append(steps, chain.Step{Action: chain.SetOrdererThreshold, Value: 1})
					}
					for _, i := range []int{1, 3, 4} {
						steps = append(steps, chain.Step{Action: chain.RemoveMember, Key: nodeKey(i).Public()})
					}
					r.change([]int{0, 2}, steps...)
					last := w.nodes[2].Tip()
					r.commit(w.tx("alone"), 0, 2)
					w.stopNode(0)
					time.Sleep(time.Minute)
					if way == "restored" {
						markRestored(t, w.configs[0].Dir)
					}
					w.restart(0, func(c *node.Config) { c.Bootstrap = w.nodes[2].Addrs() })
					time.Sleep(time.Minute)
					_, noLog := os.Stat(filepath.Join(w.configs[0].Dir, homefile.VoteLog))
					t.Log("ready:", w.nodes[0].Ready(), "has a log:", noLog == nil)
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
