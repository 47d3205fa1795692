package address

import (
	"fmt"
	"slices"
	"strings"
)

// Settings are a peer's settings about addresses.
type Settings struct {
	Listen, Advertise, Bootstrap []string
	IsOrderer                    bool // other peers have to reach it
}

// Conflict is a setting that cannot work, alone or with another one.
type Conflict struct{ Problem, Remedy string }

const wantTransport = "write /udp/PORT/quic-v1 or /tcp/PORT after the host"

// Conflicts returns what is wrong with the settings on a machine. None of it prevents a start: other addresses may
// work, and a proxy can translate between any two.
func (s Settings) Conflicts(m Machine) (all []Conflict) {
	for _, addr := range s.Advertise {
		if problem, remedy := s.checkAdvertised(addr, m); problem != "" {
			all = append(all, Conflict{fmt.Sprintf("advertise has %s, %s", addr, problem), remedy})
		}
	}

	for _, full := range s.Bootstrap {
		addr, _ := CutPeer(full)
		if addr != "" && lacksTransport(addr) {
			all = append(all, Conflict{fmt.Sprintf("bootstrap has %s, which is neither QUIC nor TCP", addr), wantTransport})
		}
	}

	isHidden := len(s.Advertise) == 0 && !slices.ContainsFunc(s.Listen, isExternal)
	if s.IsOrderer && isHidden && s.hasRemotePeers() {
		all = append(all, Conflict{
			fmt.Sprintf("listen is %v, where other machines cannot reach this orderer", s.Listen),
			"listen on /ip4/0.0.0.0, which is the default",
		})
	}
	return all
}

// checkAdvertised returns why an advertised address leads to no listener, or empty texts.
func (s Settings) checkAdvertised(addr string, m Machine) (problem, remedy string) {
	const wantPublic = "advertise the address and port at which other machines reach this one"

	p := Split(addr)
	switch {
	case lacksTransport(addr):
		return "which is neither QUIC nor TCP", wantTransport
	case p.Transport == "":
		return "", ""
	case p.IP().IsUnspecified() || p.Port == "0":
		return "which nobody can dial", wantPublic
	case s.hasRemotePeers() && !slices.ContainsFunc(s.Advertise, isExternal):
		return "which other machines cannot reach", wantPublic
	}

	missing := s.missingListener(p, m)
	if missing == "" {
		return "", ""
	}
	wanted := Parts{Kind: "ip4", Host: "0.0.0.0", Port: p.Port, Transport: p.Transport}
	if p.Version() == "6" {
		wanted.Kind, wanted.Host = "ip6", "::"
	}
	return "but listen has " + missing, fmt.Sprintf("put %s into listen, or correct advertise", wanted)
}

// missingListener says what the listeners lack to serve an address, or returns "".
func (s Settings) missingListener(p Parts, m Machine) string {
	_, isOwn := m[p.IP()]
	mayBeForwarded := !isOwn || p.IsLoopback()

	listeners := slices.Clone(s.Listen)
	for _, need := range []struct {
		otherwise string
		isMet     func(listener Parts) bool
	}{
		{"no " + p.Transport + " address", func(l Parts) bool { return l.Transport == p.Transport }},
		{"no IPv" + p.Version() + " address for " + p.Transport, func(l Parts) bool {
			return p.Version() == "" || l.Version() == p.Version()
		}},
		{"only loopback addresses for it", func(l Parts) bool { return p.IsLoopback() || !l.IsLoopback() }},
		{"another address of this machine", func(l Parts) bool {
			return mayBeForwarded || l.IP().IsUnspecified() || l.IP() == p.IP()
		}},
		{"another port", func(l Parts) bool { return mayBeForwarded || l.Port == p.Port }},
	} {
		listeners = slices.DeleteFunc(listeners, func(l string) bool { return !need.isMet(Split(l)) })
		if len(listeners) == 0 {
			return need.otherwise
		}
	}
	return ""
}

func (s Settings) hasRemotePeers() bool { return slices.ContainsFunc(s.Bootstrap, isExternal) }

// isExternal reports whether an address, with or without a peer ID, may be of use between machines.
func isExternal(full string) bool {
	addr, _ := CutPeer(full)
	return !Split(addr).IsLoopback()
}

// lacksTransport reports whether no peer can dial an address. libp2p knows two forms that Split does not.
func lacksTransport(addr string) bool {
	isSpecial := strings.HasPrefix(addr, "/dnsaddr/") || strings.HasPrefix(addr, "/ip6zone/")
	return !isSpecial && Split(addr).Transport == ""
}
