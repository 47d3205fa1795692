package gateway_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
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

// CosmJS polls for what it has broadcast, and gives up at an error.
func TestRetriedPayloadCanBePolledAtAPeerThatPrunes(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, nil)
	p.app.refusing.Store(true)
	p.commit("retried")
	p.app.refusing.Store(false)
	p.commit("1")
	p.commit("2")
	p.commit("3")
	testkit.Wait(p.t, "block 1 is pruned", func() bool {
		p.PruneNow(ledger.Keep{Blocks: 2})
		_, problem := try[any](p, "block", object{"height": 1})
		return strings.Contains(problem, "lowest height is 2")
	})
	polled := make(chan struct{})
	defer close(polled)
	p.app.SetHook(func(_ context.Context, point string, _ uint64) error {
		if point == "Execute" {
			<-polled
		}
		return nil
	})
	if got := call[accepted](p, "broadcast_tx_sync", tx("retried")); got.Code != 0 {
		t.Fatal(got)
	}
	if _, problem := try[foundTxs](p, "tx_search", object{"query": fmt.Sprintf("tx.hash='%X'", hashOf("retried"))}); problem != "" {
		t.Errorf("the poll for an accepted payload gives: %s", problem)
	}
}
