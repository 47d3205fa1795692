package snapshots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
)

const manifestFile = "manifest"

// ErrFalseChunk is matched if bytes are not the chunk that the manifest describes.
var ErrFalseChunk = errors.New("the chunk does not match the manifest")

// Snapshot is a stored snapshot. It is safe for concurrent use, and its exported fields never change.
type Snapshot struct {
	Manifest *certificate.Manifest
	Hash     block.ID // of the manifest

	store *Store
	dir   string

	signing sync.Mutex // held while the signatures are written

	mu          sync.Mutex
	has         []bool // by chunk: its file exists, and is not known to be damaged
	signed      Signed
	checkedBy   *chain.Rules // the rules to which isCertified refers; nil: none
	isCertified bool
}

func (s *Store) load(dir string) (*Snapshot, error) {
	raw, err := os.ReadFile(filepath.Join(dir, manifestFile))
	if err != nil {
		return nil, err
	}
	m, err := certificate.DecodeManifest(raw)
	if err != nil {
		return nil, err
	}
	if nameOf(m) != filepath.Base(dir) {
		return nil, errors.New("its manifest does not match its name")
	}
	signed, err := readSigned(dir)
	if err != nil {
		return nil, err
	}

	has := make([]bool, len(m.Chunks))
	for i, chunk := range m.Chunks {
		info, err := os.Stat(chunkPath(dir, i))
		has[i] = err == nil && info.Size() == int64(chunk.Size)
	}
	return &Snapshot{Manifest: m, Hash: m.Hash(), store: s, dir: dir, has: has, signed: signed}, nil
}

// Height returns the height of the snapshot's state.
func (s *Snapshot) Height() uint64 { return s.Manifest.State.Height }

// Signed returns the stored signatures, which are not verified and must not be modified.
func (s *Snapshot) Signed() Signed {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.signed
}

// SetSigned replaces the stored signatures.
func (s *Snapshot) SetSigned(signed Signed) error {
	s.signing.Lock()
	defer s.signing.Unlock()
	if err := writeSigned(s.dir, signed); err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.signed = signed
	s.checkedBy = nil
	return nil
}

// WasCertified reports whether the stored signatures are a certificate of the orderers at the snapshot's height or of later ones.
// These need not be the current orderers: the peer has stored the certificate while they were.
func (s *Snapshot) WasCertified(state *chain.State) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.signed.At < s.Height() {
		return false
	}

	rules, _ := state.RulesAt(s.signed.At)
	if rules != s.checkedBy {
		s.checkedBy = rules
		s.isCertified = certificate.OfSnapshot(s.Hash).IsCertified(rules, s.signed.Signatures)
	}
	return s.isCertified
}

// IsComplete reports whether no chunk is missing, or known to be damaged.
func (s *Snapshot) IsComplete() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.Contains(s.has, false)
}

// Missing returns the indexes of the chunks that are missing, or known to be damaged.
func (s *Snapshot) Missing() (indexes []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, has := range s.has {
		if !has {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func (s *Snapshot) setHas(index int, has bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.has[index] = has
}

// PutChunk verifies a chunk, and makes it durable. Calls for the same index must not overlap.
func (s *Snapshot) PutChunk(index int, data []byte) error {
	if certificate.ChunkOf(data) != s.Manifest.Chunks[index] {
		return ErrFalseChunk
	}
	if err := s.store.writeChunk(s.dir, index, data, s.Manifest.Size()); err != nil {
		return err
	}
	s.setHas(index, true)
	return nil
}

// ReadChunk returns a verified chunk, in buffer if that has room. After an error the chunk counts as missing.
func (s *Snapshot) ReadChunk(index int, buffer []byte) ([]byte, error) {
	want := s.Manifest.Chunks[index]
	data := slices.Grow(buffer[:0], int(want.Size))[:want.Size]
	path := chunkPath(s.dir, index)

	err := readFull(path, data)
	if err == nil && certificate.ChunkOf(data) != want {
		err = ErrFalseChunk
	}
	s.setHas(index, err == nil)
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", path, err)
	}
	return data, nil
}

func readFull(path string, data []byte) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.ReadFull(f, data)
	return err
}

// Verify reads all chunks, so that Missing is exact. It returns the first error.
func (s *Snapshot) Verify(ctx context.Context) (first error) {
	var buffer []byte
	for i, chunk := range s.Manifest.Chunks {
		if err := ctx.Err(); err != nil {
			return err
		}
		buffer = slices.Grow(buffer, int(chunk.Size))
		if _, err := s.ReadChunk(i, buffer); first == nil {
			first = err
		}
	}
	return first
}
