// Package memory reads one number, a process's memory limit, and derives the sizes of a peer's large buffers from it.
//
// This package is for contributors.
package memory

import (
	"cmp"
	"fmt"
)

// Limit is the memory that a peer's process may use, in bytes. Zero means that there is no limit.
type Limit int64

const (
	// Ample is the least limit with which all buffers have their usual sizes.
	Ample Limit = 1 << 30
	// Least is the least limit with which a peer is known to work under load. Below it, the buffers get no smaller.
	Least Limit = 256 << 20
	// fixed is what does not shrink with the limit: the program, the tables of the erasure code, and the blocks on their way.
	fixed = Least / 2
)

// Raise says how an operator raises a limit.
const Raise = "raise MemoryMax or MemoryHigh in its unit, its container's limit, or the machine's memory"

// IsSmall reports whether there is a limit, and buffers shrink with it.
func (l Limit) IsSmall() bool { return l > 0 && l < Ample }

// Lower returns the lower of two limits, either of which may be none.
func (l Limit) Lower(other Limit) Limit {
	if l == 0 || other == 0 {
		return max(l, other)
	}
	return min(l, other)
}

// Scale returns the size of a buffer that has a usual size, in bytes or in entries. All buffers share what the fixed needs leave.
func (l Limit) Scale(usual int) int {
	if !l.IsSmall() {
		return usual
	}
	return int(int64(usual) * int64(max(l, Least)-fixed) / int64(Ample-fixed))
}

// Pool is the size of a pool of transactions.
type Pool struct{ Txs, Bytes int }

// entryBytes is about the memory of a transaction in the pool beside its bytes: its indexes, and the watch for its commit.
const entryBytes = 800

// With returns the size after one more transaction of some bytes.
func (p Pool) With(bytes int) Pool { return Pool{p.Txs + 1, p.Bytes + bytes} }

// IsWithin reports whether a size exceeds another neither in transactions nor in bytes.
func (p Pool) IsWithin(other Pool) bool { return p.Txs <= other.Txs && p.Bytes <= other.Bytes }

// Memory returns about the bytes that the transactions take, with their entries.
func (p Pool) Memory() int64 { return int64(p.Bytes) + int64(p.Txs)*entryBytes }

// Holds reports whether a pool fits beside the fixed needs. The allocator rounds each transaction up by a quarter at most.
func (l Limit) Holds(p Pool) bool {
	return l <= 0 || p.Memory()+int64(p.Bytes/4) <= int64(l-fixed)
}

// Doubt is a reason why a peer may exceed its limit.
type Doubt struct{ Why, Remedy string }

// Doubts examines a limit, and the settings pool_max_txs and pool_max_bytes. Those that are zero have their share of the usual size.
func (l Limit) Doubts(set, usual Pool) (doubts []Doubt) {
	if l > 0 && l < Least {
		doubts = append(doubts, Doubt{fmt.Sprintf("its memory limit of %v is below %v", l, Least), Raise})
	}

	full := Pool{cmp.Or(set.Txs, l.Scale(usual.Txs)), cmp.Or(set.Bytes, l.Scale(usual.Bytes))}
	if set != (Pool{}) && !l.Holds(full) {
		why := fmt.Sprintf("a full pool with pool_max_txs = %d and pool_max_bytes = %d may not fit into its memory limit of %v", full.Txs, full.Bytes, l)
		doubts = append(doubts, Doubt{why, "remove these settings, or " + Raise})
	}
	return doubts
}

// ForGo returns the soft limit for Go's runtime. The rest is for the program's code, sockets, and pages that wait for their sync.
func (l Limit) ForGo() int64 {
	return int64(l - max(l/10, min(l, Least)/5))
}

// ForCommand returns the bytes of a small limit that a command may use. The rest is for a peer beside it.
func (l Limit) ForCommand() int { return int(max(l, Least) / 4) }

// String returns the limit in MiB.
func (l Limit) String() string { return fmt.Sprintf("%d MiB", l>>20) }
