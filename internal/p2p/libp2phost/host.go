// Package libp2phost creates libp2p hosts with QUIC, and optionally TCP. It does not use libp2p.New, which would
// link all transports of go-libp2p, including WebRTC and WebTransport. These would add a quarter of a program's
// packages and a sixth of its size.
//
// This package is for contributors.
package libp2phost

import (
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/libp2p/go-libp2p/core/connmgr"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/pnet"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/core/transport"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	"github.com/libp2p/go-libp2p/p2p/host/peerstore/pstoremem"
	"github.com/libp2p/go-libp2p/p2p/muxer/yamux"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/net/upgrader"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	libp2ptls "github.com/libp2p/go-libp2p/p2p/security/tls"
	libp2pquic "github.com/libp2p/go-libp2p/p2p/transport/quic"
	"github.com/libp2p/go-libp2p/p2p/transport/quicreuse"
	"github.com/libp2p/go-libp2p/p2p/transport/tcp"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/quic-go/quic-go"
)

// Config configures a host. All fields are optional.
type Config struct {
	Key       crypto.PrivKey // the host's private key; nil: a new random key
	UserAgent string
	Resources network.ResourceManager                    // closed by the host; nil: no limits
	Gater     connmgr.ConnectionGater                    // nil: all connections are allowed
	Addrs     basichost.AddrsFactory                     // selects the addresses to advertise; nil: all
	Swarm     []swarm.Option                             // additional options for the swarm
	TCP       []sec.SecureTransport                      // security transports for TCP: see Securities; nil: no TCP
	Muxer     *yamux.Transport                           // stream multiplexer for TCP; nil: libp2p's default
	Packets   func(*net.UDPAddr) (net.PacketConn, error) // opens the packet connection for QUIC; nil: a UDP socket
	Source    net.IP                                     // source address of packets; used only with Packets
}

// Securities returns the security transports for TCP, in the order of preference: Noise and TLS. The dialling side chooses, and tries no
// other after a failed handshake. Noise has no certificate, so it connects peers whose clocks make QUIC fail.
//
// A key outside the process gets only TLS. That signs one certificate, while Noise signs in each handshake, even a stranger's.
func Securities(key crypto.PrivKey, muxer *yamux.Transport) ([]sec.SecureTransport, error) {
	m := muxers(muxer)
	t, err := libp2ptls.New(libp2ptls.ID, key, m)
	if _, isExternal := key.(*externalKey); isExternal || err != nil {
		return []sec.SecureTransport{t}, err
	}
	n, err := noise.New(noise.ID, key, m)
	return []sec.SecureTransport{n, t}, err
}

// muxers returns the list of stream multiplexers, which has only the given one. Nil means libp2p's default.
func muxers(muxer *yamux.Transport) []upgrader.StreamMuxer {
	if muxer == nil {
		muxer = yamux.DefaultTransport
	}
	return []upgrader.StreamMuxer{{ID: yamux.ID, Muxer: muxer}}
}

// quicHost is a BasicHost that also closes the QUIC connection manager.
type quicHost struct {
	*basichost.BasicHost
	quic    *quicreuse.ConnManager
	closing sync.Once
}

// Close closes the host. It closes all connections first, so that it does not wait for unresponsive peers.
func (h *quicHost) Close() (err error) {
	h.closing.Do(func() { err = errors.Join(h.Network().Close(), h.BasicHost.Close(), h.quic.Close()) })
	return err
}

// New creates a host that does not listen yet. The host has neither a relay nor services that discover its public addresses.
func New(cfg Config) (host.Host, error) {
	if cfg.Resources == nil {
		cfg.Resources = &network.NullResourceManager{}
	}
	if cfg.Key == nil {
		key, _, err := crypto.GenerateEd25519Key(rand.Reader)
		if err != nil {
			return nil, err
		}
		cfg.Key = key
	}
	quicManager, err := cfg.newQUICManager()
	if err != nil {
		return nil, err
	}
	h, err := cfg.newBasicHost(quicManager)
	if err != nil {
		quicManager.Close()
		return nil, err
	}
	h.Start()
	return &quicHost{BasicHost: h, quic: quicManager}, nil
}

// newBasicHost creates the swarm with its transports, and a host that uses the swarm.
func (cfg Config) newBasicHost(quicManager *quicreuse.ConnManager) (*basichost.BasicHost, error) {
	bus := eventbus.NewBus()
	s, err := cfg.newSwarm(bus)
	if err != nil {
		return nil, err
	}
	if err := cfg.addTransports(s, quicManager); err != nil {
		s.Close()
		return nil, err
	}
	h, err := basichost.NewHost(s, &basichost.HostOpts{
		EventBus: bus, ConnManager: connmgr.NullConnMgr{}, // never closes connections
		AddrsFactory: cfg.Addrs, UserAgent: cfg.UserAgent,
	})
	if err != nil {
		s.Close()
	}
	return h, err
}

// newSwarm creates a swarm without transports.
func (cfg Config) newSwarm(bus event.Bus) (*swarm.Swarm, error) {
	id, err := peer.IDFromPrivateKey(cfg.Key)
	if err != nil {
		return nil, err
	}
	peerstore, err := pstoremem.NewPeerstore()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(peerstore.AddPrivKey(id, cfg.Key), peerstore.AddPubKey(id, cfg.Key.GetPublic())); err != nil {
		return nil, err
	}
	options := append([]swarm.Option{
		swarm.WithResourceManager(cfg.Resources),
		// Disable black hole detection, which refuses dials after many failures.
		swarm.WithUDPBlackHoleSuccessCounter(nil),
		swarm.WithIPv6BlackHoleSuccessCounter(nil),
	}, cfg.Swarm...)
	if cfg.Gater != nil {
		options = append(options, swarm.WithConnectionGater(cfg.Gater))
	}
	return swarm.NewSwarm(id, peerstore, bus, options...)
}

// addTransports adds the transport for QUIC, and the one for TCP if the configuration has security transports for TCP.
func (cfg Config) addTransports(s *swarm.Swarm, quicManager *quicreuse.ConnManager) error {
	var noPSK pnet.PSK // the pre-shared key of a private libp2p network
	var transports []transport.Transport
	q, err := libp2pquic.NewTransport(cfg.Key, quicManager, noPSK, cfg.Gater, cfg.Resources)
	if err != nil {
		return fmt.Errorf("QUIC: %w", err)
	}
	transports = append(transports, q)
	if cfg.TCP != nil {
		up, err := upgrader.New(cfg.TCP, muxers(cfg.Muxer), noPSK, cfg.Resources, cfg.Gater)
		if err != nil {
			return fmt.Errorf("TCP: %w", err)
		}
		// Disable reuseport, with which two processes could listen on the same port without an error.
		t, err := tcp.NewTCPTransport(bbrUpgrader{up}, cfg.Resources, nil, tcp.DisableReuseport())
		if err != nil {
			return fmt.Errorf("TCP: %w", err)
		}
		transports = append(transports, t)
	}
	for _, t := range transports {
		if err := s.AddTransport(t); err != nil {
			return err
		}
	}
	return nil
}

// newQUICManager creates the QUIC connection manager. It derives the manager's keys from the host's key, as libp2p.New does. A host
// thus has the same keys after a crash and a restart, and can send stateless resets, which close the old connections at other peers.
func (cfg Config) newQUICManager() (*quicreuse.ConnManager, error) {
	raw, err := cfg.Key.Raw()
	if err != nil {
		return nil, err
	}
	reset, err := hkdf.Key(sha256.New, raw, nil, "libp2p quic stateless reset key", len(quic.StatelessResetKey{}))
	if err != nil {
		return nil, err
	}
	token, err := hkdf.Key(sha256.New, raw, nil, "libp2p quic token generator key", len(quic.TokenGeneratorKey{}))
	if err != nil {
		return nil, err
	}
	options := []quicreuse.Option{quicreuse.ConnContext(cfg.admit), quicreuse.VerifySourceAddress(cfg.Resources.VerifySourceAddress)}
	if cfg.Packets != nil {
		options = []quicreuse.Option{
			quicreuse.OverrideListenUDP(func(_ string, a *net.UDPAddr) (net.PacketConn, error) { return cfg.Packets(a) }),
			quicreuse.OverrideSourceIPSelector(func() (quicreuse.SourceIPSelector, error) { return fixedSource(cfg.Source), nil }),
		}
	}
	return quicreuse.NewConnManager(quic.StatelessResetKey(reset), quic.TokenGeneratorKey(token), options...)
}

// admit checks the connection limits of the resource manager before the handshake of an inbound QUIC connection. The returned
// context has the connection's resource scope.
func (cfg Config) admit(ctx context.Context, client *quic.ClientInfo) (context.Context, error) {
	from, err := quicreuse.ToQuicMultiaddr(client.RemoteAddr, quic.Version1)
	if err != nil {
		from = nil // the resource manager then applies only the limits that need no address
	}
	const usesFileDescriptor = false // all QUIC connections share one socket
	scope, err := cfg.Resources.OpenConnection(network.DirInbound, usesFileDescriptor, from)
	if err != nil {
		return ctx, err
	}
	ctx = network.WithConnManagementScope(ctx, scope)
	context.AfterFunc(ctx, scope.Done)
	return ctx, nil
}

// fixedSource selects the same source address for all destinations.
type fixedSource net.IP

// PreferredSourceIPForDestination implements quicreuse.SourceIPSelector.
func (s fixedSource) PreferredSourceIPForDestination(*net.UDPAddr) (net.IP, error) {
	return net.IP(s), nil
}

// Listen starts listening on addresses.
func Listen(h host.Host, addrs ...string) error {
	for _, text := range addrs {
		a, err := ma.NewMultiaddr(text)
		if err != nil {
			return err
		}
		if err := h.Network().Listen(a); err != nil {
			return err
		}
	}
	return nil
}
