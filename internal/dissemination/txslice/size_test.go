package txslice

import (
	"testing"
	"time"

	"grapevine/p2p/wire"
)

func TestSlicesAreLargerOnLongLinks(t *testing.T) {
	for linkDelay, want := range map[time.Duration]int{2 * time.Millisecond: 7, delay: 3} {
		o := New(origin, 1)
		for _, id := range ids("abcdefgh") {
			o.PeerUp(id, linkDelay, false)
		}

		if got := o.sliceCount(8000, 8); got != want {
			t.Errorf("on links of %v a batch has %d slices, want %d", linkDelay, got, want)
		}
	}
}

func TestSlicesFitTheMedianPath(t *testing.T) {
	for name, c := range map[string]struct {
		payloads map[wire.PeerID]int
		want     int
	}{
		"Ethernet":        {map[wire.PeerID]int{"a": 1404, "b": 1404, "c": 1404}, 3},
		"tunnels":         {map[wire.PeerID]int{"a": 1350, "b": 1350, "c": 1404}, 4},
		"one tunnel":      {map[wire.PeerID]int{"a": 1243, "b": 1404, "c": 1404}, 3},
		"TCP":             {nil, 3},
		"tiny datagrams":  {map[wire.PeerID]int{"a": 1, "b": 29, "c": 29}, 4},
		"jumbo datagrams": {map[wire.PeerID]int{"a": 9000, "b": 9000, "c": 9000}, 3},
	} {
		o := New(origin, 1)
		for _, id := range ids("abc") {
			o.PeerUp(id, delay, false)
		}

		o.FitPackets(func(id wire.PeerID) int { return c.payloads[id] })

		if got := o.sliceCount(8200, 8); got != c.want {
			t.Errorf("%s: a batch has %d slices, want %d", name, got, c.want)
		}
	}
}
