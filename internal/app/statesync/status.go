package statesync

import (
	"errors"
	"time"

	"grapevine/block"
	"grapevine/internal/app/transfer"
)

// Status describes a peer's snapshots.
type Status struct {
	Interval time.Duration // 0: it takes none

	// Height, Manifest and Bytes describe the newest certified snapshot on its disk. Height is 0 if there is none.
	Height   uint64
	Manifest block.ID
	Bytes    int64

	// CandidateHeight and Candidate describe the newest snapshot, if that lacks a certificate of the current orderers.
	CandidateHeight uint64
	Candidate       block.ID
	// Missing has the orderers that have not signed the candidate.
	Missing []Missing

	// Uncertified counts the periods with blocks since that of the last certified snapshot.
	Uncertified int
	// Problem says why there is no newer snapshot or no pruning, or is nil. It does not affect readiness.
	Problem error
}

// Missing is an orderer that has not signed.
type Missing struct {
	Orderer block.PublicKey
	Reason  string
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

	status.Uncertified = k.uncertified()
	k.tracker.fill(&status)
	if status.Problem == nil && k.isDisputed() && !k.certifiesAlone() {
		status.Problem = k.Distrust()
	}
	if k.isOn() && status.Problem == nil {
		status.Problem = k.failed.Load().problem()
	}

	isWorking := k.isOn() && status.Problem == nil && k.cfg.Runner.Unavailable() == nil
	isOverdue := status.Uncertified > 1 && status.CandidateHeight == 0
	switch {
	case isWorking && !k.governsPruning():
		status.Problem = errors.New("the application provides no snapshots so far")
	case isWorking && isOverdue && transfer.SupportOf(k.cfg.App) == transfer.OwnHeights:
		status.Problem = errors.New("the application has provided no new snapshot: let it make one in each period")
	}
	return status
}
