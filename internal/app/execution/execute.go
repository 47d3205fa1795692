package execution

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/results"
	"grapevine/ledger"
)

// executeNext executes and commits the block at a height.
func (r *Runner) executeNext(ctx context.Context, height uint64) error {
	// Reading needs no turn at the gate. Its error still passes through exclusively, which records it.
	b, stored, readErr := r.readBlockAndRecord(height)

	return r.exclusively(ctx, func() error {
		if readErr != nil {
			return readErr
		}

		// A reader may have failed while the loop waited for the gate. Info must then come first.
		if s, _ := r.health.now(); s.needsInfo() {
			return nil
		}

		r.contradicted = nil // storeOutcome may set it again, to an error that already names the block
		if err := r.executeAndCommit(ctx, b, stored); err != nil {
			return cmp.Or(r.contradicted, fmt.Errorf("block %d: %w", height, err))
		}
		return nil
	})
}

// readBlockAndRecord returns the block at a height, and the stored record for that height if there is one.
func (r *Runner) readBlockAndRecord(height uint64) (*block.Block, *results.Record, error) {
	b, err := r.cfg.Ledger.Block(height)
	if errors.Is(err, ledger.ErrNotFound) {
		return nil, nil, r.lacksBlocks(height)
	}
	if err != nil {
		return nil, nil, err
	}

	stored, err := r.cfg.Store.Get(height)
	return b, stored, err
}

// executeAndCommit takes a block through all its steps. The loop holds the gate.
func (r *Runner) executeAndCommit(ctx context.Context, b *block.Block, stored *results.Record) error {
	begun := time.Now()
	r.health.executing(len(b.Txs))
	record, err := r.execute(b)
	if err != nil {
		return err
	}

	// The results must be durable before Commit: after a crash, a committed block is not executed again.
	if err := r.storeOutcome(ctx, record, stored); err != nil {
		return err
	}

	// If an earlier replay was refused at this height or below, this one has got past it.
	if b.Height >= r.refused.height {
		if err := r.refused.set(0); err != nil {
			return err
		}
	}

	r.evict(ctx, b, record) // before Commit, which resets what its rechecks change
	if err := r.call("Commit", func() error { return r.cfg.App.Commit(r.calls) }); err != nil {
		return err
	}

	r.blockCost.Store(int64(time.Since(begun)))
	r.afterCommit(b, record)
	r.captureIfDue(certificate.State{Height: b.Height, Block: record.Block, Hash: bytes.Clone(record.Hash)})
	return nil
}

// execute calls Execute, checks the outcome, and returns it as a record.
func (r *Runner) execute(b *block.Block) (*results.Record, error) {
	input := app.Block{Height: b.Height, ID: b.ID(), Time: b.Time().UTC(), Producer: b.Producer, Txs: payloadTxs(b)}
	var outcome app.Outcome
	err := r.call("Execute", func() (err error) {
		outcome, err = r.cfg.App.Execute(r.calls, input)
		return err
	})
	if err != nil {
		return nil, err
	}

	// An application returns either no results at all, or one for each transaction.
	if outcome.Results != nil && len(outcome.Results) != len(input.Txs) {
		return nil, fmt.Errorf("the application returned %d results for %d transactions",
			len(outcome.Results), len(input.Txs))
	}
	if len(outcome.Hash) > app.MaxHash {
		return nil, errLongHash(outcome.Hash)
	}
	return results.NewRecord(b, outcome), nil
}

// payloadTxs returns the transactions of a block that are meant for the application.
func payloadTxs(b *block.Block) []*block.Tx {
	isOtherKind := func(t *block.Tx) bool { return t.Kind != block.KindPayload }
	if !slices.ContainsFunc(b.Txs, isOtherKind) {
		return slices.Clip(b.Txs) // an append then cannot write into the block's array
	}
	return slices.DeleteFunc(slices.Clone(b.Txs), isOtherKind)
}

func errLongHash(hash []byte) error {
	return fmt.Errorf("the application returned a hash of %d bytes: want at most %d", len(hash), app.MaxHash)
}

// afterCommit forgets the checked transactions that need no further recheck, and wakes those who wait for the block.
func (r *Runner) afterCommit(b *block.Block, record *results.Record) {
	s, _ := r.health.now()
	isReplay := s.replaying() != nil
	r.checked.afterBlock(b, func(p *pendingTx) bool { return r.isOver(p, b.Height, isReplay) })

	r.health.committed(b.Height, bytes.Clone(record.Hash), len(b.Txs), r.cfg.Ledger.Tip().Height)
}
