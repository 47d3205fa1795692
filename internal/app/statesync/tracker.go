package statesync

import (
	"cmp"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/app/snapshots"
)

// warningInterval is the minimum time between two warnings. Periods may be as short as a second.
const warningInterval = time.Minute

// tracker remembers why snapshots are not certified, and warns of that.
type tracker struct {
	log *slog.Logger

	mu       sync.Mutex
	failure  error // since the last snapshot was taken
	lacking  block.ID
	missing  []Missing // from lacking
	dispute  error     // about lacking, in place of missing
	warnedAt time.Time

	replacing string // how far the search of a stranded peer is; "": there is none
}

// failed records why a snapshot was not stored, or with nil, that one was.
func (t *tracker) failed(err error) {
	t.mu.Lock()
	t.failure = err
	warns := err != nil && t.mayWarn()
	t.mu.Unlock()

	if warns {
		t.log.Warn("cannot take a snapshot", "err", err)
	}
}

// lacks records who has not signed a snapshot. That is normal while the orderers write theirs, so only a second period causes a warning.
func (t *tracker) lacks(s *snapshots.Snapshot, missing []Missing, uncertified int) {
	t.mu.Lock()
	isRepeated := t.lacking == s.Hash
	t.lacking, t.missing, t.dispute = s.Hash, missing, nil
	warns := isRepeated && uncertified > 1 && t.mayWarn()
	t.mu.Unlock()

	if warns {
		t.log.Warn("snapshots are not certified, so no further blocks are pruned", "height", s.Height(), "missing", describe(missing))
	}
}

// disputed records that other replicas contradict a snapshot.
func (t *tracker) disputed(s *snapshots.Snapshot, err error) {
	t.mu.Lock()
	t.lacking, t.missing, t.dispute = s.Hash, nil, err
	warns := t.mayWarn()
	t.mu.Unlock()

	if warns {
		t.log.Warn("snapshots are not certified, so no further blocks are pruned", "height", s.Height(), "err", err)
	}
}

func (t *tracker) stranded(progress string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.replacing = progress
}

func (t *tracker) whyStranded() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.replacing == "" {
		return nil
	}
	return fmt.Errorf("the peer keeps its blocks until it holds a later snapshot of the state: %s", t.replacing)
}

func (t *tracker) mayWarn() bool {
	if time.Since(t.warnedAt) < warningInterval {
		return false
	}
	t.warnedAt = time.Now()
	return true
}

func describe(missing []Missing) string {
	var parts []string
	for _, m := range missing {
		parts = append(parts, fmt.Sprintf("%s (%s)", genesis.PeerID(m.Orderer), m.Reason))
	}
	return strings.Join(parts, ", ")
}

func (t *tracker) fill(status *Status) {
	t.mu.Lock()
	defer t.mu.Unlock()
	status.Problem = t.failure
	if t.lacking == status.Candidate {
		status.Missing = t.missing
		status.Problem = cmp.Or(t.dispute, t.failure)
	}
}
