package node_test

import (
	"encoding/base32"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

func addOrdererStep(i int) chain.Step {
	return chain.Step{Action: chain.AddOrderer, Key: nodeKey(i).Public()}
}

// The backup is older than the last change of the rules. Two outdated followers answer first.
func TestLargeRestoredReplicaTakesNoOldSetForNew(t *testing.T) {
	for _, way := range []string{"raft", "bft", "grown from solo"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var w *testNetwork
				steps := []chain.Step{addOrdererStep(2)}
				switch way {
				case "bft":
					w = newBFTNetwork(t, 5, 2)
				case "grown from solo":
					w = newTestNetwork(t, 5, func(_ int, c *node.Config) { home(t, c) })
					steps = append(steps, addOrdererStep(1), chain.Step{Action: chain.SetOrdererThreshold, Value: 2})
				default:
					w = newRaftNetwork(t, 5, 2)
				}
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(0)
				markRestored(t, dir)
				w.stopNode(3)
				w.stopNode(4)
				r := rules{testNetwork: w, height: w.nodes[0].Tip().Height}
				r.change([]int{0, 1, 2}, steps...)
				time.Sleep(10 * time.Second)
				w.stopNode(1)
				time.Sleep(10 * time.Second)
				last := w.lastBlockAtTwo(0)
				w.restart(3, asBefore)
				w.restart(4, asBefore)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0) })
				time.Sleep(30 * time.Second)
				w.restart(1, asBefore)
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

// The copy was made after peer init, and is marked as restored.
func TestLargeMarkedCopyHasNoNewKey(t *testing.T) {
	for _, way := range []string{"raft", "bft"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, dir := raftOrdering(3), ""
				if way == "bft" {
					o.Type = "bft"
				}
				w := newNetworkConfigured(t, 3, o, func(i int, c *node.Config) {
					home(t, c)
					if c.NewChain = false; i == 0 {
						dir = backup(t, c.Dir)
					}
				})
				defer w.stop()
				markRestored(t, dir)
				time.Sleep(15 * time.Second)
				w.stopNode(1)
				time.Sleep(10 * time.Second)
				last := w.lastBlockAtTwo(0)
				w.restart(1, asBefore)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0) })
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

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

// The snapshot was made while the new orderer waited for its peers. The operator runs touch restored.
func TestLargeSnapshotFromTheFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openNodes(t, 3, usualLink, func(_ int, c *node.Config) { home(t, c) })
		dir := backup(t, w.configs[0].Dir)
		w.runAll()
		defer w.stop()
		f, err := os.OpenFile(filepath.Join(dir, homefile.Restored), os.O_CREATE|os.O_WRONLY, 0o644)
		testkit.NoError(t, err)
		f.Close()
		time.Sleep(15 * time.Second)
		w.stopNode(1)
		last := w.lastBlockAtTwo(0)
		w.restart(1, asBefore)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0) })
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

// A restored one of three orderers votes again when its peers are there.
func TestSoakRestoredReplicaContinues(t *testing.T) {
	for name, create := range map[string]func(*testing.T, int, int) *testNetwork{"raft": newRaftNetwork, "bft": newBFTNetwork} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := create(t, 3, 3)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(0)
				markRestored(t, dir)
				w.commit(2, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}), time.Minute)
				w.stopNode(0)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0) })
				time.Sleep(90 * time.Second)
				w.stopNode(1)
				time.Sleep(10 * time.Second)
				w.lastBlockAtTwo(0)
			})
		})
	}
}
