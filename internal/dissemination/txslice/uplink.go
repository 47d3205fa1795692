package txslice

import (
	"sort"
	"time"
)

// Receivers cannot tell a slice that queues at its origin from one that a relay withholds. The origin can, and sends no copies of the
// former: they would delay the other slices, and make them overdue too.

// Beyond its queues, a full uplink holds up to transportBytes in the transport and the link, for up to drainTime (guesses).
// Older slices have left, so requests for them are answered.
const (
	transportBytes = 512 << 10
	drainTime      = maxWait
)

// uplink is what an origin knows of the slices that have not left it.
type uplink struct {
	fullAt time.Time // when slices were last seen to queue
	queued int       // see SetQueued
}

// SetQueued sets how many bytes wait for this peer's uplink. It is called before a GetSlices is handled.
func (c *Core) SetQueued(now time.Time, bytes int) {
	c.uplink.queued = bytes

	list := c.sent.list
	firstQueued := sort.Search(len(list), func(i int) bool { return list[i].offset-len(list[i].msg.Data) >= c.sent.total-bytes })

	hasOldSlice := firstQueued < len(list) && now.Sub(list[firstQueued].at) > lagMargin

	// A fast link has short queues now and then, which make no slice overdue.
	queueIsLong := float64(bytes) > c.published.get(now)*lagFactor*lagMargin.Seconds()
	if hasOldSlice && queueIsLong {
		c.uplink.fullAt = now
	}
}

// mayBeQueued reports whether a slice may still be in this peer's send queues, rather than lost by its relay.
func (c *Core) mayBeQueued(now time.Time, slice *sentSlice) bool {
	isAmongLast := c.sent.total-slice.offset < c.uplink.queued+transportBytes
	return c.reachesRelay(slice) && isAmongLast && c.uplinkIsFull(now)
}

func (c *Core) uplinkIsFull(now time.Time) bool { return now.Sub(c.uplink.fullAt) < drainTime }

func (c *Core) reachesRelay(slice *sentSlice) bool {
	relay := c.byID[slice.relay]
	return relay != nil && relay.receives()
}
