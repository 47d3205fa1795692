package spread

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// Until a peer has completed a block, it reports to the producer which leaves are missing. The producer knows which
// relay has acknowledged which leaf, and so finds relays that withhold shards. The producer also sends additional
// parity. The same parity is useful to all peers, whichever leaves they lack. Reliable multicast uses negative
// acknowledgements and parity in the same way (Nonnenmacher, Biersack and Towsley, "Parity-Based Loss Recovery for
// Reliable Multicast Transmission", 1998, §IV).

// onSourceReport handles a peer's report of missing leaves. This peer is the producer of the block.
func (s *sender) onSourceReport(now time.Time, b *entry, from wire.PeerID, m *message.MissingShards) {
	g := b.part(m.Part).geometry
	report := &missingReport{at: now, missing: bitsetOf(m.Leaves, g.Leaves()), symbols: min(m.MissingSymbols, g.Data)}
	if s.fullMesh() && m.Part == message.PartBody {
		b.noteWaiting(from, report)
	}
	b.source.part(m.Part).reports[from] = report
	if _, completed := b.source.completedAfter[from]; !completed && !b.source.reporters[from] && m.Part == message.PartBody {
		b.source.reporters[from] = true
		s.mesh.confirmProbes(b.source, s.byID[from], m.Leaves)
		s.noteLoss(now, b, b.source.body.reports[from])
	}
	if m.Part == message.PartBody { // a peer reports on the body only after it has completed the ID list
		delete(b.source.list.reports, from)
	}
	if b.source.reviewAt.IsZero() {
		b.source.reviewAt = now.Add(gatherDelay)
		s.watchDeadline(b)
	}
}

// sendMore evaluates the reports of missing leaves. It excludes relays that withhold shards, and sends more leaves if
// many peers lack some.
func (s *sender) sendMore(now time.Time, b *entry) {
	b.source.reviewAt = time.Time{}
	s.mesh.doubtRelays(now, b)
	for _, part := range parts {
		s.suspectRelays(now, b, b.source.part(part))
	}
	for _, part := range parts {
		if n := s.extraLeaves(now, b, part); n > 0 {
			s.queueMore(b, part, n)
		}
	}
	s.pacer.sendQueued(now)
}

// suspectRelays finds relays that withhold shards, and excludes them for some blocks. A relay is suspected if hardly
// any peer has the leaves that this relay has acknowledged, though leaves that other relays acknowledged at the same
// time reached most peers some time ago. If half of the relays are suspected, the network is probably slow, and only
// relays that are overdue by much more are excluded.
func (s *sender) suspectRelays(now time.Time, b *entry, progress *partProgress) {
	source := b.source
	minority := 2*len(progress.reports) < source.neighbours // most neighbours do not report missing leaves
	awaitsReports := 2*len(progress.reports) < s.countReporters(now, b, progress)
	manyComplete := 4*len(b.completePeers) > len(progress.reports)
	// In stripes, only peers with overdue leaves report. If they are few, their own parents are slow.
	fewReport := !s.fullMesh() && 4*len(progress.reports) < source.neighbours
	isLocalLoss := minority && manyComplete
	if awaitsReports || fewReport || isLocalLoss {
		return
	}
	if !s.fullMesh() && b.forest.isSettling(now) {
		return
	}
	suspects, certain, relaying := s.silentRelays(now, source, progress)
	if minority { // the reports of a minority do not count against relays that report on the block themselves
		maps.DeleteFunc(certain, func(p wire.PeerID, _ bool) bool { return progress.reports[p] != nil || b.completePeers[p] })
		suspects = certain
	}
	if 2*(len(suspects)+len(source.suspects)) > b.possibleRelays() { // the network is probably slow
		if suspects = certain; len(suspects) == 0 || s.pacer.stillQueued(now, b) {
			return
		}
		if rest := slices.DeleteFunc(slices.Clone(source.relays), func(p wire.PeerID) bool { return !relaying[p] }); len(rest) > 0 {
			source.relays = rest // if most relays withhold shards, use only those whose leaves have reached other peers
		}
	}
	for _, n := range s.peers {
		if !suspects[n.id] {
			continue
		}
		source.suspects[n.id] = true
		if rest := slices.DeleteFunc(slices.Clone(source.relays), func(p wire.PeerID) bool { return p == n.id }); len(rest) > 0 {
			source.relays = rest
		}
		n.excludeRelay(b.block.Height)
		n.relay.withholdsUntil, n.relay.probation = n.slowUntil, &probation{hasWithheld: true}
	}
	if len(suspects) > 0 && !s.fullMesh() {
		b.forest.assignStripes(now)
	}
}

// silentRelays returns the relays that seem to withhold shards of a part, the relays that certainly withhold shards,
// and the relays whose leaves have reached other peers.
func (s *sender) silentRelays(now time.Time, source *sourceBlock, progress *partProgress) (suspects, certain, relaying map[wire.PeerID]bool) {
	missing := progress.missingCounts()
	var acked []int // leaves that a single relay has acknowledged, in the order of the acknowledgements
	for leaf := range progress.leaves {
		state := &progress.leaves[leaf]
		if state.ackedAt.IsZero() || state.relays != 1 || !progress.planned.has(leaf) { // reports contain only planned leaves, and of several relays it is unclear which one is responsible
			continue
		}
		acked = append(acked, leaf)
		reachedMost := missing[leaf] <= len(progress.reports)/4
		if state.spreadAfter == 0 && reachedMost {
			state.spreadAfter = now.Sub(state.ackedAt)
		}
	}
	slices.SortStableFunc(acked, func(a, b int) int { return progress.leaves[a].ackedAt.Compare(progress.leaves[b].ackedAt) })
	suspects, certain, relaying = map[wire.PeerID]bool{}, map[wire.PeerID]bool{}, map[wire.PeerID]bool{}
	few := len(progress.reports)/16 + 1 // up to this number of peers may have the leaf from another source than the relay
	for _, leaf := range acked {
		if received := len(progress.reports) - missing[leaf]; received > few {
			relaying[progress.leaves[leaf].relay] = true
		}
	}
	for i, leaf := range acked {
		state := &progress.leaves[leaf]
		if certain[state.relay] || relaying[state.relay] || source.suspects[state.relay] {
			continue
		}
		compared := acked[max(i-cohort/2, 0):min(i+cohort/2, len(acked))]
		delays := progress.spreadDelays(compared)
		since := now.Sub(state.ackedAt)
		mostHaveSpread, someHaveSpread := 2*len(delays) > len(compared), 8*len(delays) > len(compared)
		if mostHaveSpread && since > median(delays)+minSlack { // the leaf takes longer than the median
			suspects[state.relay] = true
		}
		if someHaveSpread && since > 2*slices.Max(delays)+minSlack { // the leaf takes twice as long as the slowest
			suspects[state.relay], certain[state.relay] = true, true
		}
	}
	return suspects, certain, relaying
}

// spreadDelays returns how long some leaves took to reach most peers. It leaves out those that have not reached them yet.
func (progress *partProgress) spreadDelays(leaves []int) (delays []time.Duration) {
	for _, leaf := range leaves {
		if delay := progress.leaves[leaf].spreadAfter; delay > 0 {
			delays = append(delays, delay)
		}
	}
	return delays
}

// countReporters returns the number of neighbours from which reports on a block can be expected. It counts neighbours
// that have reported missing leaves or the completion of the block. While first reports may still arrive, it also
// counts neighbours that reported on the last block.
func (s *sender) countReporters(now time.Time, b *entry, progress *partProgress) (n int) {
	awaitsFirst := now.Sub(b.firstSeen) < firstReportAfter+s.pacer.relayDelay()
	for _, p := range s.peers {
		hasReported := progress.reports[p.id] != nil || b.completePeers[p.id]
		mayStillReport := awaitsFirst && !p.relay.silentLastBlock
		if hasReported || mayStillReport {
			n++
		}
	}
	return n
}

// cohort is the number of leaves with which silentRelays compares a leaf (a guess). These leaves were acknowledged at
// about the same time, by about a dozen relays.
const cohort = 64

// missingCounts returns, for each leaf, how many of the reporting peers lack it.
func (progress *partProgress) missingCounts() []int {
	missing := make([]int, len(progress.leaves))
	for _, report := range progress.reports {
		report.missing.each(func(leaf int) { missing[leaf]++ })
	}
	return missing
}

// extraLeaves returns how many more leaves to send so that most peers can rebuild the part. A peer's deficit is the
// number of leaves that the peer needs in addition to the leaves in flight. The result is the 87.5th percentile of the
// deficits, so that one in eight peers may still lack leaves.
func (s *sender) extraLeaves(now time.Time, b *entry, part message.Part) int {
	source, progress, g := b.source, b.source.part(part), b.part(part).geometry
	// Reports list the missing planned leaves. So the deficit of a peer excludes exactly those planned leaves in flight
	// that the peer lacks. Of the other leaves in flight, it excludes those that the peer's report cannot reflect yet.
	inFlightPlanned, relayDelay := newBitset(g.Leaves()), s.pacer.relayDelay()
	patience := progress.patience(2 * relayDelay)
	overdue := s.pacer.overdueAtRelays(now, b, part)
	var others []time.Time // for each other leaf in flight, the time up to which reports do not reflect the leaf
	for leaf := range progress.leaves {
		state := &progress.leaves[leaf]
		toRelay := state.pending > overdue[leaf]                                       // a batch with the leaf is on the way to a relay
		fromRelay := !state.ackedAt.IsZero() && state.ackedAt.Add(patience).After(now) // a relay is sending the leaf to other peers
		switch inFlight := toRelay || fromRelay; {
		case !inFlight || source.suspects[state.relay]:
		case progress.planned.has(leaf):
			inFlightPlanned.add(leaf)
		case state.ackedAt.IsZero():
			others = append(others, now)
		default:
			others = append(others, state.ackedAt.Add(relayDelay))
		}
	}
	var deficits []int
	for _, n := range s.peers {
		report := progress.reports[n.id]
		if report == nil || b.completePeers[n.id] {
			continue
		}
		deficit := (report.symbols + g.Leaf - 1) / g.Leaf
		for i := range inFlightPlanned {
			deficit -= bits.OnesCount64(inFlightPlanned[i] & report.missing[i])
		}
		for _, at := range others {
			if !at.Before(report.at) {
				deficit--
			}
		}
		if deficit > 0 {
			deficits = append(deficits, deficit)
		}
	}
	if len(deficits) < max(1, (s.countReporters(now, b, progress)+2)/3) {
		return 0 // these few peers request the leaves from their neighbours
	}
	slices.SortFunc(deficits, func(a, b int) int { return cmp.Compare(b, a) }) // descending
	n := deficits[min((len(deficits)+7)/8, len(deficits)-1)]
	if s.pacer.stillQueued(now, b) { // only replace withheld leaves, since the other missing leaves are in the links' queues
		n = min(n, source.withheld(progress)-progress.replaced)
	}
	return n
}

// withheld returns how many leaves of a part were sent to relays that withhold shards.
func (source *sourceBlock) withheld(progress *partProgress) (n int) {
	for i := range progress.leaves {
		if source.suspects[progress.leaves[i].relay] {
			n++
		}
	}
	return n
}

// patience returns how long after the acknowledgement a leaf may still reach peers. The result is the median delay of
// the leaves that have reached most peers, plus a margin, and at most limit. If few leaves have reached most peers,
// the result is limit.
// A fixed time-out would delay the parity that replaces the leaves of a relay with a narrow uplink.
func (progress *partProgress) patience(limit time.Duration) time.Duration {
	var delays []time.Duration
	for i := range progress.leaves {
		if delay := progress.leaves[i].spreadAfter; delay > 0 {
			delays = append(delays, delay)
		}
	}
	if len(delays) < cohort {
		return limit
	}
	return min(median(delays)+minSlack, limit)
}

// queueMore queues more leaves of a part. It prefers leaves that no relay has received yet, and then the leaves that
// most peers lack. All calls together queue at most as many leaves as the part has.
func (s *sender) queueMore(b *entry, part message.Part, leaves int) {
	progress := b.source.part(part)
	priority, data := progress.missingCounts(), b.part(part).geometry.DataLeaves()
	var list []int
	unsent, unsentParity := 0, 0
	for leaf := range progress.leaves {
		state := &progress.leaves[leaf]
		if state.relay == "" {
			priority[leaf] = len(s.peers) + 1 // above every count of missing leaves
			if unsent++; leaf >= data {       // parity is new to every peer, whatever its pool contains
				priority[leaf]++
				unsentParity++
			}
		}
		if state.pending == 0 && priority[leaf] > 0 {
			list = append(list, leaf)
		}
	}
	if leaves > unsentParity { // reports do not say which data a pool lacks, and each wrong guess costs a round trip
		leaves = max(leaves, unsent)
	}
	slices.SortStableFunc(list, func(a, b int) int { return priority[b] - priority[a] })
	list = list[:min(leaves, len(list), len(progress.leaves)-progress.extra)]
	if len(list) == 0 {
		return
	}
	progress.extra += len(list)
	if part == message.PartBody && b.source.reliesOnSlices {
		s.doubtsSlicesUntil = b.block.Height + tuning.DoubtedBlocks
	}
	if len(b.source.suspects) == 0 {
		b.source.sentTooLittle = true
	} else {
		progress.replaced += len(list)
	}
	slices.Sort(list)
	var runs []message.Run
	for _, leaf := range list {
		runs = appendRun(runs, leaf)
	}
	for _, r := range runs {
		s.queueLeaves(b, part, r.First, r.Count)
	}
}

// relayDelay returns the maximum time from a relay's acknowledgement of a leaf until the relay's neighbours have the
// leaf. In stripes the leaf has one more hop.
func (p *pacer) relayDelay() time.Duration {
	delay := p.medianRTT + p.ackTimeout()
	if !p.fullMesh() {
		delay *= 2
	}
	return delay
}

// othersHave reports whether any neighbour except one has the whole block.
func (b *entry) othersHave(except wire.PeerID) bool {
	return len(b.completePeers) > 1 || (len(b.completePeers) == 1 && !b.completePeers[except])
}

// maxDirectBytes is the maximum size of the leaves that the producer sends in answer to a request if other peers have
// the whole block, too.
const maxDirectBytes = 64 << 10
