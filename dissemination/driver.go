package dissemination

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/dissemination/protocol"
	"grapevine/dissemination/txs"
	"grapevine/genesis"
	"grapevine/internal/dissemination/finality"
	"grapevine/internal/dissemination/txroute"
	"grapevine/internal/hooks/intercept"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// Host is the part of the p2p layer that the driver uses.
type Host interface {
	// Send queues a message, and reports whether there was room. It never blocks.
	Send(to wire.PeerID, lane wire.Lane, msg []byte) bool
	// Charge lowers a peer's score for an offence.
	Charge(p wire.PeerID, o p2p.Offence, detail string)
	// Selected reports whether this node has selected the neighbour. Other neighbours have dialled this node, and may
	// be identities of one attacker.
	Selected(p wire.PeerID) bool
	// Prefer marks a neighbour as preferred, because it has delivered something valid. First reports whether the
	// neighbour was not preferred before.
	Prefer(p wire.PeerID) (first bool)
	// Publish sends a message to all members by GossipSub.
	Publish(data []byte) error
	// Queued returns how many bytes are queued for a peer on a lane.
	Queued(to wire.PeerID, lane wire.Lane) int
	// Path returns the measured latency, congestion window and losses on the path to a neighbour.
	Path(p wire.PeerID) wire.Path
	// ClockOffset returns how far a peer's clock is ahead of this machine's clock, or zero if that is unknown.
	ClockOffset(p wire.PeerID) time.Duration
	// Overflows returns how many messages GossipSub has dropped because of full queues.
	Overflows() uint64
}

// Config configures a driver.
type Config struct {
	Self     wire.PeerID
	Ledger   *ledger.Ledger
	Pool     *mempool.Pool
	Host     Host
	Protocol protocol.Config
	Txs      txs.Config
	// GossipTxs sends the transactions of this node's clients to every pool, instead of routing them to the orderers.
	GossipTxs bool
	// Seed makes the cores' random choices repeatable.
	Seed uint64
	// OnAccepted is called for each accepted block, in height order, from the driver's loop, and must not block.
	// Optional.
	OnAccepted func(arrival.Accepted)
	// OnRules is called when a block has changed the network's rules, from the goroutine that commits blocks. Optional.
	OnRules func(*chain.Rules)
	// OnReported receives the arrivals of blocks and watched transactions that other peers report while WatchArrivals
	// is on, and watched transactions that enter this peer's pool. It is called from the driver's loop, and must not
	// block. Optional.
	OnReported func([]arrival.Reported, []arrival.Pooled)
	// OnHalted is called with the reason when this peer stops appending blocks because the orderer broke the rules, and
	// again when the reason changes. It is called with nil when the administrators have ended the halt. Optional.
	OnHalted func(error)
	// KeepEvidence stores the evidence that the orderer broke the rules. After an error it is called again, until it
	// succeeds. Optional.
	KeepEvidence func(proof []byte) error
	// Evidence is the evidence that an earlier run has stored. Unless the administrators have ended the halt, it halts the
	// driver from the start, and the driver broadcasts it. Optional.
	Evidence *chain.Evidence
	// OnOrdering handles messages from other peers' orderers. It is called from the goroutine that reads the peer's
	// lane, and may block. If OnOrdering returns an error, the peer is charged. Nil means that such messages are ignored.
	OnOrdering func(from wire.PeerID, msg []byte) error
	// MaxSnapshot is the maximum height of a snapshot at which an empty ledger may begin. Zero means that this peer needs all blocks.
	MaxSnapshot uint64
	// Trust is the only block that this peer appends at its height. The zero value means that there is no such block.
	Trust      block.Tip
	Logger     *slog.Logger
	Registerer prometheus.Registerer // nil: no metrics

	// Genesis is not needed any more, since the ledger knows the rules.
	//
	// Deprecated: leave it out.
	Genesis *genesis.Genesis
	// Halted is like OnHalted, but is not called when a halt ends.
	//
	// Deprecated: use OnHalted.
	Halted func(error)
	// Deprecated: use OnOrdering.
	Hear func(from wire.PeerID, msg []byte) error
}

// Driver disseminates blocks and transactions for one node. It is safe for concurrent use: the state that only one goroutine may use is
// in loop.
type Driver struct {
	cfg     Config
	log     *slog.Logger
	metrics metrics

	events           chan event
	started          atomic.Bool                          // the loop has started; it may have ended since
	done             chan struct{}                        // closed when the loop ends
	finalStats       atomic.Pointer[stats]                // the cores' counters when the loop ended
	halt             atomic.Pointer[haltState]            // see publishFinality
	decisions        atomic.Pointer[finality.Decisions]   // see publishFinality
	unproven         atomic.Uint64                        // number of Shards messages that were dropped because their proofs rely on missing hashes
	neighbourCopy    atomic.Pointer[[]wire.PeerID]        // see neighbourList
	firstAvailable   atomic.Uint64                        // height of the neighbours' oldest block if no member has the next block any more; otherwise 0
	progress         atomic.Pointer[catchup.Progress]     // how far this peer has caught up; nil: the loop has not started
	draining         atomic.Bool                          // see Drain
	censor           atomic.Pointer[func(*block.Tx) bool] // nil outside tests: see intercept.Hooks
	preparesCoding   atomic.Bool                          // see prepareCoding
	backfillProgress atomic.Pointer[Backfill]             // nil: this peer fetches no old blocks
	highestSigned    atomic.Uint64                        // greatest height of an announced header
	highestSignedAt  atomic.Int64                         // when it was announced, in Unix nanoseconds
	watchedTxs       atomic.Pointer[map[block.ID]bool]    // transactions to report when they enter the pool; nil: none

	loop       runner
	recoveries chan recovery       // closing blocks of the administrators that may end a halt, for commitLoop
	snapshots  chan *snapshotPages // complete snapshots, for commitLoop to install
	backfiller *backfiller

	unadmitted         perPeer[*wire.Hello]          // the Hellos of the neighbours that are not admitted
	outdatedSoftware   atomic.Pointer[unknownChange] // see reportOutdated; nil: this software can apply all changes so far
	connected          perPeer[*wire.Hello]          // set between PeerUp and PeerDown, of which the loop learns later
	blocks             blockTable
	rebuilding         sync.WaitGroup // goroutines started by rebuild
	rangeReplies       rangeReplies
	laneLimits         [wire.NumLanes]*rateLimit
	diskReadLimit      *rateLimit // limits requests for old blocks, which are read from the disk or encoded again
	rangeLimit         *rateLimit // limits GetRange
	staleGossipLimit   *rateLimit // limits gossip without new transactions; a peer that exceeds it is ignored for a while
	stalePushLimit     *rateLimit // the same for pushed transactions that are not second-hand
	ignoredGossipLimit *rateLimit // limits gossip from ignored peers; a peer that exceeds it is charged
	relayLimit         *rateLimit // limits the gossip that this peer relays, by sender; the sum has the key Config.Self
	disk               sync.Mutex // held while a snapshot or transaction IDs are read, which takes several times their size
	answers            perPeer[answerQueues]
	credits            credits
	poolLimit          *rateLimit // limits Inventory and Want
	poolSync           poolSync
	pushed             *pushedTxs
	publisher          *publisher
	admission          *admission
	isOrderer          atomic.Bool // the rules name this peer
	pacing             *pacing
}

// New returns a driver whose cores begin at the ledger's tip.
func New(cfg Config) *Driver {
	cfg = cfg.withDeprecated()
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	now := time.Now()
	cfg.Txs.Self = cfg.Self
	cfg.Protocol.Self = cfg.Self
	d := &Driver{
		cfg:        cfg,
		log:        cfg.Logger,
		events:     make(chan event, maxQueuedEvents),
		blocks:     newBlockTable(),
		recoveries: make(chan recovery),
		snapshots:  make(chan *snapshotPages, 1),
		backfiller: newBackfiller(),
		done:       make(chan struct{}),
	}
	d.metrics = newMetrics(cfg.Registerer, d)
	for lane := range d.laneLimits {
		d.laneLimits[lane] = newRateLimit(laneBurst, d.done)
	}
	d.diskReadLimit, d.rangeLimit = newRateLimit(noBurst, d.done), newRateLimit(noBurst, d.done)
	d.staleGossipLimit, d.ignoredGossipLimit = newRateLimit(laneBurst, d.done), newRateLimit(ignoredGossipBurst, d.done)
	d.stalePushLimit, d.relayLimit = newRateLimit(laneBurst, d.done), newRateLimit(laneBurst, d.done)
	d.neighbourCopy.Store(new([]wire.PeerID))
	d.pushed = newPushedTxs(d.done)
	d.admission = newAdmission(cfg.Pool, now)
	d.publisher = newPublisher(d)
	d.poolLimit = newRateLimit(noBurst, d.done)
	d.pacing = &pacing{driver: d}
	d.loop = newLoop(d, now)
	return d
}

// Run disseminates blocks and transactions until ctx ends or the ledger fails.
func (d *Driver) Run(ctx context.Context) error {
	if censor := intercept.From(ctx).Censor; censor != nil {
		d.censor.Store(&censor)
	}
	commit := make(chan []*chain.Checked)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return d.commitLoop(ctx, commit) })
	g.Go(func() error { return d.publisher.run(ctx) })
	g.Go(func() error { return d.pushedLoop(ctx) })
	g.Go(func() error { return d.backfillLoop(ctx) })
	g.Go(func() error { return d.loop.run(ctx, commit) })
	err := g.Wait()
	d.rebuilding.Wait()
	return err
}

// send encodes and queues a message.
func (d *Driver) send(to wire.PeerID, m message.Message) bool {
	return d.sendBytes(to, m, message.Encode(m))
}

// sendBytes queues an encoded message.
func (d *Driver) sendBytes(to wire.PeerID, m message.Message, b []byte) bool {
	sent := d.cfg.Host.Send(to, m.Lane(), b)
	if sent {
		d.metrics.message(m.Kind(), "out", len(b))
	} else {
		d.metrics.message(m.Kind(), "dropped", len(b))
	}
	return sent
}

// SendOrdering sends a message of at most message.MaxOrdering bytes to a neighbour's orderer, and reports whether the
// message was queued. SendOrdering never blocks.
func (d *Driver) SendOrdering(to wire.PeerID, msg []byte) bool {
	return d.send(to, &message.Ordering{Data: msg})
}

// HighestSigned returns the greatest height of the chain that the orderers' signatures in announced headers prove. If a block needs a
// seal, its header is only a proposal, and proves the height of its parent. The header of an orderer that has been removed proves nothing.
func (d *Driver) HighestSigned() uint64 {
	announced := d.highestSigned.Load()
	if r, _ := d.cfg.Ledger.State().RulesAt(announced); announced > 0 && r.NeedsSeal() {
		return announced - 1
	}
	return announced
}

// preferFromReader does the same as prefer, for the goroutines that read from peers.
func (d *Driver) preferFromReader(p wire.PeerID) {
	if d.cfg.Host.Prefer(p) {
		d.post(func(l *loop, _ time.Time) { l.core.Prefer(p) })
	}
}

// WatchArrivals starts or stops the reports of block arrivals at other peers, which are passed to OnReported.
func (d *Driver) WatchArrivals(on bool) {
	d.post(func(l *loop, now time.Time) { l.core.Watch(now, on) })
}

// SetMemberNames sets the members' peer IDs. The driver needs them because reports of arrivals contain only short
// peer IDs, and the peers need not be neighbours.
func (d *Driver) SetMemberNames(members []wire.PeerID) {
	names := make(map[uint64]wire.PeerID, len(members))
	for _, p := range members {
		names[message.ShortPeerID(p)] = p
	}
	d.post(func(l *loop, _ time.Time) { l.core.SetMemberNames(names) })
}

// ErrStopped means that the node stopped before the work was done.
var ErrStopped = errors.New("the node is stopping")

// SetKnownMembers sets the number of members including unverified ones, which shows whether this peer reaches all of them.
func (d *Driver) SetKnownMembers(n int) {
	d.post(func(l *loop, _ time.Time) {
		l.core.SetKnownMembers(n)
		l.publisher.with(func(c *txroute.Core, _ time.Time) { c.SetKnownMembers(n) })
	})
}

// SetMembers sets the number of members, and the heights of the neighbours' first and last blocks.
func (d *Driver) SetMembers(n int, chains map[wire.PeerID]p2p.Chain) {
	d.post(func(l *loop, now time.Time) {
		l.memberCount = n
		l.updateReach()
		l.core.SetMembers(n)
		for _, p := range slices.Sorted(maps.Keys(chains)) {
			l.core.PeerBase(now, p, chains[p].Base)
			l.core.PeerTip(now, p, chains[p].Tip)
		}
	})
}
