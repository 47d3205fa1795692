package address

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"

	"github.com/libp2p/go-netroute"
)

// Use says how likely other peers reach a machine at one of its addresses. A higher value is better.
type Use int

// The uses of an address.
const (
	Bridge       Use = iota - 2 // of a bridge for containers or virtual machines
	Unplugged                   // of an interface without a carrier
	Ordinary                    // also of an address that is not the machine's
	DefaultRoute                // the source address of a default route
	PeerRoute                   // the source address of the route to a bootstrap peer
)

// Machine has the IP addresses of a machine's interfaces.
type Machine map[netip.Addr]Use

// bridgeName matches the interfaces of Docker, Podman, Kubernetes, libvirt and their like. Names such as br0 are left
// out: these usually carry the machine's own traffic.
var bridgeName = regexp.MustCompile(
	`^(docker|br-|veth|podman|cni|flannel|cali|cilium|weave|kube-|nodelocaldns|virbr|lx[cd]br|incusbr|vmnet|vboxnet)`)

// ThisMachine reads the interfaces, and the routes to the bootstrap peers. It sends no packet. What the system does not
// reveal is left out, since the result only serves for an order and for advice.
func ThisMachine(bootstrap []string) Machine {
	m := Machine{}
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				m[prefix.Addr()] = useOf(i)
			}
		}
	}

	router, err := netroute.New()
	if err != nil {
		return m
	}
	markSource := func(to netip.Addr, use Use) {
		_, _, source, err := router.Route(to.AsSlice())
		if ip, ok := netip.AddrFromSlice(source); ok && err == nil {
			m[ip.Unmap()] = use
		}
	}
	// Only a default route leads to the addresses that are reserved for documentation.
	markSource(netip.MustParseAddr("203.0.113.1"), DefaultRoute)
	markSource(netip.MustParseAddr("2001:db8:ffff::1"), DefaultRoute)
	for _, full := range bootstrap {
		addr, _ := CutPeer(full)
		if ip := Split(addr).IP(); ip.IsValid() {
			markSource(ip, PeerRoute)
		}
	}
	return m
}

func useOf(i net.Interface) Use {
	switch {
	case bridgeName.MatchString(i.Name):
		return Bridge
	case i.Flags&net.FlagRunning == 0:
		return Unplugged
	}
	return Ordinary
}

// UseOf returns the use of a multiaddr.
func (m Machine) UseOf(addr string) Use { return m[Split(addr).IP()] }

// Expand predicts the addresses that a host would have with some listeners. As there, loopback addresses count only if
// there are no others.
func (m Machine) Expand(listen []string) (all []string) {
	for _, ip := range slices.SortedFunc(maps.Keys(m), netip.Addr.Compare) {
		for _, addr := range listen {
			p := Split(addr)
			isLinkLocal := ip.Is6() && ip.IsLinkLocalUnicast()
			if p.IP().IsUnspecified() && p.IP().Is4() == ip.Is4() && !isLinkLocal {
				all = append(all, p.At(ip).String())
			}
		}
	}
	for _, addr := range listen {
		if !Split(addr).IP().IsUnspecified() {
			all = append(all, addr)
		}
	}

	if slices.ContainsFunc(all, isExternal) {
		return slices.DeleteFunc(all, func(addr string) bool { return !isExternal(addr) })
	}
	return all
}

// Rank returns addresses with the most useful first. Equally useful ones keep their order.
func (m Machine) Rank(addrs []string) []string {
	return slices.SortedStableFunc(slices.Values(addrs), func(a, b string) int {
		return cmp.Compare(m.UseOf(b), m.UseOf(a))
	})
}

// AreBridges reports whether all addresses are those of bridges, which other machines do not miss.
func (m Machine) AreBridges(addrs []string) bool {
	return !slices.ContainsFunc(addrs, func(addr string) bool { return m.UseOf(addr) != Bridge })
}

// The limits of a member record.
const (
	MaxPublished = 8
	MaxLength    = 128
)

// Fit divides ranked addresses into those that a member record has room for, and the others.
func Fit(ranked []string) (published, omitted []string) {
	for _, addr := range ranked {
		if len(published) < MaxPublished && len(addr) <= MaxLength {
			published = append(published, addr)
		} else {
			omitted = append(omitted, addr)
		}
	}
	return published, omitted
}
