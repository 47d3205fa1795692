package address

import (
	"net/netip"

	"github.com/libp2p/go-netroute"
)

// Route is the way by which this machine sends to an address. The zero value means that it is not known.
type Route struct {
	IsMissing bool
	Interface string
	Use       Use // of the interface: Ordinary, Bridge or Unplugged
	MTU       int
	Gateway   netip.Addr // zero: the address counts as being on the interface's own link
}

// RouteTo reads the routing table. It sends no packet.
func RouteTo(ip netip.Addr) Route {
	router, err := netroute.New()
	if err != nil || !ip.IsValid() || ip.IsLoopback() {
		return Route{}
	}
	i, next, _, err := router.Route(ip.AsSlice())
	if err != nil || i == nil {
		return Route{IsMissing: true}
	}

	gateway, _ := netip.AddrFromSlice(next)
	return Route{Interface: i.Name, Use: useOf(*i), MTU: i.MTU, Gateway: gateway.Unmap()}
}
