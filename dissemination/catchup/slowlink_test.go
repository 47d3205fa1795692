package catchup

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// slowLink is a downlink of 1 Mbit/s, which the answers of honest neighbours share equally.
type slowLink struct {
	neighbours, blockBytes int
	behind                 uint64        // blocks at the start
	blockEvery             time.Duration // zero: the chain does not grow
	faulty                 int
	pruned                 int // neighbours that have only the last 100 blocks
	watch                  func(e *Engine, took time.Duration)
}

// run returns the heights of the peer and of the chain when the peer has caught up with a chain that does not grow, or after a time.
func (l slowLink) run(limit time.Duration) (tip, top uint64, took time.Duration) {
	const step, bytesPerStep = 20 * time.Millisecond, 2500
	type answer struct {
		sentRequest
		height             uint64
		got, passed, total int // bytes of the block that have arrived, those in whole chunks, and the bytes of earlier blocks
	}
	e, has := New(1, 0, func(wire.PeerID) bool { return true }), map[uint64]bool{}
	e.SetFaulty(l.faulty)
	var open []*answer
	for ; took < limit && (l.blockEvery > 0 || tip < l.behind); took += step {
		now, last := start.Add(took), top
		if top = l.behind; l.blockEvery > 0 {
			top += uint64(took / l.blockEvery)
		}
		for i := 0; i < l.neighbours && top > last; i++ {
			base := uint64(1)
			if i >= l.neighbours-l.pruned {
				base = top - 100
			}
			e.PeerUp(now, wire.PeerID(fmt.Sprint(i)), top, base)
			e.PeerTip(now, wire.PeerID(fmt.Sprint(i)), top)
		}
		if at := e.Deadline(); !at.IsZero() && !at.After(now) {
			e.Tick(now)
		}
		if l.watch != nil {
			l.watch(e, took)
		}
		for _, r := range requests(e) {
			open = append(open, &answer{sentRequest: r, height: r.From})
		}
		share := bytesPerStep / max(len(open), 1)
		open = slices.DeleteFunc(open, func(a *answer) bool {
			a.got += share
			if size := min(message.PayloadBytes, l.blockBytes-a.passed); a.got >= a.passed+size {
				piece(e, now, a.To, a.RequestID, size)
				a.passed += size
			}
			if a.passed < l.blockBytes {
				return false
			}
			if e.OnBlock(now, a.To, a.RequestID, a.height, l.blockBytes) {
				for has[a.height] = true; has[tip+1]; tip++ {
					e.Accepted(now, tip+1)
				}
			}
			a.height, a.got, a.passed, a.total = a.height+1, a.got-l.blockBytes, 0, a.total+l.blockBytes
			isEnd := a.height > a.Upto || a.total+l.blockBytes > MaxBytes
			if isEnd {
				ended(e, now, a.To, a.RequestID, top, 1)
			}
			return isEnd
		})
	}
	return tip, top, took
}

// One of several orderers on a link of 1 Mbit/s lacks five of the largest blocks, which take 160 s. All neighbours are honest.
func TestOrdererOnASlowLinkCatchesUp(t *testing.T) {
	for _, neighbours := range []int{3, 12, 30} {
		if tip, top, took := (slowLink{neighbours: neighbours, blockBytes: 4_000_000, behind: 5, faulty: 2}).run(time.Hour); tip < top {
			t.Errorf("with %d neighbours it has %d of %d blocks after %v", neighbours, tip, top, took)
		}
	}
}

// The chain takes half of the link.
func TestOrdererOnASlowLinkKeepsUp(t *testing.T) {
	for _, faulty := range []int{1, 2} {
		l := slowLink{neighbours: 30, blockBytes: 1_000_000, behind: 5, blockEvery: 16 * time.Second, faulty: faulty}
		if tip, top, took := l.run(time.Hour); tip+Gap < top {
			t.Errorf("with %d faulty orderers to allow for, it has %d of %d blocks after %v", faulty, tip, top, took)
		}
	}
}

// A peer on a link of 1 Mbit/s is too far behind for push and pull. All neighbours are honest, and the chain leaves a good part of the link free.
func TestPeerOnASlowLinkGainsOnTheChain(t *testing.T) {
	for name, l := range map[string]slowLink{
		"4 MB, 60 % of the link":  {blockBytes: 4_000_000, blockEvery: 53 * time.Second},
		"16 MB, 40 % of the link": {blockBytes: 16_000_000, blockEvery: 320 * time.Second},
	} {
		l.neighbours, l.behind = 12, 70
		if tip, top, took := l.run(200 * l.blockEvery); top-tip >= l.behind {
			t.Errorf("%s: it was %d blocks behind, and after %v it is %d behind", name, l.behind, took, top-tip)
		}
	}
}

// The rules allow blocks of 32 MB, of which five take 21 minutes.
func TestPeerOnASlowLinkGetsTheLargestBlocks(t *testing.T) {
	for _, neighbours := range []int{12, 30} {
		if tip, top, took := (slowLink{neighbours: neighbours, blockBytes: 32_000_000, behind: 5}).run(12 * time.Hour); took > 90*time.Minute {
			t.Errorf("with %d neighbours it has %d of %d blocks after %v", neighbours, tip, top, took)
		}
	}
}

// Half of the neighbours have deleted the next blocks. The other half send them as fast as the link allows. The driver discards the
// ledger, or reports that it cannot catch up, if NextBlockLost and FirstAvailable are set.
func TestArrivingNextBlockIsNotLost(t *testing.T) {
	for name, l := range map[string]slowLink{
		"1 MB, 3 of 6 have it":  {neighbours: 6, pruned: 3, blockBytes: 1_000_000},
		"4 MB, 3 of 6 have it":  {neighbours: 6, pruned: 3, blockBytes: 4_000_000},
		"2 MB, 6 of 12 have it": {neighbours: 12, pruned: 6, blockBytes: 2_000_000},
		"16 MB, 1 of 3 has it":  {neighbours: 3, pruned: 2, blockBytes: 16_000_000},
	} {
		isLost := false
		l.behind, l.watch = 2000, func(e *Engine, took time.Duration) {
			if !isLost && e.Progress().NextBlockLost && e.FirstAvailable() > 0 {
				isLost = true
				t.Errorf("%s: after %v block %d counts as lost, while honest neighbours are sending it", name, took, e.tip+1)
			}
		}
		l.run(10 * time.Minute)
	}
}

// An honest neighbour sends an old block of 4 MB at 1 Mbit/s.
func TestArrivingOldBlockDoesNotStallTheBackfill(t *testing.T) {
	e := New(1, 1000, nil)
	up(e, start, "a", 1000, 1)
	e.Backfill(start, 0, 900)
	r := requests(e)[0]
	for sent := message.PayloadBytes; sent < 4_000_000; sent += message.PayloadBytes {
		now := start.Add(time.Duration(sent) * time.Second / 125_000)
		piece(e, now, "a", r.RequestID, message.PayloadBytes)
		if e.Tick(now); e.Progress().BackfillStalled {
			t.Fatalf("the backfill stalls after %v, when %d bytes of the next block have arrived", now.Sub(start), sent)
		}
	}
}
