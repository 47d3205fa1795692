package statesync

import (
	"sort"
	"sync"
)

// period is the number of an interval of block time, counted from 1970. Heights would be a poor clock, since an idle chain has no blocks.
type period int64

func (k *Keeper) tipPeriod() period {
	return period(k.cfg.Ledger.Tip().TimeNano / int64(k.cfg.Interval))
}

// periodAt returns the period of a block, or 0 if the ledger does not have its header.
func (k *Keeper) periodAt(height uint64) period {
	header, err := k.cfg.Ledger.Header(height)
	if err != nil {
		return 0
	}
	return period(header.TimeNano / int64(k.cfg.Interval))
}

// MayBeginPeriod implements execution.Snapshots.
func (k *Keeper) MayBeginPeriod(height uint64) bool {
	if height < firstHeight {
		return false
	}
	parent := k.periodAt(height - 1)
	return parent == 0 || parent != k.periodAt(height)
}

// maxUncertified limits Status.Uncertified, since each period takes a search through the headers.
const maxUncertified = 100

// uncertified returns Status.Uncertified. It follows from the ledger, so it survives a restart, and needs no help from the application.
func (k *Keeper) uncertified() int {
	if !k.governsPruning() {
		return 0
	}

	after := k.startHeight // earlier periods may have had snapshots off
	for _, s := range k.usable() {
		if k.wasCertified(s) {
			after = s.Height()
			break
		}
		after = min(after, s.Height()-1)
	}
	return k.periodsAfter(max(after, k.cfg.Ledger.Base()))
}

// periodCount is the last result of periodsAfter.
type periodCount struct {
	mu    sync.Mutex
	after uint64
	last  period
	count int
}

// periodsAfter counts the periods that have blocks, and are later than that of the block at a height.
func (k *Keeper) periodsAfter(height uint64) int {
	last, tip := k.tipPeriod(), k.cfg.Ledger.Tip().Height
	c := &k.counted
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.after == height && c.last == last {
		return c.count
	}

	c.after, c.last, c.count = height, last, 0
	for height < tip && c.count < maxUncertified {
		current := k.periodAt(height)
		if current >= last {
			break
		}
		height += uint64(sort.Search(int(tip-height), func(i int) bool { return k.periodAt(height+uint64(i)) > current }))
		c.count++
	}
	return c.count
}
