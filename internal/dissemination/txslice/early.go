package txslice

import (
	"slices"
	"time"

	"grapevine/dissemination/message"
)

const (
	// maxEarlyBytes bounds the slices without a manifest. The neighbours have equal shares.
	maxEarlyBytes = 8 << 20
	// overhead is about what a slice takes besides its data, in memory and on a link.
	overhead = 128
)

func costOf(m *message.Slice) int { return len(m.Data) + overhead }

// earlySlices has the slices that one neighbour has delivered before their manifests, in order of arrival. That happens
// when a manifest's packet is lost, or the way through the relay is shorter.
type earlySlices struct {
	list  []earlySlice
	bytes int
}

type earlySlice struct {
	*message.Slice
	at time.Time
}

// earlyCost counts a small slice as a usual one, which keeps the list short enough to search.
func earlyCost(m *message.Slice) int { return max(costOf(m), SliceBytes) }

// add keeps a slice, and drops the oldest ones beyond a limit.
func (e *earlySlices) add(now time.Time, m *message.Slice, limit int) {
	e.list = append(e.list, earlySlice{m, now})
	e.bytes += earlyCost(m)
	for e.bytes > limit {
		e.dropOldest()
	}
}

// take removes and returns the slices that claim to belong to an origin's manifest.
func (e *earlySlices) take(origin uint64, m *message.Manifest) (taken []*message.Slice) {
	e.list = slices.DeleteFunc(e.list, func(s earlySlice) bool {
		belongs := s.Origin == origin && s.Number >= m.First && s.Number < endOf(m)
		if belongs {
			taken = append(taken, s.Slice)
			e.bytes -= earlyCost(s.Slice)
		}
		return belongs
	})
	return taken
}

func (e *earlySlices) forgetUntil(cutoff time.Time) {
	for len(e.list) > 0 && !e.list[0].at.After(cutoff) {
		e.dropOldest()
	}
}

func (e *earlySlices) dropOldest() {
	e.bytes -= earlyCost(e.list[0].Slice)
	e.list[0] = earlySlice{}
	e.list = e.list[1:]
}
