package fresh

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
)

// An orderer may have more proposed blocks than fit into a pull. Its pulls remain valid.
func TestPullsAmongManyProposals(t *testing.T) {
	const proposals = message.MaxKnown + 1
	now := time.Unix(1, 0)
	e := New(Config{}, 1, now, block.Tip{})
	e.SetOrderers(message.Orderers{NeedSeal: true})
	for i := range byte(proposals) {
		e.Proposed(now, message.Block{ID: block.ID{i}, Height: 1}, nil, Sending{})
	}
	e.PeerUp(now, "a", 0)
	e.PullFrom(now, "a")
	if m := only[*message.Pull](t, e).Msg; len(m.Known) > message.MaxKnown {
		t.Errorf("a pull lists %d blocks, for which its sender is penalized", len(m.Known))
	}
}
