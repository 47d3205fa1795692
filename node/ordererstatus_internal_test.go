package node

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// An orderer with a wrong clock counts as not voting, in its own view and in that of the others. One faulty orderer cannot make another
// one look wrong.
func TestOrdererWithAWrongClockDoesNotVote(t *testing.T) {
	for _, c := range []struct {
		ahead []time.Duration // in seconds, of this node's clock, which is the first
		wrong []int
	}{
		{[]time.Duration{0, 0, 1, 40}, []int{3}},
		{[]time.Duration{0, -40, -40, -39}, []int{0}},
		{[]time.Duration{0, 20, -5, 25}, nil},
		{[]time.Duration{0, 0, 40, 40}, nil},
		{[]time.Duration{0, 40}, nil},
	} {
		s := &ordererStatus{self: "0"}
		for i, ahead := range c.ahead {
			s.orderers = append(s.orderers, ordererRecord{Member: p2p.Member{Peer: wire.PeerID(fmt.Sprint(i)), Neighbour: i > 0, ClockOffset: ahead * time.Second}, reachable: true})
		}
		s.compareClocks()
		for i, o := range s.orderers {
			if o.isRunning() == slices.Contains(c.wrong, i) {
				t.Errorf("with clocks that are %d s ahead, orderer %d counts as running: %v", c.ahead, i, o.isRunning())
			}
		}
	}
}
