package spread

import (
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
)

func TestLateSlicesCompleteABlock(t *testing.T) {
	const waitMs = 300
	for _, c := range []struct {
		name       string
		arriveAtMs int
		wantRepair bool
	}{
		{"during the wait", waitMs - 100, false},
		{"during the repair", waitMs + 300, true},
	} {
		s, d := open("p99", 5), described(t, 1, 200_000)
		s.SetSliceWait(func(time.Time) time.Duration { return waitMs * time.Millisecond })
		s.Announced(start, producer, d, 1, true)
		s.IDListDecoded(start, d.ID, func(symbol int) bool { return symbol%2 == 0 })

		var isComplete, hasAsked bool
		for ms := 1; ms < c.arriveAtMs*5/4 && !isComplete; ms++ {
			s.Tick(at(ms))
			messages, others := drained(s)
			hasAsked = hasAsked || len(messages) > 0

			rebuilds := func(part message.Part) bool {
				return slices.Contains(others, effect.Effect(effect.Rebuild{Block: d.ID, Part: part}))
			}
			if rebuilds(message.PartIDList) {
				s.IDListDecoded(at(ms), d.ID, func(symbol int) bool { return symbol%2 == 0 || ms >= c.arriveAtMs })
			}
			isComplete = rebuilds(message.PartBody)
		}

		if !isComplete || hasAsked != c.wantRepair {
			t.Errorf("%s: the block is complete: %v; the peer has asked for help: %v", c.name, isComplete, hasAsked)
		}
	}
}
