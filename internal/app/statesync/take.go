package statesync

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/app/transfer"
)

// firstHeight is the least height of a snapshot. One of block 1 would save nothing.
const firstHeight = 2

// IsDue implements execution.Snapshots. A snapshot follows the first block of each period.
func (k *Keeper) IsDue(state certificate.State) bool {
	if state.Height < firstHeight {
		return false
	}
	own := k.periodAt(state.Height)
	if isPast := own+1 < k.tipPeriod(); isPast {
		return false
	}
	if parent := k.periodAt(state.Height - 1); parent == 0 || parent == own {
		return false
	}

	isOfState := func(s *snapshots.Snapshot) bool { return s.Manifest.State.Equal(state) }
	return !slices.ContainsFunc(k.usable(), isOfState)
}

// Write implements execution.Snapshots.
func (k *Keeper) Write(ctx context.Context, state certificate.State, write func(io.Writer) error) error {
	return k.take(ctx, state, nil, func(emit func([]byte) error) error { return transfer.Cut(write, emit) })
}

// Failed implements execution.Snapshots.
func (k *Keeper) Failed(height uint64, err error) {
	k.tracker.failed(fmt.Errorf("the snapshot at height %d is abandoned: %w", height, err))
}

// take stores the chunks that produce emits as the new candidate.
func (k *Keeper) take(ctx context.Context, state certificate.State, descriptor []byte, produce func(emit func([]byte) error) error) error {
	begun := time.Now()
	for _, s := range k.cfg.Store.All() { // first, so that the disk never needs room for four
		if !k.wasCertified(s) && s.Height() <= state.Height {
			k.remove(s)
		}
	}

	draft, err := k.cfg.Store.NewDraft(state, descriptor)
	if err != nil {
		return err
	}
	defer draft.Discard()

	err = produce(func(chunk []byte) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		k.MakeRoom(ctx)
		return draft.Append(chunk)
	})
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}

	hash := draft.Manifest.Hash()
	signed := k.signAlone(hash)
	if damaged := k.cfg.Store.Find(hash); damaged != nil {
		signed = damaged.Signed()
	}
	if _, err := draft.Commit(signed); err != nil {
		return err
	}

	k.cfg.Logger.Info("snapshot taken", "height", state.Height, "manifest", hash, "bytes", draft.Manifest.Size(),
		"took", time.Since(begun).Round(time.Millisecond))
	k.tracker.failed(nil)
	select {
	case k.taken <- struct{}{}:
	default:
	}
	return nil
}

// signAlone returns the signatures of a candidate. They show later that this peer has made it, and that nobody has merely put it there.
func (k *Keeper) signAlone(hash block.ID) snapshots.Signed {
	signature := certificate.OfSnapshot(hash).Sign(k.cfg.Key, k.rules().Network)
	return snapshots.Signed{Signatures: certificate.Signatures{k.cfg.Key.Public(): signature}}
}

// copyListed copies the first snapshot of each period from an ABCI application, until ctx is done.
func (k *Keeper) copyListed(ctx context.Context) {
	remote, ok := k.cfg.App.(transfer.Remote)
	if !ok {
		return
	}

	for pause := pollInterval; sleep(ctx, pause); {
		if remote.SnapshotSupport() != transfer.OwnHeights || k.cfg.Runner.Unavailable() != nil {
			continue
		}

		err := k.copyNewest(ctx, remote)
		if err == nil || ctx.Err() != nil {
			pause = pollInterval
			continue
		}
		k.tracker.failed(err)
		pause = max(min(2*pause, k.cfg.Interval/4), pollInterval)
	}
}

// copyNewest copies the first snapshot of the newest period in which the application has one, unless the store has one of that period.
func (k *Keeper) copyNewest(ctx context.Context, remote transfer.Remote) error {
	var stored period
	if usable := k.usable(); len(usable) > 0 {
		stored = k.periodAt(usable[0].Height())
	}
	if stored >= k.tipPeriod() {
		return nil
	}

	var list []transfer.Listed
	err := k.cfg.Runner.InTurn(ctx, func(ctx context.Context) (err error) {
		list, err = remote.ListSnapshots(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("the application does not list its snapshots: %w", err)
	}

	executed := k.cfg.Runner.Status().Height
	list = slices.DeleteFunc(list, func(l transfer.Listed) bool { return l.Height < firstHeight || l.Height > executed })
	if len(list) == 0 {
		return nil
	}
	k.hasSnapshots.Store(true)

	best := slices.MaxFunc(list, func(a, b transfer.Listed) int {
		laterPeriod := cmp.Compare(k.periodAt(a.Height), k.periodAt(b.Height))
		lowerHeight := cmp.Compare(b.Height, a.Height)
		laterFormat := bytes.Compare(a.Descriptor, b.Descriptor)
		return cmp.Or(laterPeriod, lowerHeight, laterFormat)
	})
	if k.periodAt(best.Height) <= stored {
		return nil
	}
	if err := k.copyOne(ctx, remote, best); err != nil {
		return fmt.Errorf("the snapshot at height %d is abandoned: %w", best.Height, err)
	}
	return nil
}

// copyOne copies a listed snapshot. It skips one whose state this peer does not know.
func (k *Keeper) copyOne(ctx context.Context, remote transfer.Remote, listed transfer.Listed) error {
	record, err := k.cfg.Runner.Record(listed.Height)
	if record == nil {
		return err
	}
	state := certificate.State{Height: record.Height, Block: record.Block, Hash: bytes.Clone(record.Hash)}

	return k.take(ctx, state, listed.Descriptor, func(emit func([]byte) error) error {
		for index := range listed.Chunks {
			var chunk []byte
			err := k.cfg.Runner.InTurn(ctx, func(ctx context.Context) (err error) {
				chunk, err = remote.LoadChunk(ctx, listed, index)
				return err
			})
			if err != nil {
				return err
			}
			if err := emit(chunk); err != nil {
				return err
			}
		}
		return nil
	})
}
