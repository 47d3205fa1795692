package badgerfiles

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/table"
	"google.golang.org/protobuf/proto"
)

// A manifest has a header, and then records. A record has the length of its content (4 bytes), the content's CRC-32C (4), and the content.
const (
	manifestHeaderSize = 8
	recordHeaderSize   = 4 + 4
)

// record is the change of one flush or compaction in a manifest.
type record struct {
	from, to         int // its place in the file
	created, deleted []uint64
}

// WithoutUnfinished returns the manifest of a database that was not closed cleanly without the following records, or nil if it has
// neither. OpenTables must have accepted the database.
//
//   - That of the last compaction, if all its inputs are still there. Guard may then not have checked the outputs, or have found
//     one missing. If they are complete, undoing the compaction only costs its repetition.
//   - That of the last flush, if it has failed: see failedFlush.
func WithoutUnfinished(dir string) ([]byte, error) {
	raw, err := readManifest(dir)
	if err != nil {
		return nil, err
	}

	size := len(raw)
	for _, find := range []func(string, []byte) (*record, error){undoableCompaction, failedFlush} {
		r, err := find(dir, raw)
		if err != nil {
			return nil, err
		}
		if r != nil {
			raw = slices.Delete(raw, r.from, r.to)
		}
	}
	if len(raw) == size {
		return nil, nil
	}
	return raw, nil
}

// readManifest returns nil if there is no manifest.
func readManifest(dir string) ([]byte, error) {
	raw, err := os.ReadFile(filepath.Join(dir, badger.ManifestFilename))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("reading %s: %w", badger.ManifestFilename, err)
	}
	return raw, nil
}

// failedFlush returns the last flush in a manifest, if its table is listed, but truncated to nothing or removed. Badger does that if it
// cannot sync the record. Only the write-ahead logs can prove that no keys are lost: see followsTables.
func failedFlush(dir string, manifest []byte) (*record, error) {
	var last *record
	for r := recordAt(manifest, manifestHeaderSize); r != nil; r = recordAt(manifest, r.to) {
		switch {
		case len(r.deleted) == 0 && len(r.created) == 1:
			last = r
		case last != nil && slices.Contains(r.deleted, last.created[0]):
			last = nil
		}
	}
	if last == nil {
		return nil, nil
	}

	path := table.NewFilename(last.created[0], dir)
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return last, nil
	case err != nil:
		return nil, &TableError{path, err}
	case info.Size() == 0:
		return last, nil
	}
	return nil, nil
}

// followsTables reports whether write-ahead logs begin with the first transaction that the tables lack, or before it.
func followsTables(logs []Log, maxVersion uint64) bool {
	return len(logs) > 0 && logs[0].Txns > 0 && logs[0].firstVersion <= maxVersion+1
}

// undoableCompaction returns the last compaction in a manifest, or nil unless all its inputs are still there.
func undoableCompaction(dir string, manifest []byte) (*record, error) {
	var last *record
	for r := recordAt(manifest, manifestHeaderSize); r != nil; r = recordAt(manifest, r.to) {
		isInput := func(id uint64) bool { return last != nil && slices.Contains(last.deleted, id) }
		switch {
		case len(r.deleted) > 0:
			last = r
		case slices.ContainsFunc(r.created, isInput): // another table has got its number
			last = nil
		}
	}
	if last == nil {
		return nil, nil
	}

	for _, id := range last.deleted {
		if isThere, err := isComplete(table.NewFilename(id, dir)); !isThere {
			return nil, err
		}
	}
	return last, nil
}

// recordAt returns the record at an offset of a manifest, or nil if there is no valid one.
func recordAt(manifest []byte, at int) *record {
	if at+recordHeaderSize > len(manifest) {
		return nil
	}
	length, sum := binary.BigEndian.Uint32(manifest[at:]), binary.BigEndian.Uint32(manifest[at+4:])
	content := manifest[at+recordHeaderSize:]
	if uint64(length) > uint64(len(content)) || crc32.Checksum(content[:length], castagnoli) != sum {
		return nil
	}
	var set pb.ManifestChangeSet
	if proto.Unmarshal(content[:length], &set) != nil {
		return nil
	}

	r := &record{from: at, to: at + recordHeaderSize + int(length)}
	for _, change := range set.Changes {
		if change.Op == pb.ManifestChange_DELETE {
			r.deleted = append(r.deleted, change.Id)
		} else {
			r.created = append(r.created, change.Id)
		}
	}
	return r
}

// isComplete reports whether Badger has neither truncated nor removed a table. It returns an error if the system cannot tell.
func isComplete(path string) (bool, error) {
	t, err := openTable(path)
	if err == nil {
		return true, t.close()
	}

	_, isOfSystem := errors.AsType[syscall.Errno](err)
	if isOfSystem && !errors.Is(err, fs.ErrNotExist) {
		return false, &TableError{path, err}
	}
	return false, nil
}

// undo changes a list of tables to what it would be without the record.
func (r *record) undo(tables map[uint64]badger.TableManifest) {
	for _, id := range r.created {
		delete(tables, id)
	}
	for _, id := range r.deleted {
		tables[id] = badger.TableManifest{}
	}
}
