package api

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
)

func TestStreamIsRefusedOnlyIfSomethingUnreadIsPruned(t *testing.T) {
	w := newWorld(t, nil)
	g := w.cfg.Genesis
	cfg := ledger.Config{Genesis: g, Memory: ledger.NewMemory()}
	l := testkit.Must(ledger.Open(cfg))
	for height := uint64(1); height <= 3; height++ {
		var txs []*block.Tx
		for i := range uint64(2) {
			txs = append(txs, w.sender.SignTx(g.ID(), block.TxFields{Nonce: 2*height + i, Expiry: 9}))
		}
		header := l.State().Draft(int64(height)*int64(time.Hour), w.orderer.Public(), txs)
		testkit.NoError(t, l.Append(block.New(w.orderer.SignHeader(header), txs)))
	}
	gone := testkit.Must(l.Block(2))
	testkit.NoError(t, l.PruneTo(ledger.Keep{Blocks: 1}, time.Now(), math.MaxUint64))
	testkit.NoError(t, l.Close())

	l = testkit.Must(ledger.Open(cfg)) // without its cache of blocks
	t.Cleanup(func() { l.Close() })
	w = newWorld(t, func(c *Config) { c.Genesis, c.Ledger = g, l })

	const served, refused = `"height":3`, "no longer held"
	for query, want := range map[string]string{
		"txs?from=2&index=2": served,
		"txs?from=2&index=1": refused,
		"txs?from=1&index=2": refused,
		fmt.Sprint("txs?from=2&index=2&block_id=", gone.ID()):   served,
		fmt.Sprint("txs?from=2&index=2&block_id=", gone.Parent): "another chain",
		fmt.Sprint("txs?from=2&index=2&parent=", gone.ID()):     "another chain",
		"txs?since=" + nanoView(gone.TimeNano+1):                served,
		"blocks?since=" + nanoView(gone.TimeNano+1):             served,
		"txs?since=" + nanoView(gone.TimeNano):                  refused,
	} {
		if _, body := w.get("/v1/" + query + "&to=3"); !strings.Contains(body, want) {
			t.Errorf("%s: got %s, want %s", query, body, want)
		}
	}
}
