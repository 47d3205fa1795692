package gateway_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"grapevine/app"
	"grapevine/internal/homefile"
)

// verbose returns the most data that package app allows for a transaction.
type verbose struct{ *bank }

func (a verbose) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	o, err := a.bank.Execute(ctx, b)
	for i := range o.Results {
		o.Results[i].Data = make([]byte, app.MaxData)
	}
	return o, err
}

// The API counts about 17 KiB for a block with one small transaction.
func TestLargeResultsOfAParentAreNotReadForASmallBlock(t *testing.T) {
	p := startOrderer(t, onDisk(t))
	p.Close()
	p.cfg.App = verbose{p.app}
	p.start()
	var pair []string
	for round := range 2 {
		height := p.commitAll(250, func(i int) string { return fmt.Sprint(round, " ", i) })
		p.commit(fmt.Sprint("next ", round))
		pair = append(pair, encodeCall(1, "block", object{"height": height + 1}))
	}
	const calls = 20
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	p.send("/", batchOf(repeated(calls/2, strings.Join(pair, ","))))
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / calls; each > 2<<20 {
		t.Errorf("each small block allocates %d KiB", each>>10)
	}
}

// CosmJS's getTx uses tx_search.
func TestSearchDoesNotDenyATransactionWhoseResultIsMissing(t *testing.T) {
	t.Parallel()
	p := startOrderer(t, onDisk(t))
	p.commit("a")
	p.Close()
	os.RemoveAll(filepath.Join(p.cfg.Dir, homefile.Results)) // the node adopts the application's state, as it does a copy
	os.RemoveAll(filepath.Join(p.cfg.Dir, homefile.GatewayIndex))
	p.start()
	p.wantError("tx", object{"hash": hashOf("a")}, "lacks blocks or results")
	p.wantError("tx_search", object{"query": fmt.Sprintf("tx.hash='%X'", hashOf("a"))}, "lacks blocks or results")
	// CosmJS polls for what it has broadcast, and gives up at an error.
	call[accepted](p, "broadcast_tx_sync", tx("refuse"))
	call[foundTxs](p, "tx_search", object{"query": fmt.Sprintf("tx.hash='%X'", hashOf("refuse"))})
}
