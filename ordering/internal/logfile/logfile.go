// Package logfile is the file in which an orderer stores its state, whatever its protocol. Each change is one record, one
// write and one sync. When the file has grown enough, a new one replaces it, which begins with the whole state.
//
// This package is for contributors.
//
// # Invariants
//
//   - After Save has returned, its content survives the end of the process and a power failure.
//
//   - A write that a crash has interrupted is dropped at the next start. Nothing depends on its content, since Save has not
//     returned.
//
//   - Damaged records are refused. An orderer that forgot a vote or a signature could fork the chain.
//
// A checksum alone does not tell an interrupted write from damage. But a disk writes whole sectors, and the sectors that an
// interrupted write has not reached contain zeros, or are beyond the end of the file. So each record begins at a sector, and
// says how many of its sectors contain only zeros. etcd's log has a similar rule.
package logfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
)

// maxGrowth is how much a file grows before a new one replaces it. A new file has little more than the unsealed blocks, so
// that its write takes about as long as that of a block. The growth must be small beside the ledger's reserve, from which it is taken.
const maxGrowth = 4 << 20

// MaxRecords is the number of records after which a new file replaces one, so that it can be read in a fraction of a second.
const MaxRecords = 10_000

// ErrNone is matched if there is no log file. Such errors also match fs.ErrNotExist.
var ErrNone = fmt.Errorf("no log of an orderer: %w", fs.ErrNotExist)

// ErrOtherMagic is matched if the file is of another protocol or version.
var ErrOtherMagic = errors.New("another format")

// File is a log file. It is not safe for concurrent use.
type File struct {
	Path   string        // empty: nothing is written
	Steps  durable.Steps // for fault injection by tests
	Growth int64         // see maxGrowth
	Torn   int           // the size of the last write if a crash had interrupted it, and otherwise zero

	// Reserve is the number of zeros by which a small record extends the file. The next records then change no metadata of the file
	// system, so that their sync takes a third of the time. A copy that is made during such a write may be damaged.
	Reserve int

	head   head
	file   *os.File // nil until Rewrite
	number uint64   // of the last record
	size   int64    // without the reserve
	end    int64    // size with the reserve
	first  int64    // size of the file after its first record
	err    error    // of a failed write: the file then has either the old or the new state
}

// New returns a log whose first write replaces an existing file. Only the owner may read it, as for the orderer's lock.
func New(path, magic string, network block.ID) *File {
	return &File{Path: path, Growth: maxGrowth, head: head{magic, network, rand.Uint32()}}
}

// Read is like Parse for the file at a path, which it does not change. Before the state is used, the caller has to call Rewrite: the last
// process may have been killed after it had written a record, and before the record was synced.
func Read(path, magic string, network block.ID, apply func(content []byte) error) (*File, error) {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", path, ErrNone)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the orderer's log: %w", err)
	}
	f, err := Parse(raw, magic, apply)
	if err != nil {
		return nil, fmt.Errorf("orderer's log %s: %w: move the file away with peer restore --in-place, and never put an older copy back; the other orderers then let this one rejoin", path, err)
	}
	if f.head.network != network {
		return nil, fmt.Errorf("orderer's log %s belongs to network %s, not %s: put back the log or the genesis that was there before", path, f.head.network, network)
	}
	f.Path = path
	return f, nil
}

// Err returns the error of a failed write. Nothing can be written after it, until the file is read again.
func (f *File) Err() error { return f.err }

// Size returns the size of the file, without the reserve.
func (f *File) Size() int64 { return f.size }

// Save appends a change, or replaces the file by one with the whole state. When it returns nil, everything is synced.
func (f *File) Save(change, whole Content) error {
	// The change counts, so that a large block begins the new file. Otherwise the next vote would, and would write the block again.
	isFull := f.size-f.first+int64(change.Size()) > f.Growth || f.number >= MaxRecords
	if f.err != nil || f.file == nil || isFull || f.isDetached() {
		return f.Rewrite(whole)
	}
	f.number++
	r := f.head.record(f.number, change)
	defer diskwatch.Begin(f.Path)()
	at := f.size
	if f.size += int64(len(r)); f.size > f.end && len(r) < f.Reserve/8 {
		r = append(r, make([]byte, f.Reserve)...)
	}
	f.end = max(f.end, at+int64(len(r)))
	err := f.Steps.Do("append", func() error { _, err := f.file.WriteAt(r, at); return err })
	if err == nil {
		err = f.Steps.Do("sync appended", func() error { return syncData(f.file) })
	}
	return f.fail(err)
}

// isDetached reports whether the open file has been deleted or replaced, so that the next start would not find what is appended to it.
func (f *File) isDetached() bool {
	defer diskwatch.Begin(f.Path)()
	open, openErr := f.file.Stat()
	named, namedErr := os.Stat(f.Path)
	return openErr != nil || namedErr != nil || !os.SameFile(open, named)
}

// Rewrite replaces the file by one that has the whole state in a single record. A crash leaves either the old file or the new one.
func (f *File) Rewrite(whole Content) error {
	if f.err != nil || f.Path == "" {
		return f.err
	}
	r := f.head.record(1, whole)
	file, err := f.Steps.OpenFilled(f.Path, func(w io.Writer) error {
		if _, err := w.Write(f.head.bytes()); err != nil {
			return err
		}
		_, err := w.Write(r)
		return err
	}, 0o600)
	if err != nil {
		return f.fail(err)
	}
	old := f.file
	f.file, f.number, f.size = file, 1, int64(sector+len(r))
	f.first, f.end = f.size, f.size
	if old != nil {
		return f.fail(old.Close()) // everything in it has been synced
	}
	return nil
}

func (f *File) fail(err error) error {
	if err != nil {
		f.err = fmt.Errorf("writing the orderer's log %s: %w; it signs nothing more until the node is started again", f.Path, err)
	}
	return f.err
}

// Close closes the file.
func (f *File) Close() error {
	if f.file == nil {
		return nil
	}
	file := f.file
	f.file, f.err = nil, fmt.Errorf("the orderer's log %s is closed", f.Path)
	return file.Close()
}
