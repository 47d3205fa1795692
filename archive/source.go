package archive

import (
	"context"
	"errors"
	"iter"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/ledger"
)

// Source is a chain from which blocks can be exported. It may grow meanwhile.
type Source interface {
	// Extent returns the ID of the genesis, and the heights of the lowest and the last block.
	Extent(ctx context.Context) (network block.ID, base, last uint64, err error)
	// Snapshot returns the chain summary that ends with the block at a height.
	Snapshot(ctx context.Context, height uint64) (*chain.Snapshot, error)
	// Blocks yields the blocks from a height on. After the last block it may wait, or yield an error.
	Blocks(ctx context.Context, from uint64) iter.Seq2[chain.Sealed, error]
}

// FromLedger returns the chain in an open ledger.
func FromLedger(l ledger.Reader) Source { return ledgerSource{l} }

type ledgerSource struct{ ledger ledger.Reader }

func (s ledgerSource) Extent(context.Context) (network block.ID, base, last uint64, err error) {
	state := s.ledger.State()
	return state.Rules().Network, s.ledger.Base(), state.Tip.Height, nil
}

func (s ledgerSource) Snapshot(_ context.Context, height uint64) (*chain.Snapshot, error) {
	return s.ledger.Snapshot(height)
}

func (s ledgerSource) Blocks(ctx context.Context, from uint64) iter.Seq2[chain.Sealed, error] {
	return func(yield func(chain.Sealed, error) bool) {
		for height := from; ; height++ {
			b, err := s.ledger.Block(height)
			var seal *block.Seal
			if err == nil {
				seal, err = s.ledger.Seal(height)
			}
			if err = errors.Join(err, context.Cause(ctx)); !yield(chain.Sealed{Block: b, Seal: seal}, err) || err != nil {
				return
			}
		}
	}
}
