package txslice

import (
	"strings"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
)

func TestCorruptStateBreaksAnInvariant(t *testing.T) {
	for name, corrupt := range map[string]func(*Core, *stream){
		"neighboursAreIndexed":    func(c *Core, _ *stream) { c.neighbours = nil },
		"hubsAreCounted":          func(c *Core, _ *stream) { c.reach.hubs++ },
		"streamsAreIndexed":       func(c *Core, _ *stream) { clear(c.byOrigin) },
		"whatIsKeptHasADeadline":  func(c *Core, _ *stream) { c.checkAt = time.Time{} },
		"heldBytesAreSummed":      func(_ *Core, s *stream) { s.incomplete = nil },
		"earlyBytesAreSummed":     func(c *Core, _ *stream) { c.all[0].early.bytes++ },
		"sentBytesAreSummed":      func(c *Core, _ *stream) { c.sent.bytes++ },
		"pacedBytesAreSummed":     func(c *Core, _ *stream) { c.pacer.own++ },
		"missingSlicesAreCounted": func(_ *Core, s *stream) { s.incomplete[0].missing-- },
		"waitingBytesAreSummed":   func(_ *Core, s *stream) { s.account.waitingBytes++ },
	} {
		c := New("a", 1)
		c.PeerUp("b", time.Millisecond, false)
		c.Receive(time.Unix(1000, 0), "b", &message.Manifest{First: 1, Bytes: 2000, Digests: []uint64{1, 2}})
		testkit.NoError(t, c.CheckInvariants())

		corrupt(c, c.streams[0])
		if err := c.CheckInvariants(); err == nil || !strings.Contains(err.Error(), "txslice."+name) {
			t.Errorf("the error is %v, want one that names %s", err, name)
		}
	}
}
