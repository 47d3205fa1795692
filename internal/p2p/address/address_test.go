package address

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestConflictsAreNamed(t *testing.T) {
	const (
		usual  = "/ip4/0.0.0.0/udp/9701/quic-v1 /ip4/0.0.0.0/tcp/9701"
		local  = "/ip4/127.0.0.1/tcp/9701"
		remote = "/dns/bob.example/udp/9701/quic-v1/p2p/ID"
	)
	machine := Machine{netip.MustParseAddr("10.0.0.1"): DefaultRoute, netip.MustParseAddr("10.0.1.1"): Ordinary}
	for _, c := range []struct{ listen, advertise, bootstrap, want string }{
		{usual, "", remote, ""},
		{usual, "/ip4/10.0.0.1/tcp/9701/ /dns/alice.example/udp/9701/quic-v1", remote, ""},
		{usual, "/ip4/192.0.2.1/tcp/443", "/dnsaddr/example.com/p2p/ID", ""}, // port forwarding
		{local, "/ip4/127.0.0.1/tcp/1", local + "/p2p/ID", ""},
		{usual, "/ip6/2001:db8::1/tcp/9701", "", "no IPv6 address for TCP put /ip6/::/tcp/9701 into listen"},
		{usual, "/dns6/alice.example/udp/9701/quic-v1", "", "no IPv6 address for QUIC"},
		{"/ip6/::/tcp/9701", "/ip4/192.0.2.1/tcp/9701", "", "no IPv4 address"},
		{"/ip4/0.0.0.0/tcp/9701", "/ip4/192.0.2.1/udp/9701/quic-v1", "", "no QUIC address"},
		{"", "/ip4/192.0.2.1/tcp/9701", "", "no TCP address"},
		{local, "/ip4/192.0.2.1/tcp/9701", "", "only loopback"},
		{usual, "/ip4/10.0.0.1/tcp/9702", "", "another port"},
		{"/ip4/10.0.1.1/tcp/9701", "/ip4/10.0.0.1/tcp/9701", "", "another address"},
		{usual, "/ip4/0.0.0.0/tcp/9701", "", "nobody can dial"},
		{usual, local, remote, "other machines cannot reach"},
		{local, "", remote, "cannot reach this orderer"},
		{usual, "/ip4/192.0.2.1/udp/9701", "", "neither QUIC nor TCP"},
		{usual, "", "/ip4/192.0.2.1/tcp/9701/quic-v1/p2p/ID", "neither QUIC nor TCP"},
	} {
		s := Settings{strings.Fields(c.listen), strings.Fields(c.advertise), strings.Fields(c.bootstrap), true}
		got := s.Conflicts(machine)
		if (len(got) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%+v: the conflicts are %q, want %q", s, got, c.want)
		}
	}
}

func TestBridgesAreKnownByName(t *testing.T) {
	for name, want := range map[string]Use{
		"docker0": Bridge, "br-0123456789ab": Bridge, "cni0": Bridge, "eth0": Ordinary, "br0": Ordinary, "wg0": Ordinary,
	} {
		if got := useOf(net.Interface{Name: name, Flags: net.FlagRunning}); got != want {
			t.Errorf("%s has the use %d, want %d", name, got, want)
		}
	}
}

func TestEachAddressHasOneFallback(t *testing.T) {
	got := WithFallbacks([]string{"/dns/a/udp/1/quic-v1", "/ip6/::1/tcp/2", "/dns/a/tcp/1", "/dnsaddr/b"})
	want := []string{"/dns/a/udp/1/quic-v1", "/dns/a/tcp/1", "/ip6/::1/tcp/2", "/ip6/::1/udp/2/quic-v1", "/dnsaddr/b"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
