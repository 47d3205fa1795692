package dissemination

import (
	"sync"
	"time"

	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Answers about blocks are encoded piece by piece, as the neighbour's lane drains. An answer that waits holds only its request. So a slow
// reader takes little memory, and delays only itself. The goroutine that reads the request must not wait for that, since two peers may
// be answering each other.
const (
	maxQueuedAnswers   = 256 << 10 // how far the encoding is ahead of a lane, in bytes
	maxWaitingRequests = 256 << 10 // the memory of the requests that wait for a lane
	requestBytes       = 256       // the memory of a request, without its indexes
)

// answerQueues has the answers that wait, by neighbour and lane. wire.Shards stands for all lanes of shards. A queue has a goroutine, and
// exists until its last answer is sent.
type answerQueues struct {
	mu     sync.Mutex
	byLane [wire.Shards + 1]sync.Map // the *answerQueue of each wire.PeerID
}

// answerQueue sends the answers for a lane in the order of their requests.
type answerQueue struct {
	*Driver
	to      wire.PeerID
	lane    wire.Lane
	waiting []answer // guarded by answerQueues.mu
	bytes   int      // guarded by answerQueues.mu; the sum for waiting
}

// answer is a function that sends an answer, and the memory that it holds.
type answer struct {
	bytes int
	send  func(*answerQueue)
}

// queueAnswer calls send when the lane has room, and reports whether the request may wait for that.
func (d *Driver) queueAnswer(to wire.PeerID, lane wire.Lane, bytes int, send func(*answerQueue)) bool {
	d.answers.mu.Lock()
	defer d.answers.mu.Unlock()
	v, isRunning := d.answers.byLane[lane].LoadOrStore(to, &answerQueue{Driver: d, to: to, lane: lane})
	q := v.(*answerQueue)
	if q.bytes >= maxWaitingRequests {
		return false
	}
	if q.waiting, q.bytes = append(q.waiting, answer{bytes, send}), q.bytes+bytes; !isRunning {
		go q.run()
	}
	return true
}

func (q *answerQueue) run() {
	for more := true; more && q.awaitRoom(); {
		q.answers.mu.Lock()
		a := q.waiting[0]
		q.waiting, q.bytes = q.waiting[1:], q.bytes-a.bytes
		q.answers.mu.Unlock()
		a.send(q)
		q.answers.mu.Lock()
		if more = len(q.waiting) > 0; !more {
			q.answers.byLane[q.lane].CompareAndDelete(q.to, q)
		}
		q.answers.mu.Unlock()
	}
}

// cancel drops the answers for a neighbour whose connection has ended. It would take them for unrequested on its next connection.
func (a *answerQueues) cancel(to wire.PeerID) {
	for lane := range a.byLane {
		a.byLane[lane].Delete(to)
	}
}

// awaitRoom waits until the lane has room for a message, and reports whether the connection has lasted. The host disconnects a
// neighbour that stops reading.
func (q *answerQueue) awaitRoom() bool {
	for pause := time.Millisecond; ; pause = min(2*pause, rangeInterval) {
		if current, _ := q.answers.byLane[q.lane].Load(q.to); current != q || q.laneHasRoom(q.to, q.lane) {
			return current == q
		}
		select {
		case <-time.After(pause):
		case <-q.done:
			return false
		}
	}
}

// put sends a message when the lane has room, and reports whether it has.
func (q *answerQueue) put(m message.Message) bool { return q.awaitRoom() && q.send(q.to, m) }

func (d *Driver) laneHasRoom(to wire.PeerID, lane wire.Lane) bool {
	queued := d.cfg.Host.Queued(to, lane)
	for other := lane + 1; lane == wire.Shards && other < wire.NumLanes; other++ {
		queued += d.cfg.Host.Queued(to, other)
	}
	return queued <= maxQueuedAnswers
}

// hasAnswerRoom reports whether more requested shards may wait for a neighbour.
func (d *Driver) hasAnswerRoom(to wire.PeerID) bool {
	d.answers.mu.Lock()
	defer d.answers.mu.Unlock()
	q, isRunning := d.answers.byLane[wire.Shards].Load(to)
	return !isRunning || q.(*answerQueue).bytes < maxWaitingRequests
}

// sendOrQueueShards sends shards of the core. Requested ones get their data only when the neighbour's lanes have room.
func (l *loop) sendOrQueueShards(now time.Time, x effect.Send, m *message.Shards) {
	if isAnswer := m.Bytes > 0 && m.Data == nil && !m.Relay && !m.Striped && len(x.To) == 1; !isAnswer {
		l.sendShards(now, x, m)
		return
	}
	to := x.To[0]
	if _, isRunning := l.answers.byLane[wire.Shards].Load(to); !isRunning && l.laneHasRoom(to, wire.Shards) {
		l.sendShards(now, x, m)
		return
	}
	send := func(q *answerQueue) {
		if c := q.blocks.coded(m.ShortBlockID); c != nil && c.dropped() {
			q.encodeAgain(to, c)
		}
		q.inLoop(func(l *loop, now time.Time) { l.sendShards(now, x, m) })
	}
	if !l.queueAnswer(to, wire.Shards, requestBytes, send) {
		l.core.Dropped(now, to, m)
	}
}
