package bft

import (
	"slices"

	"grapevine/block"
)

// Set is the orderers between two closing blocks.
type Set struct {
	// Orderers are in the order of the rules, since seals and certificates refer to it.
	Orderers []block.PublicKey
	Start    block.ID // of the closing block before the set, or of the genesis
	Rules    uint32   // the number of the rules
}

// faults returns the number of faulty orderers that the set tolerates.
func (s *Set) faults() int { return (len(s.Orderers) - 1) / 3 }

// index returns the index of an orderer, or -1.
func (s *Set) index(key block.PublicKey) int { return slices.Index(s.Orderers, key) }

// Parent is the last block of the ledger.
type Parent struct {
	block.Tip
	Producer block.PublicKey // zero for the genesis
	// IsInterrupted means that the core has not been told of some blocks, and that one of them may have another producer.
	IsInterrupted bool
}
