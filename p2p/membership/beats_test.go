package membership

import (
	"slices"
	"testing"
	"time"
)

// Members that start at once in a large network do not keep sending their heartbeats at the same times.
func TestHeartbeatsAreSpreadOverTime(t *testing.T) {
	const cores, size, every = 50, 2500, 10 // number of simulated cores, members in the network, and seconds between heartbeats
	var records []*Record
	for i := range size {
		records = append(records, &Record{Owner: simKey(i), Version: 1})
	}
	var in [every]int
	for i := range cores {
		c := New(start, Config{Self: simKey(-1 - i), Sign: noSign}, [32]byte{byte(i)})
		c.Restore(start, records)
		for now := start; ; now = c.Deadline() {
			before := c.view.self.beat.index
			c.Tick(now)
			if past := int(now.Sub(start) / time.Second); c.view.self.beat.index > before && past >= every {
				in[past%every]++
				break
			}
		}
	}
	if most := slices.Max(in[:]); most > cores/3 {
		t.Errorf("%d members' heartbeats by second: %v, want them spread evenly", cores, in)
	}
}
