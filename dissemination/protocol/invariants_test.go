package protocol

import (
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/internal/hooks/invariants"
	"grapevine/internal/test/testkit"
)

func TestCorruptStateBreaksAnInvariant(t *testing.T) {
	for name, corrupt := range map[string]func(*Peer){
		"commitsAreConsecutive":       func(p *Peer) { p.commits.committing[0].block.Height++ },
		"candidatesWaitOnlyForAGap":   func(p *Peer) { p.commits.waiting[2] = candidate{block: blockAt(2)} },
		"unsealedBlocksLackTheirSeal": func(p *Peer) { p.seals.unsealed = map[block.ID]candidate{{}: {}} },
	} {
		p := open(Config{}, 0)
		p.Recovered(blockAt(1))
		p.Recovered(blockAt(3))
		testkit.NoError(t, invariants.Protocol(p))

		corrupt(p)
		if err := invariants.Protocol(p); err == nil || !strings.Contains(err.Error(), "protocol."+name) {
			t.Errorf("the error is %v, want one that names %s", err, name)
		}
	}
}
