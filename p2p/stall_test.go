package p2p

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/marcopolo/simnet"
	"github.com/quic-go/quic-go"

	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

// The largest UDP payloads.
const (
	overEthernet = 1500 - 28
	overTunnel   = 1420 - 28
)

// narrowSocket is a simulated socket that loses outgoing packets above a size, and a share of the others.
type narrowSocket struct {
	*simnet.SimConn
	limit, largest, lossPercent atomic.Int64

	mu  sync.Mutex
	rng *rand.Rand
}

func (s *narrowSocket) WriteTo(b []byte, to net.Addr) (int, error) {
	s.mu.Lock()
	isLost := int64(len(b)) > s.limit.Load() || s.rng.Int64N(100) < s.lossPercent.Load()
	s.largest.Store(max(s.largest.Load(), int64(len(b))))
	s.mu.Unlock()

	if isLost {
		return len(b), nil
	}
	return s.SimConn.WriteTo(b, to)
}

// SyscallConn makes quic-go discover the MTU, which it does only if it can set the socket's options.
func (s *narrowSocket) SyscallConn() (syscall.RawConn, error) { return anyOption{}, nil }

type anyOption struct{ syscall.RawConn }

func (anyOption) Control(func(uintptr)) error { return nil }

// narrowPair has two neighbours, of which the second has dialled.
type narrowPair struct {
	nodes   [2]*node
	sockets [2]*narrowSocket
}

func newNarrowPair(t *testing.T, p *packets, bitsPerSecond int, changeDialler ...func(*Config)) *narrowPair {
	pair := &narrowPair{}
	configure := func(i int) func(*Config) {
		s := &narrowSocket{rng: rand.New(rand.NewPCG(uint64(i), 1))}
		s.limit.Store(overEthernet)
		pair.sockets[i] = s

		link := simnet.LinkSettings{BitsPerSecond: bitsPerSecond, MTU: 1500}
		return p.at(i, func(c *Config) {
			c.ListenPacket = func(a *net.UDPAddr) (net.PacketConn, error) {
				s.SimConn = p.net.NewEndpoint(a, simnet.NodeBiDiLinkSettings{Uplink: link, Downlink: link})
				return s, nil
			}
		})
	}
	pair.nodes[0], pair.nodes[1] = pairOf(t, configure(0), func(c *Config) {
		configure(1)(c)
		for _, change := range changeDialler {
			change(c)
		}
	})
	return pair
}

func (p *narrowPair) send(from int, lane wire.Lane, msg string) {
	p.nodes[from].Send(p.nodes[1-from].ID(), lane, []byte(msg))
}

func (p *narrowPair) hasArrived(from int, lane wire.Lane, msg string) bool {
	return slices.Contains(p.nodes[1-from].history(), seen{lane.String(), p.nodes[from].ID(), msg})
}

// discoverMTU makes both ends use packets that do not fit into the tunnel.
func (p *narrowPair) discoverMTU(t *testing.T) {
	for range 25 {
		p.send(0, wire.Blocks, strings.Repeat("a", 3000))
		p.send(1, wire.Blocks, strings.Repeat("a", 3000))
		time.Sleep(210 * time.Millisecond)
	}
	if min(p.sockets[0].largest.Load(), p.sockets[1].largest.Load()) <= overTunnel {
		t.Skip("quic-go does not discover the MTU on this system")
	}
}

func (p *narrowPair) wantFirstConnection(t *testing.T) {
	t.Helper()
	for _, n := range p.nodes {
		if count(n.history(), "down") > 0 {
			t.Errorf("the connection was replaced:\n%s", n.logs)
		}
	}
}

// A route fails over to a tunnel with a smaller MTU.
func TestStalledConnectionIsReplacedWithinTenSeconds(t *testing.T) {
	testkit.Slow(t)
	for _, senders := range [][]int{{0}, {1}, {0, 1}} {
		for _, c := range []struct {
			size             int
			hasSmallMessages bool
			delay            time.Duration
		}{
			{1500, false, 50 * time.Millisecond},
			{1500, true, 50 * time.Millisecond},
			{1500, true, time.Millisecond},
			{3000, false, time.Millisecond},
			{3000, true, 20 * time.Millisecond},
			{100_000, true, 50 * time.Millisecond},
		} {
			t.Run(fmt.Sprint(senders, c), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					pair := newNarrowPair(t, withJitter(t, c.delay), 50e6)
					recoversFromSmallerMTU(t, pair, senders, c.size, c.hasSmallMessages)
				})
			})
		}
	}
}

func TestStalledConnectionToAPeerThatOnlyDialsIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pair := newNarrowPair(t, withJitter(t, 20*time.Millisecond), 50e6, func(c *Config) { c.Listen = nil })
		recoversFromSmallerMTU(t, pair, []int{0}, 3000, true)
	})
}

// withJitter returns a network whose delay varies slightly with the time, as a real one's does. Otherwise
// acknowledgements would leave no trace in the round trip.
func withJitter(t *testing.T, delay time.Duration) *packets {
	p := &packets{&simnet.Simnet{LatencyFunc: func(*simnet.Packet) time.Duration {
		return delay + time.Duration(time.Now().UnixMilli()%97)*time.Microsecond
	}}}
	p.net.Start()
	t.Cleanup(p.net.Close)
	return p
}

// recoversFromSmallerMTU sends one large message on each connection, as the cores repeat theirs for a new neighbour.
func recoversFromSmallerMTU(t *testing.T, pair *narrowPair, senders []int, size int, hasSmallMessages bool) {
	pair.discoverMTU(t)
	for _, s := range pair.sockets {
		s.limit.Store(overTunnel)
	}

	began, msg := time.Now(), strings.Repeat("b", size)
	isWaiting := func(from int) bool { return !pair.hasArrived(from, wire.Bodies, msg) }
	var connections [2]int
	for slices.ContainsFunc(senders, isWaiting) && time.Since(began) < testkit.LongDeadline {
		for _, from := range senders {
			if ups := count(pair.nodes[from].history(), "up"); ups > connections[from] {
				connections[from] = ups
				pair.send(from, wire.Bodies, msg)
			} else if hasSmallMessages {
				pair.send(from, wire.Txs, "small")
			}
		}
		time.Sleep(100 * time.Millisecond)
	}

	t.Logf("%v, %v connections", time.Since(began), connections)
	if slices.ContainsFunc(senders, isWaiting) {
		t.Errorf("no message of %d bytes arrives", size)
	}
	testkit.AtMost(t, "time until the messages arrive", time.Since(began), 10*time.Second)
}

// outage loses all packets for a time, at whose start each end sends a message. It returns how long the first new message then takes.
func (p *narrowPair) outage(t *testing.T, length time.Duration, size int) time.Duration {
	for from, s := range p.sockets {
		s.lossPercent.Store(100)
		p.send(from, wire.Blocks, strings.Repeat("a", size))
	}
	time.Sleep(length) // virtual

	for _, s := range p.sockets {
		s.lossPercent.Store(0)
	}
	connections := 0
	return testkit.Wait(t, "a message arrives", func() bool {
		if ups := count(p.nodes[0].history(), "up"); ups > connections {
			connections = ups
			p.send(0, wire.Txs, "after the outage")
		}
		return p.hasArrived(0, wire.Txs, "after the outage")
	})
}

// With a full congestion window, only QUIC's next probe would revive the connection, many seconds after the outage.
func TestFullConnectionIsReplacedSoonAfterAnOutage(t *testing.T) {
	for _, seconds := range []time.Duration{5, 10, 20} {
		synctest.Test(t, func(t *testing.T) {
			pair := newNarrowPair(t, withJitter(t, 50*time.Millisecond), 50e6)
			pair.discoverMTU(t)
			took := pair.outage(t, seconds*time.Second, 100_000)
			testkit.AtMost(t, "time from the outage's end to a message", took, 3*time.Second)
		})
	}
}

func TestConnectionThatRecoversFromAnOutageIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pair := newNarrowPair(t, withJitter(t, 50*time.Millisecond), 50e6)
		pair.discoverMTU(t)
		pair.outage(t, 10*time.Second, 3000)

		time.Sleep(time.Minute) // longer than the time-outs of a handshake
		pair.wantFirstConnection(t)
	})
}

func TestOnlyAHandshakeEndsASilentConnection(t *testing.T) {
	var d stallDetector
	s := quic.ConnectionStats{BytesSent: 140_000, PacketsSent: 100}
	for i := range 20 {
		if d.sample(s, stallFindings{}) == replace {
			t.Fatalf("the connection is replaced at sample %d", i)
		}
	}

	recovering := d
	if step := d.sample(s, stallFindings{hasHandshake: true}); step != replace {
		t.Errorf("step %d after the handshake, want a replacement", step)
	}

	s.LatestRTT, s.PacketsLost = time.Millisecond, 100
	if step := recovering.sample(s, stallFindings{hasHandshake: true}); step != noStall {
		t.Errorf("step %d after the handshake and an acknowledgement, want no stall", step)
	}
}

func TestSlowConnectionIsKept(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct{ bitsPerSecond, lossPercent int }{
		"narrow": {64e3, 0},
		"lossy":  {50e6, 10},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, p *packets) {
				pair := newNarrowPair(t, p, c.bitsPerSecond)
				for _, s := range pair.sockets {
					s.lossPercent.Store(int64(c.lossPercent))
				}

				for range 45 {
					pair.send(0, wire.Bodies, strings.Repeat("a", 30_000))
					pair.send(1, wire.Bodies, strings.Repeat("a", 3000))
					time.Sleep(time.Second)
				}
				pair.wantFirstConnection(t)
			})
		})
	}
}

// The receiver reads no lane, so that flow control holds back the whole connection.
func TestConnectionUnderBackPressureIsKept(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		pair := newNarrowPair(t, p, 50e6)
		hold := make(chan struct{})
		defer close(hold)
		pair.nodes[1].lock.Lock()
		pair.nodes[1].hold = hold
		pair.nodes[1].lock.Unlock()

		for range 40 {
			for _, lane := range []wire.Lane{wire.Blocks, wire.Bodies, wire.Txs} {
				pair.send(0, lane, strings.Repeat("a", 20_000))
			}
			time.Sleep(time.Second)
		}

		pair.wantFirstConnection(t)
		if l := pair.nodes[0].table.neighbourLink(pair.nodes[1].ID()); l != nil && l.queuedBytes() == 0 {
			t.Error("the sender was not held back")
		}
	})
}

// The last burst that flow control allows loses a packet. Afterwards nothing leaves, so nothing is acknowledged.
func TestBackPressureAfterALossIsNoStall(t *testing.T) {
	var d stallDetector
	s := quic.ConnectionStats{BytesSent: 140_000, PacketsSent: 100, PacketsLost: 1, LatestRTT: time.Millisecond}
	for i := range 60 {
		s.PacketsReceived++
		if d.sample(s, stallFindings{}) >= tryHandshake {
			t.Fatalf("the connection is taken for dead at sample %d", i)
		}
	}
}

func TestStallChecksLeaveAHealthyConnectionAlone(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		pair := newNarrowPair(t, p, 50e6)
		for i, n := range pair.nodes {
			l := n.table.neighbourLink(pair.nodes[1-i].ID())
			testkit.NoError(t, l.askInFullPackets(t.Context()))
			testkit.NoError(t, l.shakeHands(t.Context()))
		}

		time.Sleep(time.Minute) // longer than the time-outs of a handshake
		pair.wantFirstConnection(t)
	})
}
