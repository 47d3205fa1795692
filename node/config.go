package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/api"
	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
	"grapevine/dissemination/protocol"
	"grapevine/genesis"
	"grapevine/internal/api/access"
	"grapevine/ledger"
	"grapevine/ordering"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// Config configures a node. Genesis and Key are required; the zero value of every other field is valid.
type Config struct {
	Genesis *genesis.Genesis
	Key     sig.Key
	// Dir is the data directory, with the ledger, the pool's journal and the orderer's lock. If Dir is empty, all
	// data is kept in memory, and lost when the node ends.
	Dir string
	// Keep says how much of the chain the node keeps. The zero value means everything. A block that OnBlock has not had is never
	// deleted.
	Keep ledger.Keep
	// Memory keeps the ledger between runs if Dir is empty, for simulated peers that crash and restart. Optional.
	Memory *ledger.Memory

	// Listen, Advertise and Bootstrap are multiaddrs, as in p2p.Config.
	Listen    []string
	Advertise []string
	Bootstrap []string
	// MDNS lets peers on the same link find each other without Bootstrap.
	MDNS bool
	// ListenPacket opens the socket for QUIC, and SourceIP is the source address of outgoing packets. Both are meant
	// for simulated networks. Nil means the real network.
	ListenPacket func(*net.UDPAddr) (net.PacketConn, error)
	SourceIP     net.IP

	// Neighbours is the number of peers that the node selects as neighbours. If the network has at most twice as many
	// members, the node is connected to all of them. Zero means 64, and the maximum is p2p.MaxConfigNeighbours.
	Neighbours int
	// MaxMembers limits the number of known members; zero means 16,384.
	MaxMembers int

	// API is the address of the HTTP API. If API is empty, the node has no API. APIPublic allows an address that is not a
	// loopback address. APIHosts are the host names that requests to the API may contain, in addition to localhost
	// and IP addresses. Requests with other host names are refused, to prevent DNS rebinding.
	API       string
	APIPublic bool
	APIHosts  []string
	// APIOpenPrune lets every client of a loopback API delete blocks, and not only those that can read the file api.cookie in Dir.
	// APIRestricted requires that file for profiles, for sending events, for setting tags and for stepping down, too.
	APIOpenPrune  bool
	APIRestricted bool
	// APIAccess has the API's TLS, tokens and allowed origins.
	APIAccess api.Access

	// Protocol configures how blocks are disseminated. The zero value suits all networks.
	Protocol protocol.Config
	// GossipTxs sends the transactions of this node's clients to every pool at once. Otherwise, in a large network, they are routed to the
	// orderers, and most peers first see them in a block.
	GossipTxs bool
	// LogGossip logs each push of a block, each duplicate and each pull, at the level INFO.
	LogGossip bool

	// Alone means that the network has no other peer. If Alone is false, an orderer with a data directory signs nothing
	// after a start until other peers have reported their heights, since the directory may be an old backup.
	// So never set Alone for a restored directory if another peer may have later blocks.
	Alone bool
	// ResetLock is the operator's confirmation that no other node has the orderer's key, and that the key has signed
	// no block that the other peers do not know. If the lock is missing or behind the chain, the node then sets the
	// lock to the chain's tip as soon as all peers that it knows have answered, or at once if Alone is set.
	ResetLock bool
	// Trust is the operator's choice between two branches of the chain: the ID of the block at a height. A ledger with another block
	// there is renamed, and the node fetches the chain again. The zero value means that there is no such choice.
	Trust block.Tip
	// NewChain confirms that this node's key has not signed a block in this network yet. An orderer whose data
	// directory has no lock needs this confirmation for its first start, and signs nothing without it. A Raft orderer that has already
	// connected to the others without it needs ResetLock.
	NewChain bool
	// Cutter configures when the orderer cuts a block. Other nodes ignore it.
	Cutter ordering.CutterConfig
	// RoundTimeout is how long the orderers of BFT wait for a block before they replace the leader: see ordering.ReplicaConfig.
	RoundTimeout time.Duration
	// PoolMaxTxs, PoolMaxBytes and PoolMaxPerSender limit the pool; zero means the defaults of mempool.Config.
	PoolMaxTxs       int
	PoolMaxBytes     int
	PoolMaxPerSender int
	// MemoryLimit is the memory that the node may use, in bytes. Below 1 GiB it lowers the defaults of the pool, and the sizes of the
	// other large buffers. The node neither reads a container's limit nor changes Go's: see debug.SetMemoryLimit. Zero means no limit.
	MemoryLimit int64

	// Orderer replaces the built-in orderer. If it is nil, the node orders transactions while the chain's rules name its
	// key, alone or with others.
	Orderer Orderer
	// NewConsensus replaces BFT and Raft by another protocol among several orderers, each with its own key. New calls it once, with the
	// configuration that ordering.NewReplica would get. The file ReplicaConfig.Log is only for NewReplica, since the checks of a data
	// directory read it. While the rules name one orderer, the built-in one makes the blocks. Optional, and not together with Orderer.
	NewConsensus func(ordering.ReplicaConfig) (ordering.Consensus, error)
	// App is the deterministic application that executes the committed blocks: see package app. The node stores its results, serves its
	// queries, and deletes no block that it still needs. Optional.
	App app.Application
	// AppTrust is the operator's confirmation that App's state at this height belongs to this chain. The node needs it for a state that it has
	// not executed itself, and that names no block: see app.State.
	AppTrust uint64
	// SnapshotInterval turns snapshots of App's state on, and must be equal at all peers: see app.Snapshotter. The node takes one after
	// the first block of each such period, and restores one if App has no state. It needs Dir. Zero means off.
	SnapshotInterval time.Duration
	// AppSnapshot is the hash of a snapshot's manifest that the operator vouches for, in place of the orderers' certificate. Optional.
	AppSnapshot block.ID
	// Gateway makes the API serve the part of CometBFT's RPC that docs/gateway.md describes. It needs App and API.
	Gateway bool
	// CheckTx returns an error for transactions that the application refuses from Submit and Offer; those of neighbours bypass it. It is
	// called after all other checks, and possibly from several goroutines at once. It does not affect which blocks
	// are valid. Optional.
	CheckTx func(*block.Tx) error
	// OnBlock is called for every durable block from height OnBlockFrom on, in height order and one at a time. If
	// OnBlockFrom is zero, the first call is for the ledger's first block. After a restart, blocks are delivered again from
	// OnBlockFrom on, since the node does not record which blocks it has delivered. An error ends the node. Only
	// transactions of block.KindPayload are the application's: it must skip all others.
	//
	// The two fields also decide which blocks a node with an empty ledger fetches. If OnBlock is set and OnBlockFrom is zero, the
	// node fetches all blocks. If OnBlockFrom is greater, the chain may begin at a chain summary below that height, and the
	// application has to get its state at that height by other means. Without OnBlock, the chain may begin at any chain summary, and the
	// node then fetches older blocks up to the limit in Keep.
	OnBlock     func(context.Context, *block.Block) error
	OnBlockFrom uint64
	// OnAccepted is called for every accepted block, in height order, before the block is durable. Its argument also
	// describes how the block arrived. OnAccepted is called from the dissemination loop, and must not block.
	// Optional.
	OnAccepted func(Accepted)

	// OnEvent is called once for each event that a member, including this node, broadcasts: see Node.Broadcast. The
	// calls are sequential. If OnEvent is more than 512 events behind, it misses events. Optional.
	OnEvent func(Event)

	// Tags are key-value pairs that the node publishes to all members, until Node.SetTags changes them: at most 16, of 512 bytes
	// together. The tag "name" is displayed beside the peer ID. See CheckTags.
	Tags map[string]string
	// OnTags is called with all tags of a member, including this node, when they change. They are nil if the member has none any
	// more. The calls are sequential. If OnTags is slow, it misses intermediate values, but never the latest. Optional.
	OnTags func(p wire.PeerID, tags map[string]string)

	// OnDropped is called when a peer is disconnected because of its score. The argument why is the last reason for
	// which the score was lowered. OnDropped may be called from several goroutines at once. Optional.
	OnDropped func(p wire.PeerID, why string)

	// Seed makes the protocol cores' random choices repeatable. Zero means a random seed.
	Seed uint64
	// Software is the name and version that the node reports; "" means "grapevine".
	Software string
	// Logger receives the node's log. Nil discards the log. The lines of the audit log (docs/access.md) reach its handler if that is enabled
	// for errors. A handler that checks the level again, such as slog.MultiHandler, must be enabled for their level, which is INFO.
	Logger *slog.Logger
	// Registry contains the node's metrics while the node is open, and the API serves the registry's metrics. Nil
	// means a new registry. Each node needs its own registry.
	Registry *prometheus.Registry

	// Preset has no effect.
	//
	// Deprecated: a node speaks one protocol.
	Preset string
	// Mode, Fanout, PullEvery, FetchTimeout and NoCatchup override the same settings in Protocol if they are not
	// zero.
	//
	// Deprecated: use Protocol, which has NoCatchup, and the others in its field Fresh.
	Mode         string
	Fanout       int
	PullEvery    time.Duration
	FetchTimeout time.Duration
	NoCatchup    bool

	base *block.Tip // the tip below the ledger's first block; nil: the genesis, as in all released versions
}

// Event is a message that a member has broadcast.
type Event = p2p.Event

// Accepted is an accepted block, and how it arrived at this node.
type Accepted = arrival.Accepted

// Orderer decides the order of transactions. Run calls propose with signed blocks until ctx is done. Each block must
// extend the tip. propose returns when the block is durable at this node.
//
// Node.PoolChanged signals new transactions, Node.Select chooses among them as the built-in orderer does, and Node.Draft returns the
// header to sign. Do not use block.Draft: in a network with administrators, which "peer init" creates by default, its header lacks the
// chain's history, and propose returns an error.
type Orderer interface {
	Run(ctx context.Context, propose func(context.Context, *block.Block) error) error
}

// Consenter is an Orderer that agrees on the next block with the orderers of other nodes, by exchanging messages with
// them.
type Consenter interface {
	Orderer
	// Join is called once, before Run. The function tell sends a message of at most MaxOrdering bytes to a
	// neighbour's orderer, and reports whether the message was queued. It never blocks, and does not confirm
	// delivery. In networks of up to 128 members, all members are neighbours. The orderers that the rules name are always
	// neighbours of each other.
	Join(tell func(to wire.PeerID, msg []byte) bool)
	// Hear handles a message from another peer, and may keep msg. It runs in the goroutine that reads from that peer,
	// and should return soon. Hear has to check whether the peer may send such messages. An error lowers the peer's
	// score, and must be returned only for messages that no honest peer sends.
	Hear(from wire.PeerID, msg []byte) error
}

// VersionUpgrade is the lowest protocol version of peers that can follow the upgrade of a network without administrators.
const VersionUpgrade = p2p.VersionUpgrade

// VersionBFT is the lowest protocol version of peers that can follow the switch of a network to BFT.
const VersionBFT = p2p.VersionBFT

// VersionWriters is the lowest protocol version of peers that can follow a change of the writers.
const VersionWriters = p2p.VersionWriters

// VersionApplications is the lowest protocol version of peers that can follow a change of the idle interval, or of the rule for skipping.
const VersionApplications = p2p.VersionApplications

// VersionBlockRules is the lowest protocol version of peers that can follow a change to the rules of a genesis of version 5.
const VersionBlockRules = p2p.VersionBlockRules

// MaxOrdering is the maximum size of a Consenter's message, in bytes.
const MaxOrdering = message.MaxOrdering

func (c Config) withDefaults() Config {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Registry == nil {
		c.Registry = prometheus.NewRegistry()
	}
	c.Software = cmp.Or(c.Software, "grapevine")
	if p, err := c.protocol(); err == nil { // validate returns the error
		c.Protocol = p
	}
	if c.Neighbours > p2p.MaxConfigNeighbours {
		c.Logger.Warn("a setting is too large, and taken for the most", "setting", "neighbours", "value", c.Neighbours, "most", p2p.MaxConfigNeighbours,
			"why", "a node has connections for at most twice this number")
		c.Neighbours = p2p.MaxConfigNeighbours
	}
	if minimum := 2 * cmp.Or(c.Neighbours, membership.DefaultActive); c.MaxMembers != 0 && c.MaxMembers < minimum {
		c.Logger.Warn("a setting is too small, and taken for the least", "setting", "max_members", "value", c.MaxMembers, "least", minimum,
			"why", "this is the maximum number of neighbours")
		c.MaxMembers = minimum
	}
	return c
}

// Check returns an error if New would refuse the configuration before it opens anything.
func (c Config) Check() error {
	if err := c.validate(); err != nil {
		return err
	}
	return p2p.Config{Key: c.Key, Network: c.network(c.initialState), Listen: c.Listen, Advertise: c.Advertise, Bootstrap: c.Bootstrap, Software: c.Software}.Check()
}

// network returns the description of the network for package p2p. The function state returns the chain's state.
func (c Config) network(state func() *chain.State) p2p.Network {
	return p2p.Network{ID: c.Genesis.ID(), Name: c.Genesis.ChainID, State: state, FormOf: c.Genesis.EquivalentFile}
}

// initialState returns the state of the chain before the ledger's first block.
func (c Config) initialState() *chain.State {
	s := chain.AtGenesis(c.Genesis)
	if c.base != nil {
		s = s.WithTip(*c.base)
	}
	return s
}

func (c Config) validate() error {
	if c.Genesis == nil {
		return errors.New("node: Config.Genesis is nil: read one with genesis.Load")
	}
	if c.Genesis.ID() == (block.ID{}) {
		return errors.New("node: Config.Genesis is not complete: make one with genesis.New, or read one with genesis.Load")
	}
	if c.Key.IsZero() {
		return errors.New("node: Config.Key is missing: make one with sig.Generate, or read one with sig.LoadKey")
	}
	if c.Orderer != nil && c.NewConsensus != nil {
		return errors.New("node: Config.Orderer and Config.NewConsensus are both set: set only one")
	}
	if c.Neighbours != 0 && c.Neighbours < membership.MinActive {
		return fmt.Errorf("neighbours %d: want at least %d, so that the network stays connected, or 0 for the default", c.Neighbours, membership.MinActive)
	}
	if blockTimeout := cmp.Or(c.Cutter.Timeout, ordering.DefaultTimeout); c.RoundTimeout != 0 && c.RoundTimeout <= blockTimeout {
		return fmt.Errorf("round_timeout %v: want more than block_timeout, %v, so that a leader can finish a block, or 0 for the default", c.RoundTimeout, blockTimeout)
	}
	if c.SnapshotInterval != 0 && c.SnapshotInterval < time.Second {
		return fmt.Errorf("snapshot_interval %v: want at least 1s, or 0 for no snapshots", c.SnapshotInterval)
	}
	if err := cmp.Or(c.validateSnapshots(), CheckTags(c.Tags), api.CheckHosts(c.APIHosts), access.Settings(c.APIAccess).Check()); err != nil {
		return err
	}
	if c.API != "" {
		if err := api.CheckListen(c.API, c.APIPublic); err != nil {
			return err
		}
	}
	p, err := c.protocol()
	if err != nil {
		return err
	}
	return p.Fresh.Validate()
}
