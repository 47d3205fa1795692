package events

import (
	"math"
	"time"
)

// In a large network, consecutive events belong to different peers, so that the processor waits for memory most of
// the time. But nothing that a peer does affects another one sooner than the shortest latency, the lookahead. So time
// advances in windows of that length, and within a window one peer after the other handles all its events. This is the
// order of conservative parallel simulation (Nicol, "The Cost of Conservative Synchronization in Parallel Discrete Event
// Simulations", 1993), on one processor.
//
// Each peer sees its own events in order of time, but world.now moves back when the next peer's turn begins. Events in
// world.queue may read and change all peers: a window ends before the next of them.

const (
	// minWindowPeers is the size of a network whose state no longer fits into the processor's cache.
	minWindowPeers = 200
	// minLookahead is the shortest window in which a peer has several events.
	minLookahead = int64(time.Millisecond)

	never instant = math.MaxInt64
)

// windows has the events that belong to single peers.
type windows struct {
	lookahead int64
	inboxes   []inbox // by the peer's number
	earliest  instant // of all inboxes

	turn *peer     // whose events are being handled; nil: none
	end  instant   // of the current window, exclusive
	due  eventHeap // the remaining events of turn in this window
}

// inbox has a peer's events, in no order.
type inbox struct {
	events   []event
	earliest instant
}

// newWindows returns nil if the world has to handle all events in order of time. Live membership closes a connection at both
// ends at once, and several orderers share the record of their blocks.
func newWindows(w *world) *windows {
	static, isStatic := w.topology.(*staticTopology)
	if !isStatic || w.orderers != nil || len(w.peers) < minWindowPeers {
		return nil
	}
	s := &windows{lookahead: never, inboxes: make([]inbox, len(w.peers)), earliest: never}
	for i, higher := range static.higher {
		s.inboxes[i].earliest = never
		for _, j := range higher {
			s.lookahead = min(s.lookahead, int64(w.plan.Latency(i, j))) // faults only add to it
		}
	}
	if s.lookahead < minLookahead {
		return nil
	}
	return s
}

// schedule adds an event whose handler affects other peers only by messages.
func (w *world) schedule(p *peer, at instant, do handler) {
	s := w.windows
	if s == nil {
		w.queue.push(at, do)
		return
	}
	w.queue.seq++
	ev := event{at, w.queue.seq, do}
	if s.turn != nil && at < s.end {
		if p != s.turn {
			panic("events: a peer affects another one within the lookahead")
		}
		s.due.push(ev)
		return
	}
	in := &s.inboxes[p.number]
	in.events = append(in.events, ev)
	in.earliest, s.earliest = min(in.earliest, at), min(s.earliest, at)
}

// peek returns the instant of the earliest event. It returns false if there is none.
func (w *world) peek() (at instant, ok bool) {
	at, ok = w.queue.peek()
	if s := w.windows; s != nil && s.earliest != never && (!ok || s.earliest < at) {
		return s.earliest, true
	}
	return at, ok
}

// step handles the next event, or the next window up to an instant.
func (w *world) step(until instant) {
	if s := w.windows; s != nil {
		end := until + 1
		if at, ok := w.queue.peek(); ok {
			end = min(end, at)
		}
		if s.earliest < end {
			s.play(w, min(end, s.earliest+s.lookahead))
			return
		}
	}
	ev := w.queue.pop()
	w.now = max(w.now, ev.at) // an event that was queued within a window waits for its end
	ev.do.handle(w)
}

// play handles the peers' events before an instant.
func (s *windows) play(w *world, end instant) {
	s.end, s.earliest = end, never
	latest := w.now
	for i := range s.inboxes {
		if in := &s.inboxes[i]; in.earliest < end {
			s.turn = w.peers[i]
			s.takeDue(in)
			w.queue.loaded += s.due.load()
			for s.due.sort(); len(s.due) > 0; {
				ev := s.due.pop()
				w.now = ev.at
				ev.do.handle(w)
			}
			latest = max(latest, w.now)
		}
		s.earliest = min(s.earliest, s.inboxes[i].earliest)
	}
	s.turn, w.now = nil, latest
}

// takeDue moves the events of the current window from an inbox to due.
func (s *windows) takeDue(in *inbox) {
	later := in.events[:0]
	in.earliest = never
	for _, ev := range in.events {
		if ev.at < s.end {
			s.due = append(s.due, ev)
		} else {
			later, in.earliest = append(later, ev), min(in.earliest, ev.at)
		}
	}
	clear(in.events[len(later):])
	in.events = later
}
