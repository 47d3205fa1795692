package p2p

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/marcopolo/simnet"
	"github.com/quic-go/quic-go"

	"grapevine/internal/test/testkit"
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

// The cores take a delay of zero for a local link.
func TestDelayIsKnownOverEveryTransport(t *testing.T) {
	for _, listen := range []string{"/ip4/127.0.0.1/udp/0/quic-v1", "/ip4/127.0.0.1/tcp/0"} {
		a, b := pairOf(t, func(c *Config) { c.Listen = []string{listen} }, nil)
		testkit.Wait(t, "both ends know the delay over "+listen, func() bool {
			return a.Path(b.ID()).Delay > 0 && b.Path(a.ID()).Delay > 0
		})
	}
}

func TestPingsFollowTheRoundTripUpToALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		var roundTrip atomic.Int64
		roundTrip.Store(int64(ms))
		l := &link{closing: make(chan struct{})}
		defer close(l.closing)
		go l.measureByPings(func() (time.Duration, error) { return time.Duration(roundTrip.Load()), nil })

		for _, c := range []struct{ answerAfter, want time.Duration }{
			{100 * ms, 100 * ms},
			{25 * time.Second, maxPing}, // the neighbour holds back its answers
			{40 * ms, 40 * ms},
		} {
			roundTrip.Store(int64(c.answerAfter))
			time.Sleep(2 * wire.MinRTTWindow)
			if got := l.roundTrips.minimum(); got != c.want {
				t.Errorf("with answers after %v the round trip is %v, want %v", c.answerAfter, got, c.want)
			}
		}
	})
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
		got := a.Path(b)
		testkit.AtMost(t, "measured delay of 20 ms", got.Delay, 25*time.Millisecond)
		if got.Delay < 20*time.Millisecond {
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
		got = a.Path(b)
		testkit.AtMost(t, "measured delay of 100 ms", got.Delay, 115*time.Millisecond)
		testkit.AtMost(t, "measured delay in queues", got.QueueDelay, 30*time.Millisecond)
		if got.Delay < 100*time.Millisecond {
			t.Errorf("after its delay has grown to 100 ms the path is %+v", got)
		}
		for _, n := range w.nodes {
			n.cancel()
			<-n.ended
		}
		p.net.Close()
	})
}

func TestPacketPayloadFollowsTheDiscoveredMTU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pair := newNarrowPair(t, withJitter(t, 50*time.Millisecond), 50e6)
		host, neighbour := pair.nodes[0], pair.nodes[1].ID()

		if payload := host.PacketPayload(neighbour); payload < 1200 || payload > overTunnel {
			t.Errorf("before the discovery a packet carries %d bytes, want 1,200 to %d", payload, overTunnel)
		}

		pair.discoverMTU(t)
		if payload := host.PacketPayload(neighbour); payload <= overTunnel || payload > overEthernet {
			t.Errorf("after the discovery a packet carries %d bytes, want %d to %d", payload, overTunnel, overEthernet)
		}

		if payload := host.PacketPayload("a stranger"); payload != 0 {
			t.Errorf("a packet to a stranger carries %d bytes", payload)
		}
	})
}
