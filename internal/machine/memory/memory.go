// Package memory derives the sizes of a peer's large buffers from one number, its memory limit.
//
// This package is for contributors.
package memory

import "fmt"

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

// Scale returns the size of a buffer that has a usual size, in bytes or in entries. All buffers share what the fixed needs leave.
func (l Limit) Scale(usual int) int {
	if l <= 0 || l >= Ample {
		return usual
	}
	return int(int64(usual) * int64(max(l, Least)-fixed) / int64(Ample-fixed))
}

// Holds reports whether so many bytes of transactions fit beside the fixed needs. The allocator rounds each up by a quarter at most.
func (l Limit) Holds(bytes int64) bool {
	return l <= 0 || bytes+bytes/4 <= int64(l-fixed)
}

// entryBytes is about the memory of a small transaction in the pool, with its indexes.
const entryBytes = 800

// Doubt is a reason why a peer may exceed its limit.
type Doubt struct{ Why, Remedy string }

// Doubts examines a limit, and the settings pool_max_txs and pool_max_bytes, which are zero by default.
func (l Limit) Doubts(poolTxs, poolBytes int) (doubts []Doubt) {
	const raise = "raise MemoryMax in its unit, or its container's limit"
	if l > 0 && l < Least {
		doubts = append(doubts, Doubt{fmt.Sprintf("its memory limit of %v is below %v", l, Least), raise})
	}

	doubtSetting := func(name string, value int, bytes int64) {
		if value > 0 && !l.Holds(bytes) {
			why := fmt.Sprintf("a full pool with %s = %d does not fit into its memory limit of %v", name, value, l)
			doubts = append(doubts, Doubt{why, "remove the setting, or " + raise})
		}
	}
	doubtSetting("pool_max_txs", poolTxs, int64(poolTxs)*entryBytes)
	doubtSetting("pool_max_bytes", poolBytes, int64(poolBytes))
	return doubts
}

// ForGo returns the soft limit for Go's runtime. The rest is for the program's code, sockets, and pages that wait for their sync.
func (l Limit) ForGo() int64 {
	return int64(l - max(l/10, min(l, Least)/5))
}

// String returns the limit in MiB.
func (l Limit) String() string { return fmt.Sprintf("%d MiB", l>>20) }
