package spread

import (
	"maps"
	"slices"
	"time"

	"grapevine/p2p/wire"
)

const (
	// minReports is the minimum share of neighbours that must have completed a block before rateRelays rates relays.
	minReports = 0.5
	// slowShare is the share of late shards above which a relay counts as slow. If there is enough parity, few shards of
	// a good relay are late.
	slowShare = 0.5
	// maxLateShare is the share of late shards of all relays above which rateRelays does not rate relays. Many shards
	// of a warm block are late although no relay is slow: the producer sends parity for the few peers that lack most
	// of the block, and the other peers complete the block before this parity arrives.
	maxLateShare = 0.25
	// A relay also counts as slow if it took longer to complete the block than slowFactor times the median, plus
	// slowMargin (guesses). Its downlink is then too narrow for it to relay in time.
	slowFactor = 4
	slowMargin = 500 * time.Millisecond
	// minSlowBlocks is the number of blocks for which a relay is excluded when it is slow for the first time. The
	// number doubles each further time, up to maxSlowBlocks (guesses).
	minSlowBlocks = 8
	maxSlowBlocks = 512
)

// settleTime is how long reports on a block are expected, unless all neighbours have completed it (a guess).
const settleTime = 750 * time.Millisecond

// rateSettled evaluates this peer's blocks on which no more reports are expected. The last ones may still be under way. It then releases
// the state that is no longer needed.
func (s *sender) rateSettled(now time.Time) {
	for _, b := range s.byHeight {
		if b.source != nil && !b.source.isRated && (len(b.source.completedAfter) >= len(s.peers) || now.Sub(b.firstSeen) >= settleTime) {
			b.source.isRated = true
			s.rateRelays(now, b)
			s.mesh.rateLeavingOut(b)
		}
	}
	s.dropOldSources()
}

// rateRelays estimates from a block of this peer how many shards are lost, and which relays are slow.
func (s *sender) rateRelays(now time.Time, b *entry) {
	source := b.source
	for _, n := range s.peers {
		reported := b.completePeers[n.id] || source.list.reports[n.id] != nil || source.body.reports[n.id] != nil
		n.relay.silentLastBlock = !reported && !n.connectedAt.After(b.firstSeen)
	}
	if source.missingPeers > 0 {
		s.model.learn(source.missingShare / float64(source.missingPeers))
	}
	lossShare := s.model.lossShare / 2
	congested := s.pacer.congested()
	if source.sentTooLittle && !congested {
		lossShare = 2 * s.model.lossShare
	}
	if b.isCold() && !congested { // a warm block has more parity than most peers need, so that packet loss does not matter
		lossShare = max(lossShare, lossCover*(s.linkLoss()-queueLoss))
	}
	s.model.lossShare = min(max(lossShare, minLossShare), maxLossShare)
	if len(s.peers) == 0 || float64(len(source.completedAfter)) < minReports*float64(len(s.peers)) {
		return
	}
	s.excludeLatePeers(now, b)
	sentTo, lateFrom := map[wire.PeerID]int{}, map[wire.PeerID]int{} // leaves sent to each relay; how often they were late at a peer
	sent, late := 0, 0                                               // sums of these numbers over all relays
	for _, state := range source.body.leaves {
		if state.relay != "" {
			sentTo[state.relay]++
			lateFrom[state.relay] += state.latePeers
			sent++
			late += state.latePeers
		}
	}
	isSlow := func(n *neighbour) bool {
		isLate := sentTo[n.id] > 0 && float64(lateFrom[n.id]) > slowShare*float64(sentTo[n.id]*len(source.completedAfter))
		return isLate || 2*len(source.waitingFor[n.id]) > len(s.peers)
	}
	slow := len(s.idsOf(isSlow))
	if float64(late) > maxLateShare*float64(sent*len(source.completedAfter)) || slow > (len(s.peers)-b.isolatedPeers)/4 {
		return // most peers did not need all shards, so that late shards do not show which relays are slow
	}
	for _, n := range s.peers {
		switch {
		case sentTo[n.id] == 0 || source.suspects[n.id]:
		case isSlow(n):
			n.excludeRelay(b.block.Height)
		default:
			n.slowBlocks = 0
		}
	}
}

// noteWaiting records for which relays a peer is waiting: its last report lacked only the leaves of a few relays, and the next one still
// lacks some. If the parity is less than their shares, no peer completes the block without them, so that few of their leaves count as late.
func (b *entry) noteWaiting(peer wire.PeerID, next *missingReport) {
	source := b.source
	last := source.body.reports[peer]
	if last == nil || next.at.Sub(last.at) < reportInterval/2 {
		return
	}
	relays := map[wire.PeerID]bool{} // whether the next report still lacks a leaf of the relay
	last.missing.each(func(leaf int) {
		relay := source.body.leaves[leaf].relay
		relays[relay] = relays[relay] || next.missing.has(leaf)
	})
	if len(relays) > b.possibleRelays()/4 {
		return
	}
	for relay, isAwaited := range relays {
		if !isAwaited {
			continue
		}
		if source.waitingFor[relay] == nil {
			source.waitingFor[relay] = map[wire.PeerID]bool{}
		}
		source.waitingFor[relay][peer] = true
	}
}

// excludeLatePeers excludes the relays that have completed a block much later than most peers, or are still busy with it. They also relay shards
// late. They report on blocks that they do not relay, too, so that the exclusion is renewed as long as they are late.
func (s *sender) excludeLatePeers(now time.Time, b *entry) {
	source := b.source
	usual := median(slices.Collect(maps.Values(source.completedAfter)))
	mostAreDone := 4*len(source.completedAfter) >= 3*len(s.peers) && now.Sub(b.firstSeen) > 2*usual // otherwise the relays may be at fault
	for _, n := range s.peers {
		took, completed := source.completedAfter[n.id]
		isBusy := mostAreDone && !completed && !n.relay.silent && !n.connectedAt.After(b.firstSeen)
		tookTooLong := took > slowFactor*usual+slowMargin
		if isBusy || tookTooLong {
			source.suspects[n.id] = true
			n.slowUntil = max(n.slowUntil, s.height()+minSlowBlocks)
		}
	}
}
