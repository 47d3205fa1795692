package fresh

import (
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// puller asks neighbours for the announcements that this peer has missed.
type puller struct {
	*view
	pullAt     time.Time // when the next periodic pull is due
	gapAt      time.Time // when to pull the gap; zero: there is no gap
	missedSeal uint64    // the greatest height that a neighbour has claimed for the seal of an unknown block
	isFull     bool      // a block has found no room since the last one was accepted
}

// schedulePull sets the time of the next periodic pull. The interval is random, between 0.5 and 1.5 times the mean,
// so that peers that started together do not pull together.
func (p *puller) schedulePull(now time.Time) {
	if p.cfg.Mode == PushOnly {
		return
	}
	half := int64(p.cfg.PullEvery / 2)
	p.pullAt = now.Add(time.Duration(half + p.rng.Int64N(2*half+1)))
}

// contiguousHeight returns the greatest height up to which this peer has every block or is fetching it.
func (p *puller) contiguousHeight(now time.Time) uint64 {
	h := p.tip.Height
	for _, b := range p.above {
		mayHaveLost := b.block.Height <= p.missedSeal && !p.isSealed(b)
		if b.block.Height == h || mayHaveLost { // there may be several proposed blocks at one height
			continue
		}
		if b.block.Height != h+1 || b.isStalled() && !b.awaitsLateAnswer(now) || p.isSealed(b) && p.isOverdue(now, b) {
			break
		}
		h++
	}
	return h
}

// highestSeen returns the greatest height in neighbours' messages and in announcements.
func (p *puller) highestSeen() uint64 {
	h := p.tip.Height
	for _, n := range p.peers {
		h = max(h, n.tip)
	}
	if len(p.above) > 0 {
		h = max(h, p.above[len(p.above)-1].block.Height)
	}
	return h
}

// watchGap schedules a pull if neighbours have blocks that this peer does not know. Otherwise it cancels a scheduled
// pull.
func (p *puller) watchGap(now time.Time) {
	known, highest := p.contiguousHeight(now), p.highestSeen()
	lacksSealed := p.missedSeal > known && highest > known
	for _, m := range p.seals {
		lacksSealed = lacksSealed || m.Height > known
	}
	if lacksSealed { // no neighbour's false height may leave that block to catch-up
		highest = known + 1
	}
	if n := len(p.above); n > 0 && p.above[n-1].block.Height > known {
		highest = p.above[n-1].block.Height // the orderer has signed this height, while heights of neighbours may be false
	}
	leftToCatchup := p.cfg.CatchupGap > 0 && highest > p.tip.Height+p.cfg.CatchupGap
	if p.cfg.Mode == PushOnly || min(highest, p.lastWanted()) <= known || leftToCatchup {
		p.gapAt = time.Time{}
	} else if p.gapAt.IsZero() {
		p.gapAt = now.Add(gapDelay)
	}
}

// tick sends the pulls that are due. The periodic one goes to a random neighbour.
func (p *puller) tick(now time.Time) {
	if deadline.Due(p.gapAt, now) {
		p.pullGap(now)
	}
	if deadline.Due(p.pullAt, now) {
		p.schedulePull(now)
		p.pullRandom(now, func(n *neighbour) bool { return !n.pullUntil.After(now) })
	}
}

// pullGap sends a pull to a random neighbour that has the next missing block. If no neighbour has this block, pullGap
// chooses any neighbour. It leaves out neighbours that have not answered the last pull yet.
func (p *puller) pullGap(now time.Time) {
	p.gapAt = now.Add(p.cfg.FetchTimeout) // time of the next pull if the gap is still open
	next := p.contiguousHeight(now) + 1
	p.pullRandom(now,
		func(n *neighbour) bool { return n.tip >= next && n.pullWait == 0 },
		func(n *neighbour) bool { return n.tip >= next && !n.pullUntil.After(now) }, // all that claim the block have left a pull unanswered
		func(n *neighbour) bool { return !n.pullUntil.After(now) },                  // a neighbour may know announced blocks above the height of its chain
	)
}

// pullRandom sends a pull to a random neighbour that passes the first filter that any neighbour passes.
func (p *puller) pullRandom(now time.Time, filters ...func(*neighbour) bool) {
	for _, pass := range filters {
		if to := p.sample(1, pass); len(to) > 0 {
			p.pullFrom(now, p.byID[to[0]])
			return
		}
	}
}

// pullAnswered records an answer to the last pull sent to a neighbour. If blocks are still missing, watchGap schedules
// another pull.
func (p *puller) pullAnswered(n *neighbour) {
	if n.pullReplies == 0 {
		return
	}
	n.pullReplies--
	n.pullUntil, n.pullWait = time.Time{}, 0
	p.gapAt = time.Time{}
}

// pullFrom sends a pull to a neighbour. The time-out doubles with each pull that the neighbour does not answer.
func (p *puller) pullFrom(now time.Time, n *neighbour) {
	known := make([]block.ID, 0, len(p.above))
	for _, b := range p.above {
		if b.isOverdue = p.isOverdue(now, b); !b.isStalled() && !b.isOverdue && len(known) < message.MaxKnown { // there may be several proposed blocks at each height
			known = append(known, b.block.ID)
		}
	}
	wait := max(n.pullWait, p.cfg.FetchTimeout)
	n.pullUntil, n.pullWait, n.pullReplies = now.Add(wait), min(2*wait, p.cfg.maxTimeout()), pullSpan
	p.stats.Pulls++
	p.effects.Send(n.id, &message.Pull{Tip: p.tip.Height, Upto: p.lastWanted(), Known: known, Headers: p.pullHeaders})
}

// OnPull handles a neighbour's pull, which requests announcements of blocks. The message contains the range of
// heights, and the blocks in this range that the neighbour already knows.
func (e *Engine) OnPull(now time.Time, from wire.PeerID, m *message.Pull) {
	n := e.byID[from]
	if n == nil {
		return
	}
	n.tip = max(n.tip, m.Tip)
	e.noteLag(now, n, m.Tip)
	defer e.puller.watchGap(now)
	if m.Upto <= m.Tip { // a poll, which must not keep a real pull from being answered
		e.effects.Send(from, &message.Tip{Height: e.tip.Height})
		return
	}
	if now.Sub(n.servedAt) < pullSpacing {
		e.stats.PullsIgnored++
		return
	}
	n.servedAt = now
	known := make(map[block.ID]bool, len(m.Known))
	for _, id := range m.Known {
		known[id] = true
	}
	if e.orderers.NeedSeal { // first, since the neighbour admits the blocks by them
		e.sendSeals(from, m.Tip, m.Upto)
	}
	sent := 0
	for _, list := range [][]*entry{e.accepted, e.above} {
		for _, b := range list {
			inRange := b.block.Height > m.Tip && b.block.Height <= m.Upto && e.mayAnnounce(b.block.Height)
			canAnnounce := b.complete() || m.Headers && b.stage != Refused
			isDeclined := b.isPrivate && !m.Headers && b.block.Height > e.tip.Height && !e.isSealed(b)
			if inRange && canAnnounce && !isDeclined && !known[b.block.ID] && sent < pullSpan {
				a := b.announcement()
				a.Pulled = true
				e.effects.Send(from, a)
				sent++
			}
		}
	}
	if sent > 0 {
		e.stats.PullsAnswered++
		return
	}
	e.effects.Send(from, &message.Tip{Height: e.tip.Height})
}

// OnTip handles the height of a neighbour's chain. A neighbour answers a pull with its height if it has no block that
// this peer lacks.
func (e *Engine) OnTip(now time.Time, from wire.PeerID, m *message.Tip) {
	n := e.byID[from]
	if n == nil {
		return
	}
	e.puller.pullAnswered(n)
	n.pullReplies = 0 // no announcements follow a Tip
	n.tip = m.Height
	e.noteLag(now, n, m.Height)
	e.puller.watchGap(now)
}
