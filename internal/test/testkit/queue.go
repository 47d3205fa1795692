package testkit

import (
	"container/heap"
	"time"
)

// Queue has the pending events of a simulation. Events of the same time run in the order in which they were added, so that a seed
// determines the whole run. The zero value is empty.
type Queue struct {
	events events
	added  int
}

// Add schedules an event.
func (q *Queue) Add(at time.Time, do func()) {
	q.added++
	heap.Push(&q.events, &event{at, q.added, do})
}

// Step sets the clock to the time of the next event, and runs the event.
func (q *Queue) Step(clock *time.Time) {
	e := heap.Pop(&q.events).(*event)
	*clock = e.at
	e.do()
}

// Run advances the clock by d, and runs the events that are due on the way.
func (q *Queue) Run(clock *time.Time, d time.Duration) {
	end := clock.Add(d)
	for len(q.events) > 0 && !q.events[0].at.After(end) {
		q.Step(clock)
	}
	*clock = end
}

type event struct {
	at    time.Time
	order int
	do    func()
}

// events implements heap.Interface.
type events []*event

func (h events) Len() int      { return len(h) }
func (h events) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *events) Push(x any)   { *h = append(*h, x.(*event)) }

func (h events) Less(i, j int) bool {
	c := h[i].at.Compare(h[j].at)
	return c < 0 || c == 0 && h[i].order < h[j].order
}

func (h *events) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	return e
}
