package ordering

import (
	"fmt"
	"strings"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/ordering/raft"
)

// maxStall is how long an orderer may wait for the others before Ready reports it. It is longer than a few elections.
const maxStall = 5 * time.Second

// RaftStatus describes one of several orderers.
type RaftStatus struct {
	raft.Status
	// Absent is why this orderer takes no part in the set that names it. It is empty if the orderer does, or if no set of
	// several orderers names it.
	Absent string
	// StalledSince is when the orderer began to wait for the others: see Waiting. Zero means that it does not.
	StalledSince time.Time

	cannotCheck bool // Absent is the error of RaftConfig.CanCheck
}

// Status returns the status after the last event. It is safe to call Status during Run.
func (r *Raft) Status() RaftStatus { return *r.status.Load() }

// Ready returns the reason why this orderer takes no part in ordering, or why the orderers have ordered nothing for a while. It is
// safe to call Ready during Run.
func (r *Raft) Ready() error {
	s := r.status.Load()
	switch {
	case s.Absent != "":
		return fmt.Errorf("the orderer signs nothing: %s", s.Absent)
	case !s.StalledSince.IsZero() && time.Since(s.StalledSince) >= maxStall:
		return fmt.Errorf("the orderers have ordered nothing for %v: %s%s", time.Since(s.StalledSince).Truncate(time.Second), s.Waiting, s.silentText())
	}
	return nil
}

// silentText names the orderers that have sent nothing for maxStall, as the end of a sentence. It returns "" if there are none.
func (s *RaftStatus) silentText() string {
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
func (r *Raft) updateStatus(now time.Time, state *chain.State) {
	old, next := r.status.Load(), &RaftStatus{Absent: r.absent}
	if r.core != nil {
		next.Status = r.core.Status(now)
		if next.Halted != "" {
			next.Absent = next.Halted + "; " + joinsLater
			switch {
			case r.cfg.Reset:
				next.Absent = next.Halted + "; " + resetsSoon
			case next.Renewing:
				next.Absent = next.Halted + "; it takes part again when the other orderers have sealed a block that says so, which takes up to some minutes; if they are too few for that, start it once with --reset-lock, or the administrators replace it with peer chain recover"
			}
		} else if err := r.cfg.CanCheck(); err != nil {
			next.Absent, next.cannotCheck = err.Error(), true
		} else if next.Waiting != "" {
			next.StalledSince = now
			if next.Sealed == old.Sealed && !old.StalledSince.IsZero() {
				next.StalledSince = old.StalledSince
			}
		}
	}
	r.status.Store(next)
	if r.leaving && !next.Leads {
		select {
		case <-r.left:
		default:
			close(r.left)
		}
	}
	log := r.cfg.Logger.With("height", state.Tip.Height)
	switch {
	case next.Absent == old.Absent || next.Absent == "":
	case next.cannotCheck:
		log.Warn("orderer signs nothing yet", "why", next.Absent)
	case next.Absent == notCaughtUp || next.Absent == ledgerBehind || strings.HasSuffix(next.Absent, resetsSoon):
		log.Info("orderer signs nothing yet", "why", next.Absent)
	default:
		log.Error("orderer signs nothing", "why", next.Absent)
	}
	if next.Repaired != old.Repaired && next.Repaired != "" {
		log.Warn("the orderer has repaired its Raft log", "why", next.Repaired)
	}
	if next.Leader != old.Leader && next.Leader != (block.PublicKey{}) {
		log.Info("the orderers have a leader", "leader", genesis.PeerID(next.Leader), "term", next.Term, "orderers", len(next.Orderers)+1)
	}
}
