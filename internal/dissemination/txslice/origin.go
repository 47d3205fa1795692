package txslice

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

const (
	// SliceBytes is the size of a slice while a batch has fewer slices than there are relays. It fills a packet.
	SliceBytes = 1150
	// maxSentBytes bounds the slices that an origin keeps for requests: what a gigabit link carries in a quarter of a second.
	maxSentBytes = 32 << 20
	// A relay whose slice was overdue is avoided for minAvoid, and as long again for each relay beyond fewRelays: among so
	// few, its share would overload the others. That time grows by avoidFactor with each relapse, up to maxAvoid.
	minAvoid    = time.Second
	fewRelays   = 5
	avoidFactor = 4
	maxAvoid    = 2 * time.Minute
)

// sentSlice is a slice of this peer.
type sentSlice struct {
	msg         *message.Slice
	at          time.Time
	relay       wire.PeerID
	requestedBy []wire.PeerID
}

// sentSlices has this peer's recent slices, in the order of their numbers.
type sentSlices struct {
	first uint64 // the number of list[0]
	list  []*sentSlice
	bytes int
}

func (s *sentSlices) nextNumber() uint64 { return s.first + uint64(len(s.list)) }

func (s *sentSlices) add(slice *sentSlice) {
	s.list = append(s.list, slice)
	s.bytes += len(slice.msg.Data)
	for s.bytes > maxSentBytes {
		s.dropOldest()
	}
}

// get returns the slice with a number, or nil.
func (s *sentSlices) get(number uint64) *sentSlice {
	if number < s.first || number >= s.nextNumber() {
		return nil
	}
	return s.list[number-s.first]
}

func (s *sentSlices) forgetUntil(cutoff time.Time) {
	for len(s.list) > 0 && !s.list[0].at.After(cutoff) {
		s.dropOldest()
	}
}

func (s *sentSlices) dropOldest() {
	s.bytes -= len(s.list[0].msg.Data)
	s.list[0] = nil
	s.list = s.list[1:]
	s.first++
}

// standing is what an origin knows of a relay.
type standing struct {
	failedAt  time.Time // when one of its slices was last found overdue
	avoidTime time.Duration
}

func (s *standing) avoidedUntil() time.Time { return s.failedAt.Add(s.avoidTime) }

// fail records that a slice that has left at a time is overdue.
func (s *standing) fail(now, sent time.Time, relays int) {
	if !sent.After(s.failedAt) {
		return // it shares the cause of the last failure
	}

	isRelapse := now.Sub(s.avoidedUntil()) < s.avoidTime
	if isRelapse {
		s.avoidTime = min(avoidFactor*s.avoidTime, maxAvoid)
	} else {
		s.avoidTime = minAvoid * time.Duration(1+max(relays-fewRelays, 0))
	}
	s.failedAt = now
}

// willingRelays returns the neighbours that forward slices. The leader needs its uplink for the blocks.
func (c *Core) willingRelays() []*neighbour {
	return slices.DeleteFunc(slices.Clone(c.neighbours), func(n *neighbour) bool {
		return n.relaying.Declined || n.relaying.Paused || n.id == c.leader
	})
}

// leastRelays returns the number of relays with which each uploads at most twice as much as the origin.
func (c *Core) leastRelays() int { return max(len(c.neighbours)/2, 1) }

// HasRelays reports whether enough neighbours forward slices.
func (c *Core) HasRelays() bool { return len(c.willingRelays()) >= c.leastRelays() }

// relays returns the willing relays without the avoided ones. If too few would remain, the network is slow as a whole,
// and only the worst are left out.
func (c *Core) relays(now time.Time) []*neighbour {
	relays := c.willingRelays()
	comfortable := min(len(relays)-1, fewRelays)
	for len(relays) > c.leastRelays() {
		worst := slices.MaxFunc(relays, func(a, b *neighbour) int {
			return a.standing.avoidedUntil().Compare(b.standing.avoidedUntil())
		})
		if !now.Before(worst.standing.avoidedUntil()) {
			break
		}

		// On lossy links each relay fails now and then, and the others could not take the shares of several.
		keepsFailing := worst.standing.avoidTime > avoidFactor*minAvoid
		if len(relays) <= comfortable && !keepsFailing {
			break
		}
		relays = slices.DeleteFunc(relays, func(n *neighbour) bool { return n == worst })
	}
	return relays
}

// Publish sends a batch of this peer's clients to all neighbours. HasRelays must hold.
func (c *Core) Publish(now time.Time, batch []*block.Tx) {
	data := message.PackTxs(batch)
	relays := c.relays(now)
	manifest := &message.Manifest{
		First:   c.sent.nextNumber(),
		Bytes:   len(data),
		Digests: make([]uint64, sliceCount(len(data), len(relays))),
	}

	// The manifest leaves first, since a relay checks its slice against it.
	c.send(manifest, c.allExcept("")...)

	for i := range manifest.Digests {
		begin, end := manifest.Bounds(i)
		m := &message.Slice{Origin: c.self, Number: c.sent.nextNumber(), Salt: c.rng.Uint64(), Data: data[begin:end], Relay: true}
		m.SetDigest()
		manifest.Digests[i] = m.Digest

		c.turn = (c.turn + 1) % len(relays)
		relay := relays[c.turn].id
		c.sent.add(&sentSlice{msg: m, at: now, relay: relay})
		c.send(m, relay)
	}
	c.published.add(now, len(data))
	c.scheduleForget(now)
}

// sliceCount returns into how many slices a batch is cut.
func sliceCount(bytes, relays int) int {
	preferred := (bytes + SliceBytes - 1) / SliceBytes
	needed := (bytes + message.MaxSliceBytes - 1) / message.MaxSliceBytes
	return max(min(preferred, relays, message.MaxSlices), needed)
}

// onGetSlices sends a neighbour the slices that it has not requested before, and refuses the others.
func (c *Core) onGetSlices(now time.Time, from *neighbour, m *message.GetSlices) {
	for _, number := range m.Numbers {
		slice := c.sent.get(number)
		if slice == nil || slices.Contains(slice.requestedBy, from.id) {
			c.send(&message.Slice{Origin: c.self, Number: number}, from.id)
			continue
		}

		slice.requestedBy = append(slice.requestedBy, from.id)
		c.send(final(slice.msg), from.id)

		// A single request may be the requester's fault. But all peers wait for what the leader lacks.
		manyLackIt := len(slice.requestedBy) >= max(len(c.neighbours)/4, 2)
		relay := c.byID[slice.relay]
		if relay != nil && (manyLackIt || from.id == c.leader) {
			relay.standing.fail(now, slice.at, len(c.neighbours)-1)
		}
	}
}

// final returns a copy of a slice that its receiver does not forward.
func final(m *message.Slice) *message.Slice {
	out := *m
	out.Relay = false
	return &out
}
