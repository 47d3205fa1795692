package archive

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/ledger"
)

// The orderer's block with a non-writer's transaction is invalid, whether the closing block is in the archive or in its snapshot.
func TestArchivesNeedWriters(t *testing.T) {
	w := newWorld(t)
	g, err := genesis.Parse(w.raw)
	must(t, err)
	next := func(tx *block.Tx) *block.Block {
		s, txs := w.states[len(w.states)-1], []*block.Tx{tx}
		return block.New(orderer.SignHeader(s.Draft(s.Tip.TimeNano+1, orderer.Public(), txs)), txs)
	}
	c := chain.SignedChange{Change: chain.Change{Rules: 1, Steps: []chain.Step{{Action: chain.SetWriteAccess, Value: chain.WriteListed}}}}
	c.Sign(administrator, g.ID())
	w.append(next(c.Tx(orderer, g.ID())))
	w.blocks = append(w.blocks, chain.Sealed{Block: next(orderer.SignTx(g.ID(), block.TxFields{Expiry: 100}))})
	w.states = append(w.states, w.states[7])
	var path string
	for _, first := range []uint64{8, 1} {
		path = filepath.Join(t.TempDir(), fileName(first))
		must(t, os.WriteFile(path, w.write(first, 8), 0o644))
		if _, err := Verify(t.Context(), g, []string{path}, nil); !errors.Is(err, block.ErrNotWriter) {
			t.Errorf("verifying from height %d: %v", first, err)
		}
	}
	l, err := ledger.Open(ledger.Config{Genesis: g})
	must(t, err)
	if _, err := Import(t.Context(), l, []string{path}, ImportOptions{}); !errors.Is(err, block.ErrNotWriter) || l.Tip().Height > 7 {
		t.Errorf("importing: %v, up to height %d", err, l.Tip().Height)
	}
	must(t, l.Close())
}
