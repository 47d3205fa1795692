package cutting

import (
	"time"

	"grapevine/block"
)

const (
	// idleFactor is the minimum block interval, as a multiple of the time that the orderer needs to process a large block. Other peers
	// need about as long for the block, and the rest of the interval to gossip transactions. Otherwise blocks overtake
	// their transactions, which then travel twice.
	idleFactor = 4
	// sealTrips is the number of round trips from a proposal to its seal, for a block that is relayed.
	sealTrips = 3
)

// load estimates how busy the machines are, from the time that this orderer's large blocks take until they are durable in its own ledger.
// It grows with the blocks, and with the competition for processors and disk. A small block costs too little to tell.
type load struct {
	cost    time.Duration // moving average, which each small block halves
	flights flights
	cutAt   time.Time     // of the last block
	network time.Duration // the part of a block's time that round trips explain
}

func (l *load) cut(now time.Time, height uint64, bodyBytes int) {
	switch {
	case bodyBytes > block.CodedAbove:
	case now.Sub(l.cutAt) >= MaxDelay: // the load has ended
		l.cost = 0
	default:
		l.cost /= 2
	}
	l.flights.cut(now, height, bodyBytes)
	l.cutAt = now
}

func (l *load) appended(now time.Time, height uint64) {
	for b := range l.flights.appended(height) {
		if b.bytes > block.CodedAbove {
			l.cost = (3*l.cost + min(max(now.Sub(b.cutAt)-l.network, 0), maxInterval)) / 4
		}
	}
}

// interval returns the least interval for the load.
func (l *load) interval() time.Duration { return min(idleFactor*l.cost, maxInterval) }
