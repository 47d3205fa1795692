package catchup

import (
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A faulty neighbour sends each chunk of the next block just in time. The peer soon asks another neighbour. If that one is as slow, the
// peer's own link may be the cause, and it asks a third only if two may be faulty.
func TestNextBlockIsNotHeld(t *testing.T) {
	for faulty, want := range map[int]uint64{0: 2, 2: 3} {
		e := New(1, 0, nil)
		e.SetFaulty(faulty)
		for _, p := range []wire.PeerID{"a", "b", "c", "d"} {
			e.PeerUp(start, p, minRangeBlocks, 1)
		}
		var open []sentRequest
		for now := start; now.Sub(start) <= 4*maxHold; now = now.Add(time.Second) {
			e.Tick(now)
			open = append(open, requests(e)...)
			for _, r := range open {
				piece(e, now, r.To, r.RequestID, minRate+1)
			}
			if held := now.Sub(start); (len(open) == 1) != (held < maxHold) {
				t.Errorf("%d faulty: after %v, %d neighbours are asked for the next block", faulty, held, len(open))
			}
		}
		if got := e.Stats().Requests; got != want {
			t.Errorf("%d faulty: %d requests, want %d", faulty, got, want)
		}
	}
}

// While push delivers a block fast enough, catch-up does not fetch it, too. A sole source has to be faster than several.
func TestPushedBlocksAreNotRequested(t *testing.T) {
	for name, c := range map[string]struct {
		rates  map[wire.PeerID]int // bytes a second, of each neighbour that has the block
		active bool
	}{
		"the only neighbour":      {map[wire.PeerID]int{"a": 250_000}, false},
		"the only one, slowly":    {map[wire.PeerID]int{"a": 20_000}, true},
		"two on a slow link":      {map[wire.PeerID]int{"a": 50_000, "b": 30_000, "c": 0}, false},
		"a sole source":           {map[wire.PeerID]int{"a": 250_000, "b": 10_000}, true},
		"a sole source, but fast": {map[wire.PeerID]int{"a": 2_000_000, "b": 0}, false},
	} {
		e := New(1, 0, nil)
		for p := range c.rates {
			e.PeerUp(at(0), p, 2, 1)
		}
		for ms := 0; ms <= 3000; ms += 100 {
			for p, rate := range c.rates {
				e.NextProgressed(p, rate/10)
			}
			e.Tick(at(ms))
		}
		if e.Active() != c.active {
			t.Errorf("%s: catch-up is active: %v, want %v", name, e.Active(), c.active)
		}
	}
}

// A faulty neighbour sends each chunk of a page of 2 MiB just in time. Two others have the snapshot.
func TestSnapshotIsNotHeld(t *testing.T) {
	e, now := newcomer(), start
	up(e, now, "a", 1000, 1)
	r := wantSnapshot(t, e, "a", 900, 1)
	up(e, now, "b", 1000, 1)
	up(e, now, "c", 1000, 1)
	for sent := 0; len(requests(e)) == 0; {
		if now = e.Deadline(); sent+message.PayloadBytes < 2*MaxSnapshotPage {
			now, sent = now.Add(-100*time.Millisecond), sent+message.PayloadBytes
			piece(e, now, "a", r.RequestID, message.PayloadBytes)
		}
		e.Tick(now)
	}
	if took := now.Sub(start); took > 15*time.Second {
		t.Errorf("another neighbour is asked after %v", took.Round(time.Second))
	}
}

// On a slow link each page gets a competitor, which begins with the first page.
func TestCompetitorDoesNotUndoPages(t *testing.T) {
	e := newcomer()
	up(e, start, "a", 1000, 1)
	first := wantSnapshot(t, e, "a", 900, 1)
	up(e, start, "b", 1000, 1)
	e.OnSnapshot(start, "a", first.RequestID, 10, false, 100)
	ended(e, start, "a", first.RequestID, 1000, 1)
	second, now := wantSnapshot(t, e, "a", 900, 11), start
	for ; now.Sub(start) <= maxHold; now = now.Add(time.Second) {
		piece(e, now, "a", second.RequestID, minRate+1)
		e.Tick(now)
	}
	competitor := wantSnapshot(t, e, "b", 900, 1)
	e.OnSnapshot(now, "a", second.RequestID, 20, false, 100)
	ended(e, now, "a", second.RequestID, 1000, 1)
	e.OnSnapshot(now, "b", competitor.RequestID, 10, false, 100)
	ended(e, now, "b", competitor.RequestID, 1000, 1)
	wantSnapshot(t, e, "a", 900, 21)
}
