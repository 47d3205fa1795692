package catchup

import (
	"testing"
	"time"
)

func TestLivePeerRequestsNoBlocksThatAwaitSlices(t *testing.T) {
	e := New(1, 100, nil)
	e.SetAwaited(func(_ time.Time, height uint64) bool { return height > 120 })
	e.PeerUp(at(0), "a", 101, 1)
	e.PeerUp(at(0), "b", 130, 1)

	if r := requests(e); len(r) != 1 || r[0].From != 101 || r[0].Upto != 120 {
		t.Fatalf("requested %+v, want 101 to 120", r)
	}

	e.Accepted(at(1), 101)
	e.PeerTip(at(1), "a", 120)
	e.Proven(at(1), 120)
	if !e.Brings(120) || e.Brings(121) {
		t.Error("want only the requested blocks to need no repair")
	}
}

func TestOneFalseHeightSuspendsNoRepair(t *testing.T) {
	e := New(1, 100, nil)
	e.PeerUp(at(0), "a", 101, 1)
	e.PeerUp(at(0), "b", 101, 1)
	e.PeerUp(at(0), "liar", 1000, 1)

	if len(requests(e)) == 0 || e.Brings(101) || e.Brings(102) {
		t.Error("want requests, on which the peer does not rely")
	}
}

func TestRestOfAFullAnswerIsSharedOut(t *testing.T) {
	e := New(1, 100, nil)
	e.noteSize(MaxBytes / 8)
	e.PeerUp(at(0), "a", 130, 1)
	first := requests(e)[0]

	piece(e, at(100), "a", first.RequestID, MaxBytes)
	e.OnBlock(at(100), "a", first.RequestID, 101, MaxBytes)
	ended(e, at(100), "a", first.RequestID, 130, 1)

	if r := requests(e); len(r) != 1 || r[0].From != 102 || r[0].Upto != 102 {
		t.Errorf("requested %+v, want only the one block that fits into an answer", r)
	}
}
