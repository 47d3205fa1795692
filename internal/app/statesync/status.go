package statesync

import (
	"time"

	"grapevine/block"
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

	// Uncertified counts the periods whose snapshots were due, and are not certified, since the last one that is.
	Uncertified int
	// Problem says why there is no newer snapshot, or is nil. It does not affect readiness.
	Problem error
}

// Missing is an orderer that has not signed.
type Missing struct {
	Orderer block.PublicKey
	Reason  string
}
