package archive

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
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
	if _, err := Import(t.Context(), l, []string{path}, ImportOptions{}); !errors.Is(err, block.ErrNotWriter) || !errors.Is(err, ErrInvalid) || l.Tip().Height > 7 {
		t.Errorf("importing: %v, up to height %d", err, l.Tip().Height)
	}
	must(t, l.Close())
}

// Verify and Import agree on what a valid archive is.
func TestVerifyAndImportAgree(t *testing.T) {
	seal := func(signer sig.Key) func(*world) []byte {
		return func(w *world) []byte {
			b := &w.blocks[5]
			id := b.ID()
			b.Seal = &block.Seal{Kind: block.SealByOrderers, Signers: 1, Signatures: []block.Signature{signer.Sign(block.DomainSeal, b.Genesis, id[:])}}
			return w.write(1, 6)
		}
	}
	for name, c := range map[string]struct {
		write func(*world) []byte
		want  error
	}{
		"a valid seal that is not needed":    {seal(orderer), nil},
		"an invalid seal that is not needed": {seal(administrator), ErrInvalid},
		"no blocks":                          {func(w *world) []byte { return w.write(1, 0) }, ErrInvalid},
		"only a snapshot":                    {func(w *world) []byte { return w.write(4, 3) }, ErrInvalid},
		"an expired transaction": {func(w *world) []byte {
			s := w.states[5]
			txs := []*block.Tx{orderer.SignTx(s.Rules().Network, block.TxFields{Expiry: 1})}
			w.blocks[5].Block = block.New(orderer.SignHeader(s.Draft(6, orderer.Public(), txs)), txs)
			return w.write(1, 6)
		}, ErrInvalid},
	} {
		w, path := newWorld(t), filepath.Join(t.TempDir(), "blocks.gva")
		g, err := genesis.Parse(w.raw)
		must(t, err)
		must(t, os.WriteFile(path, c.write(w), 0o644))
		l, err := ledger.Open(ledger.Config{Genesis: g})
		must(t, err)
		_, verified := Verify(t.Context(), g, []string{path}, nil)
		if _, imported := Import(t.Context(), l, []string{path}, ImportOptions{}); !errors.Is(verified, c.want) || !errors.Is(imported, c.want) {
			t.Errorf("%s: Verify returns %v, and Import %v, want %v", name, verified, imported, c.want)
		}
		must(t, l.Close())
	}
}
