package p2p

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"grapevine/internal/p2p/fec"
	"grapevine/p2p/wire"
)

// lanePieces is the state of a lane whose messages may travel as pieces: see package fec.
type lanePieces struct {
	sender fec.Sender[[]byte] // owned by the lane's writer
	acked  atomic.Uint64      // the greatest count that the peer has acknowledged
	toAck  atomic.Uint64      // the count that the lane's writer has to acknowledge; 0: none

	// turn is full from when a message is taken until the handler has returned. The handler may sleep, and virtual time does not pass while
	// a goroutine waits for a mutex.
	turn chan struct{}

	mu         sync.Mutex
	receiver   fec.Receiver[[]byte] // guarded by mu
	delivering bool                 // guarded by mu; deliverPieces runs
}

// lossMeter has a host's estimates of packet loss.
type lossMeter struct {
	mu    sync.Mutex
	meter fec.Meter // guarded by mu, as is each link's history
}

// datagramConn returns the link's connection if both peers use datagrams on it, and otherwise nil. The peer's Hello must have arrived.
func (l *link) datagramConn() (c *quic.Conn) {
	if min(l.peerHello().VersionHigh, l.host.versionHigh) < versionPieces || !l.conn.As(&c) || !c.ConnectionState().SupportsDatagrams.Remote {
		return nil
	}
	return c
}

// piecesOf returns the state of a lane; nil: all its messages take the stream.
func (l *link) piecesOf(lane wire.Lane) *lanePieces {
	if !fec.Covers(lane) || l.datagrams == nil {
		return nil
	}
	return &l.pieces[lane]
}

// conditions measures the connection.
func (l *link) conditions(now time.Time) fec.Conditions {
	m := &l.host.loss
	m.mu.Lock()
	c := m.meter.Measure(now, &l.history, func(yield func(*fec.History, wire.Path) bool) {
		for _, other := range l.host.table.neighbourLinks() {
			if !yield(&other.history, other.path(now)) {
				return
			}
		}
	})
	m.mu.Unlock()
	if c.Loss > 0 {
		c.Path = l.path(now)
	}
	return c
}

// IsLimitedByLoss reports whether packet loss limits the rate at which this peer sends to a quarter of its neighbours.
// It knows that only of QUIC connections.
func (h *Host) IsLimitedByLoss() bool {
	links := h.table.neighbourLinks()
	limited := 0
	for _, l := range links {
		if l.isLimitedByLoss(time.Now()) {
			limited++
		}
	}
	return limited > 0 && 4*limited >= len(links)
}

func (l *link) isLimitedByLoss(now time.Time) bool {
	l.conditions(now) // takes a sample, if one is due
	delay := l.path(now).Delay

	l.host.loss.mu.Lock()
	defer l.host.loss.mu.Unlock()
	return l.history.IsLimitedByLoss(delay)
}

// route returns what has to be sent for the lane's next message.
func (p *lanePieces) route(l *link, m outMessage) []fec.Out[[]byte] {
	now := time.Now()
	var c fec.Conditions
	if p.sender.Watches(now, len(m.bytes), m.isUrgent) {
		c = l.conditions(now)
	}
	p.sender.Acked(p.acked.Load())
	return p.sender.Send(now, m.bytes, len(m.bytes), m.isUrgent, c)
}

// overdue returns the messages whose pieces have not been acknowledged in time.
func (p *lanePieces) overdue() []fec.Out[[]byte] {
	p.sender.Acked(p.acked.Load())
	return p.sender.Tick(time.Now())
}

const (
	// pieceGap is how long a piece waits for the one before it to leave. Pieces still meet behind a full congestion window, but to wait
	// for room there delays more than it saves.
	pieceGap = 200 * time.Microsecond
	// firstPause begins that wait. It is over by the time QUIC's goroutine has packed the piece, so the process does not fall idle, which
	// on Linux would round the pause up to a millisecond. A yield would instead wait behind all goroutines of a busy process.
	firstPause = 2 * time.Microsecond
)

// sendPieces sends the pieces of a message, each in a packet of its own. quic-go puts all waiting datagrams into one packet if they fit,
// and its loss would take the parity too.
func (l *link) sendPieces(lane wire.Lane, pieces [][]byte) error {
	for i, piece := range pieces {
		before := l.datagrams.ConnectionStats().BytesSent
		if err := l.sendDatagram(lane, piece); err != nil {
			return err
		}

		isLast := i == len(pieces)-1
		if !isLast && fec.CanSharePacket(len(piece)) {
			l.awaitBytesSent(before + uint64(len(piece)))
		}
	}
	return nil
}

// awaitBytesSent waits until the connection has sent so many bytes in all, or for pieceGap. quic-go has no event for that.
func (l *link) awaitBytesSent(total uint64) {
	deadline := time.Now().Add(pieceGap)
	for pause := firstPause; time.Now().Before(deadline); pause *= 2 {
		if l.datagrams.ConnectionStats().BytesSent >= total {
			return
		}
		time.Sleep(min(pause, time.Until(deadline)))
	}
}

// sendDatagram sends a datagram of a lane. It blocks while the connection has a backlog of them.
func (l *link) sendDatagram(lane wire.Lane, b []byte) error {
	l.host.metrics.bytesOut[lane].Add(float64(len(b)))
	err := l.datagrams.SendDatagram(b)
	if _, isTooLarge := errors.AsType[*quic.DatagramTooLargeError](err); isTooLarge { // for this peer, which is the same as a loss
		return nil
	}
	return err
}

// readDatagrams handles the peer's datagrams until the link ends. It never waits for the handler.
func (l *link) readDatagrams(ctx context.Context) {
	for {
		b, err := l.datagrams.ReceiveDatagram(ctx)
		if err != nil {
			return // the lanes' readers report the cause
		}
		if err := l.onDatagram(b); err != nil {
			l.host.Charge(l.peer, Malformed, err.Error())
			l.fail(fmt.Errorf("reading datagrams: %w", err))
			return
		}
	}
}

func (l *link) onDatagram(b []byte) error {
	d, err := fec.Decode(b)
	if err != nil {
		return err
	}
	l.host.metrics.bytesIn[d.Lane].Add(float64(len(b)))
	p := &l.pieces[d.Lane]
	if d.IsAck {
		p.acked.Store(max(p.acked.Load(), d.Number))
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	err = p.receiver.Add(d.Piece)
	l.startDelivery(d.Lane)
	return err
}

// startDelivery starts deliverPieces if the lane's next message is complete. The caller holds the lane's mu.
func (l *link) startDelivery(lane wire.Lane) {
	if p := &l.pieces[lane]; !p.delivering && p.receiver.Ready() {
		p.delivering = true
		l.wg.Go(func() {
			for l.deliverPieces(lane) {
			}
		})
	}
}

// deliverPieces delivers the lane's next message, and reports whether it was complete. Only a message that is being delivered is
// acknowledged. So behind a slow handler the peer returns to the stream, whose flow control then holds it back.
func (l *link) deliverPieces(lane wire.Lane) bool {
	p := &l.pieces[lane]
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	p.mu.Lock()
	have, count := p.receiver.Take(), p.receiver.Count()
	p.delivering = have != nil
	p.mu.Unlock()
	if have == nil {
		return false
	}
	p.toAck.Store(count)
	l.queues[lane].notify()
	l.deliver(lane, fec.Join(have))
	return true
}

// deliverStreamed delivers a message from the stream of a lane with pieces, unless its pieces have come first.
func (l *link) deliverStreamed(lane wire.Lane, skip int, msg []byte) error {
	p := &l.pieces[lane]
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	p.mu.Lock()
	isNew, err := p.receiver.Streamed(skip)
	l.startDelivery(lane) // later messages may have waited for this one
	p.mu.Unlock()
	if isNew {
		l.deliver(lane, msg)
	} else if err == nil && len(msg) > fec.MaxMessage { // no rate limit of the handler sees a duplicate
		err = fmt.Errorf("%w: %d bytes repeat a message that came as pieces, which has at most %d", wire.ErrMalformed, len(msg), fec.MaxMessage)
	}
	return err
}
