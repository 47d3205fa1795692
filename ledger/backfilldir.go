package ledger

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/diskwatch"
)

// backfillSuffix is the end of the name of a span's directory while the span is being backfilled.
const backfillSuffix = ".backfill"

// backfillDirectory returns the directory of a span that is being backfilled. It is like the directory of a ledger with one span.
func (d *directory) backfillDirectory(first uint64) *directory {
	return &directory{
		dir: filepath.Join(d.dir, spanName(first)+backfillSuffix), oldest: first, rules: d.rules, logger: d.logger, release: releaseNothing,
		openNewest: d.openNewest, openOlder: d.openOlder,
	}
}

func (d *directory) startBackfill(first uint64, l block.Limits, content []write) error {
	part := d.backfillDirectory(first)
	if err := part.write(part.dir, l, content); err != nil {
		return fmt.Errorf("creating a span of ledger %s: %w", d.dir, err)
	}
	return nil
}

func (d *directory) backfilled() (storage, uint64, error) {
	all, err := dirglob.Match(d.dir, "*"+backfillSuffix)
	if err != nil || len(all) == 0 {
		return nil, 0, err
	}
	first, ok := parseSpanName(strings.TrimSuffix(filepath.Base(all[0]), backfillSuffix))
	if !ok {
		return nil, 0, fmt.Errorf("ledger %s: %s is no part of a ledger: move it away", d.dir, filepath.Base(all[0]))
	}
	return d.backfillDirectory(first), first, nil
}

func (d *directory) adoptBackfilled(first uint64) error {
	part := d.backfillDirectory(first)
	if err := syncFiles(part.dir); err != nil {
		return err
	}
	_, base, err := d.list()
	if err == nil && base > first { // otherwise the new blocks would count as pruned
		err = d.storeBase(first)
	}
	if err != nil {
		return err
	}
	return durable.Rename(part.dir, d.path(first))
}

func (d *directory) removeBackfilled() error {
	all, err := dirglob.Match(d.dir, "*"+backfillSuffix)
	for _, path := range all {
		err = errors.Join(err, diskwatch.RemoveAll(path))
	}
	return err
}
