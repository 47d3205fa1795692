package p2p

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/marcopolo/simnet"
	"github.com/quic-go/quic-go"

	"grapevine/p2p/wire"
)

// The path has a recent minimum round trip, while QUIC's is over the connection's lifetime.
func TestRoundTripsAreRecent(t *testing.T) {
	const ms = time.Millisecond
	var r roundTrips
	now, s := time.Unix(1, 0), quic.ConnectionStats{MinRTT: 100 * ms, LatestRTT: 180 * ms}
	if got := r.update(now, s); got != 100*ms {
		t.Errorf("the first value is %v, want QUIC's minimum", got)
	}
	s.LatestRTT = 260 * ms
	for range 11 { // one a second
		now = now.Add(time.Second)
		s.PacketsReceived++
		r.update(now, s)
	}
	if got := r.update(now, s); got != 260*ms {
		t.Errorf("%v after the delay grew it is %v", wire.MinRTTWindow, got)
	}
	s.MinRTT = 90 * ms // while the latest sample is longer
	if got := r.update(now, s); got != 260*ms {
		t.Errorf("without a new packet it is %v", got)
	}
	s.PacketsReceived++
	if got := r.update(now, s); got != 90*ms {
		t.Errorf("after a shorter sample that only QUIC's minimum shows it is %v", got)
	}
	for range 20 { // no packets arrive: QUIC's latest sample is an old one
		now = now.Add(time.Second)
		r.update(now, s)
	}
	if got := r.update(now, s); got != 90*ms {
		t.Errorf("after 20 s without packets it is %v", got)
	}
}

// A host notices an increase of a neighbour's path delay, even if nothing calls Path.
func TestPathFollowsItsDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var way atomic.Int64
		way.Store(int64(20 * time.Millisecond))
		p := &packets{&simnet.Simnet{LatencyFunc: func(*simnet.Packet) time.Duration { return time.Duration(way.Load()) }}}
		p.net.Start()
		w := newWorld(t, p, 2)
		a, b := w.nodes[0], w.nodes[1].ID()
		time.Sleep(5 * time.Second)
		if got := a.Path(b); got.Delay < 20*time.Millisecond || got.Delay > 25*time.Millisecond {
			t.Errorf("a path with a delay of 20 ms is %+v", got)
		}
		way.Store(int64(100 * time.Millisecond))
		time.Sleep(wire.KeepaliveEvery + wire.MinRTTWindow + wire.SilentKeepaliveEvery)
		a.table.mu.RLock()
		trips := &a.table.neighbours[b].roundTrips
		a.table.mu.RUnlock()
		trips.mu.Lock()
		least := trips.min.Min()
		trips.mu.Unlock()
		if least < 200*time.Millisecond {
			t.Errorf("before the first call the minimum round trip is %v", least)
		}
		if got := a.Path(b); got.Delay < 100*time.Millisecond || got.Delay > 115*time.Millisecond || got.QueueDelay > 30*time.Millisecond {
			t.Errorf("after its delay has grown to 100 ms the path is %+v", got)
		}
		for _, n := range w.nodes {
			n.cancel()
			<-n.ended
		}
		p.net.Close()
	})
}
