package abci

import (
	"cmp"
	"fmt"
	"sync"

	"grapevine/internal/app/abci/abcipb"
	"grapevine/internal/app/transfer"
)

// scope says which snapshots an answer rules out. The zero value stands for all.
type scope struct {
	hasFormat bool
	format    uint32
	height    uint64
	hash      string
}

func formatOf(s *abcipb.Snapshot) scope { return scope{hasFormat: true, format: s.Format} }

func only(s *abcipb.Snapshot) scope {
	return scope{hasFormat: true, format: s.Format, height: s.Height, hash: string(s.Hash)}
}

// refusals has the snapshots that the application's process has refused, with the errors. It belongs to a session.
type refusals struct {
	mu     sync.Mutex
	errors map[scope]error
}

// add records a refusal, and returns its error.
func (r *refusals) add(of scope, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.errors == nil {
		r.errors = map[scope]error{}
	}
	r.errors[of] = err
	return err
}

// Refuses implements transfer.Remote.
func (c *Client) Refuses(listed transfer.Listed) error {
	snapshot, err := snapshotOf(listed)
	session := c.session.Load()
	if err != nil || session == nil {
		return err
	}

	r := &session.refusals
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := cmp.Or(r.errors[scope{}], r.errors[formatOf(snapshot)], r.errors[only(snapshot)]); err != nil {
		return fmt.Errorf("%w; the peer offers it again after a restart of the application", err)
	}
	return nil
}
