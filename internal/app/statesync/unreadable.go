package statesync

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"sync"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/app/exchange"
)

// failedRestores says which snapshots the application could not restore. They replace no blocks, also after a restart.
type failedRestores struct {
	// Manifests are the hashes of the last such snapshots.
	Manifests []string `json:"manifests"`
	// All is the error if none has worked. Later snapshots then count as unreadable too, until a restore succeeds.
	All string `json:"all,omitempty"`
}

// unreadable keeps the failed restores in a file.
type unreadable struct {
	path string

	mu     sync.Mutex
	failed failedRestores
}

// load reads the file. One that is damaged casts doubt on all snapshots.
func (u *unreadable) load() {
	raw, err := os.ReadFile(u.path)
	if err == nil {
		err = json.Unmarshal(raw, &u.failed)
	}
	if err != nil && !os.IsNotExist(err) {
		u.failed.All = fmt.Sprintf("reading %s: %v", u.path, err)
	}
}

func (u *unreadable) get() failedRestores {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.failed
}

// set replaces the failed restores. Only the runner's loop calls it.
func (u *unreadable) set(next failedRestores) error {
	u.mu.Lock()
	last := u.failed
	u.failed = next
	u.mu.Unlock()
	if last.All == next.All && slices.Equal(last.Manifests, next.Manifests) {
		return nil
	}

	raw, err := json.Marshal(next)
	if err != nil {
		return err
	}
	return durable.Replace(u.path, raw, 0o644)
}

func (f failedRestores) includes(manifest block.ID) bool {
	return slices.Contains(f.Manifests, manifest.String())
}

// problem returns why the peer prunes nothing, or nil.
func (f failedRestores) problem() error {
	if f.All == "" {
		return nil
	}
	return fmt.Errorf("the application could restore no snapshot, so the peer prunes nothing until a restore succeeds: %s: "+
		"correct the program, wait for its next certified snapshot, and rehearse a restore", f.All)
}

// Restored implements execution.Snapshots.
func (k *Keeper) Restored(manifest block.ID, err error) {
	failed := k.unreadable.get()
	switch {
	case err == nil:
		isRestored := func(hash string) bool { return hash == manifest.String() }
		failed = failedRestores{Manifests: slices.DeleteFunc(slices.Clone(failed.Manifests), isRestored)}
	case !failed.includes(manifest):
		k.cfg.Logger.Warn("the application cannot restore a snapshot", "err", err)
		earlier := failed.Manifests[:min(len(failed.Manifests), exchange.MaxOffers)]
		failed.Manifests = append([]string{manifest.String()}, earlier...)
	}
	k.setFailedRestores(failed)
}

// GaveUp implements execution.Snapshots.
func (k *Keeper) GaveUp(err error) {
	failed := k.unreadable.get()
	failed.All = err.Error()
	k.setFailedRestores(failed)
}

func (k *Keeper) setFailedRestores(failed failedRestores) {
	if err := k.unreadable.set(failed); err != nil {
		k.tracker.failed(err)
	}
}
