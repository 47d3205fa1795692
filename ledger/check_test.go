package ledger

import (
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
)

func TestCheckAcceptsTheClosingBlockOfARecovery(t *testing.T) {
	c := newAmendableChain(t, genesis.Limits{})
	l := c.open(t.TempDir())
	defer l.Close()
	closing := c.change(chain.Step{Action: chain.AddOrderer, Key: c.sender.Public()}, chain.Step{Action: chain.RemoveOrderer, Key: c.orderer.Public()})
	by := func(key sig.Key, b *block.Block, params uint32) *block.Block {
		h := b.Header
		h.Producer, h.Params = key.Public(), params
		return b.WithHeader(key.SignHeader(h))
	}
	if err := l.Check(by(administrator, closing, 0)); err != nil {
		t.Error(err)
	}
	for name, b := range map[string]*block.Block{
		"other rules":       by(administrator, closing, 1),
		"another producer":  by(c.sender, closing, 0),
		"an ordinary block": by(administrator, c.next(1, 10), 0),
	} {
		if l.Check(b) == nil {
			t.Errorf("Check accepts %s", name)
		}
	}
}
