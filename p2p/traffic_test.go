package p2p

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/prometheus/client_golang/prometheus"

	"grapevine/internal/p2p/upkeep"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

// pairingOf returns two hosts that are neighbours; the second has dialled the first.
func pairOf(t *testing.T, first, second func(*Config)) (*node, *node) {
	t.Helper()
	a := startNode(t, 1, first)
	b := startNode(t, 2, func(c *Config) {
		c.Bootstrap = a.Addrs()
		if second != nil {
			second(c)
		}
	})
	a.awaitSeen(t, seen{"up", b.ID(), ""})
	b.awaitSeen(t, seen{"up", a.ID(), ""})
	return a, b
}

func TestOverTCP(t *testing.T) {
	a, b := pairOf(t, func(c *Config) { c.Listen = []string{"/ip4/127.0.0.1/tcp/0"} }, nil)
	b.Send(a.ID(), wire.Blocks, []byte("x"))
	a.awaitSeen(t, seen{"blocks", b.ID(), "x"})
}

// TCP is dialled only after the head start of QUIC.
func TestQUICIsPreferred(t *testing.T) {
	begun := time.Now()
	a, b := pairOf(t, func(c *Config) {
		c.Listen = []string{"/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/udp/0/quic-v1"}
	}, nil)
	took := time.Since(begun)
	b.table.mu.RLock()
	defer b.table.mu.RUnlock()
	if got := b.table.neighbours[a.ID()].conn.ConnState().Transport; got != "quic-v1" && took < tcpDelay {
		t.Errorf("connected over %s after %v", got, took)
	}
	quic, tcp := mustAddrs(t, "/ip4/127.0.0.1/udp/1/quic-v1")[0], mustAddrs(t, "/ip4/127.0.0.1/tcp/1")[0]
	want := []network.AddrDelay{{Addr: quic}, {Addr: tcp, Delay: tcpDelay}}
	if got := quicFirst([]ma.Multiaddr{tcp, quic}); !slices.EqualFunc(got, want, func(x, y network.AddrDelay) bool { return x.Addr.Equal(y.Addr) && x.Delay == y.Delay }) {
		t.Errorf("the order of dials is %v, want %v", got, want)
	}
}

func TestReconnectAfterRestart(t *testing.T) {
	a := startNode(t, 1, nil)
	addr := a.Addrs()[0]
	b := startNode(t, 2, func(c *Config) { c.Bootstrap = []string{addr} })
	b.awaitSeen(t, seen{"up", a.ID(), ""})
	listenAddr := a.swarm.ListenAddresses()[0].String()
	a.stop(t)
	b.awaitSeen(t, seen{"down", a.ID(), ""})
	again := startNode(t, 1, func(c *Config) { c.Listen = []string{listenAddr} })
	again.awaitSeen(t, seen{"up", b.ID(), ""})
	b.await(t, "the second up", func(all []seen) bool { return count(all, "up") == 2 })
	if got := []string{b.history()[0].what, b.history()[1].what, b.history()[2].what}; got[1] != "down" {
		t.Errorf("events %v", got)
	}
}

// While a handler is busy with the last message of a connection, it is not notified of the next connection
// to the same peer.
func TestPeerUpFollowsPeerDown(t *testing.T) {
	a := startNode(t, 1, nil)
	b := listen(t, 2, bootstrap(a)).start()
	a.awaitSeen(t, seen{"up", b.ID(), ""})
	release := a.holdUp()
	b.awaitSeen(t, seen{"up", a.ID(), ""})
	b.Send(a.ID(), wire.Txs, []byte("x"))
	<-a.held
	b.stop(t)
	again := startNode(t, 2, bootstrap(a))
	again.awaitSeen(t, seen{"up", a.ID(), ""})
	if all := a.history(); len(all) != 1 {
		t.Errorf("while the handler is busy: events %v, want 1", all)
	}
	release()
	a.await(t, "the second up", func(all []seen) bool { return count(all, "up") == 2 })
	want := []seen{{"up", b.ID(), ""}, {"txs", b.ID(), "x"}, {"down", b.ID(), ""}, {"up", b.ID(), ""}}
	if all := a.history(); !slices.Equal(all, want) {
		t.Errorf("events %v, want %v", all, want)
	}
}

func TestSimultaneousDialsGiveOneConnection(t *testing.T) {
	for range 5 {
		a, b := listen(t, 1, nil), listen(t, 2, nil)
		a.addrs.bootstrap = mustParse(t, a, b.Addrs())
		b.addrs.bootstrap = mustParse(t, b, a.Addrs())
		a.start()
		b.start()
		a.awaitSeen(t, seen{"up", b.ID(), ""})
		b.awaitSeen(t, seen{"up", a.ID(), ""})
		a.Send(b.ID(), wire.Blocks, []byte("x"))
		b.Send(a.ID(), wire.Blocks, []byte("y"))
		a.awaitSeen(t, seen{"blocks", b.ID(), "y"})
		b.awaitSeen(t, seen{"blocks", a.ID(), "x"})
		testkit.Wait(t, "a single connection", func() bool { return len(a.swarm.Conns()) == 1 })
		if count(a.history(), "down")+count(b.history(), "down") != 0 {
			t.Errorf("a neighbour went down; one side:\n%s\nthe other:\n%s", a.logs, b.logs)
		}
		a.stop(t)
		b.stop(t)
	}
}

func TestSlowReaderDelaysNoOther(t *testing.T) {
	small := func(c *Config) { c.QueueBytes[wire.Blocks] = 1 << 20 }
	a, slow := pairOf(t, small, nil)
	fast := startNode(t, 3, bootstrap(a))
	a.awaitSeen(t, seen{"up", fast.ID(), ""})
	release := slow.holdUp()
	msg := make([]byte, 64<<10)
	full := 0
	for full < 10 { // until the slow one's queue and flow control windows stay full
		if a.Send(slow.ID(), wire.Blocks, msg) {
			full = 0
		} else {
			full++
			time.Sleep(time.Millisecond)
		}
	}
	if got := valueOf(t, a.metrics.drops.WithLabelValues("blocks", "queue full")); got < 10 {
		t.Errorf("%v drops counted", got)
	}
	a.Send(fast.ID(), wire.Blocks, []byte("quick"))
	fast.awaitSeen(t, seen{"blocks", a.ID(), "quick"}) // while the slow one still reads nothing
	a.Send(slow.ID(), wire.Txs, []byte("another lane"))
	release()
	slow.awaitSeen(t, seen{"txs", a.ID(), "another lane"})
}

// Queues share a budget. When it is spent, the neighbour whose queues hold the most is disconnected, and
// no other. The control lane's messages do not count.
func TestLargestQueueIsDisconnectedWhenTheBudgetIsSpent(t *testing.T) {
	a, slow := pairOf(t, func(c *Config) { c.TotalQueueBytes = 2 << 20 }, nil)
	fast := startNode(t, 3, bootstrap(a))
	a.awaitSeen(t, seen{"up", fast.ID(), ""})
	a.table.mu.RLock()
	l := a.table.neighbours[fast.ID()]
	a.table.mu.RUnlock()
	release := slow.holdUp()
	defer release()
	msg := make([]byte, 64<<10)
	for a.Send(slow.ID(), wire.Bodies, msg) {
	}
	l.sendControl(wire.Keepalive{})
	a.awaitSeen(t, seen{"down", slow.ID(), ""})
	a.logs.awaitLine(t, "neighbour down", "hold the most")
	testkit.Wait(t, "an empty budget", func() bool { return a.budget.used.Load() == 0 })
	a.Send(fast.ID(), wire.Bodies, []byte("quick"))
	fast.awaitSeen(t, seen{"bodies", a.ID(), "quick"})
	if n := count(a.history(), "down"); n != 1 {
		t.Errorf("%d neighbours were disconnected, want 1:\n%s", n, a.logs)
	}
}

// A neighbour that drains its queue too slowly is disconnected, even if each single message is written in
// time.
func TestSlowReaderIsDisconnected(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a, b := listen(t, 1, p.at(1)), listen(t, 2, p.at(2))
		b.addrs.bootstrap = mustParse(t, b, a.Addrs())
		a.timing.stall = a.timing.message / 2
		for _, n := range []*node{a.start(), b.start()} {
			t.Cleanup(func() { n.stop(t) })
		}
		a.awaitSeen(t, seen{"up", b.ID(), ""})
		b.awaitSeen(t, seen{"up", a.ID(), ""})
		release := b.holdUp()
		defer release()
		begun := time.Now()
		for a.Send(b.ID(), wire.Bodies, make([]byte, 128<<10)) {
		}
		a.logs.awaitLine(t, "neighbour down", "read 0 bytes")
		took := time.Since(begun)
		testkit.AtMost(t, "time until the reader is disconnected", took, a.timing.stall+2*wire.SilentKeepaliveEvery)
		if took < a.timing.stall {
			t.Errorf("it took %v", took)
		}
	})
}

// A link sends a keepalive at every third tick, and at each tick while nothing was received for longer than
// the interval of the other side's keepalives.
func TestKeepaliveTimer(t *testing.T) {
	for name, test := range map[string]struct {
		silent string // x: nothing was received since the last tick
		want   string // x: a keepalive is due
	}{
		"both live": {"..x..x..x..x", "..x..x..x..x"},
		"beats":     {"xx.xx.xx.xx.", "..x..x..x..x"},
		"cut":       {"..xxxxxxxx.xxx", "..x..xxxxx..x."},
	} {
		var p keepaliveTimer
		got, due := uint64(0), ""
		for _, silent := range test.silent {
			if silent == '.' {
				got++
			}
			due += map[bool]string{true: "x", false: "."}[p.tick(got)]
		}
		if due != test.want {
			t.Errorf("%s: due %s, want %s", name, due, test.want)
		}
	}
}

func TestDrainRate(t *testing.T) {
	const sec = time.Second
	type look struct {
		at              time.Duration
		waiting, drains int
		stalled         bool
		empty           int
	}
	for name, looks := range map[string][]look{
		"idle":            {{0, 0, 0, false, 0}, {100 * sec, 0, 0, false, 0}},
		"silent":          {{0, 9, 0, false, 0}, {59 * sec, 9, 0, false, 0}, {60 * sec, 9, 0, true, 0}},
		"dribbling":       {{0, 9, 0, false, 0}, {30 * sec, 9, 100, false, 0}, {60 * sec, 9, 200, true, 0}},
		"slow":            {{0, 9, 0, false, 0}, {59 * sec, 9, minDrain, false, 0}, {118 * sec, 9, minDrain, false, 0}, {119 * sec, 9, minDrain, true, 0}},
		"begun anew":      {{0, 9, 0, false, 0}, {59 * sec, 0, 9, false, 1}, {60 * sec, 9, 9, false, 1}, {118 * sec, 9, 9, false, 1}, {119 * sec, 9, 9, true, 1}},
		"little and soon": {{0, 9, 0, false, 0}, {60 * sec, 9, 9, false, 1}, {120 * sec, 9, 18, false, 2}},
		"seldom seen":     {{0, 9, 0, false, 0}, {500 * sec, 9, minDrain, false, 0}},
	} {
		var p drainRate
		for i, l := range looks {
			now, done := time.Unix(1e9, 0).Add(l.at), drainCount{l.drains, l.empty}
			if _, got := p.stalled(now, 60*sec, minDrain, l.waiting, done); got != l.stalled {
				t.Errorf("%s, look %d: stalled %v, want %v", name, i, got, l.stalled)
			}
		}
	}
}

// holdUp blocks the recorder's Receive until release is called.
func (r *recorder) holdUp() (release func()) {
	r.lock.Lock()
	defer r.lock.Unlock()
	hold := make(chan struct{})
	r.hold = hold
	return func() { close(hold) }
}

// rawStream opens a lane's stream without the link, as a malicious peer would.
func rawStream(t *testing.T, from, to *node, lane wire.Lane) network.Stream {
	t.Helper()
	s, err := from.libp2p.NewStream(context.Background(), to.self, from.protocol(lane))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestOversizeMessageClosesTheConnection(t *testing.T) {
	a, b := pairOf(t, nil, nil)
	limit := MaxMessage(wire.Bodies, a.cfg.Network.limits())
	if b.Send(a.ID(), wire.Bodies, make([]byte, limit+1)) {
		t.Error("Send of an oversize message returned true")
	}
	b.table.mu.RLock()
	l := b.table.neighbours[a.ID()]
	b.table.mu.RUnlock()
	l.send(wire.Bodies, outMessage{bytes: make([]byte, limit+1)})
	a.awaitSeen(t, seen{"down", b.ID(), ""})
	if got := valueOf(t, a.metrics.offences.WithLabelValues("malformed")); got != 1 {
		t.Errorf("%v offences counted", got)
	}
	a.await(t, "the reconnect", func(all []seen) bool { return count(all, "up") == 2 })
}

func TestSecondStreamOfALaneIsRefused(t *testing.T) {
	a, b := pairOf(t, nil, nil)
	b.Send(a.ID(), wire.Bodies, []byte("the first"))
	a.awaitSeen(t, seen{"bodies", b.ID(), "the first"})
	s := rawStream(t, b, a, wire.Bodies)
	wire.NewWriter(s).Write([]byte("x"))
	if _, err := s.Read(make([]byte, 1)); err == nil {
		t.Error("the stream is open")
	}
	b.Send(a.ID(), wire.Bodies, []byte("the first still works"))
	a.awaitSeen(t, seen{"bodies", b.ID(), "the first still works"})
}

func TestLowScoreDisconnectsForAWhile(t *testing.T) {
	dropped := make(chan string, 2)
	a, b := pairOf(t, func(c *Config) {
		c.OnDropped = func(p wire.PeerID, why string) { dropped <- string(p) + " " + why }
	}, nil)
	a.Charge(b.ID(), Forged, "a wrong root")
	if len(dropped) > 0 {
		t.Errorf("disconnected at the first offence: %s", <-dropped)
	}
	a.Charge(b.ID(), Forged, "a wrong root")
	if want := string(b.ID()) + " forged: a wrong root"; len(dropped) != 1 {
		t.Errorf("OnDropped was called %d times, want once", len(dropped))
	} else if got := <-dropped; got != want {
		t.Errorf("dropped %s, want %s", got, want)
	}
	b.logs.awaitLine(t, "peer said goodbye", "misbehaved", "a wrong root", "refused for 1m")
	a.awaitSeen(t, seen{"down", b.ID(), ""})
	b.logs.awaitLine(t, "cannot connect", "misbehaviour")
	if n := count(a.history(), "up"); n != 1 {
		t.Errorf("the peer came up %d times, want once", n)
	}
}

// Peers that deliver nothing are the maximum number of neighbours. The newest of them is replaced when this side has
// dialled another peer, and later also when another peer dials. Preferred neighbours are safe for a while.
func TestLargeIdleNeighboursAreReplaced(t *testing.T) {
	for name, c := range map[string]struct {
		preferred, dialled bool
		wait               time.Duration
		room               bool
	}{
		"asks too soon":                 {wait: time.Second},
		"asks after a while":            {wait: idleGrace, room: true},
		"asks, and all are preferred":   {wait: idleGrace, preferred: true},
		"asks long after that":          {wait: deliveredFor, preferred: true, room: true},
		"is dialled":                    {wait: time.Second, dialled: true, room: true},
		"is dialled, all are preferred": {wait: time.Second, dialled: true, preferred: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, p *packets) {
				var last *node
				a := listen(t, 1, p.at(1, func(c *Config) { c.MaxNeighbours = 2 }))
				if c.dialled {
					last = listen(t, 4, p.at(4))
					a.addrs.bootstrap = nil
				} else {
					last = listen(t, 4, p.at(4, bootstrap(a)))
				}
				idle := []*node{listen(t, 2, p.at(2, bootstrap(a))), listen(t, 3, p.at(3, bootstrap(a)))}
				for _, n := range append([]*node{a, last}, idle...) {
					t.Cleanup(func() { n.stop(t) })
				}
				a.start()
				for _, n := range idle {
					n.start()
					a.awaitSeen(t, seen{"up", n.ID(), ""})
					if c.preferred {
						a.Prefer(n.ID())
					}
					time.Sleep(time.Millisecond)
				}
				time.Sleep(c.wait)
				last.start()
				if c.dialled {
					a.dialNow(t, last)
				}
				time.Sleep(upkeep.FirstDelay / 2) // less than the replaced neighbour waits before it dials again
				if up := slices.Contains(a.Neighbours(), last.ID()); up != c.room {
					t.Errorf("the other is a neighbour: %v, want %v", up, c.room)
				}
				if newest := slices.Contains(a.Neighbours(), idle[1].ID()); newest == c.room {
					t.Errorf("the newest idle neighbour is still one: %v", newest)
				}
				if !slices.Contains(a.Neighbours(), idle[0].ID()) {
					t.Error("the oldest idle neighbour was replaced")
				}
			})
		})
	}
}

// dialNow connects a node to another, as its loop does.
func (n *node) dialNow(t *testing.T, to *node) {
	t.Helper()
	n.dial(t.Context(), peer.AddrInfo{ID: to.self, Addrs: to.libp2p.Addrs()})
}

func TestNeighboursAreBounded(t *testing.T) {
	a := startNode(t, 1, func(c *Config) { c.MaxNeighbours = 1 })
	b := startNode(t, 2, bootstrap(a))
	a.awaitSeen(t, seen{"up", b.ID(), ""})
	c := startNode(t, 3, bootstrap(a))
	c.logs.awaitLine(t, "peer said goodbye", "code=full")
	if got := a.Neighbours(); len(got) != 1 || got[0] != b.ID() {
		t.Errorf("neighbours %v", got)
	}
}

func TestAdvertisedAddresses(t *testing.T) {
	a := listen(t, 1, func(c *Config) { c.Advertise = []string{"/ip4/192.0.2.7/udp/7400/quic-v1"} })
	defer a.Close()
	if got, want := a.Addrs(), "/ip4/192.0.2.7/udp/7400/quic-v1/p2p/"+string(a.ID()); len(got) != 1 || got[0] != want {
		t.Errorf("addresses %v, want %s", got, want)
	}
	var addrs addresses
	both := mustAddrs(t, "/ip4/127.0.0.1/udp/1/quic-v1", "/ip4/192.0.2.7/udp/1/quic-v1")
	if got := addrs.advertised(both); len(got) != 1 || !got[0].Equal(both[1]) {
		t.Errorf("of %v the host advertises %v", both, got)
	}
	if got := addrs.advertised(both[:1]); len(got) != 1 {
		t.Errorf("with loopback alone the host advertises %v", got)
	}
}

func TestMetricsAreRegisteredAndCount(t *testing.T) {
	r := prometheus.NewRegistry()
	a, b := pairOf(t, func(c *Config) { c.Registerer = r }, nil)
	a.Send(b.ID(), wire.Blocks, make([]byte, 100))
	b.await(t, "the message", func(all []seen) bool { return count(all, "blocks") == 1 })
	if got := valueOf(t, b.metrics.bytesIn[wire.Blocks]); got != 104 {
		t.Errorf("%v bytes were received, want 104", got)
	}
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for _, f := range families {
		if f.GetName() == "grapevine_p2p_neighbours" {
			found = f.GetMetric()[0].GetGauge().GetValue() == 1
		}
	}
	if !found {
		t.Error("the gauge of neighbours is not 1")
	}
	a.stop(t)
	if families, _ := r.Gather(); len(families) != 0 {
		t.Errorf("%d families are left after Run", len(families))
	}
}

func TestPublishOfTooLargeAMessageIsAnError(t *testing.T) {
	a := listen(t, 1, nil)
	defer a.Close()
	if err := a.Publish(make([]byte, MaxPublish(a.cfg.Network.limits())+1)); err == nil {
		t.Error("an oversize message was published")
	}
	if err := a.Publish(make([]byte, MaxPublish(a.cfg.Network.limits()))); err != nil {
		t.Error(err)
	}
}

func TestHostCanCloseWithoutRun(t *testing.T) {
	a := listen(t, 1, nil)
	b := startNode(t, 2, bootstrap(a))
	b.logs.awaitLine(t, "host runs")
	for range 2 {
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	}
	if err := a.Run(context.Background(), a.recorder); err == nil {
		t.Error("a closed host ran")
	}
}
