package cutting

import (
	"iter"
	"time"
)

// flight is a block of this orderer on its way to the ledger.
type flight struct {
	height uint64 // zero: none
	bytes  int    // of its body
	cutAt  time.Time
}

// flights has the last two blocks, since a leader of BFT may cut one before the ledger has its parent.
type flights [2]flight

// cut adds a block, in place of the proposals at its height and above that were not decided.
func (f *flights) cut(now time.Time, height uint64, bodyBytes int) {
	if f[1].height < height {
		f[0] = f[1]
	} else if f[0].height >= height {
		f[0] = flight{}
	}
	f[1] = flight{height, bodyBytes, now}
}

// appended removes and returns the blocks up to a height of the ledger.
func (f *flights) appended(height uint64) iter.Seq[flight] {
	return func(yield func(flight) bool) {
		for i, x := range f {
			if x.height == 0 || x.height > height {
				continue
			}
			if f[i] = (flight{}); !yield(x) {
				return
			}
		}
	}
}
