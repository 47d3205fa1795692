package p2p

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/marcopolo/simnet"
	ma "github.com/multiformats/go-multiaddr"
)

// deaf returns a port on which a socket of one transport, UDP or TCP, does not answer, and whose other transport is free.
func deaf(t *testing.T, udp bool) (port int) {
	t.Helper()
	for range 20 {
		l, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		port = l.Addr().(*net.TCPAddr).Port
		u, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port})
		if err != nil { // another program has it
			l.Close()
			continue
		}
		if udp {
			l.Close()
			t.Cleanup(func() { u.Close() })
			return port
		}
		u.Close()
		t.Cleanup(func() { l.Close() })
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				c.Close()
			}
		}()
		return port
	}
	t.Fatal("no port is free for both UDP and TCP")
	return 0
}

// A bootstrap peer is reached even if the transport in its address, UDP or TCP, is blocked.
func TestBootstrapPeerIsReachedByTheOtherTransport(t *testing.T) {
	for name, blocked := range map[string]bool{"UDP is blocked": true, "TCP is blocked": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			port := deaf(t, blocked)
			ways := []string{fmt.Sprintf("/ip4/127.0.0.1/tcp/%d", port), fmt.Sprintf("/ip4/127.0.0.1/udp/%d/quic-v1", port)}
			open, named := ways[0], ways[1]
			if !blocked {
				open, named = named, open
			}
			b := listen(t, 2, func(c *Config) { c.Listen = []string{open} })
			a := listen(t, 1, func(c *Config) { c.Bootstrap = []string{named + "/p2p/" + string(b.ID())} })
			a.start()
			b.start()
			defer a.stop(t)
			defer b.stop(t)
			a.awaitSeen(t, seen{"up", b.ID(), ""})
		})
	}
}

// So is a member that is known only by its record. The other member accepts no connection, so it has to dial.
func TestLargeAdvertisedAddressIsReachedByTheOtherTransport(t *testing.T) {
	for name, blocksUDP := range map[string]bool{"UDP is blocked": true, "TCP is blocked": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			port := deaf(t, blocksUDP)
			open := fmt.Sprintf("/ip4/127.0.0.1/tcp/%d", port)
			advertised := fmt.Sprintf("/ip4/127.0.0.1/udp/%d/quic-v1", port)
			if !blocksUDP {
				open, advertised = advertised, open
			}

			first := startNode(t, 0, nil)
			member := startNode(t, 1, func(c *Config) {
				c.Bootstrap = first.Addrs()
				c.Listen, c.Advertise = []string{open}, []string{advertised}
			})
			other := startNode(t, 2, func(c *Config) { c.Bootstrap, c.Listen = first.Addrs(), nil })
			other.awaitSeen(t, seen{"up", member.ID(), ""})
		})
	}
}

// The error for a DNS name that cannot be resolved contains the name, and the next dial resolves it again.
func TestUnresolvedNameIsReported(t *testing.T) {
	b := listen(t, 2, nil)
	at := b.libp2p.Addrs()[0].String()
	a := listen(t, 1, func(c *Config) {
		c.Bootstrap = []string{strings.Replace(at, "/ip4/127.0.0.1", "/dns4/peer-0.example", 1) + "/p2p/" + string(b.ID())}
	})
	asked := 0
	a.dialer.lookup = func(_ context.Context, family, name string) ([]netip.Addr, error) {
		if asked++; asked == 1 || family != "ip4" || name != "peer-0.example" {
			return nil, errors.New("no such host")
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}
	a.start()
	b.start()
	defer a.stop(t)
	defer b.stop(t)
	a.awaitSeen(t, seen{"up", b.ID(), ""})
	if got := a.logs.String(); !strings.Contains(got, "the name peer-0.example cannot be resolved: no such host") {
		t.Errorf("the log does not contain the unknown name:\n%s", got)
	}
}

// A resolver asks the next name server only after 5 s without an answer. A peer still connects by name, and does not wait for a name if it has
// an IP address too.
func TestSilentNameServers(t *testing.T) {
	for _, test := range []struct {
		name   string
		withIP bool
		within time.Duration
	}{{"names", false, 12 * time.Second}, {"names and an address", true, 3 * time.Second}} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, p *packets) {
				b := listen(t, 2, p.at(2))
				at := b.Addrs()[0]
				ip := strings.Split(at, "/")[2]
				a := listen(t, 1, p.at(1, func(c *Config) {
					for _, name := range []string{"gone.example", "old.example", "peer.example"} {
						c.Bootstrap = append(c.Bootstrap, strings.Replace(at, "/ip4/"+ip, "/dns4/"+name, 1))
					}
					if test.withIP {
						c.Bootstrap = append(c.Bootstrap, at)
					}
				}))
				a.dialer.lookup = func(ctx context.Context, _, name string) ([]netip.Addr, error) {
					select {
					case <-ctx.Done():
						return nil, ctx.Err()
					case <-time.After(10*time.Second + time.Millisecond): // the third server answers
					}
					if name != "peer.example" {
						return nil, errors.New("no such host")
					}
					return []netip.Addr{netip.MustParseAddr(ip)}, nil
				}
				a.start()
				b.start()
				defer a.stop(t)
				defer b.stop(t)
				if time.Sleep(test.within); len(a.Neighbours()) != 1 {
					t.Errorf("no neighbour after %v:\n%s", test.within, a.logs.String())
				}
			})
		})
	}
}

// everywhere is a socket that listens on the unspecified address.
type everywhere struct{ net.PacketConn }

func (everywhere) LocalAddr() net.Addr { return &net.UDPAddr{IP: net.IPv4zero, Port: 7400} }

// A peer that was started before its machine had an address soon advertises the new one.
func TestAddressOfALateInterfaceIsAdvertised(t *testing.T) {
	machine := interfaceAddrs
	defer func() { interfaceAddrs = machine }()
	var up atomic.Bool
	interfaceAddrs = func() ([]ma.Multiaddr, error) {
		addrs := []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1")}
		if up.Load() {
			addrs = append(addrs, ma.StringCast("/ip4/192.0.2.7"))
		}
		return addrs, nil
	}
	inBubble(t, func(t *testing.T, p *packets) {
		a := listen(t, 1, p.at(1, func(c *Config) {
			open := c.ListenPacket
			c.Listen = []string{"/ip4/0.0.0.0/udp/7400/quic-v1"}
			c.ListenPacket = func(*net.UDPAddr) (net.PacketConn, error) {
				c, err := open(&net.UDPAddr{IP: simnet.IntToPublicIPv4(1), Port: 7400})
				return everywhere{c}, err
			}
		}))
		b := listen(t, 2, p.at(2))
		a.addrs.bootstrap = mustParse(t, a, b.Addrs())
		t.Cleanup(func() { a.stop(t) })
		t.Cleanup(func() { b.stop(t) })
		b.start()
		a.start()
		b.awaitSeen(t, seen{"up", a.ID(), ""})
		told := func() string { return strings.Join(b.Member(a.ID()).Addrs, " ") }
		time.Sleep(10 * time.Second)
		if got := told(); got != "/ip4/127.0.0.1/udp/7400/quic-v1" {
			t.Errorf("without an address: advertised %q", got)
		}
		up.Store(true)
		time.Sleep(20 * time.Second)
		if got := told(); got != "/ip4/192.0.2.7/udp/7400/quic-v1" {
			t.Errorf("20 s after it has an address: advertised %q", got)
		}
	})
}
