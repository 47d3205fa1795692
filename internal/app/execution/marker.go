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
	// or "" if that is unknown. The map is nil if the heights are unknown, as in the empty file of release 0.6.0.
	Whole map[uint64]string `json:"whole"`
	// HasFailed means that an attempt has failed or was cancelled, and was not merely killed.
	HasFailed bool `json:"failed,omitempty"`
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
	spared  uint64 // the height of the state that checkOverwritable has last refused; 0: none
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

// addAttempt records that a snapshot is about to replace a state.
func (f *markerFile) addAttempt(ctx context.Context, old app.State, next *certificate.Manifest) error {
	f.spared = 0
	m := &marker{Whole: map[uint64]string{old.Height: "", next.State.Height: fingerprintOf(next.Chunks)}}
	if earlier := f.read(); earlier != nil {
		maps.Copy(m.Whole, earlier.Whole)
		m.HasFailed = earlier.HasFailed
	} else if old.Height == 0 {
		m.Whole[0] = f.fingerprint(ctx, old)
	}
	return f.write(ctx, m)
}

// addFailure sets HasFailed.
func (f *markerFile) addFailure(ctx context.Context) error {
	m := f.read()
	if m == nil || m.HasFailed {
		return nil
	}
	m.HasFailed = true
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
	isEmpty := m != nil && state.Height == 0 && m.Whole[0] != "" && m.Whole[0] == f.fingerprint(ctx, state)
	if !isEmpty {
		return nil
	}
	return f.remove()
}

// fingerprint identifies the bytes of a snapshot of the application's present state. It returns "" if the application makes none, and
// for an empty state that fills a chunk, which would delay every join.
func (f *markerFile) fingerprint(ctx context.Context, state app.State) string {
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

// checkOverwritable returns an error unless a state that the marker covers is the peer's own unfinished restore. The operator may
// have put back a whole state of the same height, above all on an idle chain.
func (f *markerFile) checkOverwritable(ctx context.Context, m *marker, state app.State) error {
	if f.spared != state.Height && f.isPartial(ctx, m, state) {
		return nil
	}
	f.spared = state.Height // a fingerprint reads the whole state, so it is not repeated
	return errMayBePartial(state.Height)
}

// isPartial reports whether the evidence shows that a state is partial.
func (f *markerFile) isPartial(ctx context.Context, m *marker, state app.State) bool {
	whole := m.Whole[state.Height]
	if whole == "" {
		return false
	}
	if wasNeverReached := state.Height >= f.results.Next(); wasNeverReached {
		return true
	}

	present := f.fingerprint(ctx, state)
	if present == "" { // a whole state can be captured
		return true
	}

	// A program that cannot read the snapshot may also write other bytes for the state that the operator has set aside.
	isLastState := state.Height+1 == f.results.Next()
	mayBeOtherFormat := m.HasFailed && isLastState
	return present != whole && !mayBeOtherFormat
}

// errMayBePartial is the error for a state that the peer may neither use nor overwrite.
func errMayBePartial(height uint64) error {
	return fmt.Errorf("its restore from a snapshot is incomplete, and it reports height %d: if you have put a whole state back, "+
		"start once with --app-trust %[1]d; otherwise %s", height, resetAdvice)
}

// errIncomplete is the error for a partial state that no snapshot has replaced.
func (r *Runner) errIncomplete(cause error) error {
	otherwise := "the ledger is pruned, so the program must be able to read a snapshot"
	if r.cfg.Ledger.Base() <= 1 {
		otherwise = "to replay the chain instead, stop the peer, reset the application, run peer reset snapshots, " +
			"and start once with --snapshot-interval 0"
	}
	return fmt.Errorf("its restore from a snapshot is incomplete: %w; put its last state back, or %s; %s", cause, resetAdvice, otherwise)
}
