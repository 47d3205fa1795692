// Package repair changes the files of a stopped peer's home, as the procedures of docs/emergencies.md require. It renames
// ledgers and records of signatures, and never deletes them. An interrupted operation can be repeated.
//
// This package is for contributors.
package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/files/homefile"
	"grapevine/internal/files/homelock"
	"grapevine/internal/home/outdir"
	"grapevine/internal/home/witness"
	"grapevine/internal/text/errkind"
	"grapevine/ledger"
	"grapevine/ordering"
)

// Move has the paths of a file or directory that was set aside.
type Move struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// ResetLedger sets a home's ledger aside, so that the peer fetches the chain again.
func ResetLedger(dir string) ([]Move, error) {
	return whileStopped(dir, (*home).setLedgerAside)
}

// MarkRestored makes a copy of a home as safe to start as one that was restored from a backup.
func MarkRestored(dir string, network block.ID) ([]Move, error) {
	return whileStopped(dir, func(h *home) error {
		isFalse, err := h.hasFalseLock(network)
		if err != nil {
			return err
		}
		if err := h.mark(); err != nil {
			return err
		}
		if !isFalse {
			return nil
		}
		return h.setAside(homefile.Lock)
	})
}

// Demote is MarkRestored for an orderer that a recovery has replaced. It also sets aside the ledger and the lock, by which
// the peer would still be an orderer.
func Demote(dir string) ([]Move, error) {
	return whileStopped(dir, func(h *home) error {
		if err := h.mark(); err != nil {
			return err
		}
		if err := h.setAside(homefile.Lock); err != nil {
			return err
		}
		return h.setLedgerAside()
	})
}

// home is a home that is being changed.
type home struct {
	dir   string
	moves []Move
}

func (h *home) path(name string) string { return filepath.Join(h.dir, name) }

// whileStopped changes a home, unless its peer runs.
func whileStopped(dir string, change func(*home) error) ([]Move, error) {
	errRunning := errkind.Refusedf("the peer of %s is running, and nothing was changed: stop it first", dir)
	if homelock.IsHeld(dir) {
		return nil, errRunning
	}

	// The ledger's lock also shows a peer on another machine or of an older release, and prevents a start meanwhile.
	h := &home{dir: dir, moves: []Move{}}
	if homefile.Exists(dir, homefile.Ledger) {
		release, err := ledger.Hold(h.path(homefile.Ledger))
		if errors.Is(err, ledger.ErrHeld) {
			return nil, errRunning
		}
		if err != nil {
			return nil, err
		}
		defer release()
	}

	err := change(h)
	return h.moves, err
}

// mark marks the home as restored, and removes what a backup omits because it may be outdated. The mark comes first,
// since a peer refuses to start with a new mark beside a vote log.
func (h *home) mark() error {
	path := h.path(homefile.Restored)
	err := durable.Create(path, nil, 0o644)
	if err == nil {
		err = outdir.ChownToParent(path)
	}
	if err != nil && !errors.Is(err, fs.ErrExist) { // an earlier mark lists peers that still have to answer
		return fmt.Errorf("marking the home as restored: %w", err)
	}

	return errors.Join(witness.Drop(h.dir), h.setAside(homefile.VoteLog), h.setAside(homefile.Alone))
}

// hasFalseLock reports whether the lock is damaged, or whether peer init has just created it for a used key. Any other
// lock has to stay, since it may have the only copy of the last block.
func (h *home) hasFalseLock(network block.ID) (bool, error) {
	height, err := ordering.VerifyLock(h.path(homefile.Lock), network, block.Tip{ID: network})
	_, isUnreadable := errors.AsType[*fs.PathError](err)
	if isUnreadable || errors.Is(err, errkind.ErrNewer) {
		return false, err
	}

	isDamaged := height == 0 && err != nil
	declaresKeyNew := height == 0 && !homefile.Exists(h.dir, homefile.Ledger)
	return isDamaged || declaresKeyNew, nil
}
