// Package snapshots stores snapshots of an application's state.
//
// This package is for contributors.
//
// Each snapshot is a directory with its manifest, its signatures, and a file for each chunk: see docs/spec/storage.md. A directory
// appears and disappears by a rename. Chunks may be missing, during a download or after damage, and each is verified whenever it is read.
package snapshots

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/app/certificate"
	"grapevine/internal/files/diskwatch"
)

// temporaryPrefix begins the names of directories that are being filled or deleted.
const temporaryPrefix = "temporary-"

// namePattern matches the results of nameOf.
var namePattern = regexp.MustCompile(`^[0-9]+-[0-9a-f]{64}$`)

func nameOf(m *certificate.Manifest) string { return fmt.Sprintf("%d-%s", m.State.Height, m.Hash()) }

// maxMargin is the Margin of a large snapshot.
const maxMargin = 256 << 20

// Margin returns the disk space that a snapshot of some size leaves free besides the ledger's minimum, below which the node would end.
// A small snapshot leaves only its own size, since a node that cannot take it cannot prune either.
func Margin(size int64) int64 { return min(size, maxMargin) }

// Store is a directory of snapshots, which is created with the first one. It is safe for concurrent use.
type Store struct {
	dir        string
	checkSpace func(bytes int64) error

	mu  sync.Mutex
	all []*Snapshot
}

// Open reads the manifests and signatures in a directory, and changes nothing, so another process may be using it. The store leaves
// out the snapshots that cannot be read, and the error names them. The store is usable in any case.
//
// The store calls checkSpace before it writes a chunk, with the size of its snapshot as far as that is known, and returns its error. It
// may be nil.
func Open(dir string, checkSpace func(bytes int64) error) (*Store, error) {
	s := &Store{dir: dir, checkSpace: checkSpace}
	entries, damage := os.ReadDir(dir)
	if errors.Is(damage, fs.ErrNotExist) {
		return s, nil
	}

	for _, entry := range entries {
		if !namePattern.MatchString(entry.Name()) {
			continue
		}
		path := filepath.Join(dir, entry.Name())
		snapshot, err := s.load(path)
		if err != nil {
			damage = errors.Join(damage, fmt.Errorf("the snapshot %s cannot be read: %w", path, err))
			continue
		}
		s.all = append(s.all, snapshot)
	}
	return s, damage
}

// RemoveLeftovers deletes what a crash has left. Only the directory's owner may call it, before it writes.
func (s *Store) RemoveLeftovers() (err error) {
	entries, _ := os.ReadDir(s.dir) // Open has reported the error
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), temporaryPrefix) {
			err = errors.Join(err, diskwatch.RemoveAll(filepath.Join(s.dir, entry.Name())))
		}
	}
	return err
}

// All returns the snapshots, the highest first.
func (s *Store) All() []*Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.SortedStableFunc(slices.Values(s.all), func(a, b *Snapshot) int { return cmp.Compare(b.Height(), a.Height()) })
}

// Find returns the snapshot whose manifest has a hash, or nil.
func (s *Store) Find(hash block.ID) *Snapshot {
	for _, snapshot := range s.All() {
		if snapshot.Hash == hash {
			return snapshot
		}
	}
	return nil
}

// Add returns the snapshot with a manifest, and sets its signatures. If it is new, it has no chunks yet.
func (s *Store) Add(m *certificate.Manifest, signed Signed) (*Snapshot, error) {
	if known := s.Find(m.Hash()); known != nil {
		return known, known.SetSigned(signed)
	}

	draft, err := s.NewDraft(m.State, m.Descriptor)
	if err != nil {
		return nil, err
	}
	defer draft.Discard()
	draft.Manifest.Chunks = m.Chunks
	return draft.Commit(signed)
}

// Remove deletes a snapshot.
func (s *Store) Remove(snapshot *Snapshot) error { return s.removeDir(snapshot.dir) }

func (s *Store) removeDir(dir string) error {
	hidden := filepath.Join(s.dir, temporaryPrefix+filepath.Base(dir))
	if err := durable.Rename(dir, hidden); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	s.mu.Lock()
	s.all = slices.DeleteFunc(s.all, func(snapshot *Snapshot) bool { return snapshot.dir == dir })
	s.mu.Unlock()
	return diskwatch.RemoveAll(hidden)
}

// writeChunk makes a chunk durable. Syncing each one keeps the ledger's writes from waiting for a large backlog of dirty pages.
func (s *Store) writeChunk(dir string, index int, data []byte, snapshotSize int64) error {
	if s.checkSpace != nil {
		if err := s.checkSpace(snapshotSize); err != nil {
			return err
		}
	}
	return durable.Replace(chunkPath(dir, index), data, 0o644)
}

func chunkPath(dir string, index int) string {
	return filepath.Join(dir, fmt.Sprintf("%06d.chunk", index))
}
