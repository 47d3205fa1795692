package bft

import (
	"slices"
	"time"

	"grapevine/block"
)

// Set is the orderers between two closing blocks.
type Set struct {
	// Orderers are in the order of the rules, since seals and certificates refer to it.
	Orderers []block.PublicKey
	Start    block.ID // of the closing block before the set, or of the genesis
	Rules    uint32   // the number of the rules
	// Interval is the least time between two blocks. The round timer starts only after it.
	Interval time.Duration
	// Turn is the time that the watch allows for each block that may precede a batch. It is zero unless the rules make
	// room in blocks scarce.
	Turn time.Duration
}

// faults returns the number of faulty orderers that the set tolerates.
func (s *Set) faults() int { return (len(s.Orderers) - 1) / 3 }

// queueTime returns how long a correct leader may need until a batch has its turn. The batch of each orderer may fill a
// block, and only every second block is given to such batches.
func (s *Set) queueTime() time.Duration { return time.Duration(2*len(s.Orderers)) * s.Turn }

// index returns the index of an orderer, or -1.
func (s *Set) index(key block.PublicKey) int { return slices.Index(s.Orderers, key) }

// Parent is the last block of the ledger.
type Parent struct {
	block.Tip
	Producer block.PublicKey // zero for the genesis
	// IsInterrupted means that the core has not been told of some blocks, and that one of them may have another producer.
	IsInterrupted bool
}
