package membership

import (
	"cmp"
	"slices"
	"time"

	"grapevine/block"
)

// This is the failure detector. A silent member is not always dead: its heartbeats may have been lost, or this peer may be
// partitioned. So a member goes through three steps until it is dead. Any newer heartbeat makes the member alive again, even
// if another member has forwarded the heartbeat:
//
//	alive ── silent for longer than usual, or suspected by most voters ──▶ probing, directly and through neighbours
//	probing ── no heartbeat before the time-out ──▶ suspect, which is announced to all neighbours
//	suspect ── most voters suspect it, or the suspicion times out ──▶ dead
//
// Heartbeats cannot be forged. So nobody can answer a probe for a dead member, and a peer that receives a member's
// heartbeats never considers that member dead. False suspicions only cause more probes.
const (
	// probePhi is the φ at which a member is probed. At this φ, one interval in a hundred causes an unnecessary probe. This
	// is acceptable, since a probe takes only a few small messages. If a neighbour suspects the member, sharedProbePhi
	// applies, at which one interval in ten causes an unnecessary probe.
	probePhi       = 2
	sharedProbePhi = 1
	// maxStall is how long a process may stall without being probed, for example because of swapping or garbage collection.
	// Without maxStall, a member with very regular heartbeats would be probed after a short stall.
	maxStall = 3 * time.Second
	// indirectProbes is the number of neighbours that are asked for the silent member's latest heartbeat. If the member is
	// alive, nearly always at least one of them has a newer heartbeat.
	indirectProbes = 3
	// suspicionTimeout is the time after which a suspect is dead even without a majority. Some voters may never have been
	// connected to the suspect, or may not vote. The value is a guess: it is ten times as long as a vote takes.
	suspicionTimeout = 30 * time.Second
	// voteDelay is the time from the arrival of a vote to the count of all votes. The votes about a member arrive almost
	// simultaneously, so that one count suffices.
	voteDelay = 100 * time.Millisecond
	// suspicionsEvery is the minimum time between announcements of new suspects. At this interval, the announcements use a
	// third of the neighbours' rate limit.
	suspicionsEvery = 400 * time.Millisecond
	// maxAskers is the maximum number of askers of a member.
	maxAskers = 256
)

// detectorState is the state of the failure detector.
type detectorState struct {
	newSuspects []*member // suspects that were not announced to the neighbours yet
	replies     []reply   // queued replies
}

// probeTimeout returns how long replies to a probe may take. One second suffices for three successive messages over
// satellite links. In large networks the time-out is longer: hardly any of the neighbours that are asked is connected to
// the silent member, but its heartbeat may still arrive by gossip.
func (v *view) probeTimeout() time.Duration { return max(time.Second, v.beatInterval()/4) }

// asker is a neighbour that has probed for a silent member, or that suspects the member. The struct is small, since there can
// be many askers: when many members fail together, each of them has an asker for each neighbour.
type asker struct {
	prefix      uint64 // prefix of the neighbour's key
	waiting     bool   // the neighbour waits for a heartbeat with an index above answerAbove
	suspects    bool   // the neighbour suspects the member; a heartbeat with an index above clearAbove clears the suspicion
	answerAbove uint16 // index of the member's latest heartbeat at the neighbour or at this peer, whichever is lower
	clearAbove  uint16 // index of the member's latest heartbeat at the neighbour or at this peer, whichever is higher
}

// isOverdue reports whether a member has to be probed.
func (c *Core) isOverdue(now time.Time, m *member) bool {
	silence := c.view.sinceStart(now) - m.lastHeard
	if silence < c.view.beatInterval()+maxStall {
		return false
	}

	phi := m.intervals.phi(silence)
	if phi >= probePhi {
		return true
	}

	isSuspected := slices.ContainsFunc(m.askers, func(a asker) bool { return a.suspects })
	return isSuspected && (phi >= sharedProbePhi || c.voters.suspectedByMost(m))
}

// detectFailures runs the failure detector for all members, and schedules the next run.
func (c *Core) detectFailures(now time.Time) {
	c.due.detection = now.Add(c.view.beatInterval() / detectionsPerBeat)
	c.voters.reset()

	var silent, suspects []*member
	for _, m := range c.view.order {
		if m == c.view.self || !m.verified {
			continue
		}

		if m.state == Alive && c.isOverdue(now, m) {
			c.setState(now, m, probing)
			silent = append(silent, m)
		}

		if m.state == probing {
			probeEnd := m.stateSince + c.view.probeTimeout()
			if c.view.sinceStart(now) >= probeEnd {
				c.setState(now, m, Suspect)
				suspects = append(suspects, m)
			} else {
				c.detectBy(c.view.started.Add(probeEnd))
			}
		}

		if m.state == Suspect && c.isSuspicionConfirmed(now, m) {
			c.stats.Deaths++
			c.setState(now, m, Dead)
		}
	}

	c.probe(now, silent)
	c.announceSuspects(now, suspects)

	// A suspect neighbour is replaced at once.
	isNeighbour := func(m *member) bool { return m.linked || m.selected }
	if slices.ContainsFunc(suspects, isNeighbour) {
		c.selection.selectSoon(now)
	}
}

// isSuspicionConfirmed reports whether a suspect is dead. The smaller side of a partition gets no majority, so it waits
// for the time-out.
func (c *Core) isSuspicionConfirmed(now time.Time, m *member) bool {
	suspectFor := c.view.sinceStart(now) - m.stateSince
	hasTimedOut := suspectFor >= suspicionTimeout+c.view.beatInterval()
	return c.voters.suspectedByMost(m) || hasTimedOut
}

// isSuspected reports whether this peer votes against a member.
func (m *member) isSuspected() bool { return m.state == Suspect || m.state == Dead }

// announceSuspects announces new suspects to all neighbours. Because of the neighbours' rate limits, one message contains
// all new suspects of an interval of suspicionsEvery.
func (c *Core) announceSuspects(now time.Time, suspects []*member) {
	c.detector.newSuspects = append(c.detector.newSuspects, suspects...)
	if len(c.detector.newSuspects) == 0 {
		return
	}
	if now.Before(c.due.suspicions) {
		c.detectBy(c.due.suspicions)
		return
	}
	c.due.suspicions = now.Add(suspicionsEvery)

	stillSuspect := slices.DeleteFunc(c.detector.newSuspects, func(m *member) bool { return !m.isSuspected() })
	c.detector.newSuspects = nil
	if len(stillSuspect) == 0 {
		return
	}

	slices.SortFunc(stillSuspect, func(a, b *member) int { return compareKeys(a.Owner, b.Owner) })
	for _, k := range c.net.linkedPeers() {
		c.net.sendSilent(now, k, stillSuspect, true)
	}
}

// reap evicts members that departed long ago, and tentative members that were not verified in time. All peers stop
// gossiping a departed member long before they evict the member. Otherwise a peer that still has the member in its view would
// send the member's record to a peer that has evicted the member.
//
// Members that the genesis lists are never evicted: after an eviction, replayed heartbeats could revive them. A peer that
// recently had no neighbours evicts no departed members: the peer may have been partitioned itself, and other members need
// some time to send it their views.
func (c *Core) reap(now time.Time) {
	c.events.expireQuotas(now)

	mayEvict := !c.cfg.Permissioned && now.Sub(c.isolatedAt) >= gossipDepartedFor
	for i := len(c.view.order) - 1; i >= 0; i-- { // backwards, since evict removes the i-th member
		m := c.view.order[i]
		if m.linked {
			continue
		}

		age := c.view.sinceStart(now) - m.stateSince
		isLongGone := m.departed() && age >= departedFor
		isOldNews := m.departed() && age >= gossipDepartedFor // other peers no longer gossip the member
		isStillTentative := !m.departed() && !m.verified && age >= tentativeFor
		switch {
		case isLongGone && mayEvict, isOldNews && !m.verified, isStillTentative:
			c.evict(now, m)
		case isOldNews && !m.hidden:
			c.view.change(m, func() { m.hidden = true })
		}
	}
}

// detectBy schedules the next run of the failure detector for t, unless it is due earlier.
func (c *Core) detectBy(t time.Time) { c.due.detection = earliest(c.due.detection, t) }

// probe asks the connected ones among the silent members for a new heartbeat. It asks some other neighbours for the latest
// heartbeats of all silent members.
func (c *Core) probe(now time.Time, silent []*member) {
	if len(silent) == 0 {
		return
	}

	indirect := 0
	for _, k := range shuffle(c.rng, c.net.linkedPeers()) {
		isSilent := slices.ContainsFunc(silent, func(m *member) bool { return m.Owner == k })
		if !isSilent {
			if indirect == indirectProbes {
				continue
			}
			indirect++
		}
		c.net.sendSilent(now, k, silent, false)
	}
}

// sendSilent probes for silent members at a neighbour, or announces them as suspects. If many members fail together, for
// example in a partition, this takes several messages.
func (n *network) sendSilent(now time.Time, to block.PublicKey, silent []*member, suspect bool) {
	for chunk := range slices.Chunk(silent, maxMarks/markSize) {
		n.sendUrgent(now, to, &Liveness{Silent: marks(chunk), Suspect: suspect})
	}
}

// marks returns the marks of members, which must be sorted by key.
func marks(members []*member) (out []Mark) {
	for _, m := range members {
		out = append(out, m.mark())
	}
	return slices.CompactFunc(out, func(a, b Mark) bool { return a.Owner == b.Owner })
}

// beatReplies returns the latest heartbeats of members, which must be sorted by key.
func (v *view) beatReplies(now time.Time, members []*member) (out []RequestedBeat) {
	for _, m := range members {
		out = append(out, RequestedBeat{prefix(m.Owner), m.beat.index, m.beat.link, ageOf(v.sinceStart(now) - m.lastHeard)})
	}
	return slices.CompactFunc(out, func(a, b RequestedBeat) bool { return a.Owner == b.Owner })
}

// receiveBeatReplies handles the heartbeats in a neighbour's answer to a probe.
func (c *Core) receiveBeatReplies(now time.Time, from block.PublicKey, x *neighbour, list []RequestedBeat) {
	x.decay(now)
	for _, w := range list {
		if m := c.view.byPrefix(w.Owner); m != nil {
			c.receiveBeat(now, from, x, m, beat{w.Index, w.Link}, w.Age)
		}
	}
}

// receiveLiveness answers a neighbour's list of silent members. If this peer has a newer heartbeat of a member, it sends
// the heartbeat. If the two peers have records of the member with different hash chains, this peer sends its record.
// Otherwise it adds the neighbour to the member's askers, and probes the member if the member is connected.
func (c *Core) receiveLiveness(now time.Time, from block.PublicKey, p *Liveness) {
	var beats, suspects []*member
	var records []missing
	for _, theirs := range p.Silent {
		m := c.view.byPrefix(theirs.Owner)
		if m == nil || !m.verified {
			continue
		}

		isSelf := m == c.view.self
		if isSelf && p.Suspect {
			c.history.recordOwnSuspicion(now, from)
		}
		if isSelf && theirs == m.mark() {
			c.refute(now, p.Suspect)
		}

		ours := m.mark()
		hasNewerBeat := theirs.Index < ours.Index && m.state == Alive
		hasOwnBeat := isSelf && ours.Index > 0 // even a known one helps, since this peer has its exact age
		switch {
		case ours.Chain != theirs.Chain:
			records = append(records, missing{record: m.Record})
		case hasNewerBeat || hasOwnBeat:
			beats = append(beats, m)
		case !isSelf:
			c.addAsker(now, m, asker{
				prefix:      prefix(from),
				waiting:     true,
				suspects:    p.Suspect,
				answerAbove: uint16(min(theirs.Index, ours.Index)),
				clearAbove:  uint16(max(theirs.Index, ours.Index)),
			})

			// The neighbour's later heartbeat has cleared this peer's vote there, so this peer votes again.
			isVoteCleared := p.Suspect && theirs.Index > ours.Index
			if isVoteCleared && m.isSuspected() {
				suspects = append(suspects, m)
			}
		}
	}

	if len(suspects) > 0 {
		c.net.sendUrgent(now, from, &Liveness{Silent: marks(suspects), Suspect: true})
	}
	if len(beats) > 0 {
		c.net.sendUrgent(now, from, &Liveness{Beats: c.view.beatReplies(now, beats)})
	}

	// The rate of this answer is limited, since a small message may cause an answer with many records.
	x := c.net.links[from]
	if len(records) > 0 && x.digestsSent < maxDigests {
		x.digestsSent++
		c.net.send(from, &Delta{Records: takeFitting(c.rng, records)})
	}
}

// addAsker adds a neighbour to a member's askers, or updates its entry.
func (c *Core) addAsker(now time.Time, m *member, a asker) {
	isProbed := slices.ContainsFunc(m.askers, func(a asker) bool { return a.waiting })
	if m.linked && !isProbed { // one probe of the member suffices for all askers
		c.net.sendUrgent(now, m.Owner, &Liveness{Silent: marks([]*member{m})})
	}
	if a.suspects {
		c.detectBy(now.Add(voteDelay))
	}

	i := slices.IndexFunc(m.askers, func(o asker) bool { return o.prefix == a.prefix })
	switch {
	case i >= 0:
		a.suspects = a.suspects || m.askers[i].suspects
		m.askers[i] = a
	case len(m.askers) < maxAskers:
		m.askers = append(m.askers, a)
	}
}

// reply is the answer to an asker. It contains the latest heartbeat of the member. If there is no heartbeat of the record's
// hash chain yet, it contains the member's record instead.
type reply struct {
	to     block.PublicKey
	owner  block.PublicKey // the member that was probed
	beat   []RequestedBeat // one heartbeat, or empty if record is set
	record *Record         // nil if beat is set
}

// maxReplies is the maximum number of queued replies (a guess). Many replies are queued when a large partition heals.
const maxReplies = 4096

// queueReply queues the latest heartbeat or the record of a member for a neighbour.
func (c *Core) queueReply(now time.Time, to block.PublicKey, m *member) {
	if len(c.detector.replies) >= maxReplies {
		return
	}

	r := reply{to: to, owner: m.Owner, record: m.Record}
	if m.beat.index > 0 {
		r.beat = c.view.beatReplies(now, []*member{m})
		r.record = nil
	}
	c.detector.replies = append(c.detector.replies, r)
}

// repliesEvery is the minimum time between two batches of replies. If several members return one after another, one message
// contains the replies for all of them. A batch has up to two messages per neighbour: one with heartbeats and one with
// records. The rate urgentPerSec suffices for a batch.
const repliesEvery = 500 * time.Millisecond

// sendReplies sends the queued replies, batched by neighbour.
func (c *Core) sendReplies(now time.Time) {
	if len(c.detector.replies) == 0 || now.Before(c.due.replies) {
		return
	}
	c.due.replies = now.Add(repliesEvery)

	queued := c.detector.replies
	c.detector.replies = nil
	slices.SortStableFunc(queued, func(a, b reply) int { return cmp.Or(compareKeys(a.to, b.to), compareKeys(a.owner, b.owner)) })

	for len(queued) > 0 {
		to := queued[0].to
		end := slices.IndexFunc(queued, func(r reply) bool { return r.to != to })
		if end < 0 {
			end = len(queued)
		}
		c.sendRepliesTo(now, to, queued[:end])
		queued = queued[end:]
	}
}

// sendRepliesTo sends one neighbour's replies, which must be sorted by their owners.
func (c *Core) sendRepliesTo(now time.Time, to block.PublicKey, replies []reply) {
	var beats []RequestedBeat
	var records []missing
	for _, r := range replies {
		if r.record != nil {
			records = append(records, missing{record: r.record})
			continue
		}

		n := len(beats)
		isDuplicate := n > 0 && beats[n-1].Owner >= r.beat[0].Owner // the owners in a message must be in ascending order
		if !isDuplicate && n < maxRequestedBeats/requestedBeatSize {
			beats = append(beats, r.beat...)
		}
	}

	if len(beats) > 0 {
		c.net.sendUrgent(now, to, &Liveness{Beats: beats})
	}
	if len(records) > 0 {
		c.net.sendUrgent(now, to, &Delta{Records: takeFitting(c.rng, records)})
	}
}

// refute makes a new heartbeat, because a neighbour that has this peer's latest heartbeat has probed this peer. It does
// nothing if the latest heartbeat is so recent that no honest neighbour would send a probe. If the neighbour suspects this
// peer, all neighbours receive the new heartbeat, since other neighbours probably suspect this peer too.
func (c *Core) refute(now time.Time, suspected bool) {
	if c.view.sinceStart(now)-c.view.self.lastHeard < c.view.beatInterval()/2 {
		return
	}
	c.advanceBeat(now)

	if suspected && !now.Before(c.due.refutation) { // before due.refutation, no honest peer can suspect this peer again
		c.due.refutation = now.Add(c.view.beatInterval() + maxStall)
		for _, k := range c.net.linkedPeers() {
			c.queueReply(now, k, c.view.self)
		}
	}
}
