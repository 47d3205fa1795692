// Package life generates lives of a network: random, overlapping sequences of what the manual lets an operator do, with honest peers and
// clients that retry. The peers are whole nodes in virtual time.
//
// This package is for contributors.
//
// A life is a [setup] and a list of steps, each one of the [actions]. An action that the manual does not allow at that moment is
// skipped. One peer, the anchor, keeps running, and keeps at least max_lifetime blocks, as the manual asks of some peer.
//
// These promises are checked:
//
//   - No transaction is in two blocks, no height has two blocks, and no peer's chain has a gap (history_test.go).
//   - No peer fails, is refused at its start, penalizes another, or logs an error without a reason (peer_test.go, log_test.go).
//   - While enough orderers are ready, a transaction is committed, and a ready peer follows the chain (progress_test.go).
//   - After the last step only the faults among a quorum and some members are healed. These peers commit and agree without an
//     operator (quorum_test.go), also after lasting outages (outages_test.go).
//   - A restored orderer waits for a member that was absent at its backup. If retired members hold up a start, the status gives a remedy
//     that works (retirement_test.go).
//   - A backlog leaves the ledger's reserve free, and a start needs no space for it (smalldisk_test.go).
//   - When all peers run, they become ready, commit each acknowledged transaction that has not expired, and fetch the old blocks that
//     they should keep (progress_test.go).
//   - With BFT no operator has to act while a quorum of the orderers has its state, and markers are no payloads (bft_test.go).
//   - While enough orderers are ready, a leader that steps down gets a successor (stepdown_test.go).
//   - No block has a payload of a key that may not write at its height (writers_test.go).
//   - In the end all peers know the current tags of all others, whatever has become of their homes (tags_test.go).
//   - Each application gets each block once, and has the state and the results that follow from the chain (app_test.go).
//   - With snapshots that holds although all peers prune and applications lose their state. In the end the orderers certify a new
//     snapshot, and each peer proves a result (snapshots_test.go).
//   - Despite mishaps with the state (mishaps_test.go), and with operators who do whatever a status advises (advice_test.go), the right
//     state can always be rebuilt (copies_test.go), and in the end all replicas have it.
//
// Some lives have further faults. A flag of the test gives them to all:
//
//   - With -outages (otherwise one life in five), the only bootstrap peer is gone, members only dial out, orderers stop, and sites or
//     links are cut. Pools and disks are small, backlogs are large, and limits are lowered.
//   - With -snapshots (otherwise some lives without outages), applications lose their state, processes are killed within snapshots and
//     restores, and chunks are damaged.
//   - With -mishaps (otherwise three in ten), restores fail, states are put back, an orderer executes a block wrongly, and disks are
//     tight. No correct replica may be told that it has diverged.
//
// For example:
//
//	go test -v -run TestLargeLives -timeout 0 ./internal/test/generators/life -mishaps -explore.all -explore.for 30m
//
// A new operator action needs a row in [actions], and a new remedy in a status needs one in [remedies].
package life

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/generators/explore"
)

// setup is what does not change during a life, and the network at its start.
type setup struct {
	Peers, Orderers int
	FirstOrderer    int      // the orderers are the peers from this one on; the anchor is peer 0
	BFT             bool     // of the genesis
	Permissioned    bool     // of the genesis
	Writers         bool     // the genesis lists the client and the guest
	Guest           bool     // see guestKey
	Apps            bool     // each peer has an application
	SnapshotSeconds int      // snapshot_interval; zero: the applications have no snapshots
	Mishaps         bool     // see mishaps_test.go
	Coded           bool     // blocks are erasure-coded
	Neighbours      int      // how many each peer selects, if the network is no full mesh
	Lifetime        uint64   // max_lifetime of the genesis
	MaxLifetime     uint64   // the administrators never set more
	AnchorKeep      uint64   // in blocks; zero: all
	Keeps           []string // the values of keep among which the other peers' operators choose
	LatencyMillis   []int    // one way, from a peer to the middle of the network; repeated for further peers
	LateSeconds     int      // the last orderer of the genesis is disconnected for so long at first
	LoadMillis      int      // time between two new transactions
	TimeoutMillis   []int    // block_timeout of each peer, repeated for further peers; zero or none: it is not set

	Outages *outageSetup `json:",omitempty"`
}

// forgets reports whether all peers delete old blocks. Only then does a long absence differ from a short one.
func (s setup) forgets() bool { return s.AnchorKeep > 0 && !slices.Contains(s.Keeps, "all") }

// step is an action of the operators.
type step struct {
	Action string
	Peer   int // selects the peer, if the action needs one
	Arg    int // selects among the action's variants
	Millis int // time until the next step
}

func TestLargeLives(t *testing.T) {
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() && !strings.HasPrefix(os.TempDir(), "/dev/shm") {
		t.Setenv("TMPDIR", "/dev/shm") // syncs to a disk would take most of the time
	}
	counts := explore.Generator[setup, step]{
		Seeds: []uint64{
			6, 8, 9, 12, 13, 31, 61,
			27,   // the orderers have to find each other without their bootstrap peer
			18,   // a backlog fills a small disk, whose peer then restarts
			22,   // the only orderer's members are replaced while all peers are stopped
			689,  // ends with a wiped orderer, which always needs a marker
			130,  // the only state is put back after a failed restore
			760,  // two peers join while the only orderer is wrong
			404,  // the only replica returns late and empty, and no snapshot is certified
			464,  // the only orderer's disk stays tight
			1104, // its one snapshot is unreadable, and it has pruned the blocks of the members' older one
		},
		Make:   generate,
		MaxCPU: 2 * time.Minute, // the longest lives take half a minute
		Run: func(t *testing.T, c explore.Case[setup, step]) {
			synctest.Test(t, func(t *testing.T) { live(t, c) })
		},
	}.Explore(t)
	t.Log(counts)
	if explore.Fixed() && !t.Failed() && (counts["blocks"] == 0 || counts["retries"] == 0 || counts["snapshots"] == 0 || counts[tagAction] == 0) {
		t.Error("the lives lack blocks, retries, snapshots or tags")
	}
	if explore.Fixed() && !t.Failed() && (counts[switchAction] == 0 || counts["markers"] == 0 || counts[rollBackAction] == 0) {
		t.Error("the lives lack a switch to BFT, markers or an old copy of an orderer")
	}
	if explore.Fixed() && !t.Failed() && (counts[stepDownAction] == 0 || counts[gossipAction] == 0) {
		t.Error("the lives lack a leader that steps down, or changes of the gossip")
	}
	if explore.Fixed() && !t.Failed() && (counts[accessAction] == 0 || counts[guestAction] == 0 || counts["transactions of the guest"] == 0) {
		t.Error("the lives lack changes of the writers")
	}
	if explore.Fixed() && !t.Failed() && (counts["results"] == 0 || counts[restartAppAction]+counts[crashAppAction] == 0) {
		t.Error("the lives lack results, or restarts of an application")
	}
	if explore.Fixed() && !t.Failed() && (counts["restores"] == 0 || counts["proofs"] == 0) {
		t.Error("the lives lack restored snapshots, or proofs of results")
	}
	if explore.Fixed() && !t.Failed() && (counts[healedQuorums] == 0 || counts[retireAction] == 0 || counts[replaceMemberAction] == 0) {
		t.Error("the lives lack a quorum that is healed alone, a bootstrap peer that is gone, or retired members")
	}
	if explore.Fixed() && !t.Failed() && (counts[lateMemberAction] == 0 || counts[retiredByAdvice] == 0) {
		t.Error("the lives lack a restore without a late member, or members that an operator retires")
	}
	if explore.Fixed() && !t.Failed() && (counts[refusedForDisk] == 0 || counts[restartSmallAction] == 0) {
		t.Error("the lives lack a backlog that fills a small disk, or a restart with it")
	}
	for _, name := range []string{"failed restores", "states put back", divergeAction, returnAction, tightDiskAction} {
		if explore.Fixed() && !t.Failed() && counts[name] == 0 {
			t.Errorf("the lives lack the mishap %q", name)
		}
	}
}

// live runs a life.
func live(t *testing.T, c explore.Case[setup, step]) {
	w := newNetwork(t, c.Seed, c.Setup)
	w.converge()
	if w.history.markers() > 0 {
		w.fail("an orderer with a new key needs a marker", "the last one was %d s late", c.Setup.LateSeconds)
	}
	w.isUp.Store(true)
	w.beginArchive()
	if c.Setup.Outages != nil {
		w.pass(acquaintanceTime)
	}

	for _, s := range c.Steps {
		w.logf("step %+v", s)
		if actionNamed(t, s.Action).run(w, s) {
			explore.Count(s.Action, 1)
		} else {
			w.logf("the step does not apply")
		}
		w.pass(time.Duration(s.Millis) * time.Millisecond)
	}
	w.checkQuorumAlone()

	w.logf("the operators bring all peers back")
	w.settle()
	w.checkCertificates()
	w.checkApps()
	w.checkOldBlocks()
	w.checkTags()
	w.end()
}

// generate returns the life of a seed. Each life uses a random subset of the actions, and most steps concern one peer: some defects need
// several steps of a few kinds, and other kinds would undo them (Groce et al., "Swarm Testing", 2012).
func generate(seed uint64) (setup, []step) {
	if hasOutages(seed) {
		return generateOutages(seed)
	}
	if hasMishaps(seed) {
		return generateMishaps(seed)
	}

	rng := rand.New(rand.NewPCG(seed, 0))
	s := generateSetup(rng)
	var names []string
	for len(names) < 6 {
		names = nil
		for _, a := range actions {
			if rng.IntN(5) < 2 || a.name == "long absence" && s.forgets() {
				for range a.weight {
					names = append(names, a.name)
				}
			}
		}
	}
	steps := make([]step, 6+rng.IntN(12))
	favourite := rng.IntN(60)
	for i := range steps {
		steps[i] = step{
			Action: choose(rng, names...), Peer: choose(rng, favourite, rng.IntN(60)), Arg: rng.IntN(720),
			Millis: rng.IntN(choose(rng, 50, 500, 2000, 6000)),
		}
	}
	s.TimeoutMillis = variant(int(seed/2%4), nil, []int{300}, nil, []int{0, 300, 20})
	if explore.UsesBFT(seed) {
		steps = addBFT(rng, &s, steps)
	}
	if rng.IntN(4) == 0 { // transactions are routed, and blocks follow trees
		s.Neighbours, s.Peers = 4, 9
	}
	steps = addWriters(seed, &s, steps)
	steps = addTags(rng, steps)
	if hasSnapshots(seed) {
		steps = addSnapshots(rng, &s, addApps(rng, &s, steps))
	} else if seed%3 == 0 {
		s.AnchorKeep = 0 // a newcomer needs all blocks
		steps = addApps(rng, &s, steps)
	}
	if explore.UsesBFT(seed) {
		steps = addStepDowns(rng, steps)
	}
	if seed%7 == 6 {
		steps = addBlockRules(rng, steps)
	}
	steps = addGossip(seed, steps)
	return s, steps
}

func generateSetup(rng *rand.Rand) setup {
	s := setup{
		Orderers: choose(rng, 1, 1, 1, 2, 3, 4, 4), FirstOrderer: rng.IntN(2), Coded: rng.IntN(4) > 0,
		MaxLifetime: choose[uint64](rng, 10, 16, 16, 24, 1000), LoadMillis: choose(rng, 150, 300, 300, 700),
		Keeps: choose(rng, []string{"all"}, []string{"5"}, []string{"5", "12"}, []string{"all", "5"}, []string{"all", "5", "12", "30", "20KiB"}),
	}
	s.Peers = max(3, s.FirstOrderer+s.Orderers) + rng.IntN(2)
	s.Permissioned = s.Peers > s.Orderers && rng.IntN(3) == 0 // the list of members cannot be empty
	s.Lifetime = choose(rng, 10, s.MaxLifetime, s.MaxLifetime)
	if s.MaxLifetime < 100 && (rng.IntN(3) > 0 || !slices.Contains(s.Keeps, "all")) {
		s.AnchorKeep = s.MaxLifetime + 4
	}
	for range maxPeers {
		s.LatencyMillis = append(s.LatencyMillis, choose(rng, 1, 5, 40))
	}
	return s
}

func choose[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// variant returns the value that a step's argument selects.
func variant[T any](arg int, values ...T) T { return values[arg%len(values)] }
