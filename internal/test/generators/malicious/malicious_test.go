package malicious

import (
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/coding"
	"grapevine/internal/test/generators/explore"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

func TestLargeMaliciousMember(t *testing.T) {
	t.Parallel()
	counts := explore.Generator[setup, step]{Seeds: []uint64{2, 5, 8}, Make: makeCase, Run: runCase}.Explore(t)
	var table strings.Builder
	for _, name := range slices.Concat(messageTypes, bftKinds) {
		recorded, sent := counts["recorded "+name], counts["sent "+name]
		fmt.Fprintf(&table, "\n%-26s %8d recorded %8d sent", name, recorded, sent)
		if explore.Fixed() && !t.Failed() && (recorded == 0 || sent == 0) {
			t.Errorf("%s was recorded %d times, and %d variants were sent: add a step that causes it, or a sample in recordSamples", name, recorded, sent)
		}
	}
	for _, name := range []string{"sent markers", "sent payloads", "changes of the writers", "checks of progress"} {
		if fmt.Fprintf(&table, "\n%d %s", counts[name], name); explore.Fixed() && !t.Failed() && counts[name] == 0 {
			t.Errorf("the cases have no %s", name)
		}
	}
	t.Logf("%s\n%d committed blocks of the member\n%d stranded newcomers", &table, counts["committed blocks of the member"], counts["stranded newcomers"])
}

func runCase(t *testing.T, c explore.Case[setup, step]) {
	debug.SetGCPercent(400) // the collector would take a good part of the time
	debug.SetMemoryLimit(1 << 30)
	coding.Prepare() // see codingTables
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, c.Setup)
		w.awaitGrowth("the network does not work before the member misbehaves")
		for _, s := range c.Steps {
			w.run(s)
			w.readChains()
			w.checkBounds()
		}
		w.member.report()
		w.end()
	})
}

// end lets the member leave, and checks that the network recovers.
func (w *world) end() {
	time.Sleep(time.Second)
	w.logf("the member leaves")
	w.member.dropHabits()
	if w.setup.Role != soleOrderer { // nobody could replace it, so it only stops misbehaving
		w.stop(w.peers[0])
	}
	w.healed.Store(true)
	for _, p := range w.peers[1:] {
		if p.number >= len(w.setup.Keep) && !w.hasJoined(p) { // the member may be all that it knows, so its operator names another peer
			w.stop(p)
			p.config.Bootstrap = []string{w.address(1)}
		}
		w.start(p)
	}
	if !w.setup.Equivocate {
		w.awaitGrowth("the network does not recover")
	}
	w.checkBounds()
	w.close()
	for _, p := range w.peers[1:] {
		l, err := ledger.Open(p.ledgerConfig())
		if err != nil {
			explore.Fail("an honest node cannot start", "peer %d: %v", p.number, err)
		}
		w.must(l.Close())
	}
}

func (w *world) close() {
	for _, p := range w.peers {
		w.stop(p)
	}
	w.net.Close()
}

// hasJoined reports whether a peer has a neighbour among the honest peers that ran from the start.
func (w *world) hasJoined(p *peer) bool {
	return p.stop != nil && slices.ContainsFunc(p.node.Neighbours(), func(id wire.PeerID) bool { return slices.Contains(w.ids[1:len(w.setup.Keep)], id) })
}

// releaseOrderer does what the manual says if a single orderer waits for its only former neighbour, and that was the member, who has left.
func (w *world) releaseOrderer() {
	p, reason := w.peers[1], "1 of the 2 peers that this home knew last have answered, itself included, want the majority; missing are "+w.ids[0].Short()+";"
	if w.peers[0].stop == nil && p.stop != nil && strings.Contains(fmt.Sprint(p.node.Ready()), reason) {
		w.stop(p)
		p.config.Alone = true
		w.start(p)
	}
}

// recoveryTime is how long the network may need to recover. It is longer than any back-off or penalty after a first offence.
const recoveryTime = 3 * time.Minute

// awaitGrowth submits transactions until all honest peers are ready, and have the same new block.
func (w *world) awaitGrowth(finding string) {
	goal := w.highest().node.Tip().Height + 1
	var problem string
	isDone := func() bool {
		problem = w.problem(goal)
		return problem == ""
	}
	for end, wait := time.Now().Add(recoveryTime), time.Second; time.Now().Before(end); wait = min(2*wait, 20*time.Second) {
		w.submit(w.highest(), step{Do: submit, Count: 1})
		if w.await(wait, isDone) {
			return
		}
		w.checkBounds()
		w.replaceStrandedLedgers()
		w.releaseOrderer()
	}
	explore.Fail(finding+": "+problem, "after %v, want height %d:%s", recoveryTime, goal, w.status())
}

// status returns what the honest peers say about themselves.
func (w *world) status() string {
	var status strings.Builder
	for _, p := range w.honest() {
		w.checkNotHalted(p)
		fmt.Fprintf(&status, "\npeer %d: height %d, %d neighbours, ready: %v; %s", p.number, p.node.Tip().Height, len(p.node.Neighbours()), p.node.Ready(), p.node.DegradedReason())
	}
	return status.String()
}

// replaceStrandedLedgers applies the remedy of docs/security.md to newcomers that keep all blocks, and have got only the first few from
// the member. No honest peer has their next block, and they never delete blocks by themselves.
func (w *world) replaceStrandedLedgers() {
	if w.setup.hasArchive() {
		return
	}
	for _, p := range w.peers[len(w.setup.Keep):] {
		next := p.node.Tip().Height + 1
		hasNext := func(other *peer) bool { _, err := other.node.Block(next); return err == nil }
		isReported := strings.Contains(p.node.DegradedReason(), "move this peer's ledger away")
		if p.config.Keep.Blocks == 0 && next > 1 && isReported && !slices.ContainsFunc(w.honest(), hasNext) {
			w.logf("remedy: the ledger of peer %d is moved away", p.number)
			explore.Count("stranded newcomers", 1)
			w.stop(p)
			p.config.Memory = ledger.NewMemory()
			// Its bootstrap peer was the malicious member, which has left. A peer that runs in memory saves no other addresses.
			p.config.Bootstrap = []string{w.address(1)}
			w.start(p)
		}
	}
}

// problem returns what keeps the network from being healthy at a height, or "".
func (w *world) problem(height uint64) string {
	highest := w.highest()
	if highest.node.Tip().Height < height {
		return "the chain does not grow"
	}
	for _, p := range w.honest() {
		if p.node.Tip().Height < height {
			return "a peer does not catch up"
		}
		if tip := p.node.Tip(); tip.Height == highest.node.Tip().Height && tip != highest.node.Tip() {
			explore.Fail("the chain has forked", "peers %d and %d differ at height %d", p.number, highest.number, tip.Height)
		}
		if _, err := p.node.Block(1); err != nil && w.setup.hasArchive() && p.config.Keep.Blocks == 0 && !p.pruned {
			return "a peer does not get the old blocks"
		}
		if p.node.Ready() != nil {
			return "a peer is not ready"
		}
	}
	return ""
}

var numbers = regexp.MustCompile(`\b[0-9a-f]*[0-9][0-9a-f]*\b`)

// withoutNumbers returns the text of an error without the heights and IDs, which vary between runs.
func withoutNumbers(err error) string {
	line, _, _ := strings.Cut(fmt.Sprint(err), "\n")
	return numbers.ReplaceAllString(line, "N")
}

func (w *world) checkNotHalted(p *peer) {
	if w.setup.isMalicious(p.number) || w.setup.Equivocate {
		return
	}
	families, err := p.config.Registry.Gather()
	w.must(err)
	for _, f := range families {
		if f.GetName() == "grapevine_halted" {
			if f.Metric[0].GetGauge().GetValue() != 0 {
				explore.Fail("an honest node has halted: "+withoutNumbers(p.node.Ready()), "peer %d: %v", p.number, p.node.Ready())
			}
			return
		}
	}
	w.must(fmt.Errorf("peer %d has no metric grapevine_halted", p.number))
}

// The bounds of the goroutines are twice what an honest network needs, and that of the heap is three times as much.
const (
	goroutinesPerPeer      = 120
	goroutinesPerNeighbour = 45
	heapPerPeer            = 32 << 20
	// codingTables is what the process has once, however many peers it runs: see coding.Prepare.
	codingTables = 72 << 20
)

// checkBounds checks the goroutines and the live heap of the process, which runs nothing but the case.
func (w *world) checkBounds() {
	peers := len(w.peers)
	if n, most := runtime.NumGoroutine(), peers*(goroutinesPerPeer+(peers-1)*goroutinesPerNeighbour); n > most {
		explore.Fail("too many goroutines", "%d for %d peers, want at most %d", n, peers, most)
	}
	if n, most := lastLiveHeap()-codingTables, int64(peers)*heapPerPeer; n > most && w.setup.Lasting == nil {
		explore.Fail("too much memory", "%d MiB for %d peers, want at most %d", n>>20, peers, most>>20)
	}
}
