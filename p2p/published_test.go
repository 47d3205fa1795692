package p2p

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	ma "github.com/multiformats/go-multiaddr"

	"grapevine/internal/p2p/address"
	"grapevine/p2p/membership"
)

func TestContainerBridgesArePublishedLast(t *testing.T) {
	machine := address.Machine{
		netip.MustParseAddr("192.168.1.2"): address.Ordinary,
		netip.MustParseAddr("192.168.2.2"): address.DefaultRoute,
	}
	for i := range byte(4) {
		machine[netip.AddrFrom4([4]byte{172, 17 + i, 0, 1})] = address.Bridge
	}
	realAddrs := interfaceAddrs
	defer func() { interfaceAddrs, thisMachine = realAddrs, address.ThisMachine }()
	thisMachine = func([]string) address.Machine { return machine }
	interfaceAddrs = func() (all []ma.Multiaddr, _ error) {
		for ip := range machine {
			all = append(all, ma.StringCast("/ip4/"+ip.String()))
		}
		return all, nil
	}

	a := listen(t, 1, func(c *Config) { c.Listen = []string{"/ip4/0.0.0.0/udp/0/quic-v1", "/ip4/0.0.0.0/tcp/0"} })
	defer a.Close()
	var hosts []string
	for _, addr := range a.info().Addrs {
		hosts = append(hosts, address.Split(addr).Host)
	}
	if got := strings.Join(slices.Compact(hosts), " "); got != "192.168.2.2 192.168.1.2 172.17.0.1 172.18.0.1" {
		t.Fatalf("it publishes %s", got)
	}
	a.logs.awaitLine(t, "INFO", "not published", "172.20.0.1")
}

func TestAdvertisedAddressesKeepTheirOrderAndOmissionsAreLogged(t *testing.T) {
	if address.MaxPublished != membership.MaxAddrs || address.MaxLength != membership.MaxAddr {
		t.Fatal("package address does not have the limits of a member record")
	}
	advertise := []string{"/dns/" + strings.Repeat("long.", 30) + "example/tcp/1"}
	for i := 9; i > 0; i-- {
		advertise = append(advertise, fmt.Sprintf("/ip4/192.0.2.%d/tcp/1", i))
	}

	a := listen(t, 1, func(c *Config) { c.Advertise = advertise })
	defer a.Close()
	if got := a.info().Addrs; !slices.Equal(got, advertise[1:9]) {
		t.Fatalf("it publishes %q, want %q", got, advertise[1:9])
	}
	a.logs.awaitLine(t, "WARN", "not published", advertise[0]+" "+advertise[9])
}

func TestAdvertisedAddressWithoutListenerIsLogged(t *testing.T) {
	a := listen(t, 1, func(c *Config) { c.Advertise = []string{"/ip6/2001:db8::1/udp/9701/quic-v1"} })
	defer a.Close()
	if log := a.logs.String(); !strings.Contains(log, "listen has no IPv6 address") {
		t.Errorf("the log does not name listen:\n%s", log)
	}
}
