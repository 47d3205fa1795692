package execution

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"grapevine/app"
	"grapevine/durable"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/transfer"
	"grapevine/internal/files/diskwatch"
)

// marker is the content of a file that exists while the application may hold a part of a snapshot. Info does not show that: the
// Cosmos SDK, for example, commits its height before it restores the code of its contracts.
type marker struct {
	// Whole has a key for each height that a partial state may report. The value at height 0 is the fingerprint of the empty state, or ""
	// if that is unknown. Other values are ignored. The map is nil if the heights are unknown, as in the empty file of release 0.6.0.
	Whole map[uint64]string `json:"whole"`
}

// covers reports whether a state of some height may be what the restore has left. A nil marker covers none.
func (m *marker) covers(height uint64) bool {
	if m == nil {
		return false
	}
	_, isListed := m.Whole[height]
	return isListed || height == 0 || m.Whole == nil
}

// markerFile keeps the marker, and compares the application's state with it. The loop owns it.
type markerFile struct {
	path string // "": the runner restores nothing
	app  app.Application
}

// read returns nil if there is no marker. One that cannot be read covers every state.
func (f *markerFile) read() *marker {
	raw, err := os.ReadFile(f.path)
	if f.path == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	var m marker
	if json.Unmarshal(raw, &m) != nil {
		return &marker{}
	}
	return &m
}

// addAttempt records that the state at one height is about to be replaced by the snapshot of another.
func (f *markerFile) addAttempt(ctx context.Context, old, next uint64) error {
	m := &marker{Whole: map[uint64]string{old: "", next: ""}}
	earlier := f.read()
	switch {
	case earlier != nil:
		maps.Copy(m.Whole, earlier.Whole)
	case old == 0:
		m.Whole[0] = f.fingerprint(ctx)
	}
	return f.write(ctx, m)
}

func (f *markerFile) write(ctx context.Context, m *marker) error {
	raw, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil { // another node may own the directory by now
		return err
	}
	return durable.Replace(f.path, raw, 0o644)
}

func (f *markerFile) remove() error {
	if f.read() == nil {
		return nil
	}
	if err := diskwatch.Remove(f.path); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(f.path))
}

// removeIfEmpty removes the marker if the failed attempts have left nothing, so that blocks can be replayed onto the state.
func (f *markerFile) removeIfEmpty(ctx context.Context, state app.State) error {
	m := f.read()
	isEmpty := m != nil && state.Height == 0 && m.Whole[0] != "" && m.Whole[0] == f.fingerprint(ctx)
	if !isEmpty {
		return nil
	}
	return f.remove()
}

// fingerprint identifies the bytes of a snapshot of the application's state at height 0. It returns "" if the application makes none,
// and for one that fills a chunk, which would delay every join.
func (f *markerFile) fingerprint(ctx context.Context) string {
	if transfer.SupportOf(f.app) != transfer.OnRequest {
		return ""
	}

	hash := sha256.New()
	add := func(chunk []byte) error {
		if len(chunk) == transfer.ChunkSize {
			return errors.New("the peer needs no more of this snapshot")
		}
		ofChunk := certificate.ChunkOf(chunk).Hash
		hash.Write(ofChunk[:])
		return ctx.Err()
	}
	err := protect("Snapshot", func() error {
		view, err := f.app.(app.Snapshotter).Snapshot(ctx)
		if err != nil {
			return err
		}
		defer view.Release()
		return transfer.Cut(func(w io.Writer) error { return view.Write(ctx, w) }, add)
	})
	if err != nil || ctx.Err() != nil {
		return ""
	}
	return hexOf(hash.Sum(nil))
}
