package node_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// operated is a test network with methods for an operator's actions: restarts, restores, changes of the orderers and recoveries.
type operated struct {
	*testNetwork
	kind    string
	number  uint32
	set     []int
	isDown  map[int]bool
	backups map[int]string
}

func newOperated(t *testing.T, kind string, nodes, orderers int, newKeys bool) *operated {
	prepare := func(_ int, c *node.Config) { initHome(t, c, newKeys) }
	w := &operated{kind: kind, isDown: map[int]bool{}, backups: map[int]string{}}
	if o := raftOrdering(orderers); kind == "solo" {
		w.testNetwork = newTestNetwork(t, nodes, prepare)
	} else {
		o.Type = kind
		w.testNetwork = newNetworkConfigured(t, nodes, o, prepare)
	}
	for i := range orderers {
		w.set = append(w.set, i)
	}
	for i := range nodes {
		for j := i + 1; j < nodes; j++ {
			w.configs[i].Bootstrap = append(w.configs[i].Bootstrap, w.nodes[j].Addrs()...)
		}
	}
	time.Sleep(65 * time.Second) // time to save all neighbours
	return w
}

func (w *operated) down(i int, lose ...string) {
	w.t.Logf("stop %d, losing %v", i, lose)
	w.stopAndLose(i, lose...)
	w.isDown[i] = true
}

func (w *operated) up(i int, reset bool) {
	w.t.Logf("start %d, reset %v", i, reset)
	w.restart(i, func(c *node.Config) { c.ResetLock = reset })
	delete(w.isDown, i)
}

func (w *operated) live() (list []int) {
	for i := range w.nodes {
		if !w.isDown[i] {
			list = append(list, i)
		}
	}
	return list
}

// closing returns the set's ID.
func (w *operated) closing() block.ID {
	n, id := w.nodes[w.live()[0]], w.genesis.ID()
	for h := range n.Tip().Height {
		if b, _ := n.Block(h + 1); b.Closing {
			id = b.ID()
		}
	}
	return id
}

// changeTo returns the transaction that appoints a set.
func (w *operated) changeTo(set []int) *block.Tx {
	w.t.Logf("orderers %v -> %v", w.set, set)
	var steps []chain.Step
	for _, i := range set {
		if !slices.Contains(w.set, i) {
			steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: w.configs[i].Key.Public()})
		}
	}
	for _, i := range w.set {
		if !slices.Contains(set, i) {
			steps = append(steps, chain.Step{Action: chain.RemoveOrderer, Key: w.configs[i].Key.Public()})
		}
	}
	if w.kind != "bft" && len(set)/2 != len(w.set)/2 {
		steps = append(steps, chain.Step{Action: chain.SetOrdererThreshold, Value: uint64(len(set)/2 + 1)})
	}
	if w.set = set; steps == nil {
		return w.tx("no change")
	}
	w.number++
	return w.change(w.number-1, steps...)
}

func (w *operated) amend(steps ...chain.Step) {
	w.number++
	w.mustCommit(w.change(w.number-1, steps...))
}

// mustCommit fails the test unless a new block reaches all running nodes.
func (w *operated) mustCommit(tx *block.Tx) {
	w.t.Helper()
	first := w.nodes[w.live()[0]]
	height := first.Tip().Height
	w.t.Logf("block above %d", height)
	w.submit(w.live()[0], tx)
	for range 100 {
		time.Sleep(2 * time.Second)
		if first.Tip().Height > height && !slices.ContainsFunc(w.live(), func(i int) bool { return w.nodes[i].Tip() != first.Tip() }) {
			return
		}
	}
	for _, i := range w.live() {
		w.t.Errorf("no block: node %d at %d: %v", i, w.nodes[i].Tip().Height, w.nodes[i].Ready())
	}
	w.t.FailNow()
}

// draftRecovery freezes the survivors, and returns the function that submits the signed block.
func (w *operated) draftRecovery(set []int) func() {
	id := w.closing()
	request := &chain.FreezeRequest{Set: id}
	request.Sign(administrator, w.genesis.ID())
	for _, i := range w.set {
		if !w.isDown[i] {
			_, _, err := w.nodes[i].FreezeOrderer(w.t.Context(), request)
			w.t.Logf("freeze %d: %v", i, err)
		}
	}
	tx := w.changeTo(set)
	h, err := w.nodes[w.live()[0]].DraftRecovery(time.Now(), nil, tx, administrator.Public())
	if err != nil {
		w.t.Fatal(err)
	}
	return func() {
		w.t.Log("recover")
		if err := w.nodes[w.live()[0]].Recover(w.t.Context(), w.sealByAdministrator(block.New(administrator.SignHeader(h), []*block.Tx{tx}))); err != nil {
			w.t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
	}
}

// pick returns one to four of the running nodes.
func (w *operated) pick(r *rand.Rand) []int {
	live := w.live()
	r.Shuffle(len(live), func(i, j int) { live[i], live[j] = live[j], live[i] })
	return live[:min(len(live), max(1, r.IntN(5)))]
}

// loseState restarts a node without orderer.wal, or from a backup. All other peers run, as the manual requires.
func (w *operated) loseState(i int, isRestored bool) {
	for j := range w.nodes {
		if w.isDown[j] {
			w.up(j, false)
			time.Sleep(20 * time.Second)
		}
	}
	if w.down(i, homefile.VoteLog); isRestored {
		dir := w.t.TempDir()
		if w.backups[i] != "" {
			dir = backup(w.t, w.backups[i])
		}
		w.t.Log("restore from a backup:", w.backups[i] != "")
		testkit.NoError(w.t, os.RemoveAll(filepath.Join(dir, homefile.VoteLog)))
		markRestored(w.t, dir)
		w.configs[i].Dir = dir
		time.Sleep(time.Minute)
	}
	w.up(i, len(w.set) < 3 && slices.Contains(w.set, i))
	time.Sleep(45 * time.Second)
}

// operate does one random operation.
func (w *operated) operate(r *rand.Rand) {
	live := w.live()
	i := live[r.IntN(len(live))]
	if r.IntN(2) == 0 {
		i = w.set[0]
	}
	switch op := r.IntN(8); op {
	case 0:
		for _, i := range live {
			w.down(i)
			w.backups[i] = backup(w.t, w.configs[i].Dir)
		}
		for _, i := range live {
			w.up(i, false)
		}
	case 1, 2:
		w.down(i, homefile.Ledger)
		w.up(i, false)
	case 3, 4:
		w.loseState(i, op == 4)
	case 5, 6:
		w.mustCommit(w.changeTo(w.pick(r)))
	case 7:
		if len(w.isDown) == 0 {
			for _, j := range w.set[:(len(w.set)+1)/2] {
				w.down(j)
			}
			w.draftRecovery(w.pick(r))()
		}
	}
	time.Sleep(20 * time.Second)
}

// The chain continues after any sequence of backups, losses, restores, appointments and recoveries.
func TestSoakGeneratedOperations(t *testing.T) {
	for seed := range *restoreSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := rand.New(rand.NewPCG(uint64(seed), 1))
				w := newOperated(t, []string{"solo", "raft", "bft"}[seed%3], 5, []int{1, 3, 4}[seed%3], seed%2 == 0)
				defer w.stop()
				w.mustCommit(w.tx("first"))
				for range 8 {
					w.operate(r)
				}
				w.mustCommit(w.tx("last"))
				for _, i := range w.live() {
					w.awaitReadyAt(i)
				}
			})
		})
	}
}

// The last survivor is made the only orderer. It has no neighbour when the recovery's block arrives.
func TestLargeLastSurvivorOrders(t *testing.T) {
	for _, way := range []string{"ledger", "existingKey"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				kind, orderers := "bft", 3
				if way == "existingKey" {
					kind, orderers = "solo", 1
				}
				w := newOperated(t, kind, 3, orderers, true)
				defer w.stop()
				w.mustCommit(w.tx("first"))
				if way == "ledger" {
					w.down(2, "ledger")
				} else if w.down(2); way == "existingKey" {
					w.configs[2].Dir = t.TempDir()
				}
				w.up(2, false)
				time.Sleep(3 * time.Minute)
				w.down(0)
				w.down(1)
				time.Sleep(time.Minute)
				w.draftRecovery([]int{2})()
				w.mustCommit(w.tx("next"))
			})
		})
	}
}

// A founder has lost only its ledger. It restarts while the administrators pass the recovery's file around.
func TestSoakFounderWithRefetchedLedgerIsRecovered(t *testing.T) {
	for _, lost := range []string{"nothing", "ledger"} {
		t.Run(lost, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newOperated(t, "bft", 5, 3, true)
				defer w.stop()
				w.mustCommit(w.tx("first"))
				w.down(0)
				w.down(1)
				submit := w.draftRecovery([]int{2})
				time.Sleep(time.Minute)
				w.down(2, lost)
				w.up(2, false)
				time.Sleep(2 * time.Minute)
				submit()
				w.mustCommit(w.tx("next"))
			})
		})
	}
}

// Founders start without the declaration that their keys are new, and then with it. Raft has stored a state by then, which outdates the
// declaration, so its orderers ask for a reset.
func TestSoakNewChainAtTheSecondStart(t *testing.T) {
	for _, way := range []string{"raft field", "bft field", "raft flag", "bft flag"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := raftOrdering(3)
				o.Type = strings.Fields(way)[0]
				w := newNetworkConfigured(t, 3, o, func(_ int, c *node.Config) { c.NewChain = false })
				defer w.stop()
				time.Sleep(2 * time.Minute)
				for i := range 3 {
					w.stopNode(i)
					w.restart(i, func(c *node.Config) {
						if c.NewChain, c.ResetLock = strings.HasSuffix(way, "field"), o.Type == "raft"; way == "bft flag" {
							testkit.NoError(t, newhome.CreateLock(*c))
						}
					})
				}
				w.commit(2, w.tx("first"), 2*time.Minute)
			})
		})
	}
}

// An orderer of the genesis starts from a restored home with Config.NewChain, and restarts before the first block.
func TestLargeRestoredFounderRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkConfigured(t, 3, raftOrdering(3), func(i int, c *node.Config) {
			if i == 2 {
				markRestored(t, c.Dir)
			}
		})
		defer w.stop()
		time.Sleep(time.Minute)
		w.stopNode(2)
		w.restart(2, asBefore)
		w.commit(2, w.tx("first"), time.Minute)
	})
}
