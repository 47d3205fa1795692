package execution

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"grapevine/app"
	"grapevine/durable"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/results"
	"grapevine/internal/app/transfer"
	"grapevine/internal/files/diskwatch"
)

// marker is the content of a file that exists while the application may hold a part of a snapshot. Info does not show that: the
// Cosmos SDK, for example, commits its height before it restores the code of its contracts.
type marker struct {
	// Whole has a key for each height that a partial state may report. The value is the fingerprint of the whole state at that height,
	// or "" if no fingerprint tells the two apart. The map is nil if the heights are unknown, as in the empty file of release 0.6.0.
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
	path    string // "": the runner restores nothing
	app     app.Application
	results *results.Store
}

// read returns nil if there is no marker. One that cannot be read covers every state.
func (f markerFile) read() *marker {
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

// addAttempt records that a snapshot is about to replace a state.
func (f markerFile) addAttempt(ctx context.Context, old app.State, next *certificate.Manifest) error {
	whole := map[uint64]string{old.Height: "", next.State.Height: fingerprintOf(next.Chunks)}
	if earlier := f.read(); earlier != nil {
		maps.Copy(whole, earlier.Whole)
	} else if old.Height == 0 {
		whole[0] = f.fingerprint(ctx, old)
	}
	return f.write(ctx, &marker{whole})
}

// setUndecidable records that only the operator can tell whether a state at some height is whole.
func (f markerFile) setUndecidable(ctx context.Context, height uint64) error {
	m := f.read()
	if m == nil || m.Whole[height] == "" {
		return nil
	}
	m.Whole[height] = ""
	return f.write(ctx, m)
}

func (f markerFile) write(ctx context.Context, m *marker) error {
	raw, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil { // another node may own the directory by now
		return err
	}
	return durable.Replace(f.path, raw, 0o644)
}

func (f markerFile) remove() error {
	if f.read() == nil {
		return nil
	}
	if err := diskwatch.Remove(f.path); err != nil {
		return err
	}
	return durable.SyncDir(filepath.Dir(f.path))
}

// removeIfEmpty removes the marker if the failed attempts have left nothing, so that blocks can be replayed onto the state.
func (f markerFile) removeIfEmpty(ctx context.Context, state app.State) error {
	m := f.read()
	isEmpty := m != nil && state.Height == 0 && m.Whole[0] != "" && m.Whole[0] == f.fingerprint(ctx, state)
	if !isEmpty {
		return nil
	}
	return f.remove()
}

// fingerprint identifies the bytes of a snapshot of the application's present state. It returns "" if the application makes none, and
// for an empty state that fills a chunk, which would delay every join.
func (f markerFile) fingerprint(ctx context.Context, state app.State) string {
	if transfer.SupportOf(f.app) != transfer.OnRequest {
		return ""
	}

	var chunks []certificate.Chunk
	add := func(chunk []byte) error {
		if state.Height == 0 && len(chunk) == transfer.ChunkSize {
			return errors.New("the peer needs no more of this snapshot")
		}
		chunks = append(chunks, certificate.ChunkOf(chunk))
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
	return fingerprintOf(chunks)
}

func fingerprintOf(chunks []certificate.Chunk) string {
	hash := sha256.New()
	for _, chunk := range chunks {
		hash.Write(chunk.Hash[:])
	}
	return hexOf(hash.Sum(nil))
}

// checkOverwritable returns an error unless a state that the marker covers is the peer's own unfinished restore.
//
// A state that the operator has put back has the height of the peer's last results. On an idle chain the snapshot has that height
// too, and only the state's bytes show that it is partial.
func (f markerFile) checkOverwritable(ctx context.Context, m *marker, state app.State) error {
	mayBePutBack := m.Whole == nil || state.Height+1 == f.results.Next()
	if !mayBePutBack {
		return nil
	}

	if whole := m.Whole[state.Height]; whole != "" && f.fingerprint(ctx, state) != whole {
		return nil
	}
	return errors.Join(errMayBePartial(state.Height), f.setUndecidable(ctx, state.Height))
}

// errMayBePartial is the error for a state that the peer may neither use nor overwrite.
func errMayBePartial(height uint64) error {
	return fmt.Errorf("its restore from a snapshot is incomplete, and it reports height %d: if you have put a whole state back, "+
		"start once with --app-trust %[1]d; otherwise %s", height, resetAdvice)
}

// errIncomplete is the error for a partial state that no snapshot has replaced.
func errIncomplete(cause error) error {
	return fmt.Errorf("its restore from a snapshot is incomplete: %w; put its last state back, or %s; "+
		"to replay the chain instead, stop the peer, reset the application, run peer reset snapshots, and start once with --snapshot-interval 0",
		cause, resetAdvice)
}
