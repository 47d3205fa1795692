package check

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"

	"grapevine/genesis"
	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/visit"
)

// checkListeners holds the addresses on which the peer listens against those that it publishes.
func checkListeners(p Peer, s state) (lines Lines) {
	for _, addr := range p.Listen {
		parts := address.Split(addr)
		switch {
		case !s.isStopped:
		case !parts.IP().IsValid():
			lines.add(Fail, "listen", addr, "it is no IP address with QUIC or TCP",
				"write it as /ip4/0.0.0.0/udp/9701/quic-v1 or /ip4/0.0.0.0/tcp/9701")
		case parts.Transport == address.QUIC:
			lines.addBind("listen", addr, tryBind("udp"+parts.Version(), parts.HostPort()))
		default:
			lines.addBind("listen", addr, tryBind("tcp"+parts.Version(), parts.HostPort()))
		}
	}

	machine := address.ThisMachine(p.Bootstrap)
	settings := address.Settings{
		Listen: p.Listen, Advertise: p.Advertise, Bootstrap: p.Bootstrap, IsOrderer: s.rules.IsOrderer(p.Key.Public()),
	}
	for _, conflict := range settings.Conflicts(machine) {
		lines.add(Warn, "addresses", "the settings", conflict.Problem, conflict.Remedy)
	}

	planned, omitted := plannedAddrs(p, machine)
	published := publishedAddrs(p, s)
	isMissing := func(addr string) bool { return !slices.ContainsFunc(published, address.Split(addr).Is) }
	switch {
	case len(p.Advertise) > 0 && slices.ContainsFunc(planned, isMissing):
		lines.add(Warn, "addresses", "published", join(published)+", but advertise has "+join(planned),
			"restart the peer, and see that no flag or variable overrides the setting")
	case len(p.Advertise) > 0 && len(omitted) > 0:
		lines.add(Warn, "addresses", "published", "there is no room for "+join(omitted),
			"set advertise to the addresses that other peers need")
	case len(omitted) > 0: // the visits of other peers show whether one is missed
		lines.pass("addresses", "published", fmt.Sprintf("%s; %d less useful ones are omitted", join(published), len(omitted)))
	case len(published) == 0:
		lines.pass("addresses", "published", "none, so this peer only dials out")
	default:
		lines.pass("addresses", "published", join(published))
	}
	return append(lines, checkOwnEntries(p, published)...)
}

// checkOwnEntries examines the peer's own addresses in bootstrap. It skips them, but the others usually have the same
// list.
func checkOwnEntries(p Peer, published []string) (lines Lines) {
	for _, full := range p.Bootstrap {
		addr, id := address.CutPeer(full)
		port := address.Split(addr).Port
		hasPort := func(other string) bool { return address.Split(other).Port == port }
		if id == genesis.PeerID(p.Key.Public()) && port != "" && !slices.ContainsFunc(published, hasPort) {
			lines.add(Warn, "addresses", "its own address in bootstrap", addr+" has a port that this peer does not publish",
				"correct listen or advertise, or else bootstrap at all peers")
		}
	}
	return lines
}

// plannedAddrs returns the addresses that a start with these settings would publish, and those that it would omit.
func plannedAddrs(p Peer, machine address.Machine) (published, omitted []string) {
	if len(p.Advertise) > 0 {
		return address.Fit(p.Advertise)
	}
	return address.Fit(machine.Rank(machine.Expand(p.Listen)))
}

// publishedAddrs returns the addresses of the running peer, or else the planned ones.
func publishedAddrs(p Peer, s state) (addrs []string) {
	if s.status == nil {
		addrs, _ = plannedAddrs(p, address.ThisMachine(p.Bootstrap))
		return addrs
	}
	for _, full := range s.status.Addrs {
		addr, _ := address.CutPeer(full)
		addrs = append(addrs, addr)
	}
	return addrs
}

// checkAdvertisedNames finds names that lead to no listener. Other organisations may have other name servers, so
// these are only warnings.
func checkAdvertisedNames(ctx context.Context, p Peer) (lines Lines) {
	ctx, cancel := context.WithTimeout(ctx, visit.Timeout)
	defer cancel()

	seen := map[string]bool{}
	for _, addr := range p.Advertise {
		parts := address.Split(addr)
		if parts.Transport == "" || parts.IP().IsValid() || seen[parts.Host] {
			continue
		}
		seen[parts.Host] = true

		tried := "the advertised name " + parts.Host
		ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip"+parts.Version(), parts.Host)
		if err != nil {
			lines.add(Warn, "addresses", tried, err.Error(), "correct advertise or the DNS record, unless only others can resolve it")
			continue
		}

		resolved := address.Settings{Listen: p.Listen}
		var hosts []string
		for _, ip := range ips {
			resolved.Advertise = append(resolved.Advertise, parts.At(ip).String())
			hosts = append(hosts, parts.At(ip).Host)
		}
		conflicts := resolved.Conflicts(address.ThisMachine(nil))
		if len(conflicts) > 0 && len(conflicts) == len(ips) {
			lines.add(Warn, "addresses", tried, "in effect "+conflicts[0].Problem, conflicts[0].Remedy)
		} else {
			lines.pass("addresses", tried, "it resolves to "+join(hosts))
		}
	}
	return lines
}

// tryBind opens a port, and closes it at once.
func tryBind(network, hostPort string) (err error) {
	var socket io.Closer
	if network == "udp4" || network == "udp6" {
		socket, err = net.ListenPacket(network, hostPort)
	} else {
		socket, err = net.Listen(network, hostPort)
	}
	if err != nil {
		return err
	}
	return socket.Close()
}

// addBind adds the result of tryBind for an address in a setting.
func (all *Lines) addBind(setting, addr string, err error) {
	change := fmt.Sprintf("change the setting %s", setting)
	switch {
	case err == nil:
		all.pass(setting, addr, "the port is free")
	case errors.Is(err, syscall.EADDRINUSE):
		all.add(Fail, setting, addr, "another process has the port", "stop that process, which ss -tulpn names, or "+change)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		all.add(Fail, setting, addr, "this machine does not have the address",
			change+" to 0.0.0.0; an address with port forwarding belongs in advertise")
	default:
		all.add(Fail, setting, addr, err.Error(), change)
	}
}
