package archive

import (
	"context"
	"errors"
	"fmt"
	"os"

	"grapevine/chain"
	"grapevine/internal/text/errkind"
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
		if first = max(first, f.Last+1); first >= base {
			break
		}
	}
	if first < base {
		return errkind.Refusedf("the ledger begins at height %d, and the files end at height %d: give also the files with the blocks between", base, first-1)
	}
	resumed, err := i.interruptedSpan(files[0])
	if err != nil {
		return fmt.Errorf("%s: %w", files[0].Path, err)
	}
	if resumed != nil {
		before := i.res
		if err := i.completeSpan(ctx, resumed, files); !errors.Is(err, chain.ErrFork) && !errors.Is(err, ledger.ErrOtherChain) {
			return err
		}
		i.res = before // the span may have had another branch than the files, and is deleted now
	}
	earlier, err := i.newSpan(files[0])
	if err != nil {
		return fmt.Errorf("%s: %w", files[0].Path, err)
	}
	return i.completeSpan(ctx, earlier, files)
}

// completeSpan fills a span, and adds it to the ledger. If the span, the files and the ledger do not have one branch, it deletes the span.
func (i *importer) completeSpan(ctx context.Context, earlier *ledger.Backfill, files []File) error {
	if base := i.ledger.Base(); earlier.Last()+1 != base {
		return errors.Join(earlier.Discard(), errkind.Refusedf("the ledger has deleted the blocks from %d to %d, and cannot take them back: move the ledger away, and import all files", earlier.Last()+1, base-1))
	}
	switch err := i.fillSpan(ctx, earlier, files); {
	case errors.Is(err, chain.ErrFork):
		return errors.Join(err, earlier.Discard())
	case err != nil:
		return errors.Join(err, earlier.Close())
	}
	err := earlier.Finish()
	if errors.Is(err, ledger.ErrOtherChain) {
		err = errkind.Invalidf("%w", err)
	}
	return err
}

// interruptedSpan returns the span that an interrupted import has left, if it begins with an archive, and otherwise nil. It deletes any
// other span.
func (i *importer) interruptedSpan(first File) (*ledger.Backfill, error) {
	earlier, err := i.ledger.ResumeBackfill()
	if err != nil || earlier == nil || earlier.First() == first.First {
		return earlier, err
	}
	return nil, earlier.Discard()
}

// newSpan starts the span that begins with an archive.
func (i *importer) newSpan(first File) (earlier *ledger.Backfill, err error) {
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
