package catchup

import (
	"testing"
	"time"

	"grapevine/dissemination/message"
)

func TestPeerIsLiveOrBehind(t *testing.T) {
	s, start := standing{firstTip: 100}, time.Unix(1000, 0)
	for _, step := range []struct {
		what       string
		second     int
		tip, chain uint64
		wantBehind bool
	}{
		{"a few blocks after a start", 0, 100, 106, false},
		{"more of them", 0, 100, 107, true},
		{"it reaches an early proof", 1, 106, 130, true},
		{"it gains slowly", 3, 130, 138, true},
		{"it gains within a second", 4, 138, 143, false},
		{"a short gap", 7, 139, 145, false},
		{"the gap lasts", 9, 140, 146, true},
		{"near the tip", 15, 150, 152, false},
		{"a long gap", 17, 150, 175, true},
		{"it gains slowly again", 18, 175, 220, true},
		{"a fast chain", 19, 220, 270, false},
		{"it keeps up with that", 19, 240, 290, false},
		{"it no longer does", 21, 250, 300, true},
		{"no neighbour is ahead after all", 22, 250, 0, false},
		{"a short outage ends", 25, 250, 262, false},
		{"repairs do not close its gap", 27, 256, 270, true},
		{"ranges do", 28, 275, 277, false},
		{"the last of them takes long", 30, 275, 285, false},
		{"it takes too long", 32, 275, 295, true},
	} {
		s.update(start.Add(time.Duration(step.second)*time.Second), step.tip, step.chain)
		if s.isBehind != step.wantBehind {
			t.Fatalf("%s: the peer is behind: %v", step.what, s.isBehind)
		}
	}
}

func TestOnlyAProofPausesAPeer(t *testing.T) {
	e := New(1, 100, nil)
	e.PeerUp(at(0), "a", 5000, 1)
	e.PeerUp(at(0), "b", 5000, 1)
	if e.Progress().Behind || e.Brings(101) {
		t.Error("claims keep the peer from new blocks")
	}

	e.PeerSealed(at(0), "a", 5000)
	if p := e.Progress(); !p.Behind || p.ChainHeight != 5000 || !e.Brings(4000) {
		t.Errorf("after a seal far ahead, the progress is %+v", p)
	}

	e.RejectAboveTip(at(0))
	if e.Progress().Behind {
		t.Error("the proof outlasts the rules by which it was verified")
	}
}

func TestHeightThatNoNeighbourHasPausesNoPeer(t *testing.T) {
	e := New(1, 100, nil)
	e.PeerUp(at(0), "a", 100, 1)
	e.Proven(at(0), 5000)
	if e.Progress().Behind {
		t.Error("the peer waits for ranges that nobody can send")
	}
}

func TestRangesProveThatAnIdleChainIsLongerOnlyWhileTheyArrive(t *testing.T) {
	e, now := New(1, 100, nil), at(0)
	e.PeerUp(now, "a", 5000, 1)
	e.Accepted(now, 132)
	if !e.Progress().Behind {
		t.Error("the peer is live after a whole range")
	}

	e.PeerUp(now.Add(maxLiveLag), "liar", 9000, 1)
	if e.Progress().Behind {
		t.Error("a claim keeps the peer behind")
	}
}

func TestRangesBringTheFirstBlocksAfterAPause(t *testing.T) {
	e, now := New(1, 100, nil), at(0)
	e.PeerUp(now, "a", 110, 1)
	e.PeerSealed(now, "a", 110)
	e.Accepted(now, 110)
	e.PeerUp(now, "b", 110, 1)
	requests(e)

	e.PeerSealed(now.Add(resumeLag/2), "b", 111)
	if r := requests(e); e.Progress().Behind || len(r) != 1 || r[0].From != 111 {
		t.Errorf("just after the pause, the progress is %+v, and the requests are %+v", e.Progress(), r)
	}

	e.Accepted(now.Add(resumeLag), 111)
	e.PeerUp(now.Add(resumeLag), "c", 111, 1)
	e.PeerSealed(now.Add(resumeLag), "c", 112)
	if r := requests(e); len(r) > 0 {
		t.Errorf("later the peer still requests %+v", r)
	}
}

func TestHugeFirstBlockFreesTheRestOfItsRange(t *testing.T) {
	e := New(1, 100, nil)
	e.PeerUp(at(0), "a", 130, 1)
	e.PeerUp(at(0), "b", 130, 1)
	first := requests(e)[0]

	e.OnChunk(at(0), "a", &message.Chunk{RequestID: first.RequestID, Height: 101, Length: 1000, Size: MaxBytes})
	if r := requests(e); len(r) != 1 || r[0].From != 102 || r[0].Upto != 102 {
		t.Errorf("requested %+v, want the next block from the other neighbour", r)
	}
}
