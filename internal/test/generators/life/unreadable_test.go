package life

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
	"testing/iotest"

	"grapevine/app"
	"grapevine/internal/test/generators/explore"
	"grapevine/internal/test/testapp"
)

// aftermath is what a failed Restore makes of the application's state. The contract allows each.
type aftermath int

const (
	leavesUntouched aftermath = iota
	leavesEmpty
	leavesPart // Info reports the snapshot's height and hash
)

// unreadable has the heights of the snapshots that no application can restore, as after a change of their format.
type unreadable struct {
	mu        sync.Mutex
	heights   []span
	aftermath aftermath
}

func (u *unreadable) add(heights span, a aftermath) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.heights = append(u.heights, heights)
	u.aftermath = a
}

// endAt makes the snapshots above a height readable.
func (u *unreadable) endAt(height uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for i := range u.heights {
		u.heights[i].last = min(u.heights[i].last, height)
	}
}

func (u *unreadable) at(height uint64) (_ aftermath, isUnreadable bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.aftermath, covers(u.heights, span{height, height})
}

var errFormat = errors.New("unknown format")

// fallibleApp is an application that fails to restore the unreadable snapshots.
type fallibleApp struct {
	*testapp.Snapshotting
	unreadable *unreadable
}

func (f fallibleApp) Restore(ctx context.Context, r io.Reader) error {
	var content bytes.Buffer
	scratch := testapp.Snapshotting{App: &testapp.App{}} // to learn the snapshot's height
	if err := scratch.Restore(ctx, io.TeeReader(r, &content)); err != nil {
		return err
	}
	aftermath, isUnreadable := f.unreadable.at(scratch.State().Height)
	if !isUnreadable {
		return f.Snapshotting.Restore(ctx, &content)
	}

	explore.Count("failed restores", 1)
	switch aftermath {
	case leavesEmpty:
		f.Restart(0)
		_, err := f.Info(ctx, app.Network{}) // it answers no other call after Restart
		return errors.Join(errFormat, err)
	case leavesPart:
		content.Truncate(content.Len() / 2)
		return f.Snapshotting.Restore(ctx, io.MultiReader(&content, iotest.ErrReader(errFormat)))
	}
	return errFormat
}
