package fresh

import (
	"slices"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/ordering/cutting"
	"grapevine/p2p/wire"
)

// stallTime is how long an orderer waits for a neighbour that is behind, and whose chain does not grow (a guess). An overloaded peer can
// need several seconds for a block, and falls further behind if the orderer stops waiting for it.
const stallTime = 10 * time.Second

// unconfirmed records since when a neighbour has been asked for its height without progress.
type unconfirmed struct {
	since time.Time // zero: it has not been asked
	tip   uint64    // its height then
}

// SetPath sets the statistics of the connection to a neighbour.
func (e *Engine) SetPath(p wire.PeerID, path wire.Path) {
	if n := e.byID[p]; n != nil {
		n.delay = path.Delay
	}
}

// PollAll asks all neighbours that may be behind for the heights of their chains. Network uses the answers.
func (e *Engine) PollAll(now time.Time) {
	for _, n := range e.peers {
		if n.tip >= e.tip.Height {
			continue
		}
		if n.asked.since.IsZero() || n.tip > n.asked.tip {
			n.asked = unconfirmed{now, n.tip}
		}
		if !n.pullUntil.After(now) { // a Tip would end that pull
			e.effects.Send(n.id, &message.Pull{Tip: e.tip.Height, Upto: e.tip.Height})
		}
	}
}

// counts reports whether a neighbour's claims are used. If any neighbour is preferred, only preferred ones count, since the others may be
// identities of one attacker.
func (e *Engine) counts(n *neighbour) bool { return n.preferred || e.preferred == 0 }

// Network returns what an orderer needs to know of its neighbours to pace its blocks. A height is confirmed unless half of the peers, this one
// included, lack it. So a minority has no influence, whatever it claims. Neighbours that catch up or have stalled count as up to date.
//
// The preferred neighbours may be a minority too, and the others one attacker. So only what holds for both all and the preferred ones delays
// a block.
func (e *Engine) Network(now time.Time) cutting.Network {
	view := cutting.Network{Neighbours: len(e.peers), FullMesh: e.fullMesh(), Sealed: e.orderers.NeedSeal}
	view.Sliced = e.fetcher.sliceWait != nil && e.fetcher.sliceWait(now) > 0
	view.Confirmed, view.RoundTrip = e.medians(now, func(*neighbour) bool { return true })
	if e.preferred > 0 && e.preferred < len(e.peers) {
		confirmed, roundTrip := e.medians(now, e.counts)
		view.Confirmed, view.RoundTrip = max(view.Confirmed, confirmed), min(view.RoundTrip, roundTrip)
	}
	view.QuorumTrip = e.quorumTrip()
	return view
}

// quorumTrip returns the round trip within which enough orderers answer to form a quorum with this one.
func (e *Engine) quorumTrip() time.Duration {
	var delays []time.Duration
	for _, id := range e.ordererNeighbours() {
		delays = append(delays, e.byID[id].delay)
	}

	needed := min(e.orderers.Threshold-1, len(delays))
	if needed <= 0 {
		return 0
	}
	slices.Sort(delays)
	return 2 * delays[needed-1]
}

// medians returns the confirmed height and the round trip of the neighbours that pass a filter.
func (e *Engine) medians(now time.Time, pass func(*neighbour) bool) (confirmed uint64, roundTrip time.Duration) {
	tips, delays := make([]uint64, 0, len(e.peers)), make([]time.Duration, 0, len(e.peers))
	for _, n := range e.peers {
		if !pass(n) {
			continue
		}
		tip := min(n.tip, e.tip.Height)
		hasStalled := !n.asked.since.IsZero() && n.tip <= n.asked.tip && now.Sub(n.asked.since) >= stallTime
		if hasStalled || tip+Window < e.tip.Height {
			tip = e.tip.Height
		}
		tips, delays = append(tips, tip), append(delays, n.delay)
	}
	if len(tips) == 0 {
		return e.tip.Height, 0
	}
	slices.Sort(tips)
	slices.Sort(delays)
	return tips[len(tips)/2], 2 * delays[(len(delays)-1)/2]
}
