package spread

import (
	"slices"
	"testing"

	"grapevine/dissemination/message"
)

// All other peers of a stripe are below its first relay. So it keeps the root as its parent, even if it has to request leaves.
func TestFirstRelayKeepsTheRoot(t *testing.T) {
	s, d := begun(t, 10)
	s.PeerUp(at(1000), producer)
	s.OnStripes(at(1000), producer, claim(5, 0))
	var list []sent
	for ms := 1000; ms < 4000; ms += 100 {
		s.OnAvailableShards(at(ms), "p03", &message.AvailableShards{
			ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: runsOf(slices.Values(leavesInStripe(s.entry(d.ID), 5))),
		})
		list = append(list, run(s, ms, ms+99)...)
	}
	requests, _ := only[*message.GetShards](list)
	if grafts, _ := grafted(list, 5); len(grafts) > 0 || len(requests) == 0 {
		t.Errorf("grafts at %v and %d requests, want only requests", grafts, len(requests))
	}
}

func leavesInStripe(b *entry, stripe int) []int {
	return slices.DeleteFunc(slices.Collect(b.plannedLeaves(message.PartBody)), func(leaf int) bool { return b.stripeOf(message.PartBody, leaf) != stripe })
}
