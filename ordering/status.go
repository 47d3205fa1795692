package ordering

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/ordering/raft"
)

// maxStall is how long an orderer may wait for the others before Ready reports it. It is longer than a few elections.
const maxStall = 5 * time.Second

// notCaughtUp is why an orderer without a state does not take part in its set yet.
const notCaughtUp = "it has not caught up with the other peers since its start"

// ledgerBehind is why an orderer whose log belongs to a later set does not take part yet.
const ledgerBehind = "its ledger is behind orderer.wal, and has to catch up first"

// resetsSoon is the prospect of an orderer that the operator has started with --reset-lock.
const resetsSoon = "it was started with --reset-lock, and takes part again as soon as it has caught up"

// ReplicaStatus describes one of several orderers.
type ReplicaStatus struct {
	// Status is that of Raft. With BFT only Leader, Leads, Sealed and Waiting are set.
	raft.Status
	// BFT is nil unless the orderers agree by BFT, and this is one of them.
	BFT *BFTStatus
	// Absent is why this orderer takes no part in the set that names it. It is empty if the orderer does, or if no set of
	// several orderers names it.
	Absent string
	// StalledSince is when the orderer began to wait for the others: see Waiting. Zero means that it does not.
	StalledSince time.Time

	waitsFor    string        // the end of Absent, which changes too often to log it: the error of ReplicaConfig.Wait
	cannotCheck bool          // Absent is the error of ReplicaConfig.CanCheck
	returnsSoon bool          // Absent is unusual, but needs nothing of this peer's operator
	patience    time.Duration // how long the orderers may take if that is more than maxStall

	mayLeadAgain bool // a block of this orderer may yet be sealed, and make it the leader
}

// Status returns the status after the last event. It is safe to call Status during Run. RaftStatus is the earlier name of
// ReplicaStatus.
func (r *Replica) Status() RaftStatus { return *r.status.Load() }

// Ready returns the reason why this orderer takes no part in ordering, or why the orderers have ordered nothing for a while. It is
// safe to call Ready during Run.
func (r *Replica) Ready() error {
	s := r.status.Load()
	switch {
	case s.Absent != "":
		return fmt.Errorf("the orderer signs nothing: %s%s", s.Absent, s.waitsFor)
	case !s.StalledSince.IsZero() && time.Since(s.StalledSince) >= max(maxStall, s.patience):
		return fmt.Errorf("the orderers have ordered nothing for %v: %s%s", time.Since(s.StalledSince).Truncate(time.Second), s.Waiting, s.silentText())
	}
	return nil
}

// silentText names the orderers that have sent nothing for maxStall, as the end of a sentence. It returns "" if there are none.
func (s *ReplicaStatus) silentText() string {
	var ids []string
	for _, o := range s.Orderers {
		if time.Since(o.Heard) >= maxStall {
			ids = append(ids, genesis.PeerID(o.Key))
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return fmt.Sprintf("; nothing comes from %s: see the status of each", strings.Join(ids, " and "))
}

// updateStatus publishes the status, and logs what has changed.
func (r *Replica) updateStatus(now time.Time, state *chain.State) {
	old := r.status.Load()
	next := r.member.report(now, state, old)
	if r.waitsFor != nil && (next.Absent == notCaughtUp || next.Absent == ledgerBehind || strings.HasSuffix(next.Absent, resetsSoon)) {
		next.waitsFor = ": " + r.waitsFor.Error()
		if level, log := r.waitLog.shouldLog(now, state.Tip.Height, next.waitsFor); log && level == slog.LevelWarn {
			r.cfg.Logger.Warn("orderer signs nothing yet", "height", state.Tip.Height, "why", r.waitsFor)
		}
	}
	r.status.Store(next)
	r.drafter.publishLimit(next.Leads)
	if r.leaving && !next.Leads && !next.mayLeadAgain {
		select {
		case <-r.left:
		default:
			close(r.left)
		}
	}
	log, height := r.cfg.Logger, state.Tip.Height
	switch {
	case next.Absent == old.Absent || next.Absent == "":
	case next.cannotCheck || next.returnsSoon:
		log.Warn("orderer signs nothing yet", "height", height, "why", next.Absent)
	case next.Absent == awaitsMarker || next.Absent == notCaughtUp || next.Absent == ledgerBehind || strings.HasSuffix(next.Absent, resetsSoon):
		log.Info("orderer signs nothing yet", "height", height, "why", next.Absent)
	default:
		log.Error("orderer signs nothing", "height", height, "why", next.Absent)
	}
}

// noteProgress completes the status of an orderer that takes part: it may be unable to check blocks, or wait for the others.
func (r *Replica) noteProgress(now time.Time, old, next *ReplicaStatus) {
	if err := r.cfg.CanCheck(); err != nil {
		next.Absent, next.cannotCheck = err.Error(), true
	} else if next.Waiting != "" {
		next.StalledSince = now
		if next.Sealed == old.Sealed && !old.StalledSince.IsZero() {
			next.StalledSince = old.StalledSince
		}
	}
}
