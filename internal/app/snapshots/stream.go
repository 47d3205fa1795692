package snapshots

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/app/certificate"
	"grapevine/internal/files/diskwatch"
)

// Chunks travel between peers from file to file, so the memory for them depends neither on their size nor on their number.

// ErrNoChunk means that a chunk is not in the manifest, is known to be missing or damaged, or was removed with its snapshot.
var ErrNoChunk = errors.New("the snapshot does not have the chunk")

// OpenChunk verifies a chunk, and returns its file, of which the caller reads as many bytes as the manifest says.
// It reports damage once: afterwards the chunk counts as missing.
func (s *Snapshot) OpenChunk(index int) (io.ReadCloser, error) {
	s.mu.Lock()
	has := index < len(s.has) && s.has[index]
	s.mu.Unlock()
	if !has {
		return nil, ErrNoChunk
	}

	path := chunkPath(s.dir, index)
	file, err := openVerified(path, s.Manifest.Chunks[index])
	if err == nil {
		return file, nil
	}

	s.setHas(index, false)
	if _, err := os.Stat(s.dir); errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNoChunk
	}
	return nil, fmt.Errorf("%s is damaged: %w", path, err)
}

func openVerified(path string, want certificate.Chunk) (*os.File, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := copyVerified(io.Discard, io.NewSectionReader(file, 0, int64(want.Size)), want); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// ReceiveChunk is PutChunk for a chunk that arrives on a stream. It reads no more than the chunk's size.
func (s *Snapshot) ReceiveChunk(index int, from io.Reader) error {
	want := s.Manifest.Chunks[index]
	if check := s.store.checkSpace; check != nil {
		if err := check(s.Manifest.Size()); err != nil {
			return err
		}
	}

	file, err := diskwatch.CreateTemp(s.store.dir, temporaryPrefix)
	if err != nil {
		return err
	}
	defer diskwatch.Remove(file.Name())
	defer file.Close()

	if err := copyVerified(file, from, want); err != nil {
		return err
	}
	if err := errors.Join(file.Chmod(0o644), file.Sync(), file.Close()); err != nil {
		return err
	}
	if err := durable.Rename(file.Name(), chunkPath(s.dir, index)); err != nil {
		return err
	}
	s.setHas(index, true)
	return nil
}

func copyVerified(to io.Writer, from io.Reader, want certificate.Chunk) error {
	hash := sha256.New()
	if _, err := io.CopyN(io.MultiWriter(to, hash), from, int64(want.Size)); err != nil {
		return err
	}
	if block.ID(hash.Sum(nil)) != want.Hash {
		return ErrFalseChunk
	}
	return nil
}
