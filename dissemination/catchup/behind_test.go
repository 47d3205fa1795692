package catchup

import (
	"testing"
	"time"
)

func TestPeerIsLiveOrBehind(t *testing.T) {
	s, start := standing{firstTip: 100}, time.Unix(1000, 0)
	for _, step := range []struct {
		what           string
		second         int
		tip, confirmed uint64
		wantBehind     bool
	}{
		{"a few blocks after a start", 0, 100, 106, false},
		{"more of them", 0, 100, 107, true},
		{"it gains slowly", 3, 107, 115, true},
		{"it gains within a second", 4, 115, 120, false},
		{"a short gap", 8, 116, 130, false},
		{"the gap lasts", 9, 117, 135, true},
		{"near the tip", 15, 150, 152, false},
		{"a long gap", 17, 150, 175, true},
		{"it gains slowly again", 18, 175, 220, true},
		{"a fast chain", 19, 220, 270, false},
		{"it keeps up with that", 19, 240, 290, false},
		{"it no longer does", 21, 250, 300, true},
		{"most neighbours are not ahead after all", 22, 250, 0, false},
	} {
		s.update(start.Add(time.Duration(step.second)*time.Second), step.tip, step.confirmed)
		if s.isBehind != step.wantBehind {
			t.Fatalf("%s: the peer is behind: %v", step.what, s.isBehind)
		}
	}
}

func TestMinorityCannotPauseAPeer(t *testing.T) {
	e, now := New(1, 100, nil), time.Unix(1000, 0)
	e.PeerUp(now, "a", 100, 1)
	e.PeerUp(now, "liar", 5000, 1)
	if e.Progress().Behind || e.Brings(101) {
		t.Error("one of two neighbours keeps the peer from new blocks")
	}

	e.PeerTip(now, "a", 5000)
	if !e.Progress().Behind || !e.Brings(4000) {
		t.Error("the peer is live, although all neighbours are far ahead")
	}
}
