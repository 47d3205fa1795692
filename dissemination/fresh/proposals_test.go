package fresh

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
)

// With many orderers, a peer may have more proposed blocks than fit into a pull, or into the answer to one. Its pulls remain valid. An
// orderer that has no room for the other blocks gets the one that it waits for by repeated pulls.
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
	for range 100 {
		now = now.Add(pullSpacing)
		e.OnPull(now, "a", &message.Pull{Upto: Window})
	}
	announced := map[block.ID]bool{}
	for _, x := range e.Effects() {
		send, _ := x.(effect.Send)
		switch m := send.Msg.(type) {
		case *message.Announce:
			announced[m.Block.ID] = true
		case *message.Pull:
			if len(m.Known) > message.MaxKnown {
				t.Errorf("a pull lists %d blocks, for which its sender is penalized", len(m.Known))
			}
		}
	}
	if len(announced) != proposals {
		t.Errorf("pulls have brought %d of %d blocks", len(announced), proposals)
	}
}
