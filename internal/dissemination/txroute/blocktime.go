package txroute

import "time"

// blockTime estimates how long the leader's blocks take from their announcement to this peer's ledger.
//
// A header does not prove that a block follows: its orderer may be faulty, or crash. So a header counts for at most maxTimeout, and only
// while its orderer leads. The leader could as well delay its blocks, and the other orderers watch it.
type blockTime struct {
	interval     time.Duration // see Core.SetBlockInterval
	recent       peak
	pendingSince time.Time // since when this peer waits for an announced block; zero: it does not
	highest      uint64    // the greatest height that is announced
	announcedAt  time.Time // when that height was announced
	backlogAt    time.Time // when the last block of at least backlogBytes was committed
}

func (b *blockTime) hasBacklog(now time.Time) bool { return now.Sub(b.backlogAt) < maxTimeout }

func (b *blockTime) isPending(now time.Time) bool {
	return !b.pendingSince.IsZero() && now.Sub(b.announcedAt) < maxTimeout
}

func (b *blockTime) get(now time.Time) time.Duration {
	if b.hasBacklog(now) {
		return maxTimeout
	}
	if b.isPending(now) {
		return max(b.recent.get(now), now.Sub(b.pendingSince))
	}
	return b.recent.get(now)
}

func (b *blockTime) announced(now time.Time, height uint64) {
	if !b.isPending(now) {
		b.pendingSince, b.highest = now, 0
	}
	if height > b.highest {
		b.highest, b.announcedAt = height, now
	}
}

// backlogBytes is the size of a block that indicates a backlog at the leader: most of a full one. A transaction may then
// wait for any number of blocks, and retries would only slow them down.
const backlogBytes = 768 << 10

func (b *blockTime) committed(now time.Time, height uint64, bytes int) {
	if bytes >= backlogBytes {
		b.backlogAt = now
	}
	if !b.isPending(now) {
		return
	}
	b.recent.add(now, min(now.Sub(b.pendingSince), maxTimeout/blockFactor))

	b.pendingSince = now
	if height >= b.highest {
		b.pendingSince = time.Time{}
	}
}
