package catchup

import (
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// lagAfter returns how far a peer is behind a chain that grows by a block a second. It begins 100 blocks behind. Correct neighbours answer
// within 100 ms. The faulty one sends the same valid answers, with chunks spread evenly over just less than maxHold.
func lagAfter(limit time.Duration, blockBytes int, neighbours ...wire.PeerID) uint64 {
	const step, behind = 20 * time.Millisecond, 100
	type answer struct {
		sentRequest
		at     time.Time
		passed int
	}
	e, has := New(1, 0, func(wire.PeerID) bool { return true }), map[uint64]bool{}
	var open []*answer
	var tip, top uint64
	for took := time.Duration(0); took < limit; took += step {
		now := start.Add(took)
		top = behind + uint64(took/time.Second)
		for _, p := range neighbours {
			e.PeerUp(now, p, top, 1)
			e.PeerTip(now, p, top)
		}
		if at := e.Deadline(); !at.IsZero() && !at.After(now) {
			e.Tick(now)
		}
		for _, r := range requests(e) {
			open = append(open, &answer{sentRequest: r, at: now})
		}
		open = slices.DeleteFunc(open, func(a *answer) bool {
			takes := 100 * time.Millisecond
			if a.To == "faulty" {
				takes = maxHold - 200*time.Millisecond
			}
			blocks := min(int(a.Upto-a.From+1), max(MaxBytes/blockBytes, 1))
			total := blocks * blockBytes
			for due := int(int64(total) * int64(min(now.Sub(a.at), takes)) / int64(takes)); a.passed < total; {
				size := min(message.PayloadBytes, blockBytes-a.passed%blockBytes)
				if a.passed+size > due {
					return false
				}
				piece(e, now, a.To, a.RequestID, size)
				a.passed += size
				if height := a.From + uint64(a.passed/blockBytes) - 1; a.passed%blockBytes == 0 && e.OnBlock(now, a.To, a.RequestID, height, blockBytes) {
					for has[height] = true; has[tip+1]; tip++ {
						e.Accepted(now, tip+1)
					}
				}
			}
			ended(e, now, a.To, a.RequestID, top, 1)
			return true
		})
	}
	return top - tip
}

// A neighbour whose answers end just before they count as slow does not keep a peer from the head.
func TestNeighbourBelowMaxHoldDoesNotSetThePace(t *testing.T) {
	for _, c := range []struct {
		blockBytes int
		correct    []wire.PeerID
	}{{1_100_000, []wire.PeerID{"a"}}, {2_000_000, []wire.PeerID{"a"}}, {2_000_000, []wire.PeerID{"a", "b", "c"}}} {
		if lag := lagAfter(30*time.Second, c.blockBytes, c.correct...); lag > Gap {
			t.Fatalf("without the faulty neighbour the peer is %d blocks behind after 30 s", lag)
		}
		if lag := lagAfter(30*time.Minute, c.blockBytes, append(c.correct, "faulty")...); lag > Gap {
			t.Errorf("blocks of %d kB, %d correct neighbours: the peer was 100 blocks behind, and after 30 min it is %d behind", c.blockBytes/1000, len(c.correct), lag)
		}
	}
}
