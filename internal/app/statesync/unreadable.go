package statesync

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"grapevine/durable"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/diskwatch"
)

// failedRestore records that the application could not restore a snapshot. It is immutable.
//
// The cause may affect all later snapshots too. So until one of that height or above is restored, a snapshot replaces blocks or a
// state only if it is known to be readable.
type failedRestore struct {
	Height uint64 `json:"height"`
	Error  string `json:"error"`
	// Readable is the manifest's hash of an earlier snapshot that has been restored instead.
	Readable string `json:"readable,omitempty"`
	// Avoided is that of a snapshot which is tried last, since each attempt costs the operator a reset.
	Avoided string `json:"avoided,omitempty"`
}

// readFailedRestore returns nil if there is no such file. One that is damaged counts as a failure.
func readFailedRestore(path string) *failedRestore {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	var f failedRestore
	if err == nil {
		err = json.Unmarshal(raw, &f)
	}
	if err != nil {
		return &failedRestore{Error: fmt.Sprintf("reading %s: %v", path, err)}
	}
	return &f
}

// KnownReadable reports whether a file records a failed restore. It then also returns the manifest's hash of the snapshot that has
// worked instead, or "".
func KnownReadable(path string) (manifest string, hasFailed bool) {
	f := readFailedRestore(path)
	if f == nil {
		return "", false
	}
	return f.Readable, true
}

// writeFailedRestore stores a failure, or removes the file if f is nil.
func writeFailedRestore(path string, f *failedRestore) error {
	if f == nil {
		return diskwatch.RemoveAll(path)
	}
	raw, err := json.Marshal(f)
	if err != nil {
		return err
	}
	return durable.Replace(path, raw, 0o644)
}

// reliesOn reports whether there is a failure, and a snapshot is the one that is known to be readable.
func (f *failedRestore) reliesOn(s *snapshots.Snapshot) bool {
	return f != nil && f.Readable == s.Hash.String()
}

// triedLast returns the hashes of the avoided snapshot and of the newer ones that have had their turn, given the stored snapshots,
// the newest first. Each reset thus leads to an older snapshot, instead of alternating between the two newest.
func (f *failedRestore) triedLast(stored []*snapshots.Snapshot) []string {
	avoidedAt := slices.IndexFunc(stored, func(s *snapshots.Snapshot) bool { return s.Hash.String() == f.Avoided })
	newer := stored[:max(avoidedAt, 0)]

	hashes := []string{f.Avoided}
	for _, s := range newer {
		if s.Height() <= f.Height {
			hashes = append(hashes, s.Hash.String())
		}
	}
	return hashes
}

// problem returns why the peer does not prune, or nil.
func (f *failedRestore) problem() error {
	if f == nil {
		return nil
	}
	return fmt.Errorf("a restore has failed, so pruning has stopped: %s: correct the program, "+
		"wait for its next certified snapshot, and rehearse a restore", f.Error)
}

// Restored implements execution.Snapshots.
func (k *Keeper) Restored(s *snapshots.Snapshot) {
	switch last := k.failed.Load(); {
	case last == nil:
	case s.Height() >= last.Height:
		k.setFailed(nil)
	default:
		next := *last
		next.Readable = s.Hash.String()
		k.setFailed(&next)
	}
}

// NotRestored implements execution.Snapshots.
func (k *Keeper) NotRestored(s *snapshots.Snapshot, err error, needsReset bool) {
	var last failedRestore
	if stored := k.failed.Load(); stored != nil {
		last = *stored
	}

	next := last
	if s.Height() > last.Height {
		k.cfg.Logger.Warn("the application cannot restore a snapshot", "err", err)
		next.Height, next.Error = s.Height(), err.Error()
	}
	if needsReset {
		next.Avoided = s.Hash.String()
	}
	if next != last {
		k.setFailed(&next)
	}
}

func (k *Keeper) setFailed(f *failedRestore) {
	k.failed.Store(f)
	if err := writeFailedRestore(k.cfg.UnreadableFile, f); err != nil {
		k.tracker.failed(err)
	}
}
