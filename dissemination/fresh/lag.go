package fresh

import (
	"slices"
	"time"

	"grapevine/dissemination/message"
)

const (
	// maxHeights is the number of heights whose first announcement times are kept: 20 s at fifty blocks a
	// second. The computed lag of a peer is limited to this time.
	maxHeights = 1024
	// maxPolled is the maximum number of neighbours that Poll asks for their heights. It is the fan-out of a small
	// network. A random sample of this size is enough for a median.
	maxPolled = 8
	// lagTTL is how long a neighbour's lag is used. It spans several polls, since each poll reaches only some
	// neighbours.
	lagTTL = 5 * time.Second
	// maxLagInSync is the maximum lag of a peer that counts as in sync (a guess). On usual links, a block takes this
	// long if none of its transactions is in the pool. A peer that has not been in sync since it connected is still
	// catching up, so that its lag does not show whether the network is overloaded.
	maxLagInSync = 2 * time.Second
)

// heightTimes records when this peer first learned of each height. It uses only proven heights: those in the
// announcements of a single orderer, and those of sealed blocks.
type heightTimes struct {
	base uint64      // height of at[0]
	at   []time.Time // when each height from base on became known
}

// note records the time at which a height, and all lower heights without a time, became known.
func (h *heightTimes) note(now time.Time, height uint64) {
	if next := h.base + uint64(len(h.at)); len(h.at) == 0 || height >= next+maxHeights {
		h.base, h.at = height, h.at[:0]
	}
	for h.base+uint64(len(h.at)) <= height {
		h.at = append(h.at, now)
	}
	if excess := len(h.at) - maxHeights; excess > 0 {
		h.base, h.at = h.base+uint64(excess), slices.Delete(h.at, 0, excess)
	}
}

// lagOf returns the lag of a peer. Tip is the height of its chain. The lag is the time since the next block was first
// announced.
func (h *heightTimes) lagOf(now time.Time, tip uint64) time.Duration {
	next := tip + 1
	if next >= h.base+uint64(len(h.at)) {
		return 0
	}
	return now.Sub(h.at[max(next, h.base)-h.base])
}

// noteLag updates the lag of a neighbour that has just sent the height of its chain.
func (e *Engine) noteLag(now time.Time, n *neighbour, tip uint64) {
	mayHaveBeenAway := now.Sub(n.lagAt) > lagTTL // then its lag shows an outage, and not the load
	n.lag, n.lagAt = e.heights.lagOf(now, tip), now
	n.wasInSync = (n.wasInSync && !mayHaveBeenAway) || n.lag <= maxLagInSync
}

// Poll asks some neighbours for the heights of their chains. Lag uses the answers. Poll sends a Pull for an empty
// range, which a neighbour answers with a Tip.
func (e *Engine) Poll(now time.Time) {
	for _, p := range e.sample(maxPolled, func(n *neighbour) bool { return !n.pullUntil.After(now) }) {
		e.effects.Send(p, &message.Pull{Tip: e.tip.Height, Upto: e.tip.Height})
	}
}

// Lag returns this peer's lag behind the orderer or the median lag of its neighbours, whichever is greater. Only
// neighbours that have been in sync count. If any neighbour is preferred, only preferred neighbours count. So neither
// new peers nor unknown peers that have connected to this peer can increase the lag.
func (e *Engine) Lag(now time.Time) time.Duration {
	var lags []time.Duration
	for _, n := range e.peers {
		if now.Sub(n.lagAt) <= lagTTL && n.wasInSync && e.counts(n) {
			lags = append(lags, n.lag)
		}
	}
	own := time.Duration(0)
	if e.wasInSync {
		own = e.heights.lagOf(now, e.tip.Height)
	}
	if len(lags) == 0 {
		return own
	}
	slices.Sort(lags)
	median := lags[(len(lags)-1)/2]
	return max(own, median)
}
