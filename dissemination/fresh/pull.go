package fresh

import (
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// schedulePull sets the time of the next periodic pull. The interval is random, between 0.5 and 1.5 times the mean,
// so that peers that started together do not pull together.
func (e *Engine) schedulePull(now time.Time) {
	if e.cfg.Mode == PushOnly {
		return
	}
	half := int64(e.cfg.PullEvery / 2)
	e.pullAt = now.Add(time.Duration(half + e.rng.Int64N(2*half+1)))
}

// contiguousHeight returns the greatest height up to which this peer has every block or is fetching it.
func (e *Engine) contiguousHeight(now time.Time) uint64 {
	h := e.tip.Height
	for _, b := range e.above {
		mayHaveLost := b.block.Height <= e.missedSeal && !e.IsSealed(b.block.ID)
		if b.block.Height == h || mayHaveLost { // there may be several proposed blocks at one height
			continue
		}
		if b.block.Height != h+1 || b.isStalled() && !b.awaitsLateAnswer(now) || e.IsSealed(b.block.ID) && e.isOverdue(now, b) {
			break
		}
		h++
	}
	return h
}

// highestSeen returns the greatest height in neighbours' messages and in announcements.
func (e *Engine) highestSeen() uint64 {
	h := e.tip.Height
	for _, n := range e.peers {
		h = max(h, n.tip)
	}
	if len(e.above) > 0 {
		h = max(h, e.above[len(e.above)-1].block.Height)
	}
	return h
}

// watchGap schedules a pull if neighbours have blocks that this peer does not know. Otherwise it cancels a scheduled
// pull.
func (e *Engine) watchGap(now time.Time) {
	known, highest := e.contiguousHeight(now), e.highestSeen()
	lacksSealed := e.missedSeal > known && highest > known
	for _, m := range e.seals {
		lacksSealed = lacksSealed || m.Height > known
	}
	if lacksSealed { // no neighbour's false height may leave that block to catch-up
		highest = known + 1
	}
	if n := len(e.above); n > 0 && e.above[n-1].block.Height > known {
		highest = e.above[n-1].block.Height // the orderer has signed this height, while heights of neighbours may be false
	}
	leftToCatchup := e.cfg.CatchupGap > 0 && highest > e.tip.Height+e.cfg.CatchupGap
	if e.cfg.Mode == PushOnly || min(highest, e.lastWanted()) <= known || leftToCatchup {
		e.gapAt = time.Time{}
	} else if e.gapAt.IsZero() {
		e.gapAt = now.Add(gapDelay)
	}
}

// pullGap sends a pull to a random neighbour that has the next missing block. If no neighbour has this block, pullGap
// chooses any neighbour. It leaves out neighbours that have not answered the last pull yet.
func (e *Engine) pullGap(now time.Time) {
	e.gapAt = now.Add(e.cfg.FetchTimeout) // time of the next pull if the gap is still open
	next := e.contiguousHeight(now) + 1
	targets := e.sample(1, func(n *neighbour) bool { return n.tip >= next && n.pullWait == 0 })
	if len(targets) == 0 { // all that claim the block have left a pull unanswered
		targets = e.sample(1, func(n *neighbour) bool { return n.tip >= next && !n.pullUntil.After(now) })
	}
	if len(targets) == 0 { // a neighbour may know announced blocks above the height of its chain
		targets = e.sample(1, func(n *neighbour) bool { return !n.pullUntil.After(now) })
	}
	for _, n := range targets {
		e.pullFrom(now, n)
	}
}

// pullAnswered records an answer to the last pull sent to a neighbour. If blocks are still missing, watchGap schedules
// another pull.
func (e *Engine) pullAnswered(n *neighbour) {
	if n.pullReplies == 0 {
		return
	}
	n.pullReplies--
	n.pullUntil, n.pullWait = time.Time{}, 0
	e.gapAt = time.Time{}
}

// pullPeriodic sends a pull to a random neighbour.
func (e *Engine) pullPeriodic(now time.Time) {
	e.schedulePull(now)
	for _, n := range e.sample(1, func(n *neighbour) bool { return !n.pullUntil.After(now) }) {
		e.pullFrom(now, n)
	}
}

// pullFrom sends a pull to a neighbour. The time-out doubles with each pull that the neighbour does not answer.
func (e *Engine) pullFrom(now time.Time, n *neighbour) {
	known := make([]block.ID, 0, len(e.above))
	for _, b := range e.above {
		if b.isOverdue = e.isOverdue(now, b); !b.isStalled() && !b.isOverdue && len(known) < message.MaxKnown { // there may be several proposed blocks at each height
			known = append(known, b.block.ID)
		}
	}
	wait := max(n.pullWait, e.cfg.FetchTimeout)
	n.pullUntil, n.pullWait, n.pullReplies = now.Add(wait), min(2*wait, e.maxTimeout()), pullSpan
	e.stats.Pulls++
	e.effects.Send(n.id, &message.Pull{Tip: e.tip.Height, Upto: e.lastWanted(), Known: known, Headers: e.pullHeaders})
}

// OnPull handles a neighbour's pull, which requests announcements of blocks. The message contains the range of
// heights, and the blocks in this range that the neighbour already knows.
func (e *Engine) OnPull(now time.Time, from wire.PeerID, m *message.Pull) {
	n := e.peer(from)
	if n == nil {
		return
	}
	n.tip = max(n.tip, m.Tip)
	e.noteLag(now, n, m.Tip)
	defer e.watchGap(now)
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
			isDeclined := b.isPrivate && !m.Headers && b.block.Height > e.tip.Height && !e.IsSealed(b.block.ID)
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
	n := e.peer(from)
	if n == nil {
		return
	}
	e.pullAnswered(n)
	n.pullReplies = 0 // no announcements follow a Tip
	n.tip = m.Height
	e.noteLag(now, n, m.Height)
	e.watchGap(now)
}
