package p2p

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/libp2p/go-libp2p/core/connmgr"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/p2p/muxer/yamux"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"grapevine/internal/p2p/libp2phost"
)

// ErrPortInUse is matched by Listen's error if another process listens on the same port.
var ErrPortInUse = errors.New("address in use")

// newLibp2p returns a libp2p host that does not listen yet.
func newLibp2p(cfg Config, key crypto.PrivKey, addrs addresses, gate connmgr.ConnectionGater) (host.Host, error) {
	resources, err := resourceManager(addrs.bootstrap)
	if err != nil {
		return nil, fmt.Errorf("resource limits: %w", err)
	}
	var hostSwarm atomic.Pointer[swarm.Swarm] // nil until the host is created
	advertised := func(resolved []ma.Multiaddr) []ma.Multiaddr {
		if s := hostSwarm.Load(); s != nil {
			resolved = currentAddrs(s.ListenAddresses(), resolved)
		}
		return addrs.advertised(resolved)
	}
	hostConfig := libp2phost.Config{
		Key: key, UserAgent: cfg.Software, Resources: resources, Gater: gate, Addrs: advertised,
		Swarm: []swarm.Option{swarm.WithDialRanker(quicFirst)}, Packets: cfg.ListenPacket, Source: cfg.SourceIP,
	}
	if cfg.ListenPacket == nil {
		hostConfig.Muxer = outageTolerantYamux()
		hostConfig.TCP, err = libp2phost.Securities(key, hostConfig.Muxer)
	}
	var h host.Host
	if err == nil {
		h, err = libp2phost.New(hostConfig)
	}
	if err != nil {
		resources.Close()
		return nil, fmt.Errorf("starting libp2p: %w", err)
	}
	hostSwarm.Store(h.Network().(*swarm.Swarm))
	return h, nil
}

// tcpDelay is the delay of TCP dials after QUIC dials. The delay suffices for a QUIC handshake with a
// busy machine on another continent. If UDP is blocked, connecting takes longer by this delay.
const tcpDelay = time.Second

// quicFirst is a dial ranker that dials QUIC addresses at once, and the other addresses after tcpDelay.
func quicFirst(addrs []ma.Multiaddr) []network.AddrDelay {
	var out []network.AddrDelay
	for _, a := range addrs {
		if _, err := a.ValueForProtocol(ma.P_QUIC_V1); err == nil {
			out = append(out, network.AddrDelay{Addr: a})
		}
	}
	delay := tcpDelay
	if len(out) == 0 { // there is no QUIC address to wait for
		delay = 0
	}
	for _, a := range addrs {
		if _, err := a.ValueForProtocol(ma.P_QUIC_V1); err != nil {
			out = append(out, network.AddrDelay{Addr: a, Delay: delay})
		}
	}
	return out
}

// outageTolerantYamux returns a yamux transport whose connections survive outages as long as those that
// QUIC connections survive. With yamux's default, a keepalive times out after ten seconds.
func outageTolerantYamux() *yamux.Transport {
	c := *yamux.DefaultTransport
	c.ConnectionWriteTimeout = 30 * time.Second
	return &c
}

// listenOn listens on all addresses. It stops at the first error.
func listenOn(s *swarm.Swarm, addrs []ma.Multiaddr) error {
	for _, a := range addrs {
		err := s.AddListenAddr(a)
		switch {
		case errors.Is(err, syscall.EADDRINUSE):
			return fmt.Errorf("listening on %s: %w: stop the process that holds it, or set another listen address: %w", a, ErrPortInUse, err)
		case errors.Is(err, syscall.EADDRNOTAVAIL):
			return fmt.Errorf("listening on %s: this machine does not have the address: listen on /ip4/0.0.0.0, and advertise the address if other peers reach this machine there: %w", a, err)
		case err != nil:
			return fmt.Errorf("listening on %s: %w", a, err)
		}
	}
	return nil
}

// interfaceAddrs returns the addresses of this machine's network interfaces. Tests replace it.
var interfaceAddrs = manet.InterfaceMultiaddrs

// currentAddrs resolves unspecified listen addresses, such as 0.0.0.0, to the current addresses of the network
// interfaces. If no listen address is unspecified, it returns resolved, which has the addresses that libp2p has resolved.
// libp2p resolves addresses only once a minute. So a peer that was started before the network interfaces were up would
// advertise 127.0.0.1 for up to a minute.
func currentAddrs(listening, resolved []ma.Multiaddr) []ma.Multiaddr {
	if !slices.ContainsFunc(listening, manet.IsIPUnspecified) {
		return resolved
	}
	interfaces, err := interfaceAddrs()
	if err != nil {
		return resolved
	}
	current, err := manet.ResolveUnspecifiedAddresses(listening, slices.DeleteFunc(interfaces, manet.IsIP6LinkLocal))
	if err != nil {
		return resolved
	}
	return current
}

// advertised returns the addresses to advertise: the configured ones, or otherwise the resolved listen addresses.
// Loopback addresses are advertised only if there are no others.
func (a addresses) advertised(resolved []ma.Multiaddr) []ma.Multiaddr {
	if len(a.advertise) > 0 {
		return a.advertise
	}
	isLocal := func(m ma.Multiaddr) bool { return manet.IsIPLoopback(m) || manet.IsIPUnspecified(m) }
	reachable := slices.DeleteFunc(slices.Clone(resolved), isLocal)
	if len(reachable) == 0 {
		return resolved
	}
	return reachable
}
