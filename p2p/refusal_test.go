package p2p

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

func peerID(i int) string { return genesis.PeerID(testKey(i).Public()) }

func TestOtherNetworkIsReportedToTheDialler(t *testing.T) {
	a := startNode(t, 1, nil)
	b := startNode(t, 2, func(c *Config) {
		c.Network = testNetwork(t, "another")
		c.Bootstrap = a.Addrs()
	})
	b.logs.awaitLine(t, "level=ERROR", "cannot connect", "another network",
		a.cfg.Network.ID.String(), b.cfg.Network.ID.String(), "genesis.json", string(a.ID()))
	if n := len(a.history()) + len(b.history()); n != 0 {
		t.Errorf("%d events of neighbours", n)
	}
}

// Two peers whose genesis files differ only in formatting report, in their logs and Goodbyes, which file was changed.
func TestEditedGenesisIsReported(t *testing.T) {
	written := testGenesis(t, "test")
	edited, err := genesis.Parse([]byte(strings.ReplaceAll(string(written.Bytes()), "\n", "\r\n")))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		ours, theirs     *genesis.Genesis
		forThem, forUs   string
		whoseCopyIsRight string
	}{
		{written, edited, "your genesis.json says the same as mine, but has the line ends of Windows", "the peer's genesis.json says the same as ours, but has the line ends of Windows", "a copy of ours"},
		{edited, written, "my genesis.json says the same as yours, but has the line ends of Windows", "our genesis.json says the same as the peer's, but has the line ends of Windows", "a copy of the peer's"},
	} {
		h := &Host{cfg: Config{Network: networkOf(c.ours)}, versionLow: versionLow, versionHigh: versionHigh}
		bye, text := h.check(wire.Hello{Genesis: c.theirs.ID(), VersionLow: versionLow, VersionHigh: versionHigh})
		if bye == nil || bye.Code != wire.WrongNetwork || !strings.Contains(bye.Text, c.forThem) || len(bye.Text) > wire.MaxText {
			t.Errorf("the peer gets %+v, want %q", bye, c.forThem)
		}
		if !strings.Contains(text, c.forUs) || !strings.Contains(text, c.whoseCopyIsRight) {
			t.Errorf("the own log has %q, want %q, and to take %s", text, c.forUs, c.whoseCopyIsRight)
		}
	}
}

func TestOtherVersionIsReportedToTheDialler(t *testing.T) {
	a := startNode(t, 1, nil)
	b := listen(t, 2, bootstrap(a))
	b.versionLow, b.versionHigh = versionHigh+1, versionHigh+2
	b.start()
	defer b.stop(t)
	b.logs.awaitLine(t, "level=ERROR", "cannot connect", fmt.Sprintf("versions %d to %d", versionLow, versionHigh),
		fmt.Sprintf("we speak %d to %d", b.versionLow, b.versionHigh), "update")
	a.logs.awaitLine(t, "refused a peer", fmt.Sprintf("versions %d to %d", b.versionLow, b.versionHigh))
}

func TestNotAdmitted(t *testing.T) {
	for _, transport := range []string{"/ip4/127.0.0.1/udp/0/quic-v1", "/ip4/127.0.0.1/tcp/0"} {
		list := testNetwork(t, "test", peerID(1))
		a := startNode(t, 1, func(c *Config) {
			c.Network = list
			c.Listen = []string{transport}
		})
		// By the dialler's list it is admitted. That the networks differ as well does not show: a closes the
		// connection before the Hellos.
		b := startNode(t, 2, func(c *Config) {
			c.Network = testNetwork(t, "test", peerID(1), peerID(2))
			c.Bootstrap = a.Addrs()
		})
		b.logs.awaitLine(t, "cannot connect", "admit")
		a.logs.awaitLine(t, "turned away", "does not admit", peerID(2), "127.0.0.1")
		if len(a.history()) != 0 {
			t.Errorf("%s: events of neighbours: %v", transport, a.history())
		}
	}
}

// Peers that are not admitted are logged once a minute at most.
func TestLogOfRefusedPeersIsLimited(t *testing.T) {
	logs := newLogs()
	g := newGate(peer.ID("self"), Config{Network: testNetwork(t, "test", peerID(1)), Logger: logs.logger()}, nil, nil)
	from, err := ma.NewMultiaddr("/ip4/192.0.2.1/tcp/7")
	if err != nil {
		t.Fatal(err)
	}
	begun := time.Unix(1e9, 0)
	for second := range 150 {
		g.logNotAdmitted(begun.Add(time.Duration(second)*time.Second), peer.ID("stranger"), from)
	}
	if text := logs.String(); strings.Count(text, "turned away") != 3 || strings.Count(text, "more_since_last=59") != 2 {
		t.Errorf("the log is\n%s", text)
	}
}

// Two nodes with one identity are not connected to each other, but both are to a third.
func TestYoungerOfTwoNodesWithOneIdentityStops(t *testing.T) {
	for _, test := range []struct {
		name  string
		third int // the third host, whose ID is lower or higher than that of the two nodes
	}{{"the third chooses", 0}, {"the twins choose", 1}} {
		t.Run(test.name, func(t *testing.T) {
			low, high := 1, 2
			if peerID(low) > peerID(high) {
				low, high = high, low
			}
			third, twins := low, high
			if test.third == 1 {
				third, twins = high, low
			}
			inBubble(t, func(t *testing.T, p *packets) {
				a := startNode(t, third, p.at(0))
				older := startNode(t, twins, p.at(1, bootstrap(a)))
				a.awaitSeen(t, seen{"up", older.ID(), ""})
				younger := listen(t, twins, p.at(2, bootstrap(a))).start()
				<-younger.ended
				if !errors.Is(younger.err, ErrSameIdentity) || !strings.Contains(younger.err.Error(), "key of its own") {
					t.Errorf("the younger's Run returned %v", younger.err)
				}
				a.logs.awaitLine(t, "two nodes run with one identity")
				if !older.Send(a.ID(), wire.Blocks, []byte("still here")) {
					t.Error("the older node is no neighbour any more")
				}
				a.awaitSeen(t, seen{"blocks", older.ID(), "still here"})
				if n := count(a.history(), "down"); n != 0 {
					t.Errorf("the older node was disconnected %d times", n)
				}
			})
		})
	}
}

// The younger of two nodes with one identity stops, even if it was the first to connect.
func TestYoungerStopsEvenIfItWasFirst(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a := startNode(t, 1, p.at(0))
		older := listen(t, 2, p.at(1, bootstrap(a)))
		time.Sleep(time.Nanosecond) // so that their start times differ
		younger := listen(t, 2, p.at(2, bootstrap(a))).start()
		a.awaitSeen(t, seen{"up", younger.ID(), ""})
		older.start()
		t.Cleanup(func() { older.stop(t) })
		<-younger.ended
		if !errors.Is(younger.err, ErrSameIdentity) {
			t.Errorf("the younger's Run returned %v", younger.err)
		}
		older.awaitSeen(t, seen{"up", a.ID(), ""})
	})
}

func TestGoodbyeWithoutProofStopsNobody(t *testing.T) {
	h := listen(t, 1, nil)
	defer h.Close()
	other := listen(t, 1, nil) // with the same key; which one is older is seen below
	defer other.Close()
	older, younger := h, other
	if other.started.Before(h.started) {
		older, younger = other, h
	}
	proof := older.probeReply(younger.instance)
	tests := []struct {
		name   string
		change func(*wire.ProbeReply)
		want   bool
	}{
		{"a proof", func(*wire.ProbeReply) {}, true},
		{"other instance", func(a *wire.ProbeReply) { a.Instance++ }, false},
		{"about another rival", func(a *wire.ProbeReply) { *a = older.probeReply(younger.instance + 1) }, false},
		{"of a younger node", func(a *wire.ProbeReply) { *a = younger.probeReply(older.instance) }, false},
		{"of itself", func(a *wire.ProbeReply) { *a = younger.probeReply(younger.instance) }, false},
		{"older than signed", func(a *wire.ProbeReply) { a.Started = a.Started.Add(-1) }, false},
	}
	for _, test := range tests {
		a := proof
		test.change(&a)
		if got := younger.provesOlderRival(&a); got != test.want {
			t.Errorf("%s: yields %v, want %v", test.name, got, test.want)
		}
	}
	if younger.provesOlderRival(nil) {
		t.Error("yields without a proof")
	}
}

func TestPortInUse(t *testing.T) {
	for _, transport := range []string{"/ip4/127.0.0.1/udp/0/quic-v1", "/ip4/127.0.0.1/tcp/0"} {
		a := listen(t, 1, func(c *Config) { c.Listen = []string{transport} })
		taken := a.swarm.ListenAddresses()[0].String()
		_, err := Listen(Config{Key: testKey(2), Network: testNetwork(t, "test"), Listen: []string{taken}})
		if !errors.Is(err, ErrPortInUse) || !strings.Contains(err.Error(), taken) || !strings.Contains(err.Error(), "another listen address") {
			t.Errorf("%s: error %v", transport, err)
		}
		if err := a.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestConfigErrorsNameTheValue(t *testing.T) {
	for _, test := range []struct {
		change func(*Config)
		want   string
	}{
		{func(c *Config) { c.Network = Network{} }, "Network"},
		{func(c *Config) { c.Listen = []string{"localhost:80"} }, `listen address "localhost:80"`},
		{func(c *Config) { c.Listen = []string{"/ip4/1.2.3.4/udp/1/quic-v1/p2p/" + peerID(1)} }, "leave out /p2p/"},
		{func(c *Config) { c.Advertise = []string{"x"} }, `advertise address "x"`},
		{func(c *Config) { c.Bootstrap = []string{"/ip4/1.2.3.4/udp/1/quic-v1"} }, "peer ID at the end"},
		{func(c *Config) { c.Software = strings.Repeat("x", 65) }, "at most 64"},
		{func(c *Config) { c.Listen = []string{"/ip4/192.0.2.1/udp/7400/quic-v1"} }, "does not have the address"},
		{func(c *Config) { c.Listen = []string{"/ip4/127.0.0.1/sctp/1"} }, "/sctp/1"},
	} {
		cfg := Config{Key: testKey(1), Network: testNetwork(t, "test")}
		test.change(&cfg)
		if _, err := Listen(cfg); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("error %v, want %q in it", err, test.want)
		}
	}
}

// A connection that has passed the gater just before its peer is refused is closed when it comes up.
func TestRefusedPeersConnectionIsClosedWhenItComesUp(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a := listen(t, 1, p.at(1))
		a.gate.refused = func(time.Time, wire.PeerID) bool { return false } // as if it had asked before the refusal
		a.start()
		t.Cleanup(func() { a.stop(t) })
		s := newStranger(t, p, a)
		s.greet()
		a.Charge(s.id(), Forged, "a test")
		a.Charge(s.id(), Forged, "a test")
		a.awaitSeen(t, seen{"down", s.id(), ""})
		testkit.Wait(t, "no connection", func() bool { return len(s.Network().ConnsToPeer(a.self)) == 0 })
		s.SetStreamHandler(a.protocol(wire.Control), func(network.Stream) {})
		if err := s.Connect(t.Context(), peer.AddrInfo{ID: a.self, Addrs: a.libp2p.Addrs()}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * a.timing.goodbye)
		if n := len(a.swarm.ConnsToPeer(s.ID())); n != 0 {
			t.Errorf("a refused peer has %d connections", n)
		}
	})
}

// Events of a link that has ended create no pairing, which nothing would remove, and which would prevent
// dials.
func TestLateEventsCreateNoPairing(t *testing.T) {
	a, b := pairOf(t, nil, nil)
	a.table.mu.RLock()
	l := a.table.neighbours[b.ID()]
	a.table.mu.RUnlock()
	b.stop(t)
	a.awaitSeen(t, seen{"down", b.ID(), ""})
	testkit.Wait(t, "no neighbour", func() bool { return len(a.Neighbours()) == 0 })
	a.post(beginReceived{l})
	a.post(probeReplyReceived{l, wire.ProbeReply{}})
	a.post(helloReceived{l, l.peerHello()})
	a.Members() // returns when the loop has handled the events above
	a.stop(t)
	if len(a.pairings.byPeer) != 0 {
		t.Errorf("%d pairings are left without a connection", len(a.pairings.byPeer))
	}
}
