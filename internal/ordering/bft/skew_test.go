package bft

import (
	"testing"
	"time"

	"grapevine/block"
)

// An orderer whose clock is 40 s ahead prepares no block, so the chain stops when one other orderer does. But it commits and signs what the
// others have prepared. Its own status and theirs have to show that it cannot carry the quorum.
func TestOrdererWithAWrongClockDoesNotCountAsVoting(t *testing.T) {
	const skewed = 3
	keys, now := []block.PublicKey{{1}, {2}, {3}, {4}}, time.Unix(1e9, 0)
	set, parent := Set{Start: block.ID{9}, Orderers: keys}, Parent{Tip: block.Tip{ID: block.ID{9}}}
	var cores []*Core
	for i, key := range keys {
		cfg := Config{Self: key, Timeout: time.Second, Verify: verify, Sign: func(v *Vote) block.Signature { return signature(i, v) }}
		cores = append(cores, New(now, cfg, set, parent, &State{}))
	}
	prepares := 0
	for range 20 {
		now = now.Add(time.Second)
		h := &simBlock{Header: block.Header{Height: parent.Height + 1, Parent: parent.ID, TimeNano: now.UnixNano(), Producer: keys[0]}}
		cores[0].Propose(h)
		for range 20 { // steps: more than a block needs
			for i, c := range cores {
				clock := now
				if i == skewed {
					clock = now.Add(40 * time.Second)
				}
				c.Checked(h)
				c.Step(clock)
				for _, e := range c.Effects() {
					switch e := e.(type) {
					case Persist:
						c.Persisted()
					case Send:
						if i == skewed && e.Msg.Kind == Prepare {
							prepares++
						}
						for _, to := range e.To {
							cores[set.index(to)].Receive(keys[i], e.Msg)
						}
					}
				}
			}
		}
		if !cores[0].instance.sealed {
			t.Fatalf("block %d has no seal", h.Height)
		}
		parent = Parent{Tip: h.Tip(), Producer: keys[0]}
		for _, c := range cores {
			c.Appended(now, set, parent)
		}
	}
	for i, c := range cores {
		if missed := parent.Height - c.Status().Voted[skewed]; prepares > 0 || missed != parent.Height {
			t.Errorf("the orderer has prepared %d of %d blocks, and orderer %d counts %d missed votes", prepares, parent.Height, i, missed)
		}
		if got := c.Status().HasWrongClock; got != (i == skewed) {
			t.Errorf("orderer %d has a wrong clock: %t", i, got)
		}
	}
}
