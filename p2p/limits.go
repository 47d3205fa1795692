package p2p

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	"github.com/libp2p/go-libp2p/x/rate"
	ma "github.com/multiformats/go-multiaddr"

	"grapevine/block"
	"grapevine/p2p/wire"
)

const (
	maxConns        = 512              // maximum number of connections
	maxInbound      = maxConns * 3 / 4 // maximum number of inbound connections; the rest is reserved for outbound ones
	maxConnsPerAddr = 64               // maximum number of connections per IPv4 address or IPv6 /56 prefix
	maxConnsPerPeer = 8                // maximum number of connections per peer, which may be dialled over several transports

	// slack is an upper bound of the total size of a message's fixed-size fields.
	slack = 4 << 10
	// maxPredecessorBytes is what the predecessors add to a full message of the smallest transactions.
	maxPredecessorBytes = 20 << 10
)

// MaxConfigNeighbours is the maximum of Config.Neighbours. A network of up to twice as many members is a full mesh. In a
// full mesh, all connections of this host may be inbound.
const MaxConfigNeighbours = maxInbound / 2

// MaxMessage returns the maximum size of a message on a lane. Send and the readers refuse larger messages.
func MaxMessage(lane wire.Lane, l block.Limits) int {
	switch lane {
	case wire.Control:
		return wire.MaxControl
	case wire.Blocks:
		return block.SignedHeaderSize + int(block.MaxListBytes(l.MaxBlockTxs)) + wire.MaxOverhead + l.MaxTxBytes + slack
	case wire.Bodies, wire.Catchup:
		return wire.MaxOverhead + l.MaxTxBytes + slack
	case wire.Txs:
		return wire.MaxOverhead + max(l.MaxTxBytes, maxPredecessorBytes) + slack
	default: // shards
		return wire.MaxOverhead + slack
	}
}

// queueBytes returns the maximum size of a neighbour's outgoing queue for a lane, from the configuration or by default.
func (h *Host) queueBytes(lane wire.Lane) int {
	return cmp.Or(h.cfg.QueueBytes[lane], queueBytes(lane, h.cfg.Network.limits()))
}

// queueBytes returns the default maximum size of a neighbour's outgoing queue for a lane. This is
// lane.QueueBytes, but at least the size of four messages of maximum size.
func queueBytes(lane wire.Lane, l block.Limits) int {
	return max(lane.QueueBytes(), 4*MaxMessage(lane, l))
}

// resourceManager returns libp2p's resource manager with explicit limits. The peers on its allow
// list have separate limits, so that other peers cannot use up all connections. The allow list
// contains the bootstrap peers at their addresses, and later also the peers that the network's
// rules name (see reservation).
func resourceManager(bootstrap []peer.AddrInfo) (network.ResourceManager, error) {
	allowed, err := allowList(bootstrap)
	if err != nil {
		return nil, err
	}
	system := rcmgr.ResourceLimits{
		Conns: maxConns, ConnsInbound: maxInbound, ConnsOutbound: maxConns, FD: maxConns,
		Streams: maxConns * 64, StreamsInbound: maxConns * 32, StreamsOutbound: maxConns * 32,
		Memory: 2 << 30,
	}
	transient := rcmgr.ResourceLimits{ // connections before the end of the handshake, and streams without a protocol
		Conns: maxConns / 2, ConnsInbound: maxConns / 2, ConnsOutbound: maxConns / 2, FD: maxConns / 2,
		Streams: maxConns * 8, StreamsInbound: maxConns * 8, StreamsOutbound: maxConns * 8,
		Memory: 256 << 20,
	}
	perPeer := rcmgr.ResourceLimits{
		Conns: maxConnsPerPeer, ConnsInbound: maxConnsPerPeer, ConnsOutbound: maxConnsPerPeer, FD: maxConnsPerPeer,
		Streams: 256, StreamsInbound: 128, StreamsOutbound: 128,
		Memory: 128 << 20,
	}
	unlimited := rcmgr.ResourceLimits{
		Streams: rcmgr.Unlimited, StreamsInbound: rcmgr.Unlimited, StreamsOutbound: rcmgr.Unlimited,
		Memory: rcmgr.Unlimited64,
	}
	limits := rcmgr.PartialLimitConfig{
		System: system, Transient: transient, PeerDefault: perPeer,
		AllowlistedSystem: system, AllowlistedTransient: transient,
		// Streams are limited per peer and in total. There is no limit per protocol: a single peer
		// could otherwise use up the limit, and other peers could open no streams.
		ProtocolDefault: unlimited, ServiceDefault: unlimited,
	}
	return rcmgr.NewResourceManager(
		rcmgr.NewFixedLimiter(limits.Build(rcmgr.DefaultLimits.AutoScale())),
		rcmgr.WithMetricsDisabled(),
		rcmgr.WithAllowlistedMultiaddrs(allowed),
		rcmgr.WithLimitPerSubnet(
			[]rcmgr.ConnLimitPerSubnet{{PrefixLength: 32, ConnCount: maxConnsPerAddr}},
			[]rcmgr.ConnLimitPerSubnet{{PrefixLength: 56, ConnCount: maxConnsPerAddr}, {PrefixLength: 48, ConnCount: 2 * maxConnsPerAddr}}),
		rcmgr.WithNetworkPrefixLimit(loopback(netip.MustParsePrefix("127.0.0.0/8")), loopback(netip.MustParsePrefix("::1/128"))),
		rcmgr.WithConnRateLimiters(connRateLimiter()),
	)
}

// loopback returns an unlimited number of connections for a loopback prefix, since all peers of a local testnet have the
// same address.
func loopback(p netip.Prefix) []rcmgr.NetworkPrefixLimit {
	return []rcmgr.NetworkPrefixLimit{{Network: p, ConnCount: math.MaxInt}}
}

// connRateLimiter limits the rate of new connections per address, in both directions. libp2p's default of one
// connection in five seconds would delay peers that share an address.
func connRateLimiter() *rate.Limiter {
	perAddr := rate.Limit{RPS: 8, Burst: 2 * maxConnsPerAddr}
	return &rate.Limiter{
		NetworkPrefixLimits: []rate.PrefixLimit{
			{Prefix: netip.MustParsePrefix("127.0.0.0/8")},
			{Prefix: netip.MustParsePrefix("::1/128")},
		},
		SubnetRateLimiter: rate.SubnetLimiter{
			IPv4SubnetLimits: []rate.SubnetLimit{{PrefixLength: 32, Limit: perAddr}},
			IPv6SubnetLimits: []rate.SubnetLimit{{PrefixLength: 56, Limit: perAddr}},
			GracePeriod:      time.Minute,
		},
	}
}

// allowList returns the IP addresses of the bootstrap peers, with their peer IDs.
func allowList(bootstrap []peer.AddrInfo) ([]ma.Multiaddr, error) {
	var list []ma.Multiaddr
	for _, info := range bootstrap {
		for _, addr := range info.Addrs {
			ip, _ := ma.SplitFirst(addr)
			if ip == nil || ip.Protocol().Code != ma.P_IP4 && ip.Protocol().Code != ma.P_IP6 {
				continue // the address is a DNS name, whose IP address may change
			}
			id, err := ma.NewComponent("p2p", info.ID.String())
			if err != nil {
				return nil, fmt.Errorf("allowing peer %s: %w", info.ID, err)
			}
			list = append(list, ip.Multiaddr().AppendComponent(id))
		}
	}
	return list, nil
}
