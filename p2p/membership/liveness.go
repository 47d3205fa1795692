package membership

import (
	"maps"
	"slices"
	"time"

	"grapevine/block"
)

// rememberedPeers has information about peers, which need not be in the view. All entries expire.
type rememberedPeers struct {
	tombstones map[block.PublicKey]tombstone   // evicted members
	reached    map[block.PublicKey]reachedPeer // peers that were reached before their records were received
}

// reachedPeer is a peer that was reached before its record was received.
type reachedPeer struct {
	group uint32 // hash of the peer's address group
	until time.Time
}

// tombstone refuses old records of an evicted member, which would add the member to the view again.
type tombstone struct {
	incarnation  uint64   // records with this incarnation or a lower one are refused
	record       block.ID // hash of the last refused record; if none was refused yet, of the evicted member's record
	until        time.Time
	wasTentative bool
}

// onConnected handles a connection to a member, which verifies it.
func (c *Core) onConnected(now time.Time, m *member) {
	m.linked, m.reached, m.failedDials = true, true, 0
	m.addrGroup = c.net.links[m.Owner].addrGroup
	c.heardFrom(now, m, c.view.sinceStart(now))
	if !m.verified {
		c.markVerified(now, m)
	}
}

// markVerified notes that a tentative member is verified.
func (c *Core) markVerified(now time.Time, m *member) {
	c.view.change(m, func() { m.verified = true })
	c.events.deliver(now, m, nil)
	c.selection.selectSoon(now)

	isNewcomer := m.Incarnation > c.cfg.Incarnation && !m.departed()
	if c.cfg.ReportJoins && isNewcomer {
		c.net.emit(Joined{m.Owner})
	}
}

// Joined reports a new, verified member that has started after this peer, if incarnations are times. The members that a
// starting peer finds have joined earlier. See Config.ReportJoins.
type Joined struct{ Key block.PublicKey }

func (Joined) effect() {}

// Reached reports that a peer has answered at an address, but has then closed the connection.
func (c *Core) Reached(now time.Time, k block.PublicKey, addr string) {
	if m := c.view.get(k); m != nil {
		c.markReached(now, m, groupHash(Group(addr)))
	} else {
		c.rememberReached(now, k, groupHash(Group(addr)))
	}
}

// markReached notes that a member has answered at an address of the given group. This verifies a tentative member.
func (c *Core) markReached(now time.Time, m *member, group uint32) {
	m.reached = true
	if !m.linked {
		m.addrGroup = group
	}
	if !m.verified {
		c.heardFrom(now, m, c.view.sinceStart(now))
		c.markVerified(now, m)
	}
}

// rememberReached stores a reached peer until its record is received, but for at most tentativeFor.
func (c *Core) rememberReached(now time.Time, k block.PublicKey, group uint32) {
	if len(c.remembered.reached) < maxTombstones {
		c.remembered.reached[k] = reachedPeer{group, now.Add(tentativeFor)}
	}
}

// StateChanged reports that a verified member has become suspect or dead, has left, or is alive again after one of
// these. See Config.ReportStates.
type StateChanged struct {
	Key    block.PublicKey
	State  State
	Silent time.Duration // time since the member's last sign of life
}

func (StateChanged) effect() {}

// isNotable reports whether the changes to and from a state are recorded and reported.
func (s State) isNotable() bool { return s == Suspect || s == Dead || s == Left }

// setState changes a member's state.
func (c *Core) setState(now time.Time, m *member, s State) {
	if m.state == s {
		return
	}

	before, wasDeparted := m.state, m.departed()
	c.view.change(m, func() { m.state, m.hidden = s, false })
	if wasDeparted && !m.departed() && !m.linked {
		c.selection.renewConnect(m.Owner)
	}

	// The state of a tentative member comes from a record. That must not reset stateSince and failedDials, which limit how
	// long it stays tentative. Nor may invented members fill the history and the log by leaving.
	if !m.verified {
		return
	}
	m.stateSince = c.view.sinceStart(now)
	if wasDeparted {
		m.failedDials = 0 // the member has returned, and may be reachable again
	}

	if before.isNotable() || s.isNotable() {
		c.history.add(m, c.view.judgement(now, m))
		if c.cfg.ReportStates {
			c.net.emit(StateChanged{Key: m.Owner, State: m.publicState(), Silent: m.stateSince - m.lastHeard})
		}
	}

	if m.departed() != wasDeparted {
		c.selection.selectSoon(now)
		c.aggregate.revertFlow(now, m.Owner)
	}
}

// DialFailed reports that a peer could not be reached at its addresses.
func (c *Core) DialFailed(now time.Time, k block.PublicKey) {
	if i := slices.IndexFunc(c.selection.suggested, func(s suggestion) bool { return s.Key == k }); i >= 0 {
		c.selection.suggested[i].failedDials++
		c.selection.selectSoon(now)
	}
	m := c.view.get(k)
	isSought := m != nil && !m.linked && c.selection.wanted[k]
	if !isSought || c.left || m.unreachable() {
		return
	}
	if c.selection.awaitsBeat(now, m) { // a bootstrap peer is dialled meanwhile, and other members may reach it
		return
	}
	m.failedDials++
	if m.unreachable() {
		if !m.verified {
			c.evict(now, m)
		}
		c.selection.selectSoon(now)
	}
}

// unreachable reports whether the last maxFailedDials dials have failed.
func (m *member) unreachable() bool { return m.failedDials >= maxFailedDials }

// expire removes the expired entries. The result does not depend on the order of the maps.
func (c *Core) expire(now time.Time) {
	maps.DeleteFunc(c.remembered.tombstones, func(_ block.PublicKey, t tombstone) bool { return !now.Before(t.until) })
	maps.DeleteFunc(c.remembered.reached, func(_ block.PublicKey, p reachedPeer) bool { return !now.Before(p.until) })
	maps.DeleteFunc(c.view.equivocators, func(_ block.PublicKey, until time.Time) bool { return !now.Before(until) })
}

// heardFrom notes a sign of life that a member sent at a given time. A recent sign of life makes the member alive again.
func (c *Core) heardFrom(now time.Time, m *member, sent time.Duration) {
	c.updateLastHeard(now, m, sent)
	c.reviveIfRecent(now, m)
}

// reviveIfRecent makes a member alive again if its latest sign of life is recent.
func (c *Core) reviveIfRecent(now time.Time, m *member) {
	if m.state == Alive || m.state == Left || m.intervals.phi(c.view.sinceStart(now)-m.lastHeard) >= probePhi {
		return
	}
	if m.state == Suspect || m.state == Dead {
		c.stats.Returns++
	}
	c.setState(now, m, Alive)
}

// maxIntervals is the maximum interval in a member's statistics, in multiples of the heartbeat interval. Longer intervals
// count as the maximum, since an outage of an hour does not predict later intervals.
const maxIntervals = 10

// updateLastHeard notes a sign of life of a member, and queues replies to the neighbours that have probed for the
// member.
func (c *Core) updateLastHeard(now time.Time, m *member, sent time.Duration) {
	first := m.intervals.mean == 0
	if first || m.state == Dead {
		m.intervals = defaultIntervals(c.view.beatInterval())
	} else {
		m.intervals.add(min(c.view.sinceStart(now)-m.lastHeard, maxIntervals*c.view.beatInterval()))
	}
	if first || sent > m.lastHeard {
		m.lastHeard = sent
	}
	m.beatAge = ageOf(c.view.sinceStart(now) - m.lastHeard)
	chainIsNew := m.beat.index == 0 // a new record has started a new hash chain
	var remaining []asker
	for _, a := range m.askers {
		if a.waiting && (chainIsNew || m.beat.index > uint32(a.answerAbove)) {
			a.waiting = false
			if neighbour := c.view.byPrefix(a.prefix); neighbour != nil && neighbour.linked {
				c.queueReply(now, neighbour.Owner, m)
			}
		}
		a.suspects = a.suspects && !chainIsNew && m.beat.index <= uint32(a.clearAbove)
		if a.waiting || a.suspects {
			remaining = append(remaining, a)
		}
	}
	m.askers = remaining
}

// adjustBeatAge corrects the time at which the latest heartbeat was sent, after another copy of the heartbeat was received.
// The latest time according to any copy counts, but not a time after the first copy was received.
func (c *Core) adjustBeatAge(now time.Time, m *member, age Age) {
	firstReceived := m.lastHeard + m.beatAge.duration()
	sent := min(c.view.sentAt(now, age), firstReceived)
	if sent > m.lastHeard {
		m.lastHeard, m.beatAge = sent, ageOf(firstReceived-sent)
		c.reviveIfRecent(now, m)
	}
}
