package txslice

import (
	"sort"
	"time"
)

// Receivers cannot tell a slice that queues at its origin from one that a relay withholds. The origin can, and sends no copies of the
// former: they would delay the other slices, and make them overdue too.

// Beyond its queues, a full uplink holds up to transportBytes in the transport and the link, for up to drainTime (guesses).
const (
	transportBytes = 512 << 10
	drainTime      = maxWait
)

// uplink is what an origin knows of the slices that have not left it.
type uplink struct {
	fullAt time.Time // when slices were last seen to queue
	left   int       // the slices up to this offset had surely left then
}

// SetQueued sets how many bytes wait for this peer's uplink. It is called before a GetSlices is handled.
func (c *Core) SetQueued(now time.Time, bytes int) {
	list := c.sent.list
	firstQueued := sort.Search(len(list), func(i int) bool { return list[i].offset-len(list[i].msg.Data) >= c.sent.total-bytes })

	isFull := firstQueued < len(list) && now.Sub(list[firstQueued].at) > lagMargin
	if isFull {
		c.uplink = uplink{fullAt: now, left: c.sent.total - bytes - transportBytes}
	}
}

// mayBeQueued reports whether a slice may be late only because of this peer's uplink.
func (c *Core) mayBeQueued(now time.Time, slice *sentSlice) bool {
	relay := c.byID[slice.relay]
	isOnItsWay := relay != nil && relay.receives()
	return isOnItsWay && slice.offset > c.uplink.left && now.Sub(c.uplink.fullAt) < drainTime
}
