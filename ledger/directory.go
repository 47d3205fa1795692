package ledger

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/durable"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/diskwatch"
)

const (
	// unfinishedSuffix and deletedSuffix mark directories of spans that are being created or deleted. After a crash, the next start
	// removes them.
	unfinishedSuffix = durable.Unfinished
	deletedSuffix    = ".gone"
	// placeholderName is the name of the directory with the files that replace the oldest store: see directory.replaceOldest.
	placeholderName = "pruned"
	// baseSuffix marks empty files whose name has the height given to deleteBodies. A name cannot be damaged as content can.
	baseSuffix = ".base"
	// minSpanDigits is the minimum number of digits in the name of a span's directory.
	minSpanDigits = 16
)

// directory is a directory as the storage of a ledger. The directory itself has the store of the oldest span, so that ledgers with one
// span have the same files as those of earlier software. Each later span has a subdirectory, which is named by its first height.
type directory struct {
	dir     string
	oldest  uint64 // first height of the span whose store is in dir itself, unless it was replaced
	rules   *chain.Rules
	logger  *slog.Logger
	release func() error // unlocks the directory
	// readOnly means that no method changes the directory.
	readOnly bool
	replaced atomic.Bool // dir itself has only the placeholder; see removeOldest
	values   valueFiles

	// lacksSpace is why the newest store cannot be opened for writing: see fulldisk.go. Nil means that it can.
	lacksSpace error

	openNewest, openOlder func(dir string, rules *chain.Rules, logger *slog.Logger) (*badgerStore, error)
}

// openDirectory locks the directory of a ledger, and completes what a crash has interrupted. If the directory does not exist, it is
// created.
func openDirectory(cfg Config) (storage, error) {
	if err := durable.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("making ledger directory: %w", err)
	}
	release, err := lockFile(cfg.Dir, false, cfg.Logger)
	if err != nil {
		return nil, err
	}
	d := newDirectory(cfg, release)
	d.openNewest, d.openOlder = openDir, openIdle
	if err := d.recover(); err != nil {
		return nil, errors.Join(err, release())
	}
	return d, nil
}

// recover completes what a crash has interrupted. Before that, it checks that no other process has the ledger open, since on some file
// systems the lock of the lock file has no effect.
func (d *directory) recover() error {
	unlock, err := lockDirectories(d.dir, false)
	if err != nil {
		return err
	}
	if err = errors.Join(d.removeRemains(), listDirectory(filepath.Join(d.dir, listsName)).removeUnfinished()); err != nil {
		err = corruptError(d.dir, err)
	}
	return errors.Join(err, unlock())
}

// lockDirectories locks the directory of a ledger, and that of its newest span.
func lockDirectories(dir string, shared bool) (release func() error, err error) {
	unlock, err := lockDirectory(dir, shared)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir) // sorted
	newest := ""
	for _, e := range entries {
		if isSpanName(e.Name()) {
			newest = e.Name()
		}
	}
	unlockNewest := releaseNothing
	if err == nil && newest != "" {
		unlockNewest, err = lockDirectory(filepath.Join(dir, newest), shared)
	}
	if err != nil {
		return nil, errors.Join(err, unlock())
	}
	return func() error { return errors.Join(unlockNewest(), unlock()) }, nil
}

// openDirectoryReadOnly is like openDirectory, but does not change the directory, and lets others read it.
func openDirectoryReadOnly(cfg Config) (storage, error) {
	release, err := lockLedger(cfg.Dir, true, cfg.Logger)
	if err != nil {
		return nil, err
	}
	d := newDirectory(cfg, release)
	d.openNewest, d.openOlder, d.readOnly = openReadOnly, openReadOnly, true
	if err := d.checkNotPruning(); err != nil {
		return nil, errors.Join(err, release())
	}
	return d, nil
}

func newDirectory(cfg Config, release func() error) *directory {
	return &directory{dir: cfg.Dir, oldest: cfg.Start.Tip.Height + 1, rules: cfg.Start.Rules(), logger: cfg.Logger, release: release}
}

// path returns the directory with the store of a span.
func (d *directory) path(first uint64) string {
	if first == d.oldest && !d.replaced.Load() {
		return d.dir
	}
	return filepath.Join(d.dir, spanName(first))
}

// spanName returns a height as part of a file name.
func spanName(height uint64) string { return fmt.Sprintf("%0*d", minSpanDigits, height) }

// parseSpanName returns the height from which spanName returns a name. It returns false if there is none.
func parseSpanName(name string) (height uint64, ok bool) {
	height, err := strconv.ParseUint(name, 10, 64)
	return height, err == nil && len(name) >= minSpanDigits
}

// parseBaseName returns the height in the name of a file that deleteBodies has created.
func parseBaseName(name string) (height uint64, ok bool) {
	name, isBase := strings.CutSuffix(name, baseSuffix)
	height, ok = parseSpanName(name)
	return height, ok && isBase
}

func isSpanName(name string) bool {
	_, ok := parseSpanName(name)
	return ok
}

func (d *directory) list() (firsts []uint64, base uint64, err error) {
	entries, err := os.ReadDir(d.dir)
	if err != nil {
		return nil, 0, fmt.Errorf("listing the spans of ledger %s: %w", d.dir, err)
	}
	hasOldest := true
	for _, e := range entries {
		if first, ok := parseSpanName(e.Name()); ok && e.IsDir() {
			firsts = append(firsts, first)
		}
		if height, ok := parseBaseName(e.Name()); ok {
			base = max(base, height)
		}
		if e.Name() == placeholderName {
			hasOldest = false
		}
	}
	d.replaced.Store(!hasOldest && len(firsts) > 0)
	if !d.replaced.Load() { // without a later span, the placeholder is an empty ledger
		firsts = append(firsts, d.oldest)
	}
	slices.Sort(firsts)
	return firsts, base, nil
}

func (d *directory) open(first uint64, newest bool) (store, error) {
	if err := diskwatch.Check(d.dir); err != nil {
		return nil, err
	}

	open := d.openOlder
	if newest {
		open = d.openNewest
	}
	if newest && d.lacksSpace != nil {
		open = d.openWithoutSpace
	}
	if !d.readOnly {
		if err := errors.Join(removeAttributeFiles(d.path(first)), d.removeEmptied(first)); err != nil {
			return nil, corruptError(d.dir, err)
		}
	}
	s, err := open(d.path(first), d.rules, d.logger)
	if !newest && d.lacksSpace != nil && errors.Is(err, errNoSpace) { // it was not closed cleanly either
		s, err = d.openWithoutSpace(d.path(first), d.rules, d.logger)
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

func (d *directory) create(first uint64, l block.Limits, content []write) (store, error) {
	path := d.path(first)
	defer diskwatch.Begin(path)()
	if err := d.write(path, l, content); err != nil {
		return nil, fmt.Errorf("creating a span of ledger %s: %w", d.dir, err)
	}
	rules := *d.rules
	rules.Limits = l
	s, err := d.openNewest(path, &rules, d.logger)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// write writes a database with the given content. The directory gets its name when all files in it are durable.
func (d *directory) write(path string, l block.Limits, content []write) error {
	unfinished := path + unfinishedSuffix
	if err := diskwatch.RemoveAll(unfinished); err != nil {
		return err
	}
	rules := *d.rules
	rules.Limits = l
	s, err := d.openNewest(unfinished, &rules, d.logger)
	if err != nil {
		return err
	}
	if err := errors.Join(commitParts(s, content), s.close()); err != nil {
		return err
	}
	if err := syncFiles(unfinished); err != nil {
		return err
	}
	return durable.Rename(unfinished, path)
}

// maxSmallWrites is the number of small writes (below valueThreshold) that fit into one Badger transaction, whatever the network's limits.
const maxSmallWrites = 50

// commitParts makes writes in several commits, since there may be more of them than fit into one.
func commitParts(s interface{ commit([]write) error }, writes []write) error {
	for part := range slices.Chunk(writes, maxSmallWrites) {
		if err := s.commit(part); err != nil {
			return err
		}
	}
	return nil
}

// removeMatching deletes the files of a directory whose names match a pattern.
func removeMatching(dir, pattern string) error {
	paths, err := dirglob.Match(dir, pattern)
	for _, path := range paths {
		err = errors.Join(err, diskwatch.Remove(path))
	}
	return err
}

// syncFiles syncs all files in a directory, and the directory.
func syncFiles(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		f, err := os.Open(filepath.Join(dir, e.Name()))
		if err != nil {
			return err
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return err
		}
	}
	return durable.SyncDir(dir)
}

func (d *directory) remove(first uint64) error {
	if d.readOnly {
		return nil
	}
	path := d.path(first)
	if path == d.dir {
		return d.removeOldest()
	}
	d.values.forgetDir(path)
	if err := durable.Rename(path, path+deletedSuffix); err != nil {
		return err
	}
	return diskwatch.RemoveAll(path + deletedSuffix)
}

// removeOldest replaces the database in the ledger's own directory by one that has only the metadata. So earlier software still finds a
// ledger there, whose format it refuses.
func (d *directory) removeOldest() error {
	placeholder := filepath.Join(d.dir, placeholderName)
	if err := d.write(placeholder, d.rules.Limits, []write{{[]byte(keyMeta), metaValue(d.rules.Network, spansVersion)}}); err != nil {
		return err
	}
	return d.replaceOldest()
}

// replaceOldest moves the files of the placeholder to the ledger's own directory, and deletes the files that they replace. After a crash
// it can be called again. The key registry is moved first: once it is gone from the placeholder, the old files are deleted. The manifest is
// moved last, so that earlier software never finds a directory without a manifest, which it would take for a new ledger.
func (d *directory) replaceOldest() error {
	placeholder := filepath.Join(d.dir, placeholderName)
	move := func(name string) error {
		return durable.Rename(filepath.Join(placeholder, name), filepath.Join(d.dir, name))
	}
	_, err := os.Stat(filepath.Join(placeholder, badger.KeyRegistryFileName))
	if err == nil {
		if err := d.removeOldFiles(); err != nil {
			return err
		}
		err = move(badger.KeyRegistryFileName)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	entries, err := os.ReadDir(placeholder)
	if err != nil {
		return err
	}
	slices.SortStableFunc(entries, func(a, b fs.DirEntry) int {
		isManifest := func(e fs.DirEntry) int { return strings.Count(e.Name(), badger.ManifestFilename) }
		return isManifest(a) - isManifest(b)
	})
	for _, e := range entries {
		if err := move(e.Name()); err != nil {
			return err
		}
	}
	return nil
}

// removeOldFiles deletes the tables and logs in the ledger's own directory.
func (d *directory) removeOldFiles() error {
	for _, pattern := range []string{"*.sst", "*.vlog", "*.mem"} {
		paths, err := dirglob.Match(d.dir, pattern)
		if err != nil {
			return err
		}
		for _, path := range paths {
			d.values.forget(path)
			if err := diskwatch.Remove(path); err != nil {
				return err
			}
		}
	}
	return durable.SyncDir(d.dir)
}

// removeRemains completes what a crash has interrupted: it removes spans that were being created or deleted, and the files of the oldest
// span if it was being replaced.
func (d *directory) removeRemains() error {
	entries, err := os.ReadDir(d.dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name, isRemains := strings.CutSuffix(e.Name(), unfinishedSuffix)
		if !isRemains {
			name, isRemains = strings.CutSuffix(e.Name(), deletedSuffix)
		}
		name = strings.TrimSuffix(strings.TrimSuffix(name, backfillSuffix), pruningSuffix)
		_, isBase := parseBaseName(name)
		if !isRemains || !isSpanName(name) && !isBase && name != placeholderName {
			continue
		}
		if err := diskwatch.RemoveAll(filepath.Join(d.dir, e.Name())); err != nil {
			return err
		}
	}
	if _, err := os.Stat(filepath.Join(d.dir, placeholderName)); err == nil {
		return d.replaceOldest()
	}
	return nil
}

func (d *directory) bytes() (int64, error) { return bytesIn(d.dir) }

// bytesIn returns the disk space of a directory, with its files and the subdirectories that a ledger creates. The directory may be a link,
// or the root of a volume with other subdirectories, which may be large or unreadable.
func bytesIn(dir string) (total int64, err error) {
	var entries []fs.DirEntry
	info, err := os.Stat(dir)
	if err == nil {
		total = allocatedBytes(info)
		entries, err = os.ReadDir(dir)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	for _, e := range entries {
		var size int64
		if name, _, _ := strings.Cut(e.Name(), "."); !e.IsDir() {
			if info, err = e.Info(); err == nil {
				size = allocatedBytes(info)
			}
		} else if isSpanName(name) || name == listsName || name == placeholderName {
			size, err = bytesIn(filepath.Join(dir, e.Name()))
		} else {
			continue
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // otherwise it was deleted meanwhile
			return 0, err
		}
		total += size
	}
	return total, nil
}

func (d *directory) unlock() error { return d.release() }
