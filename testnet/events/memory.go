package events

// memory has released objects of the types of which a run needs most. So a run allocates little memory, and
// uses memory that is still in the processor's cache.
type memory struct {
	msgs     pool[msg, *msg]
	lanes    pool[lane, *lane]
	segments pool[segment, *segment]
	acks     pool[ack, *ack]
	queues   pool[flowQueue, *flowQueue]
}

// pool has released objects of a type. They are linked by the field that links them in their queues, and so take no further memory.
type pool[T any, P interface {
	*T
	link() **T
}] struct{ free *T }

func (m *msg) link() **msg             { return &m.next }
func (q *lane) link() **lane           { return &q.next }
func (p *segment) link() **segment     { return &p.next }
func (a *ack) link() **ack             { return &a.next }
func (q *flowQueue) link() **flowQueue { return &q.next }
func (l *eventList) link() **eventList { return &l.more }

// poolBatch is how many objects are allocated at once. Their size is then a multiple of the allocator's pages of 8 KiB.
const poolBatch = 1024

// get returns an object with its zero value.
func (l *pool[T, P]) get() *T {
	if l.free == nil {
		batch := make([]T, poolBatch)
		for i := range batch {
			l.put(&batch[i])
		}
	}
	x := l.free
	next := P(x).link()
	l.free, *next = *next, nil
	return x
}

// put releases an object, to which nothing may refer any more.
func (l *pool[T, P]) put(x *T) {
	var zero T
	*x = zero
	*P(x).link(), l.free = l.free, x
}
