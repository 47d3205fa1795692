package node_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
)

func keepFew(c *node.Config) { c.Keep = ledger.Keep{Blocks: 12} }

// newWithLateMembers returns a network whose orderer 0 has a backup at height 1. Node 1 has stopped there. Nodes 2 and 3 were admitted later.
func newWithLateMembers(t *testing.T) *operated {
	first, second := genesis.PeerID(nodeKey(0).Public()), genesis.PeerID(nodeKey(1).Public())
	draft := genesis.Genesis{
		ChainID: "test", Ordering: genesis.Ordering{Type: "solo", Orderer: first}, Admission: genesis.Admission{Type: "list", Peers: []string{first, second}},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
	}
	draft.Limits.MaxLifetime = 10
	g, err := genesis.New(draft)
	testkit.NoError(t, err)
	w := &operated{kind: "solo", set: []int{0}, number: 1, isDown: map[int]bool{}, backups: map[int]string{}}
	w.testNetwork = openNodes(t, 2, usualLink, func(_ int, c *node.Config) {
		c.Genesis = g
		initHome(t, c, true)
		keepFew(c)
	})
	w.genesis = g
	w.runAll()
	w.mustCommit(w.shortLivedTx())
	w.backups[0] = w.copyHome(0)
	w.down(1)
	w.mustCommit(w.change(0, add(2), add(3)))
	w.joinWith(keepFew, 0)
	w.joinWith(keepFew, 0)
	return w
}

func (w *operated) shortLivedTx() *block.Tx {
	w.nonce++
	return w.sender.SignTx(w.genesis.ID(), block.TxFields{Nonce: w.nonce, Expiry: w.nodes[w.live()[0]].Tip().Height + 9})
}

// pruneFirstBlocks extends the chain until the late members have deleted block 2. A restart begins a new segment.
func (w *operated) pruneFirstBlocks() {
	for range 3 {
		for range 14 {
			w.mustCommit(w.shortLivedTx())
		}
		for _, i := range w.live() {
			w.down(i)
			w.up(i, false)
			time.Sleep(5 * time.Second)
		}
	}
	w.waitFor(time.Minute, "block 2 is deleted", func() bool { return w.nodes[2].Ledger().Base() > 2 && w.nodes[3].Ledger().Base() > 2 })
}

// All peers with the latest blocks were admitted after the orderer's backup, and have deleted the block that admitted them.
func TestSoakRestoredOrdererCatchesUpFromLateMembers(t *testing.T) {
	for _, way := range []string{"prunes", "keeps all", "beside a lagging member"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWithLateMembers(t)
				defer w.stop()
				if way != "beside a lagging member" {
					w.mustCommit(w.change(1, remove(1)))
				}
				w.pruneFirstBlocks()
				w.down(0)
				time.Sleep(time.Minute)
				markRestored(t, w.backups[0])
				w.configs[0].Dir, w.configs[0].Bootstrap = w.backups[0], w.nodes[2].Addrs()
				switch way {
				case "beside a lagging member":
					w.up(1, false)
				case "keeps all":
					w.configs[0].Keep = ledger.Keep{}
					w.up(0, true)
					w.waitFor(time.Minute, "the status has the remedy", func() bool { return strings.Contains(fmt.Sprint(w.nodes[0].Ready()), "ledger away") })
					w.down(0, homefile.Ledger)
				}
				w.up(0, true)
				w.waitFor(5*time.Minute, "the orderer has caught up", func() bool { return w.nodes[0].Tip() == w.nodes[2].Tip() })
				w.mustCommit(w.shortLivedTx())
			})
		})
	}
}

func TestLargeFollowerCatchesUpFromLateMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWithLateMembers(t)
		defer w.stop()
		w.pruneFirstBlocks()
		w.down(0)
		w.configs[1].Bootstrap = w.nodes[2].Addrs()
		w.up(1, false)
		w.waitFor(time.Minute, "the follower has caught up", func() bool { return w.nodes[1].Tip() == w.nodes[2].Tip() })
	})
}
