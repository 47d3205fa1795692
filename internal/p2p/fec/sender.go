package fec

import (
	"time"

	"grapevine/p2p/wire"
)

const (
	// minLoss is the least loss that is worth parity.
	minLoss = 0.002
	// minDelay is the least one-way delay at which a retransmission takes long enough to matter. Below it, packets are mostly lost by
	// receivers that are short of processor time.
	minDelay = 2 * time.Millisecond
	// urgentFor is how long after an urgent message the lane's other small messages travel as pieces too. On the stream they could hold up
	// the next urgent one.
	urgentFor = 500 * time.Millisecond
	// ackMargin is how much longer than a round trip and an eighth an acknowledgement may take, at least.
	ackMargin = 25 * time.Millisecond
	// extraRate bounds what a lane sends beyond its messages, in bytes a second: parity, headers, and messages that follow on the
	// stream. It also is the greatest burst.
	extraRate = 32 << 10
	// maxRepeats is how often the charge for a repeated message doubles. If all messages are late, the connection lacks capacity, and parity
	// has to give way.
	maxRepeats = 5
	// packetOverhead is about the size of the headers around a piece.
	packetOverhead = 64
	// maxWindowUse is the share of its congestion window that a connection may use on average, and still afford parity.
	maxWindowUse = 0.2
	// minWindow is the congestion window that no loss takes away (RFC 9002 §7.2).
	minWindow = 2 * packetBytes
	// window is the number of messages that may be unacknowledged on a lane.
	window = 16
)

// Out is a message that the driver has to send.
type Out[M any] struct {
	Msg    M
	Number uint64 // of the message on its lane
	Shape  Shape  // of its pieces; Data is zero if it goes on the stream
	Skip   int    // on the stream: how many messages the stream leaves out before this one
}

// Sender decides which way the messages of one lane take to one neighbour. The zero value is ready for use. The lists that its methods
// return are valid until the next call.
type Sender[M any] struct {
	next        uint64       // number of the next message
	streamed    uint64       // number after that of the last message on the stream
	unacked     []unacked[M] // the latest messages, which have left only as pieces
	repeats     int          // since the last timely acknowledgement
	urgentUntil time.Time
	paidUntil   time.Time // when the extra bytes so far will have taken their time at extraRate
	out         []Out[M]
}

type unacked[M any] struct {
	msg  M
	size int
	due  time.Time
}

// Watches reports whether Send needs the conditions for a message. Otherwise the driver need not measure them.
func (s *Sender[M]) Watches(now time.Time, size int, isUrgent bool) bool {
	return size <= MaxMessage && (isUrgent || now.Before(s.urgentUntil))
}

// Send handles the lane's next message.
func (s *Sender[M]) Send(now time.Time, msg M, size int, isUrgent bool, c Conditions) []Out[M] {
	s.reset()
	if isUrgent {
		s.urgentUntil = now.Add(urgentFor)
	}

	isCandidate := s.Watches(now, size, isUrgent)
	if isCandidate && c.gainsByParity(size) && s.hasRoom(now) {
		shape, roundTrip := shapeFor(size, c.Loss), 2*c.Delay+c.QueueDelay
		s.pay(now, shape.Pieces()*(shape.pieceSize()+packetOverhead)-size)
		s.unacked = append(s.unacked, unacked[M]{msg, size, now.Add(roundTrip + roundTrip/8 + max(ackMargin, c.Queueing*3/2))})
		s.out = append(s.out, Out[M]{Msg: msg, Number: s.next, Shape: shape})
	} else {
		for len(s.unacked) > 0 { // the receiver must never wait for a message that is behind another one on the stream
			// A message that never travels as pieces, such as a large one, says nothing about the connection's capacity.
			s.repeat(now, isCandidate)
		}
		s.stream(msg, s.next)
	}
	s.next++
	return s.out
}

// gainsByParity reports whether a message would arrive sooner as pieces. It would not if they had to wait in a queue, or for the
// congestion window.
func (c Conditions) gainsByParity(size int) bool {
	isLossy := c.Loss >= minLoss && c.Delay >= minDelay
	queuesAreShort := c.QueueDelay <= maxQueueDelay && c.Queueing <= 2*maxQueueDelay

	inFlight := c.Rate * 2 * c.Delay.Seconds()
	isLight := inFlight < max(maxWindowUse*float64(c.CongestionWindow), minWindow)
	windowHasRoom := isLight && size <= c.CongestionWindow
	return isLossy && queuesAreShort && windowHasRoom
}

func (s *Sender[M]) hasRoom(now time.Time) bool {
	return len(s.unacked) < window && s.next-s.streamed < wire.MaxSkip && s.paidUntil.Before(now.Add(time.Second))
}

func (s *Sender[M]) pay(now time.Time, bytes int) {
	if s.paidUntil.Before(now) {
		s.paidUntil = now
	}
	s.paidUntil = s.paidUntil.Add(time.Duration(bytes) * time.Second / extraRate)
}

// Acked handles the neighbour's report that it has the lane's first count messages. A false report harms only the neighbour.
func (s *Sender[M]) Acked(count uint64) {
	for len(s.unacked) > 0 && s.oldest() < count {
		s.repeats = 0
		s.pop()
	}
}

// Deadline returns when Tick is due; the zero time means never.
func (s *Sender[M]) Deadline() time.Time {
	if len(s.unacked) == 0 {
		return time.Time{}
	}
	return s.unacked[0].due
}

// Tick returns the messages that have not been acknowledged in time, for the stream.
func (s *Sender[M]) Tick(now time.Time) []Out[M] {
	s.reset()
	for len(s.unacked) > 0 && !s.unacked[0].due.After(now) {
		s.repeat(now, true)
	}
	return s.out
}

// repeat sends the oldest unacknowledged message on the stream. That costs its size, or more each time if the reason
// is a lack of capacity: the message is late, or there is no room for further pieces.
func (s *Sender[M]) repeat(now time.Time, lacksCapacity bool) {
	charge := s.unacked[0].size
	if lacksCapacity {
		charge <<= s.repeats
		s.repeats = min(s.repeats+1, maxRepeats)
	}
	s.pay(now, charge)

	s.stream(s.unacked[0].msg, s.oldest())
	s.pop()
}

func (s *Sender[M]) stream(msg M, number uint64) {
	s.out = append(s.out, Out[M]{Msg: msg, Number: number, Skip: int(number - s.streamed)})
	s.streamed = number + 1
}

func (s *Sender[M]) oldest() uint64 { return s.next - uint64(len(s.unacked)) }

func (s *Sender[M]) pop() { s.unacked[0], s.unacked = unacked[M]{}, s.unacked[1:] }

func (s *Sender[M]) reset() {
	clear(s.out)
	s.out = s.out[:0]
}
