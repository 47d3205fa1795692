package outcomes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/execution"
	"grapevine/internal/app/results"
	"grapevine/ledger"
)

// Replica is this peer's application, with its blocks and results. App and Results are nil if the peer has none.
type Replica struct {
	Ledger  *ledger.Ledger
	App     *execution.Runner
	Results *results.Store
}

// executed is a block with its results. It may be large.
type executed struct {
	block  *block.Block
	record *results.Record
	leaves []block.ID // of the results root
}

// committed returns a block that the application has executed and committed. It does not wait.
func (r Replica) committed(ctx context.Context, height uint64) (*executed, error) {
	withoutWaiting, cancel := context.WithCancel(ctx)
	cancel()

	record, err := r.App.Results(withoutWaiting, height)
	if err != nil {
		return nil, err
	}
	return r.withBlock(record)
}

// withBlock reads the block of a record that is not adopted.
func (r Replica) withBlock(record *results.Record) (*executed, error) {
	b, err := r.Ledger.Block(record.Height)
	if err != nil {
		return nil, err
	}
	return newExecuted(b, record)
}

func newExecuted(b *block.Block, record *results.Record) (*executed, error) {
	leaves := make([]block.ID, len(b.Txs))
	for index, result := range record.Deterministic() {
		if uint64(index) >= uint64(len(leaves)) {
			return nil, fmt.Errorf("block %d has %d transactions, and a stored result has the index %d", b.Height, len(leaves), index)
		}
		leaves[index] = certificate.ResultID(b.Txs[index].ID(), result.Code, result.Data)
	}
	for index, tx := range b.Txs {
		if leaves[index] == (block.ID{}) {
			leaves[index] = certificate.ResultID(tx.ID(), 0, nil)
		}
	}
	return &executed{b, record, leaves}, nil
}

func (e *executed) outcome() certificate.Outcome {
	return certificate.Outcome{State: stateOf(e.record), Results: block.TxRoot(e.leaves)}
}

// stateOf copies the hash, which would otherwise keep the whole record in memory.
func stateOf(record *results.Record) certificate.State {
	return certificate.State{Height: record.Height, Block: record.Block, Hash: bytes.Clone(record.Hash)}
}

// stored is what the replica knows of a block's outcome.
type stored struct {
	certificate.Outcome
	isAdopted bool // only the state is known
}

func (s *stored) matches(o certificate.Outcome) bool {
	return s.State.Equal(o.State) && (s.isAdopted || s.Results == o.Results)
}

// storedAt returns the replica's outcome of a block, or nil. Unlike committed, it also works after a divergence.
func (r Replica) storedAt(height uint64) (*stored, error) {
	record, err := r.App.Record(height)
	if record == nil {
		return nil, err
	}
	if record.Adopted {
		return &stored{Outcome: certificate.Outcome{State: stateOf(record)}, isAdopted: true}, nil
	}

	e, err := r.withBlock(record)
	if errors.Is(err, ledger.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &stored{Outcome: e.outcome()}, nil
}

// sleep returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
