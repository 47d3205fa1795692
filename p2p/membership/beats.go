package membership

import (
	"cmp"
	"math"
	"slices"
	"time"

	"grapevine/block"
)

// beatInterval returns the time between two own heartbeats.
func (v *view) beatInterval() time.Duration {
	return max(minBeat, time.Duration(v.live)*time.Second/beatsPerSec)
}

// nextBeatDelay returns the time until the next own heartbeat. Normally this is beatInterval, which other members expect. If
// beatInterval has become longer by more than half because the network has grown, the expected intervals of all members grow
// too, and the next heartbeat is delayed randomly. Without the random delay, members that have started together and just
// discovered each other would send all of their heartbeats at the same times, and exceed the size limits of messages.
func (c *Core) nextBeatDelay() time.Duration {
	previous, current := c.own.beatInterval, c.view.beatInterval()
	c.own.beatInterval = current
	increase := current - previous
	if increase <= previous/2 {
		return current
	}
	expected := defaultIntervals(current)
	for _, m := range c.view.order {
		if m.intervals.mean > 0 && m.intervals.mean < expected.mean {
			m.intervals = expected
		}
	}
	return previous + time.Duration(c.rng.Int64N(int64(increase)))
}

// advanceBeat makes the next own heartbeat. If the hash chain is used up, it writes a new version of the own record
// with a new chain instead.
func (c *Core) advanceBeat(now time.Time) {
	c.due.beat = now.Add(c.nextBeatDelay())
	i := c.view.self.beat.index + 1
	if int(i) >= len(c.own.chain) {
		c.own.chain = nil
		c.writeOwn(now, c.view.self.Incarnation, c.view.self.Version+1)
		return
	}
	c.view.self.beat, c.view.self.relayBeat = beat{i, c.own.chain[i]}, true
	c.view.self.lastHeard = c.view.sinceStart(now)
}

// relayBeatsFor is how long a heartbeat is forwarded after it was received. In 9 seconds about ten neighbours
// receive the heartbeat, unless the member's next heartbeat replaces it. A shorter time lengthens the intervals
// between received heartbeats.
const relayBeatsFor = 9 * time.Second

// minBeatRelays is the minimum number of times that a heartbeat is forwarded, even if several neighbours have sent it.
// With a minimum of 0, malicious neighbours could prevent the forwarding of a heartbeat by sending it back. Each
// further one adds to the traffic.
const minBeatRelays = 1

// beatsFor returns the heartbeats to forward to a neighbour. These are the recent heartbeats that were not received from
// that neighbour. If not all of them fit into a message, beatsFor returns the latest ones.
func (c *Core) beatsFor(now time.Time, to block.PublicKey) Beats {
	at, toPrefix := c.view.sinceStart(now), prefix(to)
	relay := c.view.filter(func(m *member) bool {
		return m.relayBeat && m.beatFrom != toPrefix && at-m.lastHeard < relayBeatsFor && !m.departed()
	})
	if len(relay) == 0 {
		return Beats{}
	}
	const room = (maxBeats - saltBytes) / beatSize
	if len(relay) > room {
		shuffle(c.rng, relay) // heartbeats of equal age have equal chances
		slices.SortStableFunc(relay, func(a, b *member) int { return cmp.Compare(b.lastHeard, a.lastHeard) })
		relay = relay[:room]
	}
	for _, m := range relay {
		m.beatRelays = min(m.beatRelays+1, minBeatRelays)
	}
	return c.encodeBeats(now, relay)
}

// encodeBeats returns the latest heartbeats of members.
func (c *Core) encodeBeats(now time.Time, list []*member) Beats {
	out := Beats{Salt: Salt(c.rng.Uint64()), List: make([]Beat, 0, len(list))}
	byName := make([]uint64, len(list)) // upper 32 bits: name of the chain; lower 32 bits: index in list
	at := c.view.sinceStart(now)
	for i, m := range list {
		byName[i] = uint64(out.Salt.chain(m.chainID))<<32 | uint64(i)
	}
	slices.Sort(byName)
	for i, x := range byName {
		name, m := uint32(x>>32), list[uint32(x)]
		if i > 0 && name == uint32(byName[i-1]>>32) {
			continue // two chains have the same name in this message
		}
		out.List = append(out.List, Beat{name, m.beat.index, m.beat.link, ageOf(at - m.lastHeard)})
	}
	return out
}

// sentAt returns the time at which a heartbeat was sent, given its current age.
func (v *view) sentAt(now time.Time, age Age) time.Duration {
	return v.sinceStart(now) - age.duration()
}

// maxInvalidBeats is the maximum burst of invalid heartbeats from one neighbour, and invalidBeatsPerSec the maximum rate.
// The limits are low because verifying a heartbeat takes up to chainLength hashes.
const (
	maxInvalidBeats    = 16
	invalidBeatsPerSec = 1
)

// Verifying a heartbeat takes one hash for each index since the member's previous heartbeat. If a heartbeat takes more
// than freeHashes hashes, they count against the budget of the neighbour that has sent the heartbeat. The budget is a burst
// of maxHashes and a rate of hashesPerSec. Computing maxHashes hashes takes 50 ms, and suffices for a thousand members.
const (
	freeHashes   = 4
	maxHashes    = 1 << 19
	hashesPerSec = 1 << 15
)

// spendHashes deducts a number of hashes from the neighbour's budget. It returns false if the budget does not suffice.
func (x *neighbour) spendHashes(hashes uint32) bool {
	if hashes <= freeHashes {
		return true
	}
	if x.hashesSpent+float64(hashes) > maxHashes {
		return false
	}
	x.hashesSpent += float64(hashes)
	return true
}

// decay lowers the counters of the neighbour's rate limits by the allowed rate since the last call.
func (x *neighbour) decay(now time.Time) {
	elapsed := now.Sub(x.decayedAt).Seconds()
	x.invalidBeats = math.Max(0, x.invalidBeats-invalidBeatsPerSec*elapsed)
	x.digestsSent = math.Max(0, x.digestsSent-digestsPerSec*elapsed)
	x.hashesSpent = math.Max(0, x.hashesSpent-hashesPerSec*elapsed)
	x.urgentSent = math.Max(0, x.urgentSent-urgentPerSec*elapsed)
	x.tagUnits = math.Max(0, x.tagUnits-tagUnitsPerSec*elapsed)
	x.fruitlessWants = math.Max(0, x.fruitlessWants-fruitlessWantsPerSec*elapsed)
	x.decayedAt = now
}

// receiveBeats handles heartbeats. It ignores heartbeats of unknown members, and in a permissionless network also
// heartbeats of tentative members.
//
// A neighbour is not charged with an offence for an invalid heartbeat: names can collide, and the neighbour only forwards
// heartbeats. But after too many invalid heartbeats the core ignores all heartbeats from that neighbour for a while. If a
// heartbeat follows from the record's anchor, but not from the member's previous heartbeat, the member has made two chains
// with one anchor. Then all of the member's heartbeats are ignored.
func (c *Core) receiveBeats(now time.Time, from block.PublicKey, x *neighbour, beats Beats) {
	x.decay(now)
	c.stats.BeatsIn += uint64(len(beats.List))
	if len(beats.List) == 0 {
		return
	}
	beats.match(c.view.chains, func(i int, b Beat) {
		c.receiveBeat(now, from, x, c.view.order[i], beat{b.Index, b.Link}, b.Age)
	})
}

// receiveBeat handles a heartbeat of a member.
func (c *Core) receiveBeat(now time.Time, from block.PublicKey, x *neighbour, m *member, b beat, age Age) {
	isUnverified := !m.verified && !c.cfg.Permissioned
	if m == c.view.self || isUnverified || m.forked || x.invalidBeats >= maxInvalidBeats {
		return
	}
	switch {
	case b == m.beat:
		c.receiveBeatCopy(now, m, age)
	case b.index <= m.beat.index:
		if m.state == Dead && b.index < m.beat.index { // an attacker may be replaying the dead member's heartbeats to the neighbour
			c.queueReply(now, from, m)
		}
	case !x.spendHashes(b.index - m.beat.index): // ignore the heartbeat: other neighbours will send it or a later one
	case !m.Anchor.follows(b, m.beat):
		m.forked = m.Anchor.follows(b, m.Anchor.first())
		if !m.forked {
			x.invalidBeats++
		}
	default:
		c.stats.BeatsNew++
		m.beat, m.relayBeat, m.beatRelays, m.beatFrom = b, true, 0, prefix(from)
		if !m.verified { // only in a permissioned network, where nobody can invent members
			c.markVerified(now, m)
		}
		c.heardFrom(now, m, c.view.sentAt(now, age))
	}
}

// receiveBeatCopy handles another copy of a member's latest heartbeat.
func (c *Core) receiveBeatCopy(now time.Time, m *member, age Age) {
	before := m.lastHeard
	c.adjustBeatAge(now, m, age)
	switch {
	case m.lastHeard-before > c.view.beatInterval():
		m.relayBeat = true // this peer may have forwarded the heartbeat with the old, greater age
	case m.beatRelays >= minBeatRelays && m.lastHeard-c.view.sentAt(now, age) < c.view.beatInterval():
		m.relayBeat = false // other peers already forward the heartbeat, with about the same age
	}
}
