package spread

import (
	"iter"
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// Repair of a block: a peer reports overdue leaves to its neighbours (MissingShards). A neighbour that has some of
// these leaves offers them, at once or as soon as the leaves arrive (AvailableShards). The peer then requests a few
// leaves from each of these neighbours, and makes the neighbours its parents in the stripes of these leaves.
//
// Before the first block, no neighbour has proven to be reliable, so false offers cost time-outs. A second request
// for each leaf would not help, since it fills the links.
const (
	// firstGap is the initial value of the average time between two shards of a stripe (a guess).
	firstGap = 30 * time.Millisecond
	// In the first provenRounds rounds, MissingShards go only to the neighbours that have sent shards of the block, provided
	// that these are at least minProven (both are guesses). So neighbours that withhold shards cause few time-outs.
	minProven    = 16
	provenRounds = 3
	// maxRepairRounds is the number of rounds after which leaves are also requested from neighbours that have not
	// offered them (a guess: some seconds).
	maxRepairRounds = 16
	// behindAfter is the age of a block from which on a peer counts as behind, if many neighbours still push it while a higher one
	// waits (a guess). Each parent then has a queue of its own, so that the delay of a single stripe says nothing about its parent.
	behindAfter = 500 * time.Millisecond
)

// repair is the state of a block's missing stripes.
type repair struct {
	firstShardAt   time.Time          // when the first shard arrived
	firstLatency   uint8              // latency of the stripe to which the first shard belongs
	lastShardAt    [stripes]time.Time // when the last shard of each stripe arrived
	fromParent     [stripes]bool      // whether the last shard of each stripe came from the stripe's parent
	fromChildren   stripeSet          // stripes whose shards came from this peer's children: the producer of the block is below this peer
	sentAt         time.Time          // when MissingShards were last sent
	rounds         int                // how often MissingShards were sent
	offers         []neighbourLeaves  // leaves that neighbours have offered and this peer has not requested yet, in order of arrival
	needs          []neighbourLeaves  // leaves that neighbours need and this peer has not offered yet
	overdueParents []*neighbour       // parents, also former ones, whose stripes were overdue
	announceAt     time.Time          // when to offer newly arrived leaves to the neighbours in needs; zero: no leaf has arrived
	requestAt      time.Time          // when to request offered leaves; zero: none are offered
}

// neighbourLeaves holds leaves that a neighbour offers or needs.
type neighbourLeaves struct {
	from   *neighbour
	part   message.Part
	leaves bitset
}

// noteStripe updates the state of a stripe when a shard of it arrives.
func (q *requester) noteStripe(now time.Time, b *entry, from *neighbour, m *message.Shards) {
	r, stripe := &b.repair, b.stripeOfMessage(m, m.Span.First)
	if len(r.needs) > 0 && r.announceAt.IsZero() {
		r.announceAt = now.Add(gatherDelay)
	}
	if q.fullMesh() {
		return
	}
	if r.firstShardAt.IsZero() {
		r.firstShardAt, r.firstLatency = now, b.forest.byStripe[stripe].latency
	}
	if b.forest.fromBelow(from, m, stripe) {
		r.fromChildren |= 1 << stripe
	}
	fromParent := b.forest.byStripe[stripe].parent == from && m.Striped
	if fromParent && r.fromParent[stripe] { // the time between two shards from the parent is typical, while repaired shards are late
		interval := min(now.Sub(r.lastShardAt[stripe]), 3*q.stripeInterval)
		q.stripeInterval += (interval - q.stripeInterval) / 16
	}
	r.lastShardAt[stripe], r.fromParent[stripe] = now, fromParent
}

// overdueAt returns when a stripe's next shard is overdue.
func (q *requester) overdueAt(b *entry, stripe int) time.Time {
	r, t := &b.repair, &b.forest.byStripe[stripe]
	last := r.lastShardAt[stripe]
	switch {
	case t.latency == message.NoRoute:
		return b.firstSeen
	case !last.IsZero():
	case r.firstShardAt.IsZero(): // expect the first shard of the stripe after the stripe's latency
		last = b.firstSeen.Add(time.Duration(t.latency) * message.LatencyUnit)
	default: // expect it as much later than the first shard of the block as the latencies differ
		last = r.firstShardAt.Add(time.Duration(max(int(t.latency)-int(r.firstLatency), 0)) * message.LatencyUnit)
	}
	return last.Add(minSlack + 2*q.stripeInterval)
}

// overdue returns when the next shard of each stripe is overdue.
func (q *requester) overdue(b *entry) (at [stripes]time.Time) {
	pause := minSlack + q.stripeInterval
	asWhole := q.fullMesh() || b.firstSeen.Before(q.behindUntil)
	if asWhole {
		pause = b.silence()
	}
	allOverdue := b.pace.lastAt.Add(pause)                                              // after a pause in all stripes, all of them are overdue
	earliest, latest := b.pace.queuedAt.Add(pause), b.pace.busyAt.Add(maxEstimatedRest) // see noteSender
	for i := range at {
		switch {
		case asWhole:
			at[i] = allOverdue
		case b.repair.firstShardAt.IsZero() || b.isBundled(): // a stripe has about one bundle, so a pause of a hop is usual
			at[i] = q.overdueAt(b, i)
		default:
			at[i] = deadline.Earliest(q.overdueAt(b, i), allOverdue)
		}
		if at[i].Before(earliest) {
			at[i] = earliest
		}
		at[i] = deadline.Earliest(at[i], latest)
	}
	return at
}

// noteSender records that a neighbour has delivered new shards of a block. A connection delivers blocks in order. So while lower blocks are being
// pushed, a block is queued behind them, and a request would make this peer's link carry it twice. But a few neighbours must not prevent
// requests by trickling shards: the link counts as busy only when a third of the senders have delivered more.
func (q *requester) noteSender(now time.Time, b *entry, from *neighbour) {
	isAnswer := slices.ContainsFunc(b.retry.open, func(req *request) bool { return req.to == from.id })
	for _, waiting := range q.timed {
		p := &waiting.pace
		if waiting.block.Height > b.block.Height && !isAnswer {
			p.queuedAt = now
		} else if waiting != b {
			continue
		}
		if !slices.Contains(p.senders, from) {
			p.senders = append(p.senders, from)
		}
		if len(p.senders) >= min(max(len(b.stats.senders)/3+1, len(waiting.stats.senders)/3+1, 2), len(q.peers)) {
			p.senders, p.busyAt = p.senders[:0], now
			if waiting != b && now.Sub(b.firstSeen) > behindAfter {
				q.behindUntil = now.Add(maxEstimatedRest)
			}
		}
	}
}

// repairBlock looks for overdue leaves of a part, and reports or requests them. If it returns false, requestMissing
// has to request the missing leaves itself.
func (q *requester) repairBlock(now time.Time, b *entry, c *codedPart) (done bool) {
	if b.planned == 0 || b.repair.rounds > maxRepairRounds {
		return false
	}
	requested, missing := b.requested(c)
	due := q.overdue(b)
	var notDue, expected stripeSet // expected: those of notDue of which leaves are missing
	for stripe, at := range due {
		if at.After(now) {
			notDue |= 1 << stripe
		}
	}
	var overdue []int
	first, end := b.plannedRange(c.part)
	for leaf := first; leaf < end; leaf++ {
		if c.received.has(leaf) || requested.has(leaf) {
			continue
		}
		if stripe := b.stripeOf(c.part, leaf); notDue.has(stripe) { // the leaf is expected to arrive
			requested.add(leaf)
			missing -= c.missingSymbols(leaf)
			expected |= 1 << stripe
		} else {
			overdue = append(overdue, leaf)
		}
	}
	for stripe, at := range due {
		if expected.has(stripe) {
			b.retry.checkAt = deadline.Earliest(b.retry.checkAt, at)
		}
	}
	if q.fullMesh() || b.repair.rounds > 0 { // the producer gets more reports than the neighbours, since only the producer can find relays that withhold shards
		q.reportMissing(now, b, c)
	}
	if missing <= 0 {
		return true
	}
	missingSymbols := missing
	if len(overdue) == 0 { // the planned leaves are not enough
		overdue = c.chooseLeaves(requested, missing)
		if q.fullMesh() && q.requestEarly(now, b, c, overdue) {
			return true
		}
	}
	if r := &b.repair; !r.requestAt.IsZero() {
		if now.Before(r.requestAt) {
			b.retry.checkAt = deadline.Earliest(b.retry.checkAt, r.requestAt)
			return true
		}
		r.requestAt = time.Time{}
		if b.retry.timeouts > 0 { // some neighbours do not send the leaves that they offer, so that more leaves are requested than are missing
			missing += missing / 2
		}
		if overdue, missing = q.requestOffered(now, b, c, overdue, missing); missing <= 0 {
			return true
		}
		slices.Sort(overdue)
	}
	if len(overdue) == 0 { // everything has been requested
		return len(b.retry.open) > 0
	}
	if b.repair.rounds == 0 || !now.Before(q.nextMissingAt(b)) {
		q.sendMissing(now, b, c.part, missingSymbols, overdue)
	}
	b.retry.checkAt = deadline.Earliest(b.retry.checkAt, q.nextMissingAt(b), now.Add(recheckInterval))
	return true
}

// requestOffered requests leaves that neighbours have offered. It begins with the leaves that the fewest neighbours
// offer, and distributes the requests evenly among the neighbours. It returns the leaves that it has not requested,
// and the number of symbols that are still missing.
func (q *requester) requestOffered(now time.Time, b *entry, c *codedPart, leaves []int, missing int) ([]int, int) {
	r := &b.repair
	holders := map[int][]*neighbourLeaves{}
	for _, i := range q.rng.Perm(len(r.offers)) { // in random order, so that not all peers ask the same neighbours
		if o := &r.offers[i]; o.part == c.part {
			for _, leaf := range leaves {
				if o.leaves.has(leaf) {
					holders[leaf] = append(holders[leaf], o)
				}
			}
		}
	}
	if len(holders) == 0 {
		return leaves, missing
	}
	slices.SortStableFunc(leaves, func(a, b int) int { return len(holders[a]) - len(holders[b]) })
	shares := map[*neighbourLeaves][]int{} // leaves to request from each neighbour
	for _, leaf := range leaves {
		var best *neighbourLeaves
		for _, o := range holders[leaf] {
			if best == nil || b.better(o, best, len(shares[o])-len(shares[best])) {
				best = o
			}
		}
		if best != nil && missing > 0 {
			shares[best] = append(shares[best], leaf)
			missing -= c.missingSymbols(leaf)
		}
	}
	requested := newBitset(c.geometry.Leaves())
	for i := range r.offers {
		o := &r.offers[i]
		share := shares[o]
		if len(share) == 0 {
			continue
		}
		slices.Sort(share)
		for _, leaf := range share {
			requested.add(leaf)
			o.leaves.remove(leaf)
		}
		q.cautiousUntil = now.Add(cautionTime)
		req := q.sendRequest(now, b, c, o.from.id, share)
		req.timeout = 2*o.from.distance() + max(maxQueueing, q.answerRTT.upperBound())
		req.deadline = now.Add(req.timeout)
		q.regraft(now, b, o.from, c.part, share)
	}
	return slices.DeleteFunc(leaves, requested.has), missing
}

// better reports whether offer x is better than offer y. It prefers neighbours that have already sent shards of the
// block, and then the neighbour from which fewer leaves are requested. Difference is the number of leaves requested
// from x minus the number requested from y.
func (b *entry) better(x, y *neighbourLeaves, difference int) bool {
	if proven := b.stats.senders[x.from.id] > 0; proven != (b.stats.senders[y.from.id] > 0) {
		return proven
	}
	return difference < 0
}

// regraft makes a neighbour the parent in the stripes of some leaves. The leaves are overdue, and the neighbour has
// offered them.
func (q *requester) regraft(now time.Time, b *entry, n *neighbour, part message.Part, leaves []int) {
	m := &message.Graft{Forest: b.forest.id}
	for _, leaf := range leaves {
		i := b.stripeOf(part, leaf)
		link := b.forest.link(n)
		hasRoute := link.advertised && b.forest.latencyVia(n, i) != message.NoRoute
		isUsable := !link.expiring.has(i) && !link.childIn.has(i)
		canBeParent := hasRoute && isUsable && hasRoom(link.children)
		if q.fullMesh() || b.forest.byStripe[i].parent == n || !canBeParent || q.overdueAt(b, i).After(now) {
			continue
		}
		if p := b.forest.byStripe[i].parent; p != nil && p.id != b.forest.root {
			b.repair.noteOverdue(p)
		} else if p != nil && !b.forest.isExpiring(i) { // all other peers are below the first relay, and the root would not assign the stripe again
			continue
		}
		b.forest.pruneParent(now, i)
		b.forest.setParent(i, n)
		b.repair.lastShardAt[i], b.repair.fromParent[i] = now, false
		m.Stripes |= 1 << i
		b.forest.awaitRefusal(now, i)
	}
	if m.Stripes != 0 {
		q.effects.Send(n.id, m)
	}
}

// nextMissingAt returns when the next MissingShards may be sent. The interval doubles with each round, up to four round trips.
func (q *requester) nextMissingAt(b *entry) time.Time {
	return q.nextReport(b, b.repair.sentAt, tuning.RoundTrip<<min(b.repair.rounds-1, 2))
}

// sendMissing sends MissingShards to the neighbours that have sent shards of the block. If they are few, or have not helped,
// it sends MissingShards to all neighbours.
func (q *requester) sendMissing(now time.Time, b *entry, part message.Part, missingSymbols int, leaves []int) {
	r := &b.repair
	r.sentAt = now
	r.rounds++
	m := b.missingShards(part, missingSymbols, slices.Values(leaves))
	q.stats.RepairRequests++
	to := q.idsOf(func(n *neighbour) bool { return b.stats.senders[n.id] > 0 })
	if len(to) < minProven || r.rounds > provenRounds {
		to = q.idsOf(func(*neighbour) bool { return true })
	}
	q.sendAll(to, m)
}

// missingShards returns a MissingShards message for some leaves. MissingSymbols is the number of symbols that this
// peer still needs to rebuild the part.
func (b *entry) missingShards(part message.Part, missingSymbols int, leaves iter.Seq[int]) *message.MissingShards {
	return &message.MissingShards{ShortBlockID: b.block.ShortID(), Part: part, MissingSymbols: max(missingSymbols, 0), Leaves: runsOf(leaves)}
}

// OnMissingShards handles a neighbour's report of missing leaves.
func (s *Spreader) OnMissingShards(now time.Time, from wire.PeerID, m *message.MissingShards) {
	b, n := s.blocks[m.ShortBlockID], s.byID[from]
	if b == nil || n == nil {
		return
	}
	if b.source != nil && b.planned > 0 { // at first the producer makes no offers: it sends leaves that many peers lack to relays
		if s.sender.onSourceReport(now, b, from, m); s.savesUplink(now, b) || !s.mostHave(b) {
			return
		}
	}
	need := neighbourLeaves{n, m.Part, bitsetOf(m.Leaves, b.part(m.Part).geometry.Leaves())}
	r := &b.repair
	r.needs = slices.DeleteFunc(r.needs, func(x neighbourLeaves) bool { return x.from == n && x.part == m.Part })
	if !s.sendAvailable(b, need) {
		r.needs = append(r.needs, need)
	}
}

// sendAvailable offers a neighbour the needed leaves that this peer has, and removes these leaves from need. It
// reports whether no needed leaf is left.
func (s *Spreader) sendAvailable(b *entry, need neighbourLeaves) (all bool) {
	c, o := b.part(need.part), s.orderers
	// A faulty leader could give its block to one orderer alone, and so have all peers fill the uplink of its successor.
	isCounted := o.NeedSeal && o.Has(s.cfg.Self) && !o.Has(need.from.id) && need.part == message.PartBody
	m := &message.AvailableShards{ShortBlockID: b.block.ShortID(), Part: need.part}
	need.leaves.each(func(leaf int) {
		if c.has(leaf) && len(m.Leaves) < message.MaxRuns && (!isCounted || b.offeredLeaves < s.withIsolated(b, c.geometry.Leaves())) {
			if isCounted {
				b.offeredLeaves++
			}
			m.Leaves = appendRun(m.Leaves, leaf)
			need.leaves.remove(leaf)
		}
	})
	if len(m.Leaves) > 0 {
		s.effects.Send(need.from.id, m)
	}
	return need.leaves.count() == 0
}

// sendAllAvailable calls sendAvailable for all neighbours that need leaves.
func (s *Spreader) sendAllAvailable(b *entry) {
	b.repair.announceAt = time.Time{}
	isSatisfied := func(need neighbourLeaves) bool { return b.completePeers[need.from.id] || s.sendAvailable(b, need) }
	b.repair.needs = slices.DeleteFunc(b.repair.needs, isSatisfied)
}

// OnAvailableShards handles a neighbour's offer of leaves.
func (s *Spreader) OnAvailableShards(now time.Time, from wire.PeerID, m *message.AvailableShards) {
	b, n := s.blocks[m.ShortBlockID], s.byID[from]
	if b == nil || n == nil {
		return
	}
	isRepairing := !b.body.complete && b.repair.rounds > 0
	if !isRepairing || now.Before(b.retry.after[from]) {
		return
	}
	leaves := bitsetOf(m.Leaves, b.part(m.Part).geometry.Leaves())
	if i := slices.IndexFunc(b.repair.offers, func(o neighbourLeaves) bool { return o.from == n && o.part == m.Part }); i >= 0 {
		leaves.each(b.repair.offers[i].leaves.add)
	} else {
		b.repair.offers = append(b.repair.offers, neighbourLeaves{n, m.Part, leaves})
	}
	b.repair.requestAt = deadline.Earliest(b.repair.requestAt, now.Add(gatherDelay))
	b.retry.checkAt = deadline.Earliest(b.retry.checkAt, b.repair.requestAt) // Tick handles all offers together
}

// noteOverdue records a parent whose stripe is overdue.
func (r *repair) noteOverdue(parent *neighbour) {
	if !slices.Contains(r.overdueParents, parent) {
		r.overdueParents = append(r.overdueParents, parent)
	}
}

// forget removes all state of a neighbour.
func (r *repair) forget(p wire.PeerID) {
	r.overdueParents = slices.DeleteFunc(r.overdueParents, func(n *neighbour) bool { return n.id == p })
	r.offers = slices.DeleteFunc(r.offers, func(o neighbourLeaves) bool { return o.from.id == p })
	r.needs = slices.DeleteFunc(r.needs, func(need neighbourLeaves) bool { return need.from.id == p })
}
