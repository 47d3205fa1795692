package p2p

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/machine/memory"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// Config configures a host. Key and Network are required. The zero value of each other field
// is valid.
type Config struct {
	// Key is the host's private key. It determines the peer ID.
	Key sig.Key
	// Network is the network to join.
	Network Network
	// Listen are the multiaddrs to listen on. If there are none, the host only dials.
	Listen []string
	// Advertise are the multiaddrs that the host advertises. If there are none, it advertises
	// its listen addresses. It advertises loopback addresses only if it has no others.
	Advertise []string
	// MDNS enables discovery on the local network, by multicast DNS.
	MDNS bool
	// Bootstrap are the multiaddrs of the bootstrap peers, with /p2p/<id>. The host dials them
	// until they are connected, however many dials fail. The host skips its own addresses. So all
	// peers can have the same list.
	Bootstrap []string
	// ListenPacket opens the socket for QUIC. Nil means a UDP socket. If ListenPacket is set,
	// TCP is disabled.
	ListenPacket func(*net.UDPAddr) (net.PacketConn, error)
	// SourceIP is the source address of packets. It is used only with ListenPacket.
	SourceIP net.IP
	// Software is the name and version of the software, for the Hello and the member record.
	Software string
	// Status returns the ledger's tip and base, for the Hello. Nil means zero and zero.
	Status func() (tip, base uint64)
	// IsReady is not called.
	//
	// Deprecated: The host stores the neighbours of earlier runs until they have departed, whether or not the peer is ready.
	IsReady func() bool
	// Describe sets the tip, pool and API in the host's own member record. Nil leaves these fields
	// empty. Describe is called every few seconds and must not block.
	Describe func(*membership.Info)
	// Dir is the directory where the host stores its incarnation and the addresses of some
	// neighbours. Because the incarnation is stored, the next start has a greater incarnation even if
	// the clock was set back. If Dir is empty, nothing is stored, and the incarnation is the start time.
	Dir string
	// Neighbours is the size of the active view: the number of neighbours that the host selects in a large network. A
	// network with at most twice as many members is a full mesh. Zero means 64, and MaxConfigNeighbours is the maximum.
	Neighbours int
	// MaxMembers is the maximum number of members in the membership table. Zero means 16,384.
	MaxMembers int
	// Validate validates messages of the transactions' topic. If it is nil, all messages are ignored.
	Validate Validator
	// QueueBytes is the maximum size of a neighbour's outgoing queue, by lane. Zero means
	// the lane's default: see queueBytes.
	QueueBytes [wire.NumLanes]int
	// TotalQueueBytes is the maximum total size of all outgoing queues, except those of the control
	// lane. Zero means 256 MiB. When the total size reaches this maximum, the host disconnects the neighbour with the
	// largest queues.
	TotalQueueBytes int
	// MemoryLimit is the memory of the whole node, in bytes. Below 1 GiB it lowers the default of TotalQueueBytes. Zero means no limit.
	MemoryLimit int64
	// MaxNeighbours is the maximum number of neighbours. Zero means four times Neighbours. A quarter of the places is
	// reserved for peers that this host has selected. If there is no free place, a new neighbour may replace a neighbour that
	// has recently delivered no valid block or transaction. An orderer accepts the other orderers even beyond the maximum.
	MaxNeighbours int
	// OnEvent is called with each event that a member broadcasts, this host included. OnEvent runs in the
	// host's loop. So it must neither block nor call the host's methods. Nil means that events are ignored.
	OnEvent func(Event)
	// Tags are the key-value pairs that the host publishes, until SetTags changes them. They must pass CheckTags.
	Tags map[string]string
	// OnTags is called with all tags of a member, this host included, when they change. They are nil if the member has none any
	// more. OnTags runs in the host's loop. So it must neither block nor call the host's methods, other than those for tags.
	OnTags func(p wire.PeerID, tags map[string]string)
	// OnDropped is called with the last offence of a peer when the peer is disconnected because its
	// score is too low. Calls may be concurrent.
	OnDropped func(p wire.PeerID, why string)
	// Logger receives the log lines. Nil discards them.
	Logger *slog.Logger
	// Registerer registers the metrics. Nil means that no metrics are registered.
	Registerer prometheus.Registerer

	// Genesis is the network to join, unless Network is set. The host then does not follow changes of the rules.
	//
	// Deprecated: use Network.
	Genesis *genesis.Genesis
	// Limits is not needed any more: the maximum sizes of messages suffice for the limits of every network.
	//
	// Deprecated: leave it out.
	Limits block.Limits
}

// Handler is notified of neighbours and their messages. For each connection to a
// neighbour the host calls PeerUp once, then Receive for each message, and then PeerDown
// once. The host calls PeerUp for the next connection to the same neighbour only after
// PeerDown has returned.
type Handler interface {
	// PeerUp reports a new neighbour. Send accepts messages for the neighbour from now on.
	PeerUp(p wire.PeerID, hello wire.Hello)
	// PeerDown reports that the neighbour is disconnected.
	PeerDown(p wire.PeerID)
	// Receive delivers a message, which the handler then owns. The calls for one lane and
	// neighbour are serial: the next message is delivered only after Receive has returned.
	Receive(from wire.PeerID, lane wire.Lane, msg []byte)
}

// LeavingHandler is a Handler that wants to know of planned disconnections.
type LeavingHandler interface {
	// PeerLeaving reports that the host has replaced a neighbour, and will disconnect it in some seconds. The call may be
	// concurrent with all others.
	PeerLeaving(p wire.PeerID)
}

// verdictHandler is a Handler that wants to know which neighbours the failure detector holds for dead. A connection
// outlasts a crash by half a minute.
type verdictHandler interface {
	// SetDead reports a new verdict. The calls for a connection are serial, and precede its PeerDown. Each connection
	// begins with a live neighbour.
	SetDead(p wire.PeerID, isDead bool)
}

// timing has the host's time-outs. The time-outs are fields instead of constants, so that tests
// can shorten them.
type timing struct {
	hello   time.Duration // time-out for opening the control streams and exchanging Hellos
	begin   time.Duration // time-out from Hello to Begin, longer than an outage that QUIC survives
	probe   time.Duration // time-out for the answer to a Probe
	open    time.Duration // time-out for opening a stream
	message time.Duration // time-out for writing a message, and for reading the rest of a message after its first byte
	stall   time.Duration // interval in which at least minDrain bytes must leave a queue, unless the queue becomes empty
	goodbye time.Duration // time-out for the peer to close the connection after a Goodbye
}

var defaultTiming = timing{
	hello:   20 * time.Second,
	begin:   45 * time.Second,
	probe:   5 * time.Second,
	open:    35 * time.Second,
	message: 60 * time.Second, // after an outage, QUIC may need twice the length of the outage to recover
	stall:   60 * time.Second, // as long as message, since nothing leaves the queues during an outage
	goodbye: time.Second,
}

func (c Config) withDefaults() Config {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Status == nil {
		c.Status = func() (uint64, uint64) { return 0, 0 }
	}
	if c.Describe == nil {
		c.Describe = func(*membership.Info) {}
	}
	if c.Validate == nil {
		c.Validate = ignoreAll
	}
	if c.OnEvent == nil {
		c.OnEvent = func(Event) {}
	}
	if c.OnTags == nil {
		c.OnTags = func(wire.PeerID, map[string]string) {}
	}
	if c.OnDropped == nil {
		c.OnDropped = func(wire.PeerID, string) {}
	}
	if c.Network.FormOf == nil {
		c.Network.FormOf = func(block.ID) (string, bool) { return "", false }
	}
	c.TotalQueueBytes = cmp.Or(c.TotalQueueBytes, memory.Limit(c.MemoryLimit).Scale(256<<20))
	c.Neighbours = cmp.Or(c.Neighbours, membership.DefaultActive)
	c.MaxNeighbours = cmp.Or(c.MaxNeighbours, 4*c.Neighbours)
	return c
}

// addresses has the parsed multiaddrs of a Config.
type addresses struct {
	listen    []ma.Multiaddr
	advertise []ma.Multiaddr
	bootstrap []peer.AddrInfo // bootstrap peers, without this host
}

// parse parses the multiaddrs. self is the host's own peer ID.
func (c Config) parse(self peer.ID) (addresses, error) {
	var a addresses
	var err error
	if a.listen, err = parseAddrs("listen", c.Listen); err != nil {
		return a, err
	}
	if a.advertise, err = parseAddrs("advertise", c.Advertise); err != nil {
		return a, err
	}
	if c.ListenPacket != nil {
		for _, m := range a.listen {
			if _, err := m.ValueForProtocol(ma.P_QUIC_V1); err != nil {
				return a, fmt.Errorf("listen address %s: with Config.ListenPacket only /quic-v1 addresses are allowed", m)
			}
		}
	}
	if a.bootstrap, err = c.parseBootstrap(self); err != nil {
		return a, err
	}
	return a, nil
}

// parseAddrs parses the multiaddrs of a setting, which is named in errors.
func parseAddrs(setting string, list []string) ([]ma.Multiaddr, error) {
	var out []ma.Multiaddr
	for _, s := range list {
		m, err := ma.NewMultiaddr(s)
		if err != nil {
			guess, _ := guessMultiaddr(s)
			return nil, fmt.Errorf("%s address %q: want a multiaddr such as %s: %w", setting, s, guess, err)
		}
		if _, id := peer.SplitAddr(m); id != "" {
			return nil, fmt.Errorf("%s address %q: leave out /p2p/%s, it is added", setting, s, id)
		}
		out = append(out, m)
	}
	return out, nil
}

func (c Config) parseBootstrap(self peer.ID) ([]peer.AddrInfo, error) {
	var all []ma.Multiaddr
	for _, s := range c.Bootstrap {
		m, err := ma.NewMultiaddr(s)
		if err != nil {
			guess, id := guessMultiaddr(s)
			return nil, fmt.Errorf("bootstrap address %q: want a multiaddr such as %s/p2p/%s; peer status shows those of a peer: %w", s, guess, cmp.Or(id, "PEER_ID"), err)
		}
		info, err := peer.AddrInfoFromP2pAddr(m)
		if err != nil {
			return nil, fmt.Errorf("bootstrap address %q: want its peer ID at the end, /p2p/<id>: %w", s, err)
		}
		if info.ID == self {
			continue
		}
		all = append(all, m)
	}
	return peer.AddrInfosFromP2pAddrs(all...)
}

// Check returns an error if the configuration is invalid, for example if an address is invalid or
// a bootstrap address has no peer ID. Listen does the same check before it opens a socket.
func (c Config) Check() error {
	c = c.withDeprecated().withDefaults()
	if err := c.validate(); err != nil {
		return err
	}
	_, self, err := identity(c.Key)
	if err != nil {
		return err
	}
	_, err = c.parse(self)
	return err
}

func (c Config) validate() error {
	if err := c.Network.validate(); err != nil {
		return err
	}
	if len(c.Software) > wire.MaxSoftware {
		return fmt.Errorf("software %q has %d bytes, want at most %d", c.Software, len(c.Software), wire.MaxSoftware)
	}
	return CheckTags(c.Tags)
}
