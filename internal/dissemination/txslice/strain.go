package txslice

import (
	"time"

	"grapevine/p2p/wire"
)

// The rate of a relay's link is unknown, but its queue shows before it overflows. Such a relay is strained, and is not
// given the share of a distant one. No single sign reaches every origin:
//
//   - The round trip to the relay grows. That is the earliest sign, but it takes QUIC, and frequent batches.
//   - A neighbour requests one of its slices. That also shows a full connection of the relay, but it comes late.
//   - The relay's slices of other origins lag. Those origins may also pace them for longer, so this sign counts only where
//     some peers are not connected (see hubs.go), and so cannot request slices from each other.
//
// A faulty member can feign the last two. That only makes the origin use the distant relays too.
const (
	// A relay is strained if half of its recent samples exceed a threshold: strainedQueueing for the queueing delay, or
	// strainedLag for the lag beyond the pacing time. Fewer than leastSamples are not judged, or a single
	// outlier would count for minutes.
	strainedQueueing = 10 * time.Millisecond
	strainedLag      = 50 * time.Millisecond
	leastSamples     = 4
)

// strain is what an origin knows of the load on a relay's link.
type strain struct {
	queueing, lags lags
	seenAt         time.Time
}

// lasts reports whether the relay is strained. The signs end when it is relieved, so they count for long.
func (s *strain) lasts(now time.Time) bool { return now.Sub(s.seenAt) < MaxAvoid }

// judge notes a sign if the samples exceed a limit.
func (s *strain) judge(now time.Time, samples *lags, limit time.Duration) {
	if samples.count >= leastSamples && samples.usuallyExceed(limit) {
		s.seenAt = now
	}
}

// NoteQueueing records by how much the latest round trip to a relay exceeds its minimum. It is called before each Publish.
func (c *Core) NoteQueueing(now time.Time, id wire.PeerID, queueing time.Duration) {
	if relay := c.byID[id]; relay != nil {
		relay.strain.queueing.add(queueing)
		relay.strain.judge(now, &relay.strain.queueing, strainedQueueing)
	}
}

// noteLag records how long after its manifest a relay has delivered the slice of another origin.
func (c *Core) noteLag(now time.Time, relay *neighbour, lag time.Duration) {
	if !c.reach.hasEdges {
		return
	}
	relay.strain.lags.add(lag)
	relay.strain.judge(now, &relay.strain.lags, c.slicePacing()+strainedLag)
}
