// Package address has what a peer and its checks know about multiaddrs: their transports, the order in which a peer
// publishes them, and the settings that cannot work together. Addresses are text here.
//
// This package is for contributors.
package address

import (
	"net"
	"net/netip"
	"slices"
	"strings"
)

// The transports.
const (
	QUIC = "QUIC"
	TCP  = "TCP"
)

// Parts are the parts of a multiaddr such as /ip4/192.0.2.1/udp/9701/quic-v1 or /dns/example.com/tcp/9701.
type Parts struct {
	Kind      string // ip4, ip6, dns, dns4 or dns6
	Host      string
	Port      string
	Transport string
}

// Split returns the parts of an address without a peer ID. They are empty if it has another form.
func Split(addr string) Parts {
	words := strings.Split(strings.TrimRight(addr, "/"), "/")[1:]
	if len(words) < 4 || !slices.Contains([]string{"ip4", "ip6", "dns", "dns4", "dns6"}, words[0]) {
		return Parts{}
	}

	p := Parts{Kind: words[0], Host: words[1], Port: words[3]}
	switch {
	case len(words) == 5 && words[2] == "udp" && words[4] == "quic-v1":
		p.Transport = QUIC
	case len(words) == 4 && words[2] == "tcp":
		p.Transport = TCP
	default:
		return Parts{}
	}
	return p
}

// String returns the multiaddr.
func (p Parts) String() string {
	host := "/" + p.Kind + "/" + p.Host
	if p.Transport == QUIC {
		return host + "/udp/" + p.Port + "/quic-v1"
	}
	return host + "/tcp/" + p.Port
}

// Is reports whether an address is the same, however its IP address is spelt.
func (p Parts) Is(addr string) bool {
	other := Split(addr)
	return p == other || p.IP().IsValid() && p.At(p.IP()) == other.At(other.IP())
}

// HostPort returns the address in the form of package net.
func (p Parts) HostPort() string { return net.JoinHostPort(p.Host, p.Port) }

// IP returns the host's IP address, which is not valid if the host is a name.
func (p Parts) IP() netip.Addr {
	ip, _ := netip.ParseAddr(p.Host)
	return ip
}

// At returns the address with another host.
func (p Parts) At(ip netip.Addr) Parts {
	ip = ip.Unmap().WithZone("")
	p.Host = ip.String()
	p.Kind = "ip6"
	if ip.Is4() {
		p.Kind = "ip4"
	}
	return p
}

// Version returns the IP version, "4" or "6". It is empty for a name that may have both.
func (p Parts) Version() string { return strings.TrimLeft(p.Kind, "ipdns") }

// IsLoopback reports whether only this machine can use the address.
func (p Parts) IsLoopback() bool { return p.IP().IsLoopback() || p.Host == "localhost" }

// Fallback returns the same host and port with the other transport, since peers usually listen with both.
func (p Parts) Fallback() Parts {
	if p.Transport == QUIC {
		p.Transport = TCP
	} else {
		p.Transport = QUIC
	}
	return p
}

// WithFallbacks returns the addresses, each followed by its fallback, without repetitions.
func WithFallbacks(addrs []string) (all []string) {
	add := func(addr string) {
		if !slices.Contains(all, addr) {
			all = append(all, addr)
		}
	}
	for _, addr := range addrs {
		add(addr)
		if p := Split(addr); p.Transport != "" {
			add(p.Fallback().String())
		}
	}
	return all
}

// CutPeer separates an address from the peer ID at its end, which may be missing.
func CutPeer(full string) (addr, peerID string) {
	full = strings.Replace(strings.TrimRight(full, "/"), "/ipfs/", "/p2p/", 1) // its former name
	addr, peerID, _ = strings.Cut(full, "/p2p/")
	return addr, peerID
}
