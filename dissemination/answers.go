package dissemination

import (
	"sync"
	"time"

	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Answers are encoded piece by piece, as the neighbour's lane drains. An answer that waits holds only its request. So a slow
// reader takes little memory, and delays only itself. The goroutine that reads the request must not wait for that, since two peers may
// be answering each other.
const (
	maxQueuedAnswers   = 256 << 10 // how far the encoding is ahead of a lane, in bytes
	maxQueuedWanted    = 8 << 10   // the same for wanted transactions, behind which those of this peer's clients wait
	maxWaitingRequests = 256 << 10 // the memory of the requests that wait for a lane
	requestBytes       = 256       // the memory of a request, without its indexes
)

// server answers the neighbours' requests for blocks, transactions and chain summaries.
type server struct {
	*env
	view   *chainView
	peers  *peerTable
	blocks *blockTable

	diskReadLimit *rateLimit // limits requests for old blocks, which are read from the disk or encoded again
	rangeLimit    *rateLimit // limits GetRange
	disk          sync.Mutex // held while a chain summary or transaction IDs are read, which takes several times their size
	answers       perPeer[answerQueues]
	isStopped     bool           // guarded by answers
	running       sync.WaitGroup // the goroutines of the queues
}

// stop drops the waiting answers, and waits for those that are being sent. The loop must have ended.
func (sv *server) stop() {
	sv.answers.mu.Lock()
	sv.isStopped, sv.answers.byPeer = true, nil
	sv.answers.mu.Unlock()
	sv.running.Wait()
}

// answerQueues has each neighbour's queues by lane. wire.Shards stands for all lanes of shards. A queue has a goroutine, and exists until
// its last answer is sent, or the connection ends: the neighbour would take the rest for unrequested on its next one.
type answerQueues = [wire.Shards + 1]*answerQueue

// answerQueue sends the answers for a lane in the order of their requests.
type answerQueue struct {
	*server
	to      wire.PeerID
	lane    wire.Lane
	waiting []answer // guarded by server.answers
	bytes   int      // guarded by server.answers; the sum for waiting
}

// answer is a function that sends an answer, and the memory that it holds.
type answer struct {
	bytes int
	send  func(*answerQueue)
}

// queueAnswer calls send when the lane has room, and reports whether the request may wait for that.
func (sv *server) queueAnswer(to wire.PeerID, lane wire.Lane, bytes int, send func(*answerQueue)) (ok bool) {
	sv.answers.update(to, func(queues *answerQueues) {
		if sv.isStopped {
			return
		}
		if queues[lane] == nil {
			queues[lane] = &answerQueue{server: sv, to: to, lane: lane}
			sv.running.Go(queues[lane].run)
		}
		q := queues[lane]
		if ok = q.bytes < maxWaitingRequests; ok {
			q.waiting, q.bytes = append(q.waiting, answer{bytes, send}), q.bytes+bytes
		}
	})
	return ok
}

func (q *answerQueue) run() {
	for q.awaitRoom() {
		next := answer{send: func(*answerQueue) {}}
		q.answers.update(q.to, func(queues *answerQueues) {
			if len(q.waiting) > 0 {
				next, q.waiting = q.waiting[0], q.waiting[1:]
				q.bytes -= next.bytes
			} else if queues[q.lane] == q {
				queues[q.lane] = nil
			}
		})
		next.send(q)
	}
}

// awaitRoom waits until the lane has room for a message, and reports whether the connection has lasted. The host disconnects a
// neighbour that stops reading.
func (q *answerQueue) awaitRoom() bool {
	for pause := time.Millisecond; ; pause = min(2*pause, rangeInterval) {
		if isCurrent := q.isCurrent(); !isCurrent || q.laneHasRoom(q.to, q.lane) {
			return isCurrent
		}
		select {
		case <-time.After(pause):
		case <-q.done:
			return false
		}
	}
}

// isCurrent reports whether the connection has lasted.
func (q *answerQueue) isCurrent() bool { return q.answers.get(q.to)[q.lane] == q }

// put sends a message when the lane has room, and reports whether it has.
func (q *answerQueue) put(m message.Message) bool { return q.awaitRoom() && q.send(q.to, m) }

func (sv *server) laneHasRoom(to wire.PeerID, lane wire.Lane) bool {
	first, end, room := lane, lane+1, maxQueuedAnswers
	if lane == wire.Txs { // blocks go first, or a member's backlog would take their share of the connection
		first, end, room = wire.Bodies, wire.NumLanes, maxQueuedWanted
	} else if lane == wire.Shards {
		end = wire.NumLanes
	}
	for l := first; l < end; l++ {
		room -= sv.cfg.Host.Queued(to, l)
	}
	return room >= 0
}

// hasAnswerRoom reports whether more requested shards may wait for a neighbour.
func (sv *server) hasAnswerRoom(to wire.PeerID) (ok bool) {
	sv.answers.update(to, func(q *answerQueues) { ok = q[wire.Shards] == nil || q[wire.Shards].bytes < maxWaitingRequests })
	return ok
}

// sendOrQueueShards sends shards of the core. Requested ones get their data only when the neighbour's lanes have room.
func (l *loop) sendOrQueueShards(now time.Time, x effect.Send, m *message.Shards) {
	isAnswer := m.Bytes > 0 && m.Data == nil && !m.Relay && !m.Striped && len(x.To) == 1
	if !isAnswer || l.server.answers.get(x.To[0])[wire.Shards] == nil && l.server.laneHasRoom(x.To[0], wire.Shards) {
		l.sendShards(now, x, m)
		return
	}
	to := x.To[0]
	send := func(q *answerQueue) {
		if c := q.blocks.coded(m.ShortBlockID); c != nil && c.dropped() {
			q.encodeAgain(to, c)
		}
		q.inLoop(func(l *loop, now time.Time) {
			if q.isCurrent() {
				l.sendShards(now, x, m)
			}
		})
	}
	if !l.server.queueAnswer(to, wire.Shards, requestBytes, send) {
		l.core.Dropped(now, to, m)
	}
}
