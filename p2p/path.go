package p2p

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/libp2p/go-yamux/v5"
	"github.com/quic-go/quic-go"

	"grapevine/p2p/wire"
)

// roundTrips measures the minimum round-trip time of a connection over a recent window. quic-go's own minimum covers the
// whole lifetime of the connection. So it does not increase when the path becomes longer.
type roundTrips struct {
	mu         sync.Mutex
	min        wire.MinRTT   // guarded by mu
	quicMin    time.Duration // guarded by mu; quic-go's MinRTT at the last sample
	quicLatest time.Duration // guarded by mu; quic-go's LatestRTT at the last sample
	packets    uint64        // guarded by mu; number of received packets at the last sample
}

// update adds a sample if quic-go has measured one since the last call. It returns the minimum.
func (r *roundTrips) update(now time.Time, s quic.ConnectionStats) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	isNew := r.quicLatest != s.LatestRTT || r.packets != s.PacketsReceived
	if s.LatestRTT > 0 && isNew {
		rtt := s.LatestRTT
		if r.quicMin == 0 || s.MinRTT < r.quicMin { // LatestRTT may already be a later and longer sample than the new minimum
			rtt = s.MinRTT
		}
		r.min.Update(now, rtt)
		r.quicMin, r.quicLatest, r.packets = s.MinRTT, s.LatestRTT, s.PacketsReceived
	}
	return r.min.Min()
}

// maxPing is the longest round trip that a ping shows, which is enough for satellites. A neighbour can hold back its
// answers, and the cores derive time-outs from the result.
const maxPing = 2 * time.Second

// addPing adds the time that a ping has taken.
func (r *roundTrips) addPing(now time.Time, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.min.Update(now, min(took, maxPing))
}

func (r *roundTrips) minimum() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.min.Min()
}

// watchPath starts the goroutine that makes up for what the link's transport lacks. QUIC does not recover from a
// smaller MTU, and TCP does not report its round trips.
func (l *link) watchPath(ctx context.Context) {
	var c *quic.Conn
	var session *yamux.Session
	switch {
	case l.conn.As(&c):
		l.wg.Go(func() { l.watchForStalls(ctx, c) })
	case l.conn.As(&session):
		if first := session.RTT(); first > 0 { // yamux has pinged during the handshake, in time for PeerUp
			l.roundTrips.addPing(time.Now(), first)
		}
		l.wg.Go(func() { l.measureByPings(session.Ping) })
	}
}

// measureByPings measures the round trip until the link ends. Peers of all versions answer the pings of yamux. In
// contrast to a Keepalive, an answer contains no time that would have to be believed.
func (l *link) measureByPings(ping func() (time.Duration, error)) {
	tick := time.NewTicker(wire.MinRTTWindow / 4) // the minimum needs several samples
	defer tick.Stop()

	for isOpen := true; isOpen; isOpen = l.awaitTick(tick) {
		if took, err := ping(); err == nil { // the lanes' readers report a failed connection
			l.roundTrips.addPing(time.Now(), took)
		}
	}
}

// path returns the connection's transport statistics. It must be called regularly, since each call takes a sample of the
// round-trip time.
func (l *link) path(now time.Time) wire.Path {
	var c *quic.Conn
	if !l.conn.As(&c) {
		return wire.Path{Delay: l.roundTrips.minimum() / 2}
	}
	s := c.ConnectionStats()
	minRTT := l.roundTrips.update(now, s)
	return wire.Path{
		Delay:            minRTT / 2,
		QueueDelay:       max(s.LatestRTT-minRTT, 0),
		CongestionWindow: int(s.CongestionWindow),
		BytesSent:        int(s.BytesSent),
		BytesLost:        int(s.BytesLost),
	}
}

// Path returns the transport statistics of the connection to a neighbour, or the zero value for any other peer.
func (h *Host) Path(p wire.PeerID) wire.Path { return h.table.path(p) }

func (t *linkTable) path(p wire.PeerID) wire.Path {
	l := t.neighbourLink(p)
	if l == nil {
		return wire.Path{}
	}
	return l.path(time.Now())
}

// oversized is a datagram that fits into no UDP packet.
var oversized [1 << 16]byte

// PacketPayload returns how many bytes a packet to a neighbour carries, as far as QUIC has discovered the path's MTU. It
// returns zero over TCP, and for a peer that is no neighbour. The neighbour's max_datagram_frame_size caps the result.
func (h *Host) PacketPayload(p wire.PeerID) int {
	var c *quic.Conn
	if l := h.table.neighbourLink(p); l == nil || !l.conn.As(&c) {
		return 0
	}

	// quic-go exposes its estimate only in the error for an oversized datagram, which is not sent.
	refusal, ok := errors.AsType[*quic.DatagramTooLargeError](c.SendDatagram(oversized[:]))
	if !ok {
		return 0
	}
	return int(refusal.MaxDatagramPayloadSize)
}
