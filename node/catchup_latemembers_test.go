package node_test

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/p2p/upkeep"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
)

func keepFew(c *node.Config) { c.Keep = ledger.Keep{Blocks: 12} }

// newPruningPair returns a permissioned network at height 1, with orderer 0 and member 1.
func newPruningPair(t *testing.T) *operated {
	first, second := genesis.PeerID(nodeKey(0).Public()), genesis.PeerID(nodeKey(1).Public())
	draft := genesis.Genesis{
		ChainID: "test", Ordering: genesis.Ordering{Type: "solo", Orderer: first}, Admission: genesis.Admission{Type: "list", Peers: []string{first, second}},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
	}
	draft.Limits.MaxLifetime = 10
	g, err := genesis.New(draft)
	testkit.NoError(t, err)
	w := &operated{kind: "solo", set: []int{0}, isDown: map[int]bool{}, backups: map[int]string{}}
	w.testNetwork = openNodes(t, 2, usualLink, func(_ int, c *node.Config) {
		c.Genesis = g
		initHome(t, c, true)
		keepFew(c)
	})
	w.genesis = g
	w.runAll()
	w.mustCommit(w.shortLivedTx())
	return w
}

// newWithLateMembers returns a network whose orderer 0 has a backup at height 1. Node 1 has stopped there. Nodes 2 and 3 were admitted later.
func newWithLateMembers(t *testing.T) *operated {
	w := newPruningPair(t)
	w.backups[0], w.number = w.copyHome(0), 1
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

// lateMembersStory is a way in which node 0 falls back to rules that admit none of the peers with the latest blocks.
type lateMembersStory struct {
	Ordering, Loss                                              string
	HasLagger, IsReadmitted, StartsFirst, KeepsAll, NoBootstrap bool
}

// prepare commits the story's membership changes, and prunes them. It then stops node 0, and deletes its ledger.
func (s lateMembersStory) prepare(w *operated) {
	w.mustCommit(w.shortLivedTx())
	if s.IsReadmitted {
		w.down(2)
		w.down(3)
		w.amend(remove(2), remove(3))
		w.backups[0] = backup(w.t, w.configs[0].Dir)
		w.amend(add(2), add(3))
		w.up(2, false)
		w.up(3, false)
	}
	if !s.HasLagger {
		w.amend(remove(1))
	}
	time.Sleep(65 * time.Second) // time to save all neighbours
	w.mustCommit(w.shortLivedTx())
	switch s.Ordering {
	case "bft":
		w.amend(addOrdererStep(2), chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT})
	case "raft":
		w.mustCommit(w.changeTo([]int{0, 2}))
	}
	w.pruneFirstBlocks()
	w.down(0, homefile.Ledger)
	time.Sleep(time.Minute)
}

func (s lateMembersStory) play(t *testing.T) {
	w := newWithLateMembers(t)
	defer w.stop()
	s.prepare(w)
	c, isRestored := &w.configs[0], s.Loss != "ledger"
	if isRestored {
		c.Dir = map[string]string{"backup": w.backups[0], "key": t.TempDir(), "minimal": onlyFiles(t, c.Dir, homefile.Lock, homefile.Neighbours)}[s.Loss]
		markRestored(t, c.Dir)
	}
	if isRestored || s.StartsFirst || !s.NoBootstrap {
		c.Bootstrap = w.nodes[2].Addrs()
	}
	if s.KeepsAll {
		c.Keep = ledger.Keep{}
	}
	if s.StartsFirst {
		w.down(2)
		w.down(3)
	}
	if s.HasLagger {
		w.up(1, false)
	}
	if w.up(0, isRestored); s.StartsFirst {
		time.Sleep(time.Minute)
		w.up(2, false)
		w.up(3, false)
	}
	hasCaughtUp := func() bool { return w.nodes[0].Tip() == w.nodes[2].Tip() }
	w.waitFor(5*time.Minute, "the orderer catches up, or names the remedy", func() bool {
		time.Sleep(time.Second)
		return hasCaughtUp() || s.KeepsAll && strings.Contains(fmt.Sprint(w.nodes[0].Ready()), "ledger away")
	})
	if !hasCaughtUp() {
		if s.HasLagger {
			w.down(0)
			keepFew(c)
		} else {
			w.down(0, homefile.Ledger)
		}
		w.up(0, isRestored)
		w.waitFor(5*time.Minute, "the remedy works", hasCaughtUp)
	}
	w.mustCommit(w.shortLivedTx())
}

// All peers with the latest blocks have deleted the block that admitted them.
func TestSoakOrdererCatchesUpFromLateMembers(t *testing.T) {
	for seed := range *restoreSeeds {
		r := rand.New(rand.NewPCG(uint64(seed), 2))
		s := lateMembersStory{
			Ordering: []string{"solo", "raft", "bft"}[seed%3], Loss: []string{"ledger", "backup", "minimal", "key"}[seed%4],
			HasLagger: r.IntN(3) > 0, IsReadmitted: r.IntN(3) == 0, StartsFirst: r.IntN(2) == 0, KeepsAll: r.IntN(3) == 0, NoBootstrap: r.IntN(2) == 0,
		}
		t.Run(fmt.Sprintf("%d %+v", seed, s), func(t *testing.T) { synctest.Test(t, s.play) })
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
		w.waitFor(2*time.Minute, "the follower has caught up", func() bool { return w.nodes[1].Tip() == w.nodes[2].Tip() })
	})
}

// A replaced orderer returns with its old ledger, and confirms the old tip of its successor, which has been restored.
func TestSoakFormerOrdererDoesNotHoldItsSuccessorBack(t *testing.T) {
	for _, startsFirst := range []bool{false, true} {
		t.Run(fmt.Sprint("starts first: ", startsFirst), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newPruningPair(t)
				defer w.stop()
				time.Sleep(65 * time.Second) // time to save the neighbours
				old := backup(t, w.configs[1].Dir)
				testkit.NoError(t, os.RemoveAll(filepath.Join(old, homefile.VoteLog)))
				markRestored(t, old)
				w.down(0)
				w.draftRecovery([]int{1})()
				w.mustCommit(w.change(1, add(2), add(3), remove(0)))
				w.joinWith(keepFew, 1)
				w.joinWith(keepFew, 1)
				w.pruneFirstBlocks()
				w.configs[1].Dir, w.configs[1].Bootstrap = old, w.nodes[2].Addrs()
				if w.down(1); startsFirst {
					w.down(2)
				}
				time.Sleep(time.Minute)
				w.up(0, false)
				w.up(1, false)
				if time.Sleep(time.Minute); startsFirst {
					w.up(2, false)
				} else if w.nodes[1].Ready() == nil {
					t.Error("the successor is ready, although its bootstrap peer is far ahead")
				}
				w.waitFor(3*time.Minute, "the successor has caught up", func() bool { return w.nodes[1].Tip() == w.nodes[2].Tip() })
			})
		})
	}
}

// An orderer that cannot sign dials its stored neighbours, even removed ones.
func TestLargeRemovedMemberIsNotReadyWhenItIsDialled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPruningPair(t)
		defer w.stop()
		time.Sleep(10 * time.Second) // time to save the neighbours
		w.mustCommit(w.change(0, remove(1), add(2)))
		w.down(0)
		w.up(0, false)
		time.Sleep(20 * time.Second)
		if err, links := w.nodes[1].Ready(), len(w.nodes[1].Neighbours()); err == nil || links != 1 {
			t.Errorf("the removed member has %d neighbours, and its readiness is %v", links, err)
		}
	})
}

// The orderer dials its stored neighbour in vain for a minute. Then the neighbour starts, and does not dial.
func TestLargeStoredNeighbourAnswersLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPruningPair(t)
		defer w.stop()
		time.Sleep(10 * time.Second) // time to save the neighbours
		w.down(0)
		w.down(1, homefile.Neighbours)
		w.configs[1].Bootstrap = nil
		w.up(0, false)
		time.Sleep(time.Minute)
		w.up(1, false)
		w.mustCommit(w.shortLivedTx())
	})
}

// The founder is a few blocks ahead of a readmitted member, whose rules still name it, but its own rules forbid it to send them.
func TestSoakRemovedFounderDoesNotHoldAReadmittedMemberBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPruningPair(t)
		defer w.stop()
		w.configs[0].Bootstrap = w.nodes[1].Addrs()
		w.amend(remove(1))
		w.down(1)
		w.amend(add(2), add(3))
		w.joinWith(keepFew, 0)
		w.joinWith(keepFew, 0, 2)
		time.Sleep(65 * time.Second) // time to save all neighbours
		w.mustCommit(w.shortLivedTx())
		w.mustCommit(w.changeTo([]int{2}))
		w.amend(remove(0))
		w.down(0)
		w.pruneFirstBlocks()
		w.amend(add(1))
		w.up(0, false)
		w.configs[1].Bootstrap = w.nodes[2].Addrs()
		w.up(1, false)
		w.waitFor(3*time.Minute, "the member has caught up", func() bool { return w.nodes[1].Tip() == w.nodes[2].Tip() })
	})
}

// restartBesideALiar restarts node 1 with a bootstrap peer that is no member, and claims a long, pruned chain.
func (w *operated) restartBesideALiar() (l *liar, stop func()) {
	l, stop = w.newLiarWithBase(nodeKey(50), 900_000)
	w.down(1)
	time.Sleep(time.Minute) // so that the tip is old
	w.configs[1].Bootstrap = append(l.host.Addrs(), w.configs[1].Bootstrap...)
	w.up(1, false)
	return l, stop
}

func TestLargeFalseBaseOfABootstrapPeerOnlyDelaysReadiness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPruningPair(t)
		defer w.stop()
		l, stop := w.restartBesideALiar()
		defer stop()
		w.waitFor(2*time.Minute, "the member is ready", func() bool { time.Sleep(time.Second); return w.nodes[1].Ready() == nil })
		if w.mustCommit(w.shortLivedTx()); len(l.got) > 0 {
			t.Errorf("the stranger has received %v", l.got)
		}
	})
}

// A peer that keeps all blocks cannot test the claim with a snapshot, so its operator has to decide.
func TestLargeUntestedClaimOfABootstrapPeerIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPruningPair(t)
		defer w.stop()
		w.configs[1].Keep = ledger.Keep{}
		l, stop := w.restartBesideALiar()
		defer stop()
		time.Sleep(2 * time.Minute)
		for _, status := range []string{fmt.Sprint(w.nodes[1].Ready()), w.nodes[1].DegradedReason()} {
			if !strings.Contains(status, l.host.ID().Short()) || !strings.Contains(status, "remove it from bootstrap") || !strings.Contains(status, "lower keep") {
				t.Errorf("the status lacks the peer or a remedy: %q", status)
			}
		}
		w.mustCommit(w.shortLivedTx())
		w.awaitReadyAt(1)
		w.down(1)
		w.configs[1].Bootstrap = w.nodes[0].Addrs()
		w.up(1, false)
		if time.Sleep(5 * time.Second); len(l.host.Neighbours()) > 0 {
			t.Error("the stranger is dialled after its removal from bootstrap")
		}
	})
}

// The backup shows the bootstrap peer as removed. It is unreachable at first.
func TestLargeRestoredOrdererDialsAReadmittedPeerBeforeItSigns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPruningPair(t)
		defer w.stop()
		w.amend(add(2))
		w.amend(remove(2))
		w.down(1)
		old := backup(t, w.configs[0].Dir)
		markRestored(t, old)
		w.amend(add(2))
		w.joinWith(keepFew, 0)
		w.mustCommit(w.shortLivedTx())
		w.down(0)
		w.up(1, false)
		time.Sleep(time.Minute)
		w.configs[0].Dir, w.configs[0].Bootstrap = old, append(w.nodes[1].Addrs(), w.nodes[2].Addrs()...)
		w.submit(1, w.shortLivedTx())
		w.partition.Store(new(func(a, b net.Addr) bool { return simlinks.Host(a) == 2 || simlinks.Host(b) == 2 }))
		w.up(0, false)
		time.Sleep(2 * time.Minute)
		w.partition.Store(nil)

		// The orderer may have to dial peer 2 three times, with the maximum back-off before each dial. Its restored ledger still lists
		// peer 2 as removed. So an inbound connection from peer 2 starts a grace period of 30 s, after which the orderer closes all
		// connections to that peer, even one that it has just dialled.
		const threeDials = 3 * (upkeep.DialTimeout + upkeep.MaxDelay)
		w.waitFor(threeDials, "the orderer has the real chain", func() bool { return w.nodes[0].Tip() == w.nodes[2].Tip() })
	})
}

// A replaced orderer returns as the manual says. A lagging member still takes it for the orderer.
func TestSoakLostOrdererReturnsBesideALaggingMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newPruningPair(t)
		defer w.stop()
		w.amend(add(2))
		w.joinWith(keepFew, 0)
		time.Sleep(time.Minute)
		w.down(0, homefile.Ledger, homefile.Lock)
		w.down(1)
		w.draftRecovery([]int{2})()
		recovery := w.nodes[2].Tip()
		w.amend(add(3), remove(0))
		w.joinWith(keepFew, 2)
		w.pruneFirstBlocks()
		w.amend(add(0))
		w.up(1, false)
		markRestored(t, w.configs[0].Dir)
		w.configs[0].Bootstrap = append(w.nodes[1].Addrs(), w.nodes[3].Addrs()...)
		w.submit(1, w.shortLivedTx())
		w.up(0, false)
		w.waitFor(5*time.Minute, "both have caught up", func() bool {
			if h, err := w.nodes[0].Ledger().Header(recovery.Height); err == nil && h.Tip() != recovery {
				t.Fatalf("the former orderer has made block %v", h.Tip())
			}
			return w.nodes[0].Tip() == w.nodes[2].Tip() && w.nodes[1].Tip() == w.nodes[2].Tip()
		})
	})
}

func TestSoakTrustedBlockIsPruned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWithLateMembers(t)
		defer w.stop()
		c := &w.configs[1]
		c.Trust = w.nodes[0].Tip()
		w.pruneFirstBlocks()
		testkit.NoError(t, os.RemoveAll(filepath.Join(c.Dir, homefile.Ledger)))
		w.up(1, false)
		w.waitFor(2*time.Minute, "the status has the remedy", func() bool { return strings.Contains(fmt.Sprint(w.nodes[1].Ready()), "--trust") })
		w.down(1)
		c.Trust = w.nodes[0].Tip()
		w.up(1, false)
		w.mustCommit(w.shortLivedTx())
	})
}
