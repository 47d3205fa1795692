package catchup

import (
	"testing"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// If the next block of the chain cannot be checked, another neighbour is asked at once, and its sender after a pause that grows.
func TestUncheckedNextBlock(t *testing.T) {
	e := New(1, 32, nil)
	e.PeerUp(at(0), "a", 400, 1)
	now := at(0)
	for pause := minPause; pause < 8*minPause; pause *= 2 {
		r := requests(e)[0]
		e.OnUnsettled("a", r.RequestID, 33)
		ended(e, now, "a", r.RequestID, 400, 1)
		if r := requests(e); len(r) > 0 || e.Deadline().Sub(now) != pause {
			t.Fatalf("requested %+v, and waits for %v, want %v", r, e.Deadline().Sub(now), pause)
		}
		now = e.Deadline()
		e.Tick(now)
	}
	r := requests(e)[0]
	e.OnUnsettled("a", r.RequestID, 33)
	ended(e, now, "a", r.RequestID, 400, 1)
	e.PeerUp(now, "b", 400, 1)
	wantRange(t, e, 33)
}

// A height that cannot be put to the test is no target, unless most neighbours have deleted the next blocks.
func TestClaimsThatAreNoTarget(t *testing.T) {
	e := New(1, 40, nil)
	e.PeerUp(at(0), "honest", 40, 1)
	e.PeerUp(at(0), "far", 1e6, 1e6)
	e.PeerUp(at(0), "other", 40, 1)
	e.PeerUp(at(0), "near", 1000, 100)
	r := requests(e)[0]
	e.OnUnsettled("near", r.RequestID, r.From)
	ended(e, at(10), "near", r.RequestID, 1000, 100)
	if p := e.Progress(); p.Target != 0 || p.Claimed != 1e6 || e.Active() {
		t.Errorf("the progress is %+v, and the engine catches up: %v", p, e.Active())
	}
	e.PeerDown(at(20), "other")
	if p := e.Progress(); p.Target != 1e6 {
		t.Errorf("with a majority, the progress is %+v", p)
	}
}

// After a stall, neither the neighbour that claimed the block nor a new identity sets the next goal, for a while.
func TestStalledBackfill(t *testing.T) {
	e := New(1, 1000, nil)
	up(e, at(0), "honest", 1000, 500)
	up(e, at(0), "malicious", 1000, 1)
	e.Backfill(at(0), 0, 900)
	now := at(0)
	for !e.Progress().BackfillStalled {
		for _, r := range requests(e) {
			if r.To == "malicious" {
				ended(e, now, r.To, r.RequestID, 1000, 1)
			}
		}
		if now = e.Deadline(); now.IsZero() || now.Sub(start) > backfillPatience {
			t.Fatalf("the next deadline is %v", now)
		}
		e.Tick(now)
	}
	up(e, now, "honest too", 1000, 600)
	up(e, now, "malicious again", 1000, 2)
	e.PeerDown(now, "honest")
	if first := e.FirstBackfill(); first != 0 {
		t.Errorf("a claim of the blocks from %d on is believed", first)
	}
	e.Tick(now.Add(doubtTime))
	if first := e.FirstBackfill(); first != 1 {
		t.Errorf("later, neighbours can send blocks from %d on", first)
	}
}

// A neighbour that lacks the transaction IDs is not asked for them again, and not penalized.
func TestNeighbourWithoutTxIDs(t *testing.T) {
	e := New(1, 1000, nil)
	up(e, at(0), "a", 1000, 990)
	e.BackfillIDs(at(0), 900, 920)
	r := wantOld(t, e, [2]uint64{901, 920})[0]
	ended(e, at(10), "a", r.RequestID, 1000, 990)
	wantOld(t, e)
	if !r.TxIDs || e.Stats().Failures > 0 {
		t.Errorf("requested %+v, with %d failures", r, e.Stats().Failures)
	}
	up(e, at(20), "b", 1000, 990)
	r = wantOld(t, e, [2]uint64{901, 920})[0]
	e.Backfill(at(30), 900, 920)
	if r.receive(e, 40, 901) {
		t.Error("a late list is taken for a block")
	}
}

// A neighbour that can send neither enough blocks nor the IDs below them is asked for a snapshot only if no other one comes.
func TestRecentSnapshotOfAnEarlierRelease(t *testing.T) {
	for _, other := range []bool{false, true} {
		e := newcomer()
		e.PeerUp(at(0), "pruned", 1000, 980)
		e.SupportsSnapshots(at(0), "pruned")
		wantOld(t, e)
		if other {
			up(e, at(3000), "full", 1000, 1)
			wantSnapshot(t, e, "full", 900, 1)
		} else {
			e.Tick(e.Deadline())
			wantSnapshot(t, e, "pruned", 980, 1)
		}
	}
}

func TestSnapshotsAreCompared(t *testing.T) {
	type answer struct {
		base, tip, height uint64 // of the neighbour, and of the snapshot that it is asked for
		offer             Offer
		keep              bool
	}
	genuine, fork := Offer{Last: block.ID{1}, Closing: 1}, Offer{Last: block.ID{2}}
	for name, answers := range map[string][]answer{
		"an omitted renewal": {{1, 1000, 900, genuine, true}, {1, 1000, 900, genuine, false}, {1, 1000, 900, Offer{Last: genuine.Last, Closing: 2}, true}},
		"a fork comes first": {{1, 1000, 900, fork, true}, {1, 1000, 900, genuine, false}, {1, 1000, 900, genuine, true}},
		"a fork comes last":  {{1, 1000, 900, genuine, true}, {1, 1000, 900, genuine, false}, {5000, 5000, 5000, Offer{Last: fork.Last, Rules: 1}, false}},
		"a fork with later rules": {
			{5000, 5000, 5000, Offer{Last: fork.Last, Rules: 1}, true}, {1, 1000, 900, genuine, false}, {1, 1005, 900, genuine, true},
		},
		"two neighbours, of which one has former rules": {{5000, 5000, 5000, fork, true}, {1, 1000, 900, Offer{Last: genuine.Last, Rules: 1}, true}},
		"two neighbours, of which one has old blocks":   {{150, 151, 150, genuine, true}, {950, 1000, 950, Offer{Last: block.ID{3}}, true}},
	} {
		t.Run(name, func(t *testing.T) {
			e, best := newcomer(), uint64(0)
			for i, a := range answers {
				id := wire.PeerID(rune('a' + i))
				e.PeerUp(at(i), id, a.tip, a.base)
				e.SupportsTxIDs(at(i), id)
				e.SupportsSnapshots(at(i), id)
				r := wantSnapshot(t, e, id, a.height, 1)
				if keep := e.OnOffer(at(i), id, r.RequestID, a.offer); keep != a.keep || e.Progress().Installing {
					t.Fatalf("%s: keep is %v, the progress %+v", id, keep, e.Progress())
				} else if keep {
					best = a.height
				}
				if i == 1 && len(answers) > 2 { // two that agree would end the search
					e.PeerUp(at(i), "c", answers[2].tip, answers[2].base)
					e.SupportsSnapshots(at(i), "c")
				}
				ended(e, at(i), id, r.RequestID, a.tip, a.base)
			}
			if len(answers) == 2 {
				e.Tick(e.Deadline())
			}
			if p := e.Progress(); !p.Installing || p.Snapshot != best {
				t.Errorf("the progress is %+v, want the snapshot at %d", p, best)
			}
		})
	}
}

// A late answer to a request for new blocks is not taken for old blocks. The driver would never get them, and the backfill would wait for ever.
func TestLateBlockIsNoOldBlock(t *testing.T) {
	e := New(1, 0, nil)
	up(e, at(0), "slow", 100, 1)
	late := requests(e)[0]
	e.Tick(e.Deadline())
	e.Accepted(at(5000), 1000) // at a snapshot
	e.Backfill(at(5000), 0, 20)
	if late.receive(e, 6000, 1) {
		t.Error("the driver has to keep the block")
	}
	up(e, at(7000), "honest", 1000, 1)
	wantOld(t, e, [2]uint64{1, 20})
}
