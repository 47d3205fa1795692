package check

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/reach"
)

// quicMTU is the smallest MTU with which QUIC works.
const quicMTU = 1330

// localWays is what this machine knows about the ways to other peers. It turns "no answer" into a cause.
type localWays struct {
	routes map[netip.Addr]address.Route
	hosts  string // the text of /etc/hosts
}

// readLocalWays looks up the routes of the visits that have failed.
func readLocalWays(targets []*target) localWays {
	hosts, _ := os.ReadFile("/etc/hosts") // a machine need not have it
	w := localWays{routes: map[netip.Addr]address.Route{}, hosts: string(hosts)}
	for _, t := range targets {
		for _, a := range t.attempts {
			ip := address.Split(a.Dialled).IP()
			if _, isKnown := w.routes[ip]; !isKnown && !a.IsReached() {
				w.routes[ip] = address.RouteTo(ip)
			}
		}
	}
	return w
}

// fault returns what this machine itself does to fail a visit, with the remedy, or "".
func (w localWays) fault(a reach.Attempt) string {
	to := address.Split(a.Dialled)
	route := w.routes[to.IP()]
	isUnanswered := a.Outcome == reach.Silent || a.Outcome == reach.NoRoute
	isDiscarded := a.Detail == syscall.EINVAL.Error() || a.Detail == syscall.EACCES.Error()

	switch {
	case !isUnanswered:
		return ""
	case a.Detail == syscall.EPERM.Error():
		return "this machine's own firewall blocks the packets: allow outbound UDP and TCP to port " + to.Port
	case isDiscarded:
		return fmt.Sprintf("a route of this machine discards the packets: see ip route get %s", to.Host)
	case route.IsMissing && a.Outcome == reach.NoRoute:
		return fmt.Sprintf("this machine has no route to %s: see that its link is up, and has a default route for IPv%s", to.Host, to.Version())
	case route.Use == address.Bridge:
		return fmt.Sprintf("this machine routes %s into its bridge %s: unless that peer runs in a container here, give the bridge another subnet",
			to.Host, route.Interface)
	case route.Use == address.Unplugged:
		return fmt.Sprintf("this machine's interface %s has no link: connect it", route.Interface)
	case route.MTU > 0 && route.MTU < quicMTU && to.Transport == address.QUIC:
		return fmt.Sprintf("this machine's interface %s has the MTU %d: raise it, since QUIC needs %d", route.Interface, route.MTU, quicMTU)
	}
	return ""
}

// describe says how a visit has left this machine, for a reader who knows what to expect.
func (w localWays) describe(a reach.Attempt) string {
	route := w.routes[address.Split(a.Dialled).IP()]
	switch {
	case route.Interface == "":
		return ""
	case route.Gateway.IsValid():
		return fmt.Sprintf("; sent by %s through the gateway %s", route.Interface, route.Gateway)
	}
	return fmt.Sprintf("; sent by %s without a gateway, since the netmask puts the address on that link", route.Interface)
}

// sourceOf returns where this machine has got the IP address of a name.
func (w localWays) sourceOf(name string) string {
	for line := range strings.Lines(w.hosts) {
		entry, _, _ := strings.Cut(line, "#")
		if slices.Contains(strings.Fields(entry), name) {
			return "/etc/hosts"
		}
	}
	return "DNS"
}

// doubtName returns the first step for a name at whose IP address nothing answers, or "" if the address is no name or
// the peer publishes it itself.
func (w localWays) doubtName(t *target, a reach.Attempt) string {
	name, ip := address.Split(a.Addr).Host, address.Split(a.Dialled).Host
	isConfirmed := slices.ContainsFunc(t.published, func(addr string) bool { return address.Split(addr).Host == ip })
	if ip == "" || ip == name || isConfirmed {
		return ""
	}
	return fmt.Sprintf("%s gives %s for %s: correct that entry if it is outdated; otherwise ", w.sourceOf(name), ip, name)
}
