package p2p

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"math/big"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/core/sec"
	libp2ptls "github.com/libp2p/go-libp2p/p2p/security/tls"

	"grapevine/internal/p2p/libp2phost"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

// early is a security transport like that of a peer whose clock is two hours ahead.
type early struct{ identity *libp2ptls.Identity }

func newEarly(key crypto.PrivKey) (*early, error) {
	begin := time.Now().Add(2*time.Hour - time.Hour) // libp2p's certificates are valid from an hour before the current time
	id, err := libp2ptls.NewIdentity(key, libp2ptls.WithCertTemplate(&x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: begin, NotAfter: begin.Add(time.Hour * 24 * 365), Subject: pkix.Name{SerialNumber: "1"},
	}))
	return &early{id}, err
}

func (e *early) ID() protocol.ID { return libp2ptls.ID }

func (e *early) SecureInbound(ctx context.Context, c net.Conn, p peer.ID) (sec.SecureConn, error) {
	cfg, _ := e.identity.ConfigForPeer(p)
	if err := tls.Server(c, cfg).HandshakeContext(ctx); err != nil {
		return nil, err
	}
	return nil, errors.New("a certificate that begins in an hour was taken")
}

func (e *early) SecureOutbound(context.Context, net.Conn, peer.ID) (sec.SecureConn, error) {
	return nil, errors.New("it dials nobody")
}

// A host whose clock is hours behind cannot connect to any peer, and reports the clock as the cause until it
// has a neighbour.
func TestClockBehindIsReported(t *testing.T) {
	key, _, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	ahead, err := newEarly(key)
	if err != nil {
		t.Fatal(err)
	}
	other, err := libp2phost.New(libp2phost.Config{Key: key, TCP: []sec.SecureTransport{ahead}})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if err := libp2phost.Listen(other, "/ip4/127.0.0.1/tcp/0"); err != nil {
		t.Fatal(err)
	}
	n := startNode(t, 1, func(c *Config) {
		c.Listen = append(c.Listen, "/ip4/127.0.0.1/tcp/0")
		c.Bootstrap = []string{other.Addrs()[0].String() + "/p2p/" + other.ID().String()}
	})
	n.logs.awaitLine(t, "cannot connect", "clock shows", "begins later", "NTP", "restart that peer")
	if err := n.ClockError(); err == nil || !strings.Contains(err.Error(), "set the clock") {
		t.Errorf("Barred returns %v", err)
	}
	friend := startNode(t, 2, bootstrap(n))
	awaitMesh(t, friend, 1)
	awaitMesh(t, n, 1)
	testkit.Wait(t, "nothing that bars it", func() bool { return n.ClockError() == nil })
}

// A peer keeps the certificate that it has made with a fast clock.
func TestPeerThatStartedWithAFastClockIsReachedOverTCP(t *testing.T) {
	key := testkit.Must(libp2phost.PrivateKey(testKey(2)))
	securities := testkit.Must(libp2phost.Securities(key, nil))
	isTLS := func(s sec.SecureTransport) bool { return s.ID() == libp2ptls.ID }
	securities[slices.IndexFunc(securities, isTLS)] = testkit.Must(newEarly(key))
	ahead := testkit.Must(libp2phost.New(libp2phost.Config{Key: key, TCP: securities}))
	defer ahead.Close()
	testkit.NoError(t, libp2phost.Listen(ahead, "/ip4/127.0.0.1/tcp/0"))

	n := startNode(t, 1, nil)
	testkit.NoError(t, n.libp2p.Connect(t.Context(), peer.AddrInfo{ID: ahead.ID(), Addrs: ahead.Addrs()}))
}

// The offset of a neighbour's clock is known from its Hello on, and logged if it is large.
func TestClocksAreCompared(t *testing.T) {
	withStranger(t, func(t *testing.T, a *node, s *stranger) {
		st := s.open(wire.Control)
		hello := a.hello()
		hello.Instance++
		hello.Clock = time.Now().Add(-2 * time.Hour)
		s.say(st, hello)
		if s.id() < a.ID() {
			s.say(st, wire.Begin{})
		}
		a.awaitSeen(t, seen{"up", s.id(), ""})
		a.logs.awaitLine(t, "clock differs", "ahead=1h59m")
		if ahead, of := a.table.medianClockOffset(time.Now()); of != 1 || ahead.low > -2*time.Hour || ahead.high < -2*time.Hour {
			t.Errorf("%d neighbours' clocks are between %v and %v ahead", of, ahead.low, ahead.high)
		}

		// The two then exchange clock readings, and know the offset to within half a round trip.
		var asked wire.Keepalive
		for range 2 { // the first was sent before
			s.hears(func(m wire.ControlMessage) (is bool) {
				asked, is = m.(wire.Keepalive)
				return is
			})
			if off := asked.SenderClock.Add(-2 * time.Hour).Sub(asked.ReceiverClock); off < 0 || off > time.Second {
				t.Errorf("the keepalive's reading of the stranger's clock is %v old, want at most 1 s", off)
			}
		}
		s.say(st, wire.Keepalive{SenderClock: time.Now().Add(300 * time.Millisecond), ReceiverClock: asked.SenderClock})
		testkit.Wait(t, "a clock that was set", func() bool { return a.ClockOffset(s.id()) > 0 })
		if off := a.ClockOffset(s.id()) - 300*time.Millisecond; off.Abs() > 50*time.Millisecond {
			t.Errorf("the offset of a clock that is 300 ms ahead is wrong by %v", off)
		}
		if a.ClockOffset("somebody else") != a.ClockOffset(s.id()) || a.ClockOffset(a.ID()) != 0 {
			t.Errorf("the offset of unknown clocks is %v, want the neighbour's, and the own one %v, want 0", a.ClockOffset("somebody else"), a.ClockOffset(a.ID()))
		}
	})
}

func TestClocksAreComparedThroughSlowLinks(t *testing.T) {
	type answer struct{ at, there, back, theirs, set time.Duration } // time of the request, delays of both ways, the peer's clock offset, and a step of the own clock
	const ms = time.Millisecond
	for _, c := range []struct {
		name            string
		answers         []answer
		low, high, like time.Duration
	}{
		{"a clock that may be right", []answer{{0, 40 * ms, 60 * ms, 5 * ms, 0}}, -55 * ms, 45 * ms, 0},
		{"a clock that is ahead", []answer{{0, 40 * ms, 40 * ms, 300 * ms, 0}}, 260 * ms, 340 * ms, 300 * ms},
		{"delays in different directions give both bounds", []answer{{0, 100 * ms, 0, 0, 0}, {0, 0, 100 * ms, 0, 0}}, 0, 0, 0},
		{"a slow answer does not widen the range", []answer{{0, ms, ms, 9 * ms, 0}, {0, 900 * ms, 900 * ms, 9 * ms, 0}}, 8 * ms, 10 * ms, 9 * ms},
		{"clocks drift", []answer{{0, ms, ms, 0, 0}, {10 * time.Second, 90 * ms, 90 * ms, 0, 0}}, -11 * ms, 11 * ms, 0},
		{"the peer's clock was set", []answer{{0, ms, ms, 0, 0}, {time.Second, ms, ms, -time.Hour, 0}}, -time.Hour - ms, -time.Hour + ms, -time.Hour},
		{"the own clock was set", []answer{{0, ms, ms, 0, 0}, {0, ms, ms, -time.Hour, time.Hour}}, -time.Hour - ms, ms, 0},
		{"the own clock was set, and another answer came", []answer{{0, ms, ms, 0, 0}, {0, ms, ms, -time.Hour, time.Hour}, {0, ms, ms, -time.Hour, time.Hour}}, -time.Hour - ms, -time.Hour + ms, -time.Hour},
		{"the machine slept", []answer{{0, ms, ms, 0, 0}, {0, ms, ms, 0, time.Hour}}, -time.Hour - ms, time.Hour + ms, 0},
	} {
		var s offsetRange
		begin := time.Unix(1_700_000_000, 0)
		for _, a := range c.answers {
			asked := begin.Add(a.at)
			said := asked.Add(a.there + a.theirs)
			came := asked.Add(a.there + a.back)
			s.narrow(offsetRange{said.Sub(came), said.Sub(asked), begin.Add(a.at), a.set})
		}
		if s.low != c.low || s.high != c.high || s.estimate() != c.like {
			t.Errorf("%s: between %v and %v ahead, likely %v; want %v, %v and %v", c.name, s.low, s.high, s.estimate(), c.low, c.high, c.like)
		}
	}
}

// One of three clocks is wrong, and all three hosts detect which.
func TestMedianClockExcludesAWrongOne(t *testing.T) {
	off := func(by time.Duration) offsetRange {
		return offsetRange{low: by - time.Millisecond, high: by + time.Millisecond}
	}
	if got := median([]offsetRange{off(time.Hour), off(0)}).estimate(); got != 0 {
		t.Errorf("by a right clock the median of the others is %v ahead, want 0", got)
	}
	if got := median([]offsetRange{off(-time.Hour), off(-time.Hour)}).estimate(); got != -time.Hour {
		t.Errorf("by the wrong clock the median of the others is %v ahead, want -1h", got)
	}
}

// Neighbours that this side has not selected do not influence the median clock, however many there are.
func TestUnselectedNeighboursDoNotSetTheMedianClock(t *testing.T) {
	now := time.Now()
	h := &Host{clocks: clocks{started: now}, table: linkTable{neighbours: map[wire.PeerID]*link{}}}
	add := func(n int, named bool, ahead time.Duration) {
		for range n {
			h.table.neighbours[wire.PeerID(strconv.Itoa(len(h.table.neighbours)))] = &link{host: h, selected: named, clockOffset: offsetRange{low: ahead, high: ahead, at: now}}
		}
	}
	add(5, false, time.Hour)
	if ahead, of := h.table.medianClockOffset(now); of != 5 || ahead.estimate() != time.Hour {
		t.Errorf("the median of %d inbound neighbours' clocks is %v ahead, want 1h of 5", of, ahead.estimate())
	}
	add(minClocks, true, time.Second)
	if ahead, of := h.table.medianClockOffset(now); of != minClocks || ahead.estimate() != time.Second {
		t.Errorf("the median of %d selected neighbours' clocks is %v ahead, want 1s of these alone", of, ahead.estimate())
	}
}

func TestRejectedCertificateIsExplained(t *testing.T) {
	if !isCertificateRefused(errors.New("CRYPTO_ERROR 0x12a (remote): tls: bad certificate")) || isCertificateRefused(errors.New("EOF")) || isCertificateRefused(nil) {
		t.Error("QUIC's text of a TLS alert is not recognised, or another text is")
	}
}
