package membership

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"time"
	"unicode/utf8"

	"grapevine/block"
)

// An event is a message that a member broadcasts once to all others. Events are part of the member's record, and need no
// separate protocol: a receiver compares the new record with the previous one to find new events. Regular exchanges would
// deliver events slowly. So the member sends the record to all neighbours at once. If the network is no full mesh, each
// neighbour forwards the record to some of its own neighbours.
//
// An event stays in the record for at least half a minute, until the owner writes the next version. A record takes less time
// to reach all members. Members that join later, or that were partitioned during that time, do not receive the event. If the
// owner restarts within seconds of the broadcast, some members may not receive the event either.
const (
	// MaxEvent is the maximum size of an event, name and payload together.
	MaxEvent = 512
	// MaxEvents is the maximum number of events in a record, and MaxEventBytes the maximum total size of these events. Both
	// limits also apply to the events that a member broadcasts in half a minute.
	MaxEvents     = 8
	MaxEventBytes = 1 << 10
	maxEventName  = 64

	eventLifetime = 30 * time.Second
	// newMemberFor is the time after a member's start in which its events are delivered to peers that did not know the
	// member before. Later events are not delivered to such peers, since an attacker may be replaying the record of an
	// evicted member. The time is an hour, so that clock offsets do not matter.
	newMemberFor = time.Hour
	// eventFanout is the number of neighbours to which a new event is forwarded. With a fanout of three, a rumour reaches
	// 94 % of a large network (Demers et al. 1987, §1.4). The other members receive the event by regular exchanges.
	eventFanout = 3
)

// ErrTooManyEvents is matched by Broadcast's error if the peer's record has no room for another event.
var ErrTooManyEvents = errors.New("too many events")

// Event is a message that a member broadcasts.
type Event struct {
	Name    string
	Payload []byte
}

func (e Event) size() int { return len(e.Name) + len(e.Payload) }

// Check returns an error if the event is invalid.
func (e Event) Check() error {
	if e.Name == "" {
		return errors.New("an event without a name")
	}
	if e.size() > MaxEvent {
		return fmt.Errorf("event %.20q has %d bytes, name and payload together: want at most %d", e.Name, e.size(), MaxEvent)
	}
	if len(e.Name) > maxEventName || !utf8.ValidString(e.Name) || strings.ContainsFunc(e.Name, isControl) {
		return fmt.Errorf("event's name %.70q: want at most %d bytes, and no control characters", e.Name, maxEventName)
	}
	return nil
}

// isControl reports whether a rune is a control character. All versions of the software must return the same result, since
// the result determines whether a record is valid. So the ranges are fixed, and do not depend on the Unicode tables of the Go
// release.
func isControl(r rune) bool { return r < 0x20 || (r >= 0x7f && r < 0xa0) }

// EventReceived delivers an event of any member, this peer included.
type EventReceived struct {
	From   block.PublicKey
	Number uint64 // see Record.LastEvent
	Event
}

func (EventReceived) effect() {}

// broadcaster keeps the events of the own record, and delivers and forwards the events of other members.
type broadcaster struct {
	view *view
	net  *network
	rng  *rand.Rand

	own         []ownEvent                     // the events in the own record
	last        uint64                         // number of the last own event
	quotas      map[block.PublicKey]eventQuota // by sender
	toForward   []missing                      // records with new events, which have to be forwarded
	forwarded   float64                        // decaying number of calls that have forwarded events; value at forwardedAt
	forwardedAt time.Time
}

// ownEvent is an event in the own record.
type ownEvent struct {
	event  Event
	sentAt time.Time
}

// eventQuota limits the events of one member.
type eventQuota struct {
	since  time.Time // beginning of the current interval of eventLifetime
	events int       // number of events in the interval
}

// Broadcast sends an event to all members, this one included.
func (c *Core) Broadcast(now time.Time, e Event) error {
	if err := e.Check(); err != nil {
		return err
	}
	c.dropOldEvents(now)
	if err := c.events.add(now, e); err != nil {
		return err
	}
	c.publishOwn(now)
	return nil
}

// add adds an own event, and delivers it to this peer.
func (b *broadcaster) add(now time.Time, e Event) error {
	size := e.size()
	for _, s := range b.own {
		size += s.event.size()
	}
	if len(b.own) >= MaxEvents || size > MaxEventBytes {
		return fmt.Errorf("%w: %d in the last %v, the limit is %d, or %d bytes; try again in %v",
			ErrTooManyEvents, len(b.own), eventLifetime, MaxEvents, MaxEventBytes, b.own[0].sentAt.Add(eventLifetime).Sub(now).Round(time.Second))
	}
	e.Payload = bytes.Clone(e.Payload) // the caller may modify its slice later
	b.own = append(b.own, ownEvent{e, now})
	b.last++
	b.net.emit(EventReceived{b.view.self.Owner, b.last, e})
	return nil
}

// dropOldEvents removes events from the own record whose lifetime is over.
func (c *Core) dropOldEvents(now time.Time) {
	for len(c.events.own) > 0 && now.Sub(c.events.own[0].sentAt) >= eventLifetime {
		c.events.own, c.own.dirty, c.own.urgent = c.events.own[1:], true, true
	}
}

// deliver delivers the new events of a member, which are in the member's new record but not in its old record. The old
// record is nil if the member was not known. In this case no event counts as new if this peer has just started, or if the
// member has been running for longer than newMemberFor. Events of a tentative member are delivered when the member is
// verified.
func (b *broadcaster) deliver(now time.Time, m *member, old *Record) {
	r := m.Record
	if len(r.Events) == 0 || !m.verified {
		return
	}
	if old == nil {
		memberStart := time.UnixMilli(int64(r.LastEvent)) // event numbers begin at the start time in milliseconds
		hasJustStarted := now.Sub(b.view.started) < eventLifetime+b.view.updateInterval()
		if hasJustStarted || now.Sub(memberStart) > newMemberFor {
			return
		}
	}
	for i, e := range r.Events {
		if number := r.eventNumber(i); !old.isOldEvent(r, number) && b.withinQuota(now, r.Owner) {
			b.net.emit(EventReceived{r.Owner, number, e})
			if queued := b.toForward; len(queued) == 0 || queued[len(queued)-1].record != r { // queue the record only once
				b.toForward = append(b.toForward, missing{record: r})
			}
		}
	}
}

// eventNumber returns the number of the record's i-th event.
func (r *Record) eventNumber(i int) uint64 { return r.LastEvent - uint64(len(r.Events)-1-i) }

// isOldEvent reports whether an event of a newer record was already broadcast when the member wrote the record r. A member
// that raises its incarnation while it runs keeps its events and the numbers of the events.
func (r *Record) isOldEvent(newer *Record, number uint64) bool {
	switch {
	case r == nil:
		return false
	case r.Incarnation == newer.Incarnation:
		return number <= r.LastEvent
	}
	return len(r.Events) > 0 && number >= r.eventNumber(0) && number <= r.LastEvent
}

// forward forwards records with new events to some neighbours, unless the network is a full mesh. If there are
// many broadcasts, it forwards only some of them, because of the neighbours' rate limits. Regular exchanges spread the
// others.
func (b *broadcaster) forward(now time.Time, from block.PublicKey) {
	records := b.toForward
	b.toForward = nil
	isFullMesh := len(b.net.links) >= b.view.live-1
	if len(records) == 0 || isFullMesh {
		return
	}
	limit := float64(len(b.net.links)) / eventFanout // calls per second, at which each neighbour receives one message per second
	b.forwarded = max(0, b.forwarded-limit*now.Sub(b.forwardedAt).Seconds())
	b.forwardedAt = now
	if b.forwarded >= limit {
		return
	}
	b.forwarded++
	fitting := takeFitting(b.rng, records)
	remaining := eventFanout
	for _, k := range shuffle(b.rng, b.net.linkedPeers()) {
		if remaining > 0 && k != from && k != fitting[0].Owner {
			b.net.send(k, &Delta{Records: fitting})
			remaining--
		}
	}
}

// withinQuota counts an event of a member, and reports whether the member's quota allows the event. The quota per
// eventLifetime is twice the maximum number of events in a record: one interval of this peer overlaps with two intervals of the
// member.
func (b *broadcaster) withinQuota(now time.Time, k block.PublicKey) bool {
	q := b.quotas[k]
	if now.Sub(q.since) >= eventLifetime {
		q = eventQuota{since: now}
	}
	q.events++
	b.quotas[k] = q
	return q.events <= 2*MaxEvents
}

// expireQuotas removes the quotas of members without recent events.
func (b *broadcaster) expireQuotas(now time.Time) {
	maps.DeleteFunc(b.quotas, func(_ block.PublicKey, q eventQuota) bool { return now.Sub(q.since) >= eventLifetime })
}
