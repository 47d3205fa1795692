package archive

import (
	"context"
	"errors"
	"fmt"
	"os"

	"grapevine/chain"
	"grapevine/internal/errkind"
	"grapevine/ledger"
)

// addEarlier adds the blocks below the ledger's first one, if the ledger does not begin with the chain and the archives have such blocks.
func (i *importer) addEarlier(ctx context.Context, files []File) error {
	base, first := i.ledger.Base(), files[0].First
	if base == i.ledger.FirstHeight() || first >= base {
		return nil
	}
	for _, f := range files {
		if f.First > first {
			return errkind.Refusedf("the ledger begins at height %d, and the files do not have the blocks from %d to %d: give also the files with these", base, first, min(f.First, base)-1)
		}
		if first = f.Last + 1; first >= base {
			break
		}
	}
	if first < base {
		return errkind.Refusedf("the ledger begins at height %d, and the files end at height %d: give also the files with the blocks between", base, first-1)
	}
	earlier, err := i.earlierSpan(files[0])
	if err != nil {
		return fmt.Errorf("%s: %w", files[0].Path, err)
	}
	if earlier.Last()+1 != base {
		return errors.Join(earlier.Discard(), errkind.Refusedf("the ledger has deleted the blocks from %d to %d, and cannot take them back: move the ledger away, and import all files", earlier.Last()+1, base-1))
	}
	if err := i.fillSpan(ctx, earlier, files); err != nil {
		return errors.Join(err, earlier.Close())
	}
	err = earlier.Finish()
	if errors.Is(err, ledger.ErrOtherChain) {
		err = errkind.Invalidf("%w", err)
	}
	return err
}

// earlierSpan returns the span that begins with an archive. If an earlier import was interrupted, its span goes on.
func (i *importer) earlierSpan(first File) (*ledger.Backfill, error) {
	earlier, err := i.ledger.ResumeBackfill()
	if err != nil || earlier != nil && earlier.First() == first.First {
		return earlier, err
	}
	if earlier != nil {
		if err := earlier.Discard(); err != nil {
			return nil, err
		}
	}
	if first.First == i.ledger.FirstHeight() {
		return i.ledger.StartBackfill(nil, nil)
	}
	err = readFile(first.Path, func(_ *os.File, r *Reader) error {
		before, err := r.Begin(i.ledger.StartState())
		if err != nil {
			return errkind.Invalidf("%w", err)
		}
		earlier, err = i.ledger.StartBackfill(r.Before, before)
		return err
	})
	return earlier, err
}

// fillSpan commits the blocks that a span lacks.
func (i *importer) fillSpan(ctx context.Context, earlier *ledger.Backfill, files []File) error {
	rules := func(height uint64) *chain.Rules {
		r, _ := i.ledger.State().RulesAt(height)
		return r
	}
	progress := func(height uint64) {
		i.progress(height+1-earlier.First(), earlier.Last()+1-earlier.First())
	}
	for _, f := range files {
		if f.Last <= earlier.Tip() || earlier.Tip() == earlier.Last() {
			continue
		}
		err := readFile(f.Path, func(_ *os.File, r *Reader) error {
			return i.commitBlocks(ctx, r, span{earlier.Tip() + 1, earlier.Last()}, rules, earlier.Commit, progress)
		})
		if err != nil {
			return fmt.Errorf("%s: %w", f.Path, err)
		}
	}
	return nil
}
