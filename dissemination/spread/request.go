package spread

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// requester obtains the leaves that do not arrive unrequested: it reports them (repair.go), and requests them.
type requester struct {
	*view
	timeout        time.Duration // time-out of the next request
	behindUntil    time.Time     // blocks announced before this time are overdue only as a whole: see behindAfter
	answerTime     deadline.AnswerTime
	answerRTT      rttEstimate   // estimates how much longer an answer takes than the round-trip time to the neighbour
	maxTimeout     time.Duration // three times the round-trip time to the most distant neighbour
	stripeInterval time.Duration // average time between two shards of a stripe

	sliceWait     func(time.Time) time.Duration // see SetSliceWait; nil: none
	catchUpBrings func(height uint64) bool      // see SetCatchUp; nil: no block
}

// request is a GetShards message whose answer is not complete yet.
type request struct {
	to       wire.PeerID
	part     message.Part
	leaves   bitset // requested leaves that have not arrived
	sent     time.Time
	answered bool          // a part of the answer has arrived
	timeout  time.Duration // maximum time between two parts of the answer
	deadline time.Time
}

const (
	// firstReportAfter is the time from the announcement to a peer's first report of missing leaves to the producer
	// (a guess: the two hops of a shard). reportInterval is the time between later reports (a guess: a fraction of
	// firstReportAfter).
	firstReportAfter = 150 * time.Millisecond
	reportInterval   = 60 * time.Millisecond
	// maxReportBackoff limits the exponential backoff of a block's reports while lower blocks are incomplete.
	// recheckInterval is the maximum time until a peer notices that lower blocks have been completed (both are
	// guesses).
	maxReportBackoff = 8
	recheckInterval  = 500 * time.Millisecond
	// lateAnswerTTL is the time after a time-out during which the late answer is expected (a guess). In this time, the
	// neighbour is not asked again. No request is lost while its connection is up, and a repeated request would only
	// make a slow link carry the answer twice. The limit is needed only for faulty peers.
	lateAnswerTTL = time.Minute
	// minAnswerBytes is how much of an answer has to arrive in each time-out (a guess).
	minAnswerBytes = 4 << 10
	// maxEstimatedRest is the maximum of estimatedRest (a guess). A link on which few neighbours deliver new shards for a
	// longer time counts as silent, not as slow.
	maxEstimatedRest = 2 * time.Second
)

// silence returns the time after the announcement or the last new shards of a block after which this peer requests missing
// leaves. The time doubles with each time-out.
func (b *entry) silence() time.Duration {
	doublings := min(b.retry.timeouts, 5)
	if b.stats.messages == 0 {
		return minSilence << doublings
	}
	return max(max(minSilence, 3*b.pace.interval)<<doublings, b.estimatedRest())
}

// estimatedRest estimates when the missing planned leaves will have arrived, at the average rate so far. The estimate
// prevents requests over slow links, which requests would make even slower.
func (b *entry) estimatedRest() time.Duration {
	received := b.body.received.count()
	if received == 0 {
		return 0
	}
	expected := 0
	for range b.awaited(b.body) {
		expected++
	}
	missing := min(max(b.body.geometry.Data-b.body.symbols, 0)/b.body.geometry.Leaf, expected)
	elapsed := b.pace.lastAt.Sub(b.firstSeen)
	return min(elapsed*time.Duration(missing)/time.Duration(received), maxEstimatedRest)
}

// noteLatency adapts the time-out to the latency of a neighbour, as long as no answer has been measured. So the first
// request to a neighbour that withholds shards fails sooner.
func (q *requester) noteLatency(latency time.Duration) {
	if q.answerTime == 0 {
		q.maxTimeout = max(q.maxTimeout, 3*2*latency)
		q.timeout = min(cmp.Or(q.cfg.Timeout, DefaultTimeout), max(minTimeout, q.maxTimeout))
	}
}

// proceed makes the driver rebuild a block if this peer has enough symbols. Otherwise proceed requests missing leaves
// that will probably not arrive unrequested.
func (q *requester) proceed(now time.Time, b *entry) {
	if b.body.complete {
		return
	}
	q.rebuild(b)
	if !b.body.rebuilding {
		q.requestMissing(now, b)
	}
}

// rebuild makes the driver rebuild the parts of a block for which this peer has enough symbols.
func (q *requester) rebuild(b *entry) {
	for _, c := range []*codedPart{b.list, b.body} {
		if c.complete || c.rebuilding || c.symbols < c.geometry.Data {
			continue
		}
		c.rebuilding = true
		q.effects.Add(effect.Rebuild{Block: b.block.ID, Part: c.part})
	}
}

// SetCatchUp sets the function that reports whether catch-up brings the block at a height, which is then not repaired.
func (s *Spreader) SetCatchUp(brings func(height uint64) bool) {
	s.requester.catchUpBrings = brings
}

// requestMissing requests the missing leaves of a block that will probably not arrive unrequested.
func (q *requester) requestMissing(now time.Time, b *entry) {
	b.retry.checkAt = time.Time{}
	c := b.neededPart()
	if c.complete || c.rebuilding || q.awaitPool(now, b) {
		return
	}

	comesByCatchUp := q.catchUpBrings != nil && q.catchUpBrings(b.block.Height)
	if comesByCatchUp || q.awaitsLowerBlocks(b) {
		b.retry.checkAt = now.Add(pollInterval)
		b.rescue.postpone(b.retry.checkAt)
		return
	}
	if q.repairBlock(now, b, c) {
		return
	}

	requested, missing := b.requested(c)
	if missing <= 0 {
		return
	}
	leaves := c.chooseLeaves(requested, missing)
	targets := q.chooseTargets(now, b, c)
	if len(targets) == 0 {
		b.retry.timeouts = 0
		b.retry.checkAt = now.Add(q.timeout)
		return
	}
	each := max(requestBytes/c.geometry.LeafBytes(), (len(leaves)+len(targets)-1)/len(targets), 1)
	for share := range slices.Chunk(leaves, each) {
		q.sendRequest(now, b, c, targets[0], share)
		targets = targets[1:]
	}
}

// neededPart returns the part of a block whose leaves to request next.
func (b *entry) neededPart() *codedPart {
	if !b.idListDecoded && b.planned < b.body.geometry.DataLeaves() {
		return b.list
	}
	return b.body
}

// requested returns the leaves of a part that are being requested, and the number of symbols that will still be
// missing when these leaves have arrived.
func (b *entry) requested(c *codedPart) (leaves bitset, missing int) {
	leaves, missing = newBitset(c.geometry.Leaves()), c.geometry.Data-c.symbols
	for _, req := range b.retry.open {
		if req.part == c.part {
			req.leaves.each(func(leaf int) {
				leaves.add(leaf)
				missing -= c.missingSymbols(leaf)
			})
		}
	}
	return leaves, missing
}

// requestEarly requests a few unplanned leaves from a random neighbour other than the producer. It is called when the
// planned leaves turn out not to be enough, and sends at most one request per block. Most neighbours have these
// leaves, since their pools have the transactions. If many leaves are missing, requestEarly does nothing and returns
// false: the producer will send more parity, and can do so sooner if it need not serve requests.
func (q *requester) requestEarly(now time.Time, b *entry, c *codedPart, leaves []int) bool {
	calledBefore := b.retry.askedOnce
	b.retry.askedOnce = true
	if calledBefore || len(leaves)*c.geometry.LeafBytes() > requestBytes {
		return false
	}
	to := q.shuffled(func(n *neighbour) bool { return n.id != q.producerOf(b) && !now.Before(b.retry.after[n.id]) })
	if len(to) > 0 {
		q.sendRequest(now, b, c, to[0], leaves)
	}
	return len(to) > 0
}

// reportMissing reports the missing leaves of a block to its producer, if a report is due.
func (q *requester) reportMissing(now time.Time, b *entry, c *codedPart) {
	q.scheduleReport(now, b, c)
	if !b.reports.dueAt.After(now) {
		b.reports.sentAt, b.reports.dueAt = now, q.nextReport(b, now, reportInterval)
		for _, producer := range q.reportsGoTo(b) {
			q.stats.RepairRequests++
			q.effects.Send(producer, b.missingShards(c.part, c.geometry.Data-c.symbols, b.awaited(c)))
		}
	}
	b.retry.checkAt = deadline.Earliest(b.retry.checkAt, b.reports.dueAt, now.Add(recheckInterval))
}

// scheduleReport sets when the next report to the producer is due. Reports are due at regular intervals. One
// additional report is due as soon as the planned leaves turn out not to be enough. So the producer sends more parity an interval earlier.
func (q *requester) scheduleReport(now time.Time, b *entry, c *codedPart) {
	switch {
	case !b.reports.sentAt.IsZero():
		b.reports.dueAt = q.nextReport(b, b.reports.sentAt, reportInterval)
	case b.reports.dueAt.IsZero():
		b.reports.dueAt = now.Add(firstReportAfter)
	}
	if b.reports.short || !b.idListDecoded {
		return
	}

	expected := c.symbols
	for leaf := range b.awaited(c) {
		expected += c.missingSymbols(leaf)
	}
	planFallsShort := expected < c.geometry.Data
	if planFallsShort {
		b.reports.short, b.reports.dueAt = true, now
	}
}

// awaited yields the planned leaves of a part that have not arrived.
func (b *entry) awaited(c *codedPart) iter.Seq[int] {
	return func(yield func(int) bool) {
		for leaf := range b.plannedLeaves(c.part) {
			if !c.received.has(leaf) && !yield(leaf) {
				return
			}
		}
	}
}

// nextReport returns when the next report on a block is due. Last is the time of the last report. The interval doubles
// with each incomplete block at a lower height. So all blocks together cause at most twice as many reports as one
// block. One of several orderers delays only the reports on its own blocks.
func (q *requester) nextReport(b *entry, last time.Time, interval time.Duration) time.Time {
	incomplete := 0
	for _, lower := range q.byHeight {
		if lower == b {
			break
		}
		if !lower.body.complete && (!q.orderers.NeedSeal || lower.block.Signer == b.block.Signer) {
			incomplete++
		}
	}
	return last.Add(interval << min(incomplete, maxReportBackoff))
}

// chooseLeaves returns missing leaves, in ascending order, that together have at least need missing symbols. It
// prefers leaves without any symbol in the pool. Among these, it prefers data leaves as long as the content of the
// pool is unknown, and otherwise parity leaves. So different peers request the same leaves.
func (c *codedPart) chooseLeaves(requested bitset, need int) (leaves []int) {
	data := c.geometry.DataLeaves()
	pick := func(from, upto, minMissing int) { // adds leaves of which at least minMissing symbols are missing
		for leaf := from; leaf < upto && need > 0; leaf++ {
			if n := c.missingSymbols(leaf); n >= minMissing && !c.received.has(leaf) && !requested.has(leaf) {
				requested.add(leaf)
				leaves = append(leaves, leaf)
				need -= n
			}
		}
	}
	if c.pooled == nil {
		pick(0, data, c.geometry.Leaf)
	}
	pick(data, c.geometry.Leaves(), c.geometry.Leaf)
	for least := c.geometry.Leaf; least > 0 && need > 0; least /= 2 {
		pick(0, data, least)
	}
	slices.Sort(leaves)
	return leaves
}

// chooseTargets returns the neighbours from which leaves of a part can be requested now. Neighbours that have the whole
// block come first, then the producer, then neighbours that have announced the block.
func (q *requester) chooseTargets(now time.Time, b *entry, c *codedPart) (to []wire.PeerID) {
	free := func(p wire.PeerID) bool { // the neighbour can be asked now
		isAsked := func(req *request) bool { return req.to == p && req.part == c.part }
		return q.byID[p] != nil && !now.Before(b.retry.after[p]) && !slices.ContainsFunc(b.retry.open, isAsked)
	}
	producer := q.producerOf(b)
	refused := now.Before(b.retry.after[producer]) // the producer refuses some requests to save its uplink (OnGetShards)
	var others []wire.PeerID
	for _, p := range q.shuffled(func(n *neighbour) bool { return free(n.id) }) {
		switch {
		case b.completePeers[p] && p != producer:
			to = append(to, p)
		case p != producer && !slices.Contains(b.announcers, p):
			others = append(others, p)
		}
	}
	if free(producer) {
		to = append(to, producer)
	}
	for _, p := range b.announcers {
		if free(p) && p != producer && !b.completePeers[p] {
			to = append(to, p)
		}
	}
	if b.planned > 0 || refused || len(to) == 0 { // the other neighbours probably have some of the leaves by now, or there is no better target
		to = append(to, others...)
	}
	return to[:min(len(to), max(maxRequests-len(b.retry.open), 0))]
}

// sendRequest requests leaves of a part from a neighbour. Leaves that do not fit into one message are left out.
func (q *requester) sendRequest(now time.Time, b *entry, c *codedPart, to wire.PeerID, leaves []int) *request {
	m := &message.GetShards{ShortBlockID: b.block.ShortID(), Part: c.part, Wait: q.timeout, Leaves: runsOf(slices.Values(leaves))}
	req := &request{to: to, part: c.part, leaves: bitsetOf(m.Leaves, c.geometry.Leaves()), sent: now, timeout: q.timeout, deadline: now.Add(q.timeout)}
	q.stats.Requests++
	b.retry.open = append(b.retry.open, req)
	q.effects.Send(to, m)
	return req
}

// closeRequests removes received leaves from all requests, whichever neighbour has sent the leaves. It ends requests
// without remaining leaves. A neighbour that answers after the time-out can be asked again, since it is slow but not silent.
func (q *requester) closeRequests(now time.Time, b *entry, from *neighbour, m *message.Shards) {
	b.retry.late = slices.DeleteFunc(b.retry.late, func(req *request) bool {
		if req.to != from.id || req.part != m.Part || !req.leaves.has(m.Span.First) {
			return false
		}
		q.answerRTT.sample(now.Sub(req.sent) - 2*from.distance())
		delete(b.retry.after, from.id)
		b.retry.timeouts = max(b.retry.timeouts-1, 0)
		return true
	})
	b.retry.open = slices.DeleteFunc(b.retry.open, func(req *request) bool {
		if req.part != m.Part || req.leaves.take(m.Span) == 0 {
			return false
		}
		if !req.answered {
			req.answered = true
			if n := q.byID[req.to]; n != nil {
				q.answerRTT.sample(now.Sub(req.sent) - 2*n.distance())
			}
			q.timeout = q.answerTime.Timeout(now.Sub(req.sent), minTimeout, message.MaxWait)
		}
		// Each part of the answer extends the time-out by its size, so that a neighbour cannot hold the request by trickling leaves.
		req.deadline = deadline.Earliest(now.Add(req.timeout), req.deadline.Add(req.timeout*time.Duration(m.Bytes)/minAnswerBytes))
		return req.leaves.count() == 0
	})
}

// requestRefused ends the requests to a peer that does not have the requested leaves, also those that have timed out.
func (q *requester) requestRefused(now time.Time, b *entry, from wire.PeerID, part message.Part) {
	n := len(b.retry.open) + len(b.retry.late)
	isRefused := func(req *request) bool { return req.to == from && req.part == part }
	b.retry.open, b.retry.late = slices.DeleteFunc(b.retry.open, isRefused), slices.DeleteFunc(b.retry.late, isRefused)
	if len(b.retry.open)+len(b.retry.late) < n {
		q.stats.Refusals++
		b.retry.after[from] = now.Add(q.timeout)
		q.proceed(now, b)
	}
}

// RequestDropped ends a request that was not sent because the neighbour's queue was full.
func (s *Spreader) RequestDropped(now time.Time, to wire.PeerID, m *message.GetShards) {
	if b := s.blocks[m.ShortBlockID]; b != nil {
		s.requester.requestRefused(now, b, to, m.Part)
	}
}

// expireRequests ends the requests that have timed out, and forgets those whose late answer is no longer expected.
func (q *requester) expireRequests(now time.Time, b *entry) {
	b.retry.late = slices.DeleteFunc(b.retry.late, func(req *request) bool { return now.Sub(req.deadline) > lateAnswerTTL })
	n := len(b.retry.open)
	b.retry.open = slices.DeleteFunc(b.retry.open, func(req *request) bool {
		if !deadline.Due(req.deadline, now) {
			return false
		}
		q.stats.Timeouts++
		b.retry.late = append(b.retry.late, req)
		// Offers of a neighbour that does not send leaves are worthless.
		b.repair.offers = slices.DeleteFunc(b.repair.offers, func(o neighbourLeaves) bool { return o.from.id == req.to })
		b.retry.timeouts++
		b.retry.after[req.to] = now.Add(lateAnswerTTL)
		if !req.answered && req.to != q.producerOf(b) {
			q.timeout = min(2*q.timeout, tuning.MaxTimeoutGrowth*DefaultTimeout)
		}
		return true
	})
	if len(b.retry.open) < n {
		q.proceed(now, b)
	}
}
