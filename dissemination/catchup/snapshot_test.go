package catchup

import (
	"math"
	"testing"
	"time"

	"grapevine/p2p/wire"
)

// newcomer returns the engine of a peer with an empty chain, which needs 100 blocks above a snapshot.
func newcomer(preferred ...wire.PeerID) *Engine {
	e := New(1, 0, func(p wire.PeerID) bool {
		for _, q := range preferred {
			if p == q {
				return true
			}
		}
		return false
	})
	e.AllowSnapshot(100, math.MaxUint64)
	return e
}

// up adds a neighbour that can send snapshots and transaction IDs.
func up(e *Engine, now time.Time, p wire.PeerID, tip, base uint64) {
	e.PeerUp(now, p, tip, base)
	e.SupportsTxIDs(now, p)
	e.SupportsSnapshots(now, p)
}

// wantSnapshot returns the only request, which must be for the snapshot at a height, with the closing blocks from a height on.
func wantSnapshot(t *testing.T, e *Engine, to wire.PeerID, height, from uint64) sentRequest {
	t.Helper()
	r := requests(e)
	if len(r) != 1 || !r[0].Snapshot || r[0].To != to || r[0].Upto != height || r[0].From != from {
		t.Fatalf("requested %+v, want the snapshot at %d from %s with the closing blocks from %d on", r, height, to, from)
	}
	return r[0]
}

// wantRange fails unless ranges are requested, the first of which begins at a height.
func wantRange(t *testing.T, e *Engine, from uint64) {
	t.Helper()
	if r := requests(e); len(r) == 0 || r[0].Snapshot || r[0].From != from {
		t.Fatalf("requested %+v, want a range from %d on", r, from)
	}
}

func TestLongChainBeginsAtSnapshot(t *testing.T) {
	e := newcomer()
	up(e, at(0), "a", 1000, 1)
	r := wantSnapshot(t, e, "a", 900, 1)
	up(e, at(0), "b", 1000, 1)
	if r := requests(e); len(r) > 0 {
		t.Fatalf("requested %+v from a second neighbour", r)
	}
	if p := e.Progress(); !p.Joining || p.Snapshot != 900 || p.Target != 1000 {
		t.Errorf("the progress is %+v", p)
	}
	piece(e, at(10), "a", r.RequestID, 5000)
	if e.OnSnapshot(at(10), "a", r.RequestID, 300, false, 100) {
		t.Fatal("an incomplete snapshot is to be installed")
	}
	ended(e, at(10), "a", r.RequestID, 1001, 1)
	r = wantSnapshot(t, e, "a", 900, 301) // the rest of the closing blocks
	if !e.OnSnapshot(at(20), "a", r.RequestID, 900, true, 100) {
		t.Fatal("a complete snapshot is not to be installed")
	}
	ended(e, at(20), "a", r.RequestID, 1001, 1)
	if r := requests(e); len(r) > 0 {
		t.Fatalf("requested %+v before the snapshot was installed", r)
	}
	e.Accepted(at(30), 900)
	wantRange(t, e, 901)
}

// The rules after the last closing block may require more blocks above the snapshot than those of the genesis.
func TestSnapshotIsLowerIfTransactionsLiveLonger(t *testing.T) {
	e := newcomer()
	up(e, at(0), "a", 1000, 1)
	r := wantSnapshot(t, e, "a", 900, 1)
	if e.OnSnapshot(at(10), "a", r.RequestID, 900, true, 400) {
		t.Fatal("a snapshot is installed that has too few blocks above it")
	}
	ended(e, at(10), "a", r.RequestID, 1000, 1)
	r = wantSnapshot(t, e, "a", 600, 1)
	if !e.OnSnapshot(at(20), "a", r.RequestID, 600, true, 400) {
		t.Fatal("the lower snapshot is not installed")
	}
}

func TestShortChainIsFetchedWhole(t *testing.T) {
	e := newcomer()
	up(e, at(0), "a", 200, 1)
	wantRange(t, e, 1)
	full := New(1, 0, nil) // a peer that needs all blocks
	up(full, at(0), "a", 1000, 1)
	wantRange(t, full, 1)
	behind := New(1, 5, nil)
	behind.AllowSnapshot(100, math.MaxUint64)
	up(behind, at(0), "a", 1000, 1)
	wantRange(t, behind, 6)
}

// The application behind the peer needs the blocks from 51 on.
func TestSnapshotIsBelowTheApplicationsFirstBlock(t *testing.T) {
	e := New(1, 0, nil)
	e.AllowSnapshot(100, 50)
	up(e, at(0), "pruned", 1000, 80)
	if r := requests(e); len(r) > 0 {
		t.Fatalf("requested %+v from a neighbour without block 51", r)
	}
	up(e, at(1), "full", 1000, 30)
	wantSnapshot(t, e, "full", 50, 1)
}

// If no neighbour has the first block, even a short chain begins at a snapshot: at the first block that a neighbour has.
func TestPrunedChainBeginsAtItsBase(t *testing.T) {
	e := newcomer()
	up(e, at(0), "a", 60, 40)
	wantSnapshot(t, e, "a", 40, 1)
	if first := e.FirstAvailable(); first != 0 {
		t.Errorf("reports that the first available block is %d, while it fetches a snapshot", first)
	}
}

// Neighbours with old software get no requests for snapshots. If no other neighbour comes, they are asked for all blocks.
func TestOldNeighboursAreAskedForBlocks(t *testing.T) {
	e := newcomer()
	e.PeerUp(at(0), "old", 1000, 1)
	if r := requests(e); len(r) > 0 {
		t.Fatalf("requested %+v at once", r)
	}
	if d := e.Deadline(); !d.Equal(at(0).Add(snapshotWait)) {
		t.Fatalf("the deadline is %v after the start", d.Sub(start))
	}
	e.Tick(at(0).Add(snapshotWait))
	wantRange(t, e, 1)

	e = newcomer()
	e.PeerUp(at(0), "old", 1000, 1)
	up(e, at(1000), "new", 1000, 1)
	wantSnapshot(t, e, "new", 900, 1)
}

// A neighbour whose snapshot is invalid or late is replaced by the next one, which is asked for all pages.
func TestNextNeighbourIsAskedForSnapshot(t *testing.T) {
	e := newcomer("a")
	up(e, at(0), "a", 1000, 1)
	r := wantSnapshot(t, e, "a", 900, 1)
	e.OnSnapshot(at(10), "a", r.RequestID, 300, false, 100)
	up(e, at(10), "b", 1000, 1)
	up(e, at(10), "c", 1000, 1)
	e.RequestFailed(at(20), "a", r.RequestID)
	second := requests(e)
	if len(second) != 1 || second[0].To == "a" || !second[0].Snapshot || second[0].From != 1 {
		t.Fatalf("after an invalid page requested %+v, want the whole snapshot from another neighbour", second)
	}
	e.Tick(at(20).Add(minTimeout)) // no answer
	third := requests(e)
	if len(third) != 1 || third[0].To == "a" || third[0].To == second[0].To {
		t.Fatalf("after a time-out requested %+v, want the third neighbour", third)
	}
	if e.OnSnapshot(at(4000), second[0].To, second[0].RequestID, 900, true, 100); !e.snapshot.complete {
		t.Error("a late snapshot is not used")
	}
	if e.OnSnapshot(at(4000), third[0].To, third[0].RequestID, 900, true, 100) {
		t.Error("two snapshots are installed")
	}
}

// A neighbour that can send neither transaction IDs nor enough blocks above the snapshot is asked last, and preferred ones first.
func TestChoiceOfNeighbourForSnapshot(t *testing.T) {
	for i := range 10 {
		e := newcomer("first", "friend", "pruned friend")
		up(e, at(0), "first", 1000, 1)
		r := wantSnapshot(t, e, "first", 900, 1)
		for _, p := range []wire.PeerID{"stranger", "friend", "another stranger"} {
			up(e, at(0), p, 1000, uint64(1+i)) // the numbers differ, and so do the random choices
			e.rng.Uint64()
		}
		e.PeerUp(at(0), "pruned friend", 1000, 950)
		e.SupportsSnapshots(at(0), "pruned friend")
		e.RequestFailed(at(1), "first", r.RequestID)
		r = wantSnapshot(t, e, "friend", 900, 1)
		e.RequestFailed(at(2), "friend", r.RequestID)
		for range 2 {
			r = requests(e)[0]
			if r.To == "pruned friend" {
				t.Fatal("a neighbour with too few blocks is asked before one that has enough")
			}
			e.RequestFailed(at(3), r.To, r.RequestID)
		}
		e.Tick(at(3).Add(snapshotWait))
		wantSnapshot(t, e, "pruned friend", 950, 1)
	}
}

// A stranger claims a long chain, and never answers. The peers that this one has selected say that the chain is short.
func TestFalseClaimsDoNotDelayShortChain(t *testing.T) {
	e := newcomer("friend")
	up(e, at(0), "friend", 150, 1)
	requests(e)
	up(e, at(0), "stranger", 1e9, 1)
	for _, r := range requests(e) {
		if r.Snapshot {
			t.Errorf("requested %+v", r)
		}
	}
}

// A peer whose snapshot could not be installed fetches all blocks.
func TestFailedSnapshot(t *testing.T) {
	e := newcomer()
	up(e, at(0), "a", 1000, 1)
	r := wantSnapshot(t, e, "a", 900, 1)
	e.OnSnapshot(at(10), "a", r.RequestID, 900, true, 100)
	ended(e, at(10), "a", r.RequestID, 1000, 1)
	e.SnapshotFailed(at(20))
	wantRange(t, e, 1)
}

// A peer that has blocks looks for a snapshot only if it is told to, and then one above its chain.
func TestNewBase(t *testing.T) {
	e := New(1, 50, nil)
	up(e, at(0), "a", 1000, 700)
	if r := requests(e); len(r) > 0 || e.FirstAvailable() != 0 { // no neighbour is preferred
		t.Fatalf("requested %+v", r)
	}
	if !e.NewBase(at(0), 100, math.MaxUint64) || e.NewBase(at(0), 100, math.MaxUint64) {
		t.Error("the search begins twice, or not at all")
	}
	r := wantSnapshot(t, e, "a", 900, 1)
	if !e.OnSnapshot(at(10), "a", r.RequestID, 900, true, 100) {
		t.Fatal("the snapshot is not to be installed")
	}
	ended(e, at(10), "a", r.RequestID, 1000, 700)
	e.Accepted(at(20), 900)
	wantRange(t, e, 901)
	if p := e.Progress(); p.Joining {
		t.Errorf("the progress is %+v", p)
	}
}
