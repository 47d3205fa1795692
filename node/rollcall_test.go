package node_test

import (
	"encoding/base32"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// Node 2 has joined after the backup. The operator names it with --bootstrap, and the next start lacks the flag.
func TestLargeRollCallRemembersTheBootstrapFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 2, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(1, w.tx("first"), time.Minute)
		dir := w.copyHome(0)
		markRestored(t, dir)
		w.join(0, 1)
		time.Sleep(15 * time.Second)
		w.stopNode(1)
		last := w.lastBlockAtTwo(0)
		w.restart(1, asBefore)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0)[1:] })
		w.awaitProblem(0, time.Minute, "all peers have to answer")
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.Bootstrap = nil })
		w.wantNoOtherBlock(0, last)
	})
}

// The bootstrap address has the peer ID in its other valid spelling.
func TestSoakRollCallWithABootstrapCID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 2, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(1, w.tx("first"), time.Minute)
		dir := w.copyHome(0)
		markRestored(t, dir)
		w.join(0, 1)
		time.Sleep(15 * time.Second)
		w.stopNode(1)
		last := w.lastBlockAtTwo(0)
		w.restart(1, asBefore)
		key := nodeKey(2).Public()
		cid := append([]byte{1, 0x72, 0, 36, 8, 1, 18, 32}, key[:]...) // version, codec, multihash, and the key in protobuf
		address := w.configs[2].Listen[0] + "/p2p/b" + strings.ToLower(base32.StdEncoding.EncodeToString(cid))
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, []string{address} })
		w.wantNoOtherBlock(0, last)
	})
}

// After the backup the network was closed, without node 3. All peers run.
func TestLargeRollCallSkipsANeighbourThatIsNoMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 4, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		dir := w.copyHome(0)
		markRestored(t, dir)
		r := rules{testNetwork: w, height: 1}
		r.change([]int{0, 1, 2}, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1), add(2))
		time.Sleep(time.Minute)
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.nodes[1].Addrs() })
		w.waitFor(time.Minute, "it catches up", func() bool { return w.nodes[0].Tip().Height == 2 })
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.ResetLock = true })
		w.wantNextBlock(2, 0)
	})
}

// The network was closed without node 3, which still runs. Node 2 returns only after the orderer has disconnected node 3.
func TestLargeRollCallHearsABootstrapPeerThatIsNoMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 4, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		r := rules{testNetwork: w, height: 1}
		r.change([]int{0, 1, 2}, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1), add(2))
		w.stopNode(0)
		w.stopNode(2)
		markRestored(t, w.configs[0].Dir)
		w.restart(0, func(c *node.Config) { c.Bootstrap = w.allButOrderer(0) })
		time.Sleep(30 * time.Second)
		w.awaitProblem(0, time.Minute, "all peers have to answer")
		w.restart(2, asBefore)
		w.wantNextBlock(1, 0)
	})
}

// Only node 2 has the last blocks, and only a late one admits it. The restored orderer loses the connection before it has fetched that block.
func TestLargeRollCallWaitsForTheBlocksOfAnUnadmittedPeer(t *testing.T) {
	for name, wasRemoved := range map[string]bool{"newcomer": false, "admitted again": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newNodesOnLinks(t, 3, 250_000, func(_ int, c *node.Config) { home(t, c) })
				defer w.stop()
				r := rules{testNetwork: w}
				r.change([]int{0, 1}, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1))
				if wasRemoved {
					r.change([]int{0, 1}, add(2))
					r.change([]int{0, 1}, remove(2))
				}
				dir := w.copyHome(0)
				markRestored(t, dir)
				w.stopNode(1)
				w.stopNode(2)
				saved := r.height
				for range 12 {
					r.commit(w.tx(strings.Repeat("x", 30_000)), 0)
				}
				r.change([]int{0}, add(2))
				last := w.nodes[0].Tip()
				w.restart(2, asBefore)
				w.waitFor(2*time.Minute, "node 2 has all blocks", func() bool { return w.nodes[2].Tip() == last })
				w.stopNode(0)

				w.restart(0, func(c *node.Config) { c.Dir, c.ResetLock, c.Bootstrap = dir, true, w.allButOrderer(0) })
				w.waitFor(time.Minute, "the orderer fetches", func() bool { return w.nodes[0].Tip().Height > saved })
				w.stopNode(2)
				w.restart(1, asBefore)
				w.submit(0, w.tx("after the restore"))
				time.Sleep(time.Minute)
				w.awaitProblem(0, time.Second, "catches up first")
				w.restart(2, asBefore)
				w.waitFor(3*time.Minute, "the chain continues", func() bool { return w.nodes[2].Tip().Height > last.Height })
			})
		})
	}
}

// The lock of a minimal backup has the block that admits node 2, which is a stored neighbour, and has the next block.
func TestLargeRollCallFollowsTheLockedBlock(t *testing.T) {
	for _, way := range []string{"minimal", "control with ledger"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestNetwork(t, 2, func(_ int, c *node.Config) { home(t, c) })
				defer w.stop()
				r := rules{testNetwork: w}
				r.change([]int{0, 1}, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1))
				w.stopNode(1)
				r.change([]int{0}, add(2))
				w.join(0)
				time.Sleep(90 * time.Second)
				dir := w.copyHome(0)
				if way == "minimal" {
					dir = onlyFiles(t, dir, homefile.Lock, homefile.Neighbours)
				}
				markRestored(t, dir)
				last := w.lastBlockAtTwo(0)
				time.Sleep(time.Minute)
				w.restart(1, asBefore)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.nodes[1].Addrs() })
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

// The restored orderer waits for a stored neighbour, and is restarted.
func TestSoakRollCallKeepsItsListAcrossARestart(t *testing.T) {
	for _, way := range []string{"gossip soon", "newcomers"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(0)
				markRestored(t, dir)
				cut := func(a, b net.Addr) bool { return simlinks.Host(a) == 1 || simlinks.Host(b) == 1 }
				w.partition.Store(&cut)
				last := w.lastBlockAtTwo(0)
				time.Sleep(time.Second)
				w.partition.Store(nil)
				if way != "gossip soon" {
					time.Sleep(3 * time.Minute)
				}
				if way == "newcomers" {
					for range 7 {
						w.join(1)
					}
				}
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.nodes[1].Addrs() })
				w.wantNoOtherBlock(0, last)
				w.stopNode(0)
				w.restart(0, asBefore)
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

// A stranger's false height keeps a restored orderer waiting, and the remedy in its status works.
func TestLargeRollCallHasARemedyForALiar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSoloNetwork(t, false)
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		time.Sleep(10 * time.Second) // time to save its neighbours
		w.stopNode(0)
		markRestored(t, w.configs[0].Dir)
		w.restart(0, asBefore)
		defer w.claim(nodeKey(50), 1, 1000, nil, 0)()
		w.awaitProblem(0, 2*time.Minute, "no such blocks exist, add --alone")
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.Alone = true })
		w.commit(2, w.tx("second"), time.Minute)
	})
}

// Three peers. The one with the last block answers, and stops before it has sent the block. Then the orderer is restarted.
func TestLargeRollCallRemembersAPeerThatLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNodesOnLinks(t, 3, 250_000, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		dir := w.copyHome(0)
		markRestored(t, dir)
		w.stopNode(1)
		r := rules{testNetwork: w, height: 1}
		r.commit(w.tx(strings.Repeat("x", 60_000)), 0, 2)
		last := w.nodes[2].Tip()
		w.stopNode(0)
		w.stopNode(2)
		w.restart(2, asBefore)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0)[:1] })
		w.waitFor(time.Minute, "node 2 answers", func() bool { return len(w.nodes[0].Neighbours()) == 1 })
		time.Sleep(300 * time.Millisecond)
		w.stopNode(2)
		w.restart(1, asBefore)
		w.wantNoOtherBlock(0, last)
		w.stopNode(0)
		w.restart(0, asBefore)
		w.wantNoOtherBlock(0, last)
	})
}

// Most members are no neighbours of the restored orderer, and the chain is idle.
func TestSoakRollCallInAPartialMesh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openNodes(t, 12, usualLink, func(_ int, c *node.Config) { home(t, c); c.Neighbours = 4 })
		w.runAll()
		defer w.stop()
		steps := []chain.Step{{Action: chain.SetAdmission, Value: chain.AdmitMembers}}
		for i := 1; i < 12; i++ {
			steps = append(steps, add(i))
		}
		w.commit(0, w.change(0, steps...), time.Minute)
		dir := w.copyHome(0)
		w.commit(2, w.tx("second"), time.Minute)
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.Dir, c.ResetLock = dir, true })
		w.commit(2, w.tx("third"), time.Minute)
	})
}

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

// One peer has the last block, and is down while the orderer is restored. The orderer and the other peer are a majority.
func TestLargeRestoredOrdererWaitsForEveryPeer(t *testing.T) {
	for name, restore := range map[string]func(*testing.T, *node.Config){
		"by peer restore": func(t *testing.T, c *node.Config) {
			markRestored(t, c.Dir)
		},
		"from a copy, with the flag": func(_ *testing.T, c *node.Config) { c.ResetLock = true },
		"from a minimal backup": func(t *testing.T, c *node.Config) {
			for _, name := range []string{homefile.Ledger, homefile.Journal, homefile.Owner, homefile.Incarnation} {
				testkit.NoError(t, os.RemoveAll(filepath.Join(c.Dir, name)))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				time.Sleep(10 * time.Second) // time to save its neighbours
				w.stopNode(0)
				w.stopNode(1)
				dir := backup(t, w.configs[0].Dir)
				w.restart(0, func(*node.Config) {})
				w.awaitReadyAt(0)
				r := rules{testNetwork: w, height: 1}
				r.commit(w.tx("after the backup"), 0, 2)
				w.stopNode(0)
				w.stopNode(2)
				w.restart(1, func(*node.Config) {})
				w.restart(0, func(c *node.Config) { c.Dir = dir; restore(t, c) })
				tx := w.tx("after the restore")
				w.submit(0, tx)
				for range 2 { // a restart does not end the wait
					time.Sleep(45 * time.Second)
					if height, err := w.nodes[0].Tip().Height, w.nodes[0].Ready(); height != 1 || !strings.Contains(fmt.Sprint(err), "all peers have to answer") {
						t.Fatalf("the orderer is at height %d: %v", height, err)
					}
					w.stopNode(0)
					w.restart(0, func(*node.Config) {})
				}
				w.stopNode(0)
				w.restart(2, func(*node.Config) {})
				w.restart(0, func(c *node.Config) { c.ResetLock = true })
				w.waitFor(time.Minute, "the orderer continues", func() bool { return w.committedEverywhere([]*block.Tx{tx}) })

				w.stopNode(0) // now the home is intact, and a majority suffices
				w.stopNode(1)
				w.restart(0, func(c *node.Config) { c.ResetLock = false })
				w.awaitReadyAt(0)
			})
		})
	}
}

// zeroAges says that each relayed heartbeat has just been sent.
func zeroAges(_ wire.PeerID, lane wire.Lane, msg []byte) [][]byte {
	if lane != wire.Control {
		return [][]byte{msg}
	}
	m, err := gossipIn(msg)
	if err != nil {
		return [][]byte{msg}
	}
	var beats []membership.Beat
	switch m := m.(type) {
	case *membership.Check:
		beats = m.Beats.List
	case *membership.Digest:
		beats = m.Beats.List
	case *membership.Liveness:
		for i := range m.Beats {
			m.Beats[i].Age = 0
		}
	default:
		return [][]byte{msg}
	}
	for i := range beats {
		beats[i].Age = 0
	}
	return [][]byte{wire.EncodeControl(wire.Membership(membership.Encode(m)))}
}

// Node 2 has the last block and is down. One of five members relays its last heartbeat with a false age.
func TestLargeRollCallTakesNoRelayedHeartbeatForAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 5, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(2, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1), add(2), add(3), add(4)), time.Minute)
		var kept [][]byte // what node 1 has told the orderer
		var send func(wire.PeerID, wire.Lane, []byte) bool
		turn, orderer := make(chan bool, 1), w.nodes[0].ID()
		w.stopNode(1)
		w.configs[1].Registry = prometheus.NewRegistry()
		w.nodes[1] = w.open(1)
		w.processes[1] = simlinks.Start(intercept.With(t.Context(), intercept.Hooks{
			Attach: func(s func(wire.PeerID, wire.Lane, []byte) bool, _ func([]byte) error) { send = s },
			Outgoing: func(to wire.PeerID, lane wire.Lane, msg []byte) [][]byte {
				out := zeroAges(to, lane, msg)
				if m, _ := gossipIn(msg); lane == wire.Control {
					if c, ok := m.(*membership.Check); ok && len(c.Beats.List) > 0 {
						turn <- true
						kept = append(kept, out[0])
						<-turn
					}
				}
				return out
			},
		}), w.nodes[1].Run)
		dir := w.copyHome(0)
		markRestored(t, dir)
		side := func(a net.Addr) bool { return simlinks.Host(a) == 0 || simlinks.Host(a) == 2 }
		cut := func(a, b net.Addr) bool { return side(a) != side(b) }
		w.partition.Store(&cut)
		last := w.lastBlockAtTwo(0)
		time.Sleep(time.Second)
		w.partition.Store(nil)
		turn <- true
		replay := slices.Clone(kept[max(0, len(kept)-6):])
		<-turn
		time.Sleep(time.Minute)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0) })
		time.Sleep(8 * time.Second)
		for _, m := range replay {
			send(orderer, wire.Control, m)
			time.Sleep(time.Second)
		}
		w.wantNoOtherBlock(0, last)
	})
}

func gossipIn(msg []byte) (membership.Message, error) {
	c, _ := wire.DecodeControl(slices.Clone(msg))
	raw, _ := c.(wire.Membership)
	return membership.Decode(raw)
}
