package cutting

import "time"

// Blocks are never empty. So an idle network that wants a block gets a marker from an orderer, which is then ordered like any other
// transaction: the leader includes it, or is replaced for leaving it out.

const (
	// idleGrace is how much longer than the last block's producer the other orderers wait, so that one marker usually suffices.
	idleGrace = time.Second
	// idleRetry is the pause after a marker, which may have been refused.
	idleRetry = 250 * time.Millisecond
)

// Idle decides when an orderer submits a marker. The zero value is ready for use.
type Idle struct {
	height uint64
	since  time.Time // when the chain reached height
	tried  time.Time // when a marker was last due at this height
}

// IdleChain is what Idle needs to know of the chain.
type IdleChain struct {
	Height     uint64
	TipTime    time.Time
	Interval   time.Duration // zero: none
	WantsFirst bool          // block 1 must not wait for a transaction
	Leads      bool          // this orderer has produced the last block, or is the first orderer of an empty chain
}

// Decide reports whether to submit a marker now, unless a transaction is pending, and when to ask again if the chain does not grow; zero:
// never. It times blocks by their arrival, so that no producer's clock delays the next one. Only at the start the tip's time counts, so that
// restarts do not either.
func (i *Idle) Decide(now time.Time, c IdleChain) (submit bool, next time.Time) {
	switch {
	case i.since.IsZero() && c.Height > 0:
		*i = Idle{height: c.Height, since: earlier(now, c.TipTime)}
	case i.since.IsZero() || c.Height != i.height:
		*i = Idle{height: c.Height, since: now}
	}
	if c.Height == 0 && c.WantsFirst {
		c.Interval = 0
	} else if c.Interval == 0 {
		return false, time.Time{}
	}
	if !c.Leads {
		c.Interval += idleGrace
	}
	if at := later(i.since.Add(c.Interval), i.tried.Add(idleRetry)); now.Before(at) {
		return false, at
	}
	i.tried = now
	return true, now.Add(idleRetry)
}
