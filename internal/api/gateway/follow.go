package gateway

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/app/results"
	"grapevine/ledger"
)

// retryInterval is the pause after a failure of the index, and the longest time until pruning is noticed.
const retryInterval = time.Second

// Run indexes the blocks that the application commits, until ctx is done. No failure ends it, since the node works without the index.
func (g *Gateway) Run(ctx context.Context) error {
	for hasWarned := false; ctx.Err() == nil; {
		changed := g.cfg.App.Changed()
		err := g.follow(ctx)
		if err != nil && !hasWarned {
			g.cfg.Logger.Warn("the gateway cannot update its index, and finds no transactions by their hashes", "err", err)
		}
		if hasWarned = err != nil; err != nil {
			changed = nil
		}
		select {
		case <-changed:
		case <-time.After(retryInterval):
		case <-ctx.Done():
		}
	}
	g.index.flush() // after an error, the next start indexes these blocks again
	return nil
}

// follow brings the index to the application's height.
func (g *Gateway) follow(ctx context.Context) error {
	for ctx.Err() == nil {
		base, replaced := g.cfg.Ledger.Base(), g.cfg.App.Replaced() // a repair need not change the last record
		isValid, err := g.isIndexValid(base)
		if damage := g.index.damage.Load(); err == nil && (!isValid || damage != nil || replaced != g.replaced) {
			if err := g.index.reset(); err != nil {
				return err
			}
			if g.replaced = replaced; damage != nil {
				g.cfg.Logger.Warn("the gateway's index is damaged, and is built again", "err", *damage)
			}
		}
		if err == nil {
			err = g.index.prune(base)
		}
		at := g.index.position()
		next := max(at.height+1, base)
		if err != nil || next > g.cfg.App.Status().Height {
			return err
		}
		if err := g.indexBlock(next, at.gap); err != nil && !(errors.Is(err, ledger.ErrNotFound) && next < g.cfg.Ledger.Base()) {
			return err
		}
	}
	return nil
}

// isIndexValid reports whether the node still has the results that are indexed, and no earlier ones. They change after a repair of the
// application, after a restore, and when the chain continues on another branch.
func (g *Gateway) isIndexValid(base uint64) (bool, error) {
	at := g.index.position()
	if at.gap >= base {
		if skipped, err := g.cfg.App.Record(at.gap); err != nil || skipped != nil && !skipped.Adopted {
			return false, err
		}
	}
	if at.height < base {
		return true, nil
	}
	last, err := g.cfg.App.Record(at.height)
	return digestOf(last) == at.digest, err
}

// digestOf returns a hash of a block's ID, its results and the state hash after it, or zero for a nil record.
func digestOf(record *results.Record) hash {
	if record == nil {
		return hash{}
	}
	return sha256.Sum256(binary.BigEndian.AppendUint64(slices.Concat(record.Block[:], record.Hash), record.Digest()))
}

// indexBlock adds the payloads of a block, if the node has its results.
func (g *Gateway) indexBlock(height, gap uint64) error {
	record, err := g.cfg.App.Record(height)
	if err != nil {
		return err
	}
	if record == nil || record.Adopted {
		return g.index.add(nil, position{height, height, digestOf(record)})
	}
	b, err := g.cfg.Ledger.Block(height)
	if err != nil {
		return err
	}
	entries := make([]entry, 0, len(b.Txs))
	for i, t := range b.Txs {
		if t.Kind == block.KindPayload {
			entries = append(entries, entry{keyOf(sha256.Sum256(t.Payload)), height, i, record.Result(i).Code == 0})
		}
	}
	return g.index.add(entries, position{height, gap, digestOf(record)})
}

// lookUp returns the execution of a payload that counts, among all blocks that the application has committed. While the index lacks some
// of them it fails, since neither "not found" nor a failure would be certain.
func (r *request) lookUp(sum hash) (e entry, found bool, err error) {
	if err := r.cfg.App.Diverged(); err != nil {
		return e, false, err
	}
	unavailable := r.cfg.App.Unavailable()
	s, base := r.cfg.App.Status(), r.cfg.Ledger.Base()
	if s.Height >= base && r.index.position().height < s.Height {
		waiting, done, err := r.client.Wait(r.ctx, catchUpTimeout)
		if err != nil {
			return e, false, err
		}
		defer done()
		r.index.await(waiting, s.Height)
	}
	e, found, err = r.index.find(keyOf(sum), base, s.Height)

	// An application that is down or replays may lack any number of blocks. What it has executed stays true, and a client that
	// polls after its broadcast takes an error for the failure of its transaction.
	isExecuted := found && e.height <= s.Height
	isPolled := !found && r.wrappers.tipOf(sum) > 0
	if unavailable != nil && !isExecuted && !isPolled {
		return entry{}, false, unavailable
	}
	return e, found, err
}
