package statesync

import (
	"errors"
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

	mu          sync.Mutex
	lastDue     period
	uncertified int   // see Status
	failure     error // since the last snapshot was taken
	lacking     block.ID
	missing     []Missing // from lacking
	warnedAt    time.Time
}

// due records that a period's snapshot is due. By then the one before should have its certificate.
func (t *tracker) due(p period) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p > t.lastDue {
		t.lastDue = p
		t.uncertified++
	}
}

// certified records that a period's snapshot is certified.
func (t *tracker) certified(p period) {
	t.mu.Lock()
	defer t.mu.Unlock()
	laterPeriods := max(t.lastDue-p, 0)
	t.uncertified = min(t.uncertified, int(laterPeriods))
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
func (t *tracker) lacks(s *snapshots.Snapshot, missing []Missing) {
	t.mu.Lock()
	isRepeated := t.lacking == s.Hash
	t.lacking, t.missing = s.Hash, missing
	warns := isRepeated && t.uncertified > 1 && t.mayWarn()
	t.mu.Unlock()

	if warns {
		t.log.Warn("snapshots are not certified, so no further blocks are pruned", "height", s.Height(), "missing", describe(missing))
	}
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

// Status returns the status of the snapshots.
func (k *Keeper) Status() Status {
	status := Status{Interval: k.cfg.Interval}
	usable := k.usable()
	if len(usable) > 0 && !k.hasCurrentCertificate(usable[0], k.rules()) {
		status.CandidateHeight, status.Candidate = usable[0].Height(), usable[0].Hash
	}
	for _, s := range usable {
		if k.wasCertified(s) {
			status.Height, status.Manifest, status.Bytes = s.Height(), s.Hash, s.Manifest.Size()
			break
		}
	}

	var newest period
	if k.isOn() && status.Height > 0 {
		newest = k.periodAt(status.Height)
	}
	k.tracker.certified(newest) // a restore brings a certificate too
	k.tracker.fill(&status)

	if k.isOn() && status.Problem == nil && !k.governsPruning() && k.cfg.Runner.Unavailable() == nil {
		status.Problem = errors.New("the application provides no snapshots so far")
	}
	return status
}

func (t *tracker) fill(status *Status) {
	t.mu.Lock()
	defer t.mu.Unlock()
	status.Uncertified, status.Problem = t.uncertified, t.failure
	if t.lacking == status.Candidate {
		status.Missing = t.missing
	}
}
