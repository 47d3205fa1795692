package spread

import (
	"strings"
	"testing"

	"grapevine/internal/hooks/invariants"
	"grapevine/internal/test/testkit"
)

func TestCorruptStateBreaksAnInvariant(t *testing.T) {
	for name, corrupt := range map[string]func(*Spreader, *entry){
		"neighboursAreIndexed":     func(s *Spreader, _ *entry) { delete(s.byID, "p02") },
		"blocksAreIndexed":         func(s *Spreader, _ *entry) { clear(s.blocks) },
		"unwatchedBlocksAreIdle":   func(s *Spreader, _ *entry) { s.timed = nil },
		"earlyBytesAreSummed":      func(s *Spreader, _ *entry) { s.peers[0].earlyBytes++ },
		"windowBytesAreSummed":     func(s *Spreader, _ *entry) { s.pacer.inFlightBytes++ },
		"relayBytesAreSummed":      func(s *Spreader, _ *entry) { s.peers[0].relay.sentBytes++ },
		"symbolsAreCounted":        func(_ *Spreader, b *entry) { b.body.received.add(0) },
		"parentsMatchLinks":        func(s *Spreader, _ *entry) { s.shared.byStripe[5].parent = nil },
		"childrenMatchLinks":       func(s *Spreader, _ *entry) { s.shared.byStripe[5].children = nil },
		"childrenAreCounted":       func(s *Spreader, _ *entry) { s.shared.children++ },
		"movesAwaitConfirmation":   func(s *Spreader, _ *entry) { s.shared.byStripe[5].previous = s.peers[1] },
		"onlyHeldLeavesAreRelayed": func(_ *Spreader, b *entry) { b.body.relayed.add(0) },
	} {
		s := withChild(20)
		b := s.addBlock(at(2000), described(t, 1, 100_000))
		testkit.NoError(t, invariants.Spread(s))

		corrupt(s, b)
		if err := invariants.Spread(s); err == nil || !strings.Contains(err.Error(), "spread."+name) {
			t.Errorf("the error is %v, want one that names %s", err, name)
		}
	}
}
