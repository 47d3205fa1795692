package gateway_test

import (
	"fmt"
	"testing"

	"grapevine/genesis"
	"grapevine/node"
)

func TestRetryOfARefusedPayloadHasTimeToBeCommitted(t *testing.T) {
	t.Parallel()
	const lifetime = 10
	p := startOrderer(t, func(g *genesis.Genesis, _ *node.Config) { g.Limits.MaxLifetime = lifetime })
	p.app.refusing.Store(true)
	p.commit("retried")
	p.app.refusing.Store(false)
	for p.Tip().Height < lifetime-2 {
		p.commit(fmt.Sprint(p.Tip().Height))
	}
	b, err := p.Block(p.commit("retried").Height)
	if err != nil {
		t.Fatal(err)
	}
	if expiry := b.Txs[0].Expiry; expiry < b.Height-1+lifetime/2 {
		t.Errorf("the retry in block %d expires at height %d", b.Height, expiry)
	}
}
