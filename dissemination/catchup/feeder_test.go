package catchup

import (
	"fmt"
	"testing"
	"time"

	"grapevine/p2p/wire"
)

// A returning peer may discard its blocks. The chain grows by a block of 50 kB a second. Its correct neighbours keep the last 1,000, and could
// send a snapshot. A faulty member has kept all blocks, and sends them more slowly than the chain grows.
func TestSlowFeederDoesNotHoldAReturningPeer(t *testing.T) {
	const blockBytes = 50_000
	for _, c := range []struct {
		correct int
		every   time.Duration
	}{{2, 80 * time.Second}, {8, 3 * time.Second}} {
		e := New(1, 100, func(wire.PeerID) bool { return true })
		tip, top := uint64(100), uint64(0)
		var held *sentRequest
		for took := time.Duration(0); took <= 2*time.Hour && e.FirstAvailable() == 0; took += time.Second {
			now := start.Add(took)
			top = 10_000 + uint64(took/time.Second)
			e.PeerUp(now, "faulty", top, 1)
			for i := range c.correct {
				p := wire.PeerID(fmt.Sprint(i))
				up(e, now, p, top, top-1000)
				e.PeerTip(now, p, top)
				e.PeerBase(now, p, top-1000)
			}
			e.Tick(now)
			for _, r := range requests(e) {
				held = &r
			}
			if held != nil && took%c.every == 0 {
				piece(e, now, "faulty", held.RequestID, blockBytes)
				if e.OnBlock(now, "faulty", held.RequestID, held.From, blockBytes) {
					tip++
					e.Accepted(now, tip)
				}
				ended(e, now, "faulty", held.RequestID, top, 1)
				held = nil
			}
		}
		if e.FirstAvailable() == 0 {
			t.Errorf("%d correct neighbours, a block every %v: the peer was 9900 blocks behind, after 2 h it is %d behind, and it neither looks for a snapshot nor reports an error", c.correct, c.every, top-tip)
		}
	}
}
