package p2p

import (
	"sync"
	"time"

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

// path returns the connection's transport statistics. It must be called regularly, since each call takes a sample of the
// round-trip time.
func (l *link) path(now time.Time) wire.Path {
	var c *quic.Conn
	if !l.conn.As(&c) {
		return wire.Path{}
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
