package testapp

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"grapevine/app"
	"grapevine/block"
)

// Snapshotting is an App with snapshots. Its hook also gets the points "Snapshot", "Write" (in the middle of it), "Restore" (before any
// change) and "Restoring". At the last, Info reports the snapshot's state already, but using that state is a violation. So is an altered
// snapshot. Restart(0) resets it, and so does a restart below a restored height.
type Snapshotting struct {
	*App
	// Padding is the number of bytes that each snapshot has besides the state.
	Padding int
	// Salt is written into each snapshot, so that replicas with different values make different bytes of one state.
	Salt atomic.Uint64

	// Restores counts the completed calls of Restore, and Views the snapshots that are not released.
	Restores, Views atomic.Int64
}

// head begins a snapshot.
type head struct {
	Height, Salt, Padding uint64
	Block                 block.ID
	Hash                  [sha256.Size]byte
}

// padding returns the bytes after the head. They depend on all of it.
func (h head) padding() io.Reader {
	raw, _ := binary.Append(nil, binary.BigEndian, h) // it has a fixed size
	return io.LimitReader(rand.NewChaCha8(sha256.Sum256(raw)), int64(h.Padding)+sha256.Size)
}

// Snapshot implements app.Snapshotter.
func (s *Snapshotting) Snapshot(ctx context.Context) (app.Snapshot, error) {
	var state app.State
	var isPartial bool
	if err := s.at(ctx, "Snapshot", func() { state, isPartial = s.last(), s.isHalfRestored }); err != nil {
		return nil, err
	}
	if isPartial {
		return nil, errors.New("the state is incomplete")
	}

	h := head{Height: state.Height, Salt: s.Salt.Load(), Block: state.Block}
	if state.Height > 0 {
		h.Padding = uint64(s.Padding)
		h.Hash = [sha256.Size]byte(state.Hash)
	}
	s.Views.Add(1)
	return view{s, h}, nil
}

type view struct {
	app  *Snapshotting
	head head
}

func (v view) Write(ctx context.Context, w io.Writer) error {
	if err := binary.Write(w, binary.BigEndian, v.head); err != nil {
		return err
	}
	padding := v.head.padding()
	if _, err := io.CopyN(w, padding, int64(v.head.Padding/2)); err != nil {
		return err
	}
	if err := v.app.at(ctx, "Write", func() {}); err != nil {
		return err
	}
	_, err := io.Copy(w, padding)
	return err
}

func (v view) Release() { v.app.Views.Add(-1) }

// Restore implements app.Snapshotter.
func (s *Snapshotting) Restore(ctx context.Context, r io.Reader) error {
	var h head
	if err := binary.Read(r, binary.BigEndian, &h); err != nil {
		return err
	}
	err := s.at(ctx, "Restore", func() {
		if s.Views.Load() > 0 {
			s.violations = append(s.violations, errors.New("a view overlaps Restore"))
		}
		state := app.State{Height: h.Height, Hash: slices.Clone(h.Hash[:]), Block: h.Block}
		s.states = append(make([]app.State, h.Height-1), state)
		s.isHalfRestored = true
	})
	if err != nil {
		return err
	}

	got, want := sha256.New(), sha256.New()
	if _, err := io.Copy(got, r); err != nil {
		return err
	}
	if _, err := io.Copy(want, h.padding()); err != nil {
		return err
	}
	return s.at(ctx, "Restoring", func() {
		if !bytes.Equal(got.Sum(nil), want.Sum(nil)) {
			s.violations = append(s.violations, errors.New("an altered snapshot was restored"))
		}
		s.isHalfRestored = false
		s.Restores.Add(1)
	})
}
