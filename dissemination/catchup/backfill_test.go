package catchup

import (
	"testing"

	"grapevine/p2p/wire"
)

// wantOld fails unless exactly these ranges of old blocks are requested. It returns the requests.
func wantOld(t *testing.T, e *Engine, ranges ...[2]uint64) []sentRequest {
	t.Helper()
	got := requests(e)
	if len(got) != len(ranges) {
		t.Fatalf("requested %+v, want %v", got, ranges)
	}
	for i, r := range ranges {
		if got[i].From != r[0] || got[i].Upto != r[1] || got[i].Snapshot {
			t.Fatalf("requested %+v, want %v", got, ranges)
		}
	}
	return got
}

// receive passes blocks of an answer to the engine, and reports whether the driver has to keep the last one.
func (r sentRequest) receive(e *Engine, ms int, heights ...uint64) (keep bool) {
	for _, height := range heights {
		piece(e, at(ms), r.To, r.RequestID, 1000)
		keep = e.OnBlock(at(ms), r.To, r.RequestID, height, 1000)
	}
	return keep
}

func TestOldBlocksComeFromTwoNeighbours(t *testing.T) {
	e := New(1, 1000, nil)
	for _, p := range []wire.PeerID{"a", "b", "c"} {
		up(e, at(0), p, 1000, 1)
	}
	if got := e.FirstBackfill(); got != 1 {
		t.Errorf("neighbours can send blocks from %d on", got)
	}
	e.BackfillSnapshot(at(0), 500)
	s := requests(e)
	if len(s) != 1 || !s[0].Snapshot || s[0].From != 500 || s[0].Upto != 500 {
		t.Fatalf("requested %+v, want the snapshot at height 500", s)
	}
	if e.OnBackfillSnapshot(s[0].To, s[0].RequestID, 501) || !e.OnBackfillSnapshot(s[0].To, s[0].RequestID, 500) {
		t.Fatal("the snapshot is not the requested one")
	}
	ended(e, at(10), s[0].To, s[0].RequestID, 1000, 1)
	wantOld(t, e)

	e.Backfill(at(10), 500, 570)
	r := wantOld(t, e, [2]uint64{501, 532}, [2]uint64{533, 564}) // the third neighbour remains free
	if !r[1].receive(e, 20, 533) || r[1].receive(e, 20, 533) {
		t.Error("the driver is to keep a block twice, or not at all")
	}
	ended(e, at(20), r[1].To, r[1].RequestID, 1000, 1) // its limit of bytes is reached
	next := wantOld(t, e, [2]uint64{534, 565})
	for height := uint64(501); height <= 532; height++ {
		r[0].receive(e, 30, height)
	}
	ended(e, at(30), r[0].To, r[0].RequestID, 1000, 1)
	wantOld(t, e, [2]uint64{566, 570})
	e.BackfillCommitted(at(40), 533)
	if e.backfill.bytes != 0 || len(e.backfill.received) > 0 {
		t.Errorf("%d bytes of committed blocks are counted", e.backfill.bytes)
	}
	e.StopBackfill()
	if next[0].receive(e, 50, 534) {
		t.Error("the driver is to keep a block that it does not need any more")
	}
}

// New blocks come first: while the peer catches up, it requests no old ones.
func TestOldBlocksWait(t *testing.T) {
	e := New(1, 1000, nil)
	up(e, at(0), "a", 1100, 1)
	up(e, at(0), "b", 1100, 1)
	r := requests(e)
	e.Backfill(at(0), 0, 20)
	wantOld(t, e)
	for _, r := range r {
		ended(e, at(10), r.To, r.RequestID, 1100, 1) // nothing but a penalty
	}
	e.Accepted(at(20), 1100)
	wantOld(t, e)
	if at := e.Deadline(); at.IsZero() {
		t.Fatal("the end of the penalties is not awaited")
	}
	e.Tick(e.Deadline())
	wantOld(t, e, [2]uint64{1, 20})
}

// A neighbour that sends no snapshots, or that lacks the old blocks, is not asked.
func TestWhoHasOldBlocks(t *testing.T) {
	e := New(1, 1000, nil)
	e.PeerUp(at(0), "old software", 1000, 1)
	if got := e.FirstBackfill(); got != 0 {
		t.Errorf("old software can send blocks from %d on", got)
	}
	up(e, at(0), "pruned", 1000, 400)
	if got := e.FirstBackfill(); got != 401 {
		t.Errorf("neighbours can send blocks from %d on, want the one above the first snapshot", got)
	}
	e.BackfillSnapshot(at(0), 399)
	wantOld(t, e)
	e.PeerBase(at(0), "pruned", 300) // it has fetched older blocks itself
	if s := requests(e); len(s) != 1 || s[0].To != "pruned" || s[0].Upto != 399 {
		t.Errorf("requested %+v, want the snapshot at height 399", s)
	}
}

// Blocks that the disk has not taken yet limit what is requested.
func TestOldBlocksInMemoryAreLimited(t *testing.T) {
	e := New(1, 1000, nil)
	up(e, at(0), "a", 1000, 1)
	up(e, at(0), "b", 1000, 1)
	e.Backfill(at(0), 0, 900)
	r := wantOld(t, e, [2]uint64{1, 32}, [2]uint64{33, 64})
	for height := uint64(33); height < 39; height++ {
		e.OnBlock(at(10), r[1].To, r[1].RequestID, height, 1<<20)
	}
	ended(e, at(10), r[1].To, r[1].RequestID, 1000, 1)
	wantOld(t, e) // block 1 is on its way, and there is no room for others
	e.RequestFailed(at(20), r[0].To, r[0].RequestID)
	wantOld(t, e, [2]uint64{1, 2})
}
