package events

import "time"

// instant is a virtual time, in nanoseconds since the simulation began.
type instant = int64

// handler handles an event.
type handler interface{ handle(w *world) }

// event is a scheduled call of a handler. Events of the same instant happen in the order in which
// they were queued.
type event struct {
	at  instant
	seq uint64
	do  handler
}

func (e *event) before(o *event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// queue has the events that are due. Time is divided into slots of equal length. Only the events of the
// current slot are sorted, in a heap that is small enough for the processor's cache. The events of each
// of the next slots are in a list. All later events are in a second heap.
type queue struct {
	seq     uint64
	slot    int64 // number of the current slot
	current eventHeap
	next    [slots]*eventList // the slot with number n is at n modulo slots; nil: no events
	listed  int               // number of events in next
	later   eventHeap
	lists   pool[eventList, *eventList]
	loaded  int64 // the sum of all results of load, which has no meaning
}

const (
	slotLength = 1 << 14 // nanoseconds: some hundred events in a network of 10,000 peers
	slots      = 1 << 13 // 134 ms, which is longer than most latencies
)

// eventList is a part of a slot's events, in no order.
type eventList struct {
	events [31]event
	n      int
	more   *eventList // the slot's other events
}

// push adds an event at an instant.
func (q *queue) push(at instant, do handler) {
	q.seq++
	ev := event{at, q.seq, do}
	switch slot := at / slotLength; {
	case slot <= q.slot:
		q.current.push(ev)
	case slot < q.slot+slots:
		l := q.next[slot%slots]
		if l == nil || l.n == len(l.events) {
			l = q.lists.get()
			l.more, q.next[slot%slots] = q.next[slot%slots], l
		}
		l.events[l.n] = ev
		l.n++
		q.listed++
	default:
		q.later.push(ev)
	}
}

// peek returns the instant of the earliest event. It returns false if the queue is empty.
func (q *queue) peek() (at instant, ok bool) {
	if len(q.current) == 0 && !q.advance() {
		return 0, false
	}
	return q.current[0].at, true
}

// pop removes the earliest event and returns it. The queue must not be empty.
func (q *queue) pop() event {
	if len(q.current) == 0 {
		q.advance()
	}
	return q.current.pop()
}

// advance makes the next slot with events the current one. It returns false if the queue is empty.
func (q *queue) advance() bool {
	switch {
	case q.listed > 0:
		for q.slot++; q.next[q.slot%slots] == nil && !q.laterIsDue(); {
			q.slot++
		}
	case len(q.later) > 0:
		q.slot = q.later[0].at / slotLength
	default:
		return false
	}
	first := &q.next[q.slot%slots]
	for l := *first; l != nil; l = *first {
		q.current = append(q.current, l.events[:l.n]...)
		q.listed -= l.n
		*first = l.more
		q.lists.put(l)
	}
	q.loaded += q.current.load()
	q.current.sort()
	for q.laterIsDue() {
		q.current.push(q.later.pop())
	}
	return true
}

// laterIsDue says whether the first of the later events is in the current slot.
func (q *queue) laterIsDue() bool {
	return len(q.later) > 0 && q.later[0].at/slotLength <= q.slot
}

// eventHeap is a binary heap with the earliest event at the root.
type eventHeap []event

func (h *eventHeap) push(ev event) {
	*h = append(*h, ev)
	l := *h
	// The new event moves up while it is before its parent.
	for i := len(l) - 1; i > 0 && l[i].before(&l[(i-1)/2]); i = (i - 1) / 2 {
		l[i], l[(i-1)/2] = l[(i-1)/2], l[i]
	}
}

func (h *eventHeap) pop() event {
	l, last := *h, len(*h)-1
	first := l[0]
	l[0], l[last] = l[last], event{}
	*h = l[:last]
	h.moveDown(0)
	return first
}

// sort makes a heap of events in any order.
func (h *eventHeap) sort() {
	for i := len(*h)/2 - 1; i >= 0; i-- {
		h.moveDown(i)
	}
}

// moveDown moves an event down while one of its children is before it.
func (h *eventHeap) moveDown(i int) {
	l := *h
	for child := 2*i + 1; child < len(l); child = 2*i + 1 {
		if child+1 < len(l) && l[child+1].before(&l[child]) {
			child++
		}
		if !l[child].before(&l[i]) {
			break
		}
		l[i], l[child] = l[child], l[i]
		i = child
	}
}

// after schedules a call of a handler after d.
func (w *world) after(d time.Duration, do handler) { w.queue.push(w.now+int64(max(d, 0)), do) }

// handlerFunc is a function as a handler. It allocates memory, so frequent events have handlers of
// their own types.
type handlerFunc func(w *world)

func (f handlerFunc) handle(w *world) { f(w) }

// load reads what the handlers of the segments in a slot will read. The processor loads memory for many segments at
// the same time, while the handlers would wait for each line of it. In a large network this takes a tenth less time.
// The result is the sum of what was read, so that the compiler keeps the reads.
func (h eventHeap) load() (sum int64) {
	for i := range h {
		if p, ok := h[i].do.(*segment); ok {
			sum += p.bytes
		}
	}
	for i := range h {
		if p, ok := h[i].do.(*segment); ok {
			sum += p.flow.latency
			if p.stage == onDownlink {
				sum += p.flow.inflight + p.msg.size
			}
		}
	}
	for i := range h {
		if p, ok := h[i].do.(*segment); ok {
			f := p.flow
			sum += f.to.sent
			switch p.stage {
			case onUplink:
				sum += f.from.up.rate
			case flying:
				sum += f.to.down.rate
			case onDownlink:
				if sum += f.to.down.rate; f.lanes != nil { // a datagram has no lane
					sum += f.lanes.unsent
				}
			case ackInFlight, lossUndetected: // only the sender's state is needed
			}
		}
	}
	return sum
}
