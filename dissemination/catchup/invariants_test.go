package catchup

import (
	"strings"
	"testing"

	"grapevine/internal/hooks/invariants"
	"grapevine/internal/test/testkit"
)

func TestCorruptStateBreaksAnInvariant(t *testing.T) {
	for name, corrupt := range map[string]func(*Engine){
		"neighboursAreSorted":      func(e *Engine) { e.peers[0].id = "z" },
		"idleMeansNoDeadlines":     func(e *Engine) { e.idle = true },
		"claimsBoundTheTarget":     func(e *Engine) { e.target++ },
		"onlyAGapMakesAPeerBehind": func(e *Engine) { e.standing.isBehind = true },
		"pendingBytesAreSummed":    func(e *Engine) { e.pending[7] = 100 },
		"backfillBytesAreSummed":   func(e *Engine) { e.backfill = &backfill{bytes: 1} },
		"rangesStayInTheWindow":    func(e *Engine) { e.peers[1].request.to = 1 << 20 },
		"noHeightIsRequestedTwice": func(e *Engine) { *e.peers[1].request = *e.peers[0].request },
		"answersStayInTheirRange":  func(e *Engine) { e.peers[0].request.next += 2 * maxRangeBlocks },
	} {
		e := New(1, 0, nil)
		e.PeerUp(at(0), "a", 1000, 1)
		e.PeerUp(at(0), "b", 1000, 1)
		testkit.NoError(t, invariants.Catchup(e))

		corrupt(e)
		if err := invariants.Catchup(e); err == nil || !strings.Contains(err.Error(), "catchup."+name) {
			t.Errorf("the error is %v, want one that names %s", err, name)
		}
	}
}
