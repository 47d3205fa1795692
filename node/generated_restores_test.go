package node_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/admin/repair"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/witness"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

var restoreSeeds = flag.Int("restore-seeds", 20, "number of seeds of the soak tests that generate losses and restores")

// Node 0 is restored after a random history. No two ledgers may ever differ, and the chain has to continue when all peers are back.
func TestSoakGeneratedRestores(t *testing.T) {
	for seed := range *restoreSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &restoreStory{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), up: []int{0, 1, 2, 3, 4}, seen: map[uint64]block.ID{}}
				configure := func(_ int, c *node.Config) { initHome(t, c, s.IntN(2) == 0) }
				if o := raftOrdering(2 + s.IntN(3)); s.IntN(3) == 0 {
					s.testNetwork = newTestNetwork(t, len(s.up), configure)
				} else {
					o.Type = []string{"raft", "bft"}[s.IntN(2)]
					s.testNetwork = newNetworkConfigured(t, len(s.up), o, configure)
				}
				defer s.stop()
				s.restore(s.history())
				s.wantProgress()
			})
		})
	}
}

// initHome gives a node the files that peer init writes for a new or an existing key.
func initHome(t *testing.T, c *node.Config, isNewKey bool) {
	if c.Dir, c.NewChain = t.TempDir(), false; c.Genesis.Produces(c.Key.Public()) {
		home(t, c)
	}
	if isNewKey {
		testkit.NoError(t, witness.Write(c.Dir, c.Key.Public()))
	}
}

type restoreStory struct {
	*testNetwork
	*rand.Rand
	up   []int               // the nodes that run
	seen map[uint64]block.ID // in any ledger, at any time
}

func (s *restoreStory) rules() *chain.Rules { return s.nodes[0].Ledger().State().Rules() }

// pass lets time pass, and compares the ledgers.
func (s *restoreStory) pass(seconds int) {
	time.Sleep(time.Duration(seconds) * time.Second)
	for _, i := range s.up {
		for height := s.nodes[i].Tip().Height; height > 0; height-- {
			b, err := s.nodes[i].Block(height)
			testkit.NoError(s.t, err)
			if id, ok := s.seen[height]; ok && id != b.ID() {
				s.t.Fatalf("fork: node %d has another block at height %d", i, height)
			}
			s.seen[height] = b.ID()
		}
	}
}

func (s *restoreStory) down(i int) {
	if s.pass(0); slices.Contains(s.up, i) {
		s.t.Logf("%s: node %d stops at height %d", time.Now().Format(time.TimeOnly), i, s.nodes[i].Tip().Height)
		s.stopNode(i)
		s.up = slices.DeleteFunc(s.up, func(j int) bool { return j == i })
	}
}

// start starts or restarts a node. It omits --reset-lock if peer start would refuse it.
func (s *restoreStory) start(i int, reset bool) {
	s.down(i)
	s.restart(i, func(c *node.Config) { c.Seed, c.ResetLock = s.Uint64(), reset && newhome.CheckResetLock(*c) == nil })
	s.t.Logf("%s: node %d starts, reset %v", time.Now().Format(time.TimeOnly), i, s.configs[i].ResetLock)
	s.up = append(s.up, i)
}

// damage stops node 0, and removes some of its files, as an operator does who finds them damaged.
func (s *restoreStory) damage() {
	s.down(0)
	for _, name := range []string{homefile.Ledger, homefile.VoteLog, homefile.Lock} {
		if s.IntN(3) == 0 {
			s.t.Logf("node 0 loses %s", name)
			testkit.NoError(s.t, os.RemoveAll(filepath.Join(s.configs[0].Dir, name)))
		}
	}
}

// newOrderers returns a change to a random set of running nodes, mostly with node 0.
func (s *restoreStory) newOrderers() *block.Tx {
	rules, set := s.rules(), slices.DeleteFunc(slices.Clone(s.up), func(i int) bool { return s.IntN(2) == 0 && (i > 0 || s.IntN(2) == 0) })
	if len(set) == 0 {
		set = []int{0}
	}
	steps := []chain.Step{{Action: chain.SetMaxTxBytes, Value: 40_000 + s.Uint64N(10_000)}} // the set may be the same
	for i := range s.nodes {
		if is := rules.IsOrderer(nodeKey(i).Public()); is && !slices.Contains(set, i) {
			steps = append(steps, removeOrdererStep(i))
		} else if !is && slices.Contains(set, i) {
			steps = append(steps, addOrdererStep(i))
		}
	}
	if majority := len(set)/2 + 1; !rules.BFT && s.IntN(4) == 0 {
		steps = append(steps, chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT})
	} else if !rules.BFT && majority != rules.Threshold {
		steps = append(steps, chain.Step{Action: chain.SetOrdererThreshold, Value: uint64(majority)})
	}
	s.t.Logf("proposed orderers: %v", set)
	return s.change(rules.Number, steps...)
}

// history makes blocks, changes the orderers and stops peers. It returns a copy of node 0's home from some point on the way.
func (s *restoreStory) history() (dir string) {
	s.pass(15)
	rounds := 2 + s.IntN(4)
	backupAt := s.IntN(rounds - 1)
	for round := range rounds {
		rules := s.rules()
		s.t.Logf("height %d: %d orderers, BFT %v, backup %v", len(s.seen), len(rules.Orderers), rules.BFT, round == backupAt)
		if round == backupAt {
			dir = s.copyHome(0)
		}
		for range 2 {
			i := 1 + s.IntN(len(s.nodes)-1)
			voters := slices.DeleteFunc(slices.Clone(s.up), func(j int) bool { return j == i || !rules.IsOrderer(nodeKey(j).Public()) })
			if round >= backupAt && len(s.up) > 2 && len(voters) >= rules.Threshold && s.IntN(3) > 0 {
				s.down(i)
			}
		}
		tx, height := s.tx("history"), s.nodes[0].Tip().Height
		if s.IntN(2) == 0 {
			tx = s.newOrderers()
		}
		s.submit(0, tx)
		s.waitFor(2*time.Minute, "intact orderers make a block", func() bool { return s.nodes[0].Tip().Height > height })
		s.pass(5)
	}
	return dir
}

// restore restores node 0 during an outage. The peers return in a random order, the outdated ones mostly first.
func (s *restoreStory) restore(dir string) {
	if s.IntN(3) == 0 {
		s.upgrade(0)
	}
	latest, order := slices.Clone(s.up), s.Perm(len(s.nodes))
	for _, i := range latest {
		if i == 0 || s.IntN(5) > 0 {
			s.down(i)
		}
	}
	kind := []string{"snapshot", "in place", "minimal", "key", "damaged", "damaged", "damaged"}[s.IntN(7)]
	switch kind {
	case "snapshot":
		markRestored(s.t, dir)
	case "in place":
		_, err := repair.MarkRestored(dir, s.genesis.ID())
		testkit.NoError(s.t, err)
	case "minimal":
		names := []string{homefile.Neighbours}
		if _, err := os.Stat(filepath.Join(dir, homefile.Lock)); err == nil {
			names = append(names, homefile.Lock)
		}
		dir = onlyFiles(s.t, dir, names...)
	case "key":
		dir = s.t.TempDir()
	case "damaged":
		dir = s.configs[0].Dir
		_, err := repair.ResetLedger(dir)
		testkit.NoError(s.t, err)
	}
	s.t.Logf("restore: %s", kind)
	s.configs[0].Dir, s.configs[0].Bootstrap = dir, s.allButOrderer(0)
	mayReset := kind != "damaged" && s.IntN(2) == 0
	s.damage()
	s.start(0, mayReset)
	for _, isLastCall := range []bool{false, true} {
		for _, i := range order {
			if slices.Contains(s.up, i) || !isLastCall && slices.Contains(latest, i) && s.IntN(4) > 0 {
				continue
			}
			s.start(i, false)
			s.submit(i, s.tx("during the outage"))
			if s.pass([]int{1, 15, 45}[s.IntN(3)]); s.IntN(3) == 0 {
				s.damage()
				s.start(0, mayReset && s.IntN(2) == 0)
				s.pass(s.IntN(20))
			}
		}
	}
}

// wantProgress waits until all nodes are ready and have a new transaction. If node 0 does not return by itself, it gets --reset-lock once.
func (s *restoreStory) wantProgress() {
	tx, hasReset := s.tx("at the end"), false
	s.submit(1, tx)
	for waited := 0; waited < 300; waited += 5 {
		s.pass(5)
		if s.committedEverywhere([]*block.Tx{tx}) && !slices.ContainsFunc(s.nodes, func(n *node.Node) bool { return n.Ready() != nil }) {
			return
		}
		if waited >= 40 && !hasReset && s.nodes[0].Ready() != nil {
			hasReset = true
			s.start(0, true)
		}
	}
	for i, n := range s.nodes {
		s.t.Errorf("stuck: node %d at height %d: %v", i, n.Tip().Height, n.Ready())
	}
}
