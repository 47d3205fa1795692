package badgerfiles

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/diskwatch"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
)

// listedTables returns the numbers of the tables that the manifest lists, and of the others. It returns an error if
// the manifest is missing or damaged. Badger itself would treat a missing manifest as a new
// database, and a truncated manifest as a torn write. In both cases it would remove the tables that
// are not listed.
//
// After a crash there may be tables that are not listed yet. Their content is still in other files:
// in a write-ahead log if a memtable was being flushed, or in the listed tables that were being
// compacted. The last record of the manifest may also be a torn write. The result leaves out a
// compaction that WithoutUnfinished undoes.
func listedTables(dir string, closed bool) (listed, unlisted []uint64, err error) {
	name := badger.ManifestFilename
	raw, err := os.ReadFile(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, CheckNoFiles(dir)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("reading %s: %w", name, err)
	}
	f, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return nil, nil, fmt.Errorf("reading %s: %w", name, err)
	}
	defer f.Close()
	m, end, err := badger.ReplayManifestFile(f, 0, badger.DefaultOptions(dir).WithLogger(nil))
	if err != nil {
		return nil, nil, fmt.Errorf("list of tables %s: %w", name, err)
	}
	rest := raw[min(int(end), len(raw)):] // the bytes that Badger cannot read
	if tornWrite := !closed && !hasRecord(rest); len(rest) > 0 && !tornWrite {
		return nil, nil, fmt.Errorf("list of tables %s: the record at byte %d is damaged, and the %d bytes from there on were in use", name, end, len(rest))
	}
	if !closed {
		last, err := undoableCompaction(dir, raw)
		if err != nil {
			return nil, nil, err
		}
		if last != nil {
			last.undo(m.Tables)
		}
	}

	listed = slices.Sorted(maps.Keys(m.Tables))
	unlisted, err = unlistedTables(dir, m)
	return listed, unlisted, err
}

// RemoveUnlistedTables deletes the tables that the manifest does not list, as badger.Open would. They are the remains of a flush or a
// compaction, and may have filled the disk. OpenTables must have accepted the directory, and a compaction that is to be undone must
// have left the manifest: its inputs are unlisted until then. The result is the number of tables.
func RemoveUnlistedTables(dir string) (int, error) {
	f, err := os.Open(filepath.Join(dir, badger.ManifestFilename))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()

	m, _, err := badger.ReplayManifestFile(f, 0, badger.DefaultOptions(dir).WithLogger(nil))
	if err != nil {
		return 0, err
	}
	unlisted, err := unlistedTables(dir, m)
	for _, id := range unlisted {
		path := table.NewFilename(id, dir)
		if info, statErr := os.Stat(path); statErr == nil && !info.IsDir() { // Badger ignores directories too
			err = errors.Join(err, diskwatch.Remove(path))
		}
	}
	return len(unlisted), err
}

// unlistedTables returns the numbers of the tables in a directory that a manifest lacks.
func unlistedTables(dir string, m badger.Manifest) (unlisted []uint64, err error) {
	paths, err := dirglob.Match(dir, "*.sst")
	if err != nil {
		return nil, fmt.Errorf("listing tables: %w", err)
	}

	for _, path := range paths {
		id, ok := table.ParseFileID(filepath.Base(path))
		if _, isListed := m.Tables[id]; ok && !isListed {
			unlisted = append(unlisted, id)
		}
	}
	return unlisted, nil
}

// CheckNoFiles returns an error if a directory without a manifest has tables or logs.
func CheckNoFiles(dir string) error {
	for _, pattern := range []string{"*.sst", "*.vlog", "*.mem"} {
		paths, err := NonEmpty(dir, pattern)
		if err != nil {
			return err
		}
		if len(paths) > 0 {
			return fmt.Errorf("the list of tables %s is missing, and %s is there", badger.ManifestFilename, filepath.Base(paths[0]))
		}
	}
	return nil
}

// checkUnlisted returns an error if the content of an unlisted table is neither in a log nor in a listed table.
func checkUnlisted(dir string, maxListed uint64, unlisted []uint64, logs []Log) error {
	for _, id := range unlisted {
		path := table.NewFilename(id, dir)
		t, err := openTable(path)
		if err != nil {
			continue // the table is incomplete: the process was killed while it wrote the table
		}
		version := t.index.MaxVersion()
		if err := t.close(); err != nil {
			return err
		}
		inLog := slices.ContainsFunc(logs, func(s Log) bool { return s.firstVersion <= version && version <= s.LastVersion })
		if version > maxListed && !inLog {
			return fmt.Errorf("list of tables %s: %s is not in it, and no log or listed table has that table's contents", badger.ManifestFilename, filepath.Base(path))
		}
	}
	return nil
}

// hasRecord reports whether b contains a complete record of a manifest, at any offset but 0.
func hasRecord(b []byte) bool {
	for at := 1; at+recordHeaderSize < len(b); at++ {
		length, sum := binary.BigEndian.Uint32(b[at:]), binary.BigEndian.Uint32(b[at+4:])
		content := b[at+recordHeaderSize:]
		if length == 0 || uint64(length) > uint64(len(content)) {
			continue
		}
		if crc32.Checksum(content[:length], castagnoli) == sum {
			return true
		}
	}
	return false
}
