// Package origin detects whether a peer's home directory may be a stale copy, which lacks the record of signatures made with its key. The node
// and the command peer start share this check. Package clearance uses the result to decide when the orderer may sign.
//
// This package is for contributors.
package origin

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"grapevine/block"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/witness"
)

// Start is what the caller knows about a starting peer. Of reads the rest from Dir.
type Start struct {
	Dir          string
	Key          block.PublicKey
	IsFirst      bool   // no peer has run in this directory before
	Height       uint64 // of the ledger
	Locked       uint64 // the height of the last signed block in orderer.lock, or 0
	HasValidLock bool
	IsAmendable  bool // later blocks may have appointed the key
	NewChain     bool // see node.Config
	ResetLock    bool
}

// Origin is what a home shows about earlier processes with its key.
type Origin struct {
	HasWitness  bool // see package witness
	DeclaredNew bool // the operator has declared that the key has signed nothing, and the ledger is empty
	MayBeOld    bool // the key may have signed with other files
}

// IsCopy reports whether the home has to be treated as restored even before a block arrives.
func (o Origin) IsCopy() bool { return o.MayBeOld && !o.DeclaredNew }

// Of returns the origin of a home. If it cannot read the witness, it also returns an error.
func Of(s Start) (Origin, error) {
	hasWitness, err := witness.Exists(s.Dir, s.Key)
	hasWitness = hasWitness && !s.has(homefile.Restored) // otherwise it has been copied too

	hasLostLock := s.has(homefile.LockUsed) && !s.has(homefile.Lock)
	isUnmarkedBackup := s.IsFirst && !hasWitness && s.has(homefile.Neighbours)
	hasLostFiles := s.has(homefile.Restored) || s.ResetLock || hasLostLock || s.hasLostConfirmation() || isUnmarkedBackup

	// Peer init declares a key new by a lock at height 0. One of several orderers keeps that lock for good.
	hasInitialLock := !hasLostFiles && s.HasValidLock && s.Locked == 0
	isDeclaredNew := s.Height == 0 && (s.NewChain || hasInitialLock)

	// Without a witness, a home that has never run or has no record shows nothing about its key's past.
	mayLackLock := !s.has(homefile.Lock) && s.IsAmendable
	hasNoRecord := !s.has(homefile.VoteLog) && (isDeclaredNew || mayLackLock)
	hasUnknownPast := !hasWitness && (s.IsFirst || hasNoRecord)

	return Origin{HasWitness: hasWitness, DeclaredNew: isDeclaredNew, MayBeOld: hasLostFiles || hasUnknownPast}, err
}

func (s Start) has(name string) bool { return homefile.Exists(s.Dir, name) }

// hasLostConfirmation reports whether the ledger is below the height at which the last roll call ended, as after it has been moved away. A home
// whose lock has reached that height has lost nothing.
func (s Start) hasLostConfirmation() bool {
	text, err := os.ReadFile(filepath.Join(s.Dir, homefile.RestoredAt))
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	confirmed, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	return err != nil || max(s.Height, s.Locked) < confirmed
}
