package snapshots

import (
	"fmt"
	"path/filepath"

	"grapevine/durable"
	"grapevine/internal/app/certificate"
	"grapevine/internal/files/diskwatch"
)

// Draft is a snapshot that is being written. It does not survive a crash.
type Draft struct {
	Manifest *certificate.Manifest // of the chunks so far

	store *Store
	dir   string
}

// NewDraft begins a snapshot. The caller must call Discard.
func (s *Store) NewDraft(state certificate.State, descriptor []byte) (*Draft, error) {
	if err := durable.MkdirAll(s.dir, 0o755); err != nil {
		return nil, err
	}
	dir, err := diskwatch.MkdirTemp(s.dir, temporaryPrefix)
	if err != nil {
		return nil, err
	}
	return &Draft{&certificate.Manifest{State: state, Descriptor: descriptor}, s, dir}, nil
}

// Append writes the next chunk.
func (d *Draft) Append(data []byte) error {
	index := len(d.Manifest.Chunks)
	if len(data) > certificate.MaxChunk {
		return fmt.Errorf("chunk %d has %d bytes: want at most %d", index, len(data), certificate.MaxChunk)
	}
	if err := d.store.writeChunk(d.dir, index, data, d.Manifest.Size()+int64(len(data))); err != nil {
		return err
	}

	d.Manifest.Chunks = append(d.Manifest.Chunks, certificate.ChunkOf(data))
	return nil
}

// Commit adds the snapshot to the store, in place of one with the same manifest, which may be damaged.
func (d *Draft) Commit(signed Signed) (*Snapshot, error) {
	raw := d.Manifest.Bytes()
	if _, err := certificate.DecodeManifest(raw); err != nil {
		return nil, err
	}
	if err := durable.Replace(filepath.Join(d.dir, manifestFile), raw, 0o644); err != nil {
		return nil, err
	}
	if err := writeSigned(d.dir, signed); err != nil {
		return nil, err
	}

	s := d.store
	dir := filepath.Join(s.dir, nameOf(d.Manifest))
	if err := s.removeDir(dir); err != nil {
		return nil, err
	}
	if err := durable.Rename(d.dir, dir); err != nil {
		return nil, err
	}
	snapshot, err := s.load(dir)
	if err != nil {
		return nil, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, snapshot)
	return snapshot, nil
}

// Discard deletes the draft, unless it was committed.
func (d *Draft) Discard() {
	diskwatch.RemoveAll(d.dir) // after an error, RemoveLeftovers tries again
}
