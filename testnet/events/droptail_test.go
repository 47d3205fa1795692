package events

import (
	"testing"
	"time"

	"grapevine/p2p/wire"
	"grapevine/testnet/scenario"
)

// A burst of 12 KiB takes 100 ms at 1 Mbit/s.
func TestShortQueueDropsABurstWhichIsSentAgain(t *testing.T) {
	for queue, wantsLoss := range map[scenario.Duration]bool{after(20): true, after(200): false} {
		for _, rates := range [][2]scenario.Rate{{1e6, 1e9}, {1e9, 1e6}} {
			w, f := flowOf(t, func(s *scenario.Scenario) { s.Link.Up, s.Link.Down, s.Link.Queue = rates[0], rates[1], queue })
			var at []time.Duration
			f.send(w, wire.Txs, 12<<10, heard{&at})
			w.play(w.now + int64(2*time.Second))

			if hasLoss := f.bytesLost > 0; hasLoss != wantsLoss || len(at) != 1 {
				t.Errorf("rates %v, queue %v: %d bytes were lost, and the message arrived at %v", rates, queue, f.bytesLost, at)
			}
		}
	}
}
