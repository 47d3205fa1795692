package dissemination

import (
	"context"
	"errors"
	"fmt"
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
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/dissemination/protocol"
	"grapevine/dissemination/txs"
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
}

// maxQueuedEvents is the length of the loop's queue. While the queue is full, each goroutine that reads from a peer
// waits, which delays only its own lane.
const maxQueuedEvents = 256

// event is a function that the loop calls with the current time.
type event func(now time.Time)

// Driver disseminates blocks and transactions for one node.
type Driver struct {
	cfg     Config
	log     *slog.Logger
	metrics metrics

	events           chan event
	started          atomic.Bool                       // the loop has started; it may have ended since
	done             chan struct{}                     // closed when the loop ends
	finalStats       atomic.Pointer[stats]             // the cores' counters when the loop ended
	haltReason       atomic.Pointer[error]             // copy of haltErr for other goroutines
	unproven         atomic.Uint64                     // number of Shards messages that were dropped because their proofs rely on missing hashes
	neighbourCount   atomic.Int32                      // copy of len(neighbours) for other goroutines
	firstAvailable   atomic.Uint64                     // height of the neighbours' oldest block if no member has the next block any more; otherwise 0
	progress         atomic.Pointer[catchup.Progress]  // how far this peer has caught up; nil: the loop has not started
	unknownTxs       atomic.Pointer[expiryBounds]      // nil: the ledger has the IDs of all unexpired transactions
	draining         atomic.Bool                       // see Drain
	preparesCoding   atomic.Bool                       // see prepareCoding
	backfillProgress atomic.Pointer[Backfill]          // nil: this peer fetches no old blocks
	isOrderer        atomic.Bool                       // the rules name this peer as an orderer
	highestSigned    atomic.Uint64                     // greatest height of an announced header
	recoveredAt      atomic.Uint64                     // greatest height at which the administrators have decided which block is right; 0: none
	decided          atomic.Pointer[block.Header]      // the closing block that has ended a halt; nil: none has
	watchedTxs       atomic.Pointer[map[block.ID]bool] // transactions to report when they enter the pool; nil: none

	// Owned by the loop.
	core        *protocol.Peer
	commitQueue []*chain.Checked    // blocks that wait for commitLoop, in height order
	recoveries  chan recovery       // closing blocks of the administrators that may end a halt, for commitLoop
	snapshots   chan *snapshotPages // complete snapshots, for commitLoop to install
	seals       *sealTable
	undecided   *headerPair // two signed headers at a height whose orderers are not known yet; nil: none
	neighbours  []wire.PeerID
	memberCount int    // number of members, including this peer; 0: unknown
	haltErr     error  // why this peer appends no more blocks; nil: not halted
	haltHeight  uint64 // height of the block that has halted this peer
	isLeftOut   bool   // the reason is that the administrators' chain has other blocks
	evidence    []byte // the encoded evidence for haltErr; nil: none
	evidenceErr error  // error of the last attempt to store the evidence; nil: none
	nextDeleted bool   // no member has the next block any more: see SetNextBlockFound

	snapshotPages *snapshotPages // the verified pages of the snapshot that this peer is fetching
	backfiller    *backfiller

	// Shared by the loop and the goroutines that read from peers. All of these are safe for concurrent use.
	unadmitted         unadmittedPeers
	outdatedSoftware   atomic.Pointer[error] // see reportOutdated; nil: this software can apply all changes so far
	outdated           outdatedPeers
	blocks             blockTable
	rebuilding         sync.WaitGroup // goroutines started by rebuild
	rangeReplies       rangeReplies
	laneLimits         [wire.NumLanes]*rateLimit
	diskReadLimit      *rateLimit // limits requests for old blocks, which are read from the disk or encoded again
	rangeLimit         *rateLimit // limits GetRange
	staleGossipLimit   *rateLimit // limits gossip without new transactions; a peer that exceeds it is ignored for a while
	ignoredGossipLimit *rateLimit // limits gossip from ignored peers; a peer that exceeds it is charged
	credits            *credits
	poolSync           *poolSync
	pushed             *pushedTxs
	publisher          *publisher
	admission          *admission
}

// New returns a driver whose cores begin at the ledger's tip.
func New(cfg Config) *Driver {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	now := time.Now()
	cfg.Txs.Self = cfg.Self
	cfg.Protocol.Self = cfg.Self
	d := &Driver{
		cfg:          cfg,
		log:          cfg.Logger,
		events:       make(chan event, maxQueuedEvents),
		blocks:       newBlockTable(),
		recoveries:   make(chan recovery),
		snapshots:    make(chan *snapshotPages, 1),
		backfiller:   newBackfiller(),
		seals:        newSealTable(),
		done:         make(chan struct{}),
		core:         protocol.New(cfg.Protocol, cfg.Seed, now, cfg.Ledger.Tip()),
		rangeReplies: rangeReplies{byPeer: map[wire.PeerID]*rangeReply{}},
	}
	d.setRules(cfg.Ledger.State().Rules())
	d.findRecovery()
	d.allowSnapshot()
	d.limitExpiry(cfg.Ledger.Tip().Height)
	d.metrics = newMetrics(cfg.Registerer, d)
	for lane := range d.laneLimits {
		d.laneLimits[lane] = newRateLimit(laneBurst, d.done)
	}
	d.diskReadLimit, d.rangeLimit = newRateLimit(noBurst, d.done), newRateLimit(noBurst, d.done)
	d.staleGossipLimit, d.ignoredGossipLimit = newRateLimit(laneBurst, d.done), newRateLimit(ignoredGossipBurst, d.done)
	d.credits = newCredits()
	d.poolSync = newPoolSync(d, now)
	d.pushed = newPushedTxs(d.done)
	d.admission = newAdmission(cfg.Pool, now)
	d.publisher = newPublisher(d)
	if e := cfg.Evidence; e != nil && !d.isRecovered(e.Height()) {
		d.evidence = e.Encode()
		d.halt(e.Height(), fmt.Errorf("this node has stored evidence that the orderer broke the rules at height %d", e.Height()))
	}
	return d
}

// post queues an event for the loop, and waits while the queue is full. After the loop has ended, events are dropped.
// The loop itself must not call post.
func (d *Driver) post(ev event) {
	select {
	case d.events <- ev:
	case <-d.done:
	}
}

// Run disseminates blocks and transactions until ctx ends or the ledger fails.
func (d *Driver) Run(ctx context.Context) error {
	commit := make(chan []*chain.Checked)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return d.commitLoop(ctx, commit) })
	g.Go(func() error { return d.publisher.run(ctx) })
	g.Go(func() error { return d.pushedLoop(ctx) })
	g.Go(func() error { return d.backfillLoop(ctx) })
	g.Go(func() error { return d.loop(ctx, commit) })
	err := g.Wait()
	d.rebuilding.Wait()
	return err
}

// loop calls the queued events, passes blocks to commitLoop, and carries out the cores' effects.
func (d *Driver) loop(ctx context.Context, commit chan<- []*chain.Checked) error {
	d.started.Store(true)
	defer d.end()
	timer := time.NewTimer(0)
	defer timer.Stop()
	wokenAt := time.Now()
	for {
		var to chan<- []*chain.Checked // nil while there is no block to commit, so that the select below never chooses it
		next := d.nextCommit()
		if len(next) > 0 {
			to = commit
		}
		d.metrics.busy.Add(time.Since(wokenAt).Seconds())
		var ev event
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case ev = <-d.events:
		case to <- next:
			d.commitQueue = d.commitQueue[len(next):]
		case <-timer.C:
		}
		wokenAt = time.Now()
		if ev != nil {
			ev(wokenAt)
		}
		if at := d.core.Deadline(); !at.IsZero() && !at.After(wokenAt) {
			d.core.Tick(wokenAt)
		}
		d.poolSync.tick(wokenAt)
		d.drain(time.Now())
		d.updateProgress()
		timer.Reset(d.untilDeadline())
	}
}

// end stores the final counters, and unblocks goroutines that wait for room in the loop's queue.
func (d *Driver) end() {
	d.finalStats.Store(&stats{d.core.Stats(), d.poolSync.core.Stats()})
	close(d.done)
}

// untilDeadline returns the time until the next deadline of a core.
func (d *Driver) untilDeadline() time.Duration {
	at := d.poolSync.core.Deadline()
	if c := d.core.Deadline(); !c.IsZero() && c.Before(at) {
		at = c
	}
	return max(time.Until(at), 0)
}

// drain carries out the cores' effects until there are none.
func (d *Driver) drain(now time.Time) {
	for {
		list := d.core.Effects()
		for _, x := range list {
			d.apply(now, x)
		}
		if !d.poolSync.drain(now) && len(list) == 0 {
			return
		}
	}
}

// apply carries out an effect.
func (d *Driver) apply(now time.Time, x effect.Effect) {
	switch x := x.(type) {
	case effect.Send:
		d.dispatch(now, x)
	case effect.Serve:
		d.serve(x)
	case effect.Assemble:
		d.assemble(now, x.Block)
	case effect.Rebuild:
		d.rebuild(x)
	case effect.Recheck:
		d.recheckShards(now, x)
	case effect.VerifyFullIDs:
		d.verifyFullIDs(now, x)
	case effect.Append:
		d.blocks.setSeal(x.Block, d.seals.get(x.Block)) // the table of seals forgets them
		d.commitQueue = append(d.commitQueue, d.blocks.checked(x.Block))
	case effect.Forget:
		d.blocks.forget(x.Block)
	case effect.Discard:
		d.rangeReplies.discard(x.Peer, x.RequestID)
	case effect.Observed:
		if d.cfg.OnReported != nil {
			d.cfg.OnReported(x.Arrivals, x.Pooled)
		}
	case effect.WatchPool:
		d.watchPool(now, x.Txs)
	case effect.Charge:
		d.cfg.Host.Charge(x.Peer, p2p.Unasked, x.Why)
	}
}

// dispatch adds data to a message of the core, and sends the message. Requests and their answers have one recipient.
func (d *Driver) dispatch(now time.Time, x effect.Send) {
	switch m := x.Msg.(type) {
	case *message.Announce:
		d.blocks.get(m.Block.ID).completeAnnounce(m)
		if isUpgrade := m.Header.Closing && !d.cfg.Ledger.State().Amendable(); isUpgrade {
			x.To = slices.DeleteFunc(slices.Clone(x.To), d.outdated.has)
		}
	case *message.Fetch:
		d.blocks.recordFetch(m.Block, x.To[0], m.RequestID)
		bytes, messages := maxFetchReply(m, &d.blocks.get(m.Block).header.Header, d.limits())
		d.credits.grant(x.To[0], bytes, messages)
	case *message.GetRange:
		isOld := d.isOld(m)
		if m.Snapshot && m.From == 1 && !isOld {
			d.snapshotPages = &snapshotPages{state: d.cfg.Ledger.StartState()}
		}
		pages := d.snapshotPages
		if isOld {
			pages = d.backfiller.pages
		}
		d.rangeReplies.add(x.To[0], m, pages, isOld)
		bytes, messages := maxRangeReply(m, d.limits())
		d.credits.grant(x.To[0], bytes, messages)
	case *message.Shards:
		answersRequest := m.Bytes > 0 && m.Data == nil && !m.Relay && !m.Striped // neither a refusal nor relayed shards
		if answersRequest && !d.hasAnswerRoom(x.To[0]) {
			d.core.Dropped(now, x.To[0], m)
			return
		}
		out := *m // a copy, since the core may send m again with another proof
		if !d.attachShards(&out) {
			out = message.Shards{ShortBlockID: m.ShortBlockID, Part: m.Part, Span: m.Span} // a refusal
		}
		x.Msg = &out
	case *message.GetShards:
		d.grantLeaves(x.To[0], m)
	case *message.Seal:
		if m.Seal == nil && !d.attachSeal(m) {
			return
		}
	case *message.Pull, *message.Tip, *message.Observe, *message.Arrivals, *message.FetchReply, *message.BlockComplete, *message.ShardsAck, *message.Stripes, *message.Graft, *message.MissingShards, *message.AvailableShards:
		// These messages are complete already.
	case *message.Chunk, *message.Evidence, *message.Ordering, *message.Inventory, *message.Want, *message.Txs:
		// The core never sends these messages. Other methods of the driver do.
	}
	b := message.Encode(x.Msg)
	for _, to := range x.To {
		if !d.sendBytes(to, x.Msg, b) {
			d.core.Dropped(now, to, x.Msg)
		}
	}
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

// Halted returns the reason why this peer appends no more blocks, or nil.
func (d *Driver) Halted() error {
	if err := d.haltReason.Load(); err != nil {
		return *err
	}
	return nil
}

// HighestSigned returns the greatest height of the chain that the orderers' signatures in announced headers prove. If a block needs a
// seal, its header is only a proposal, and proves the height of its parent.
func (d *Driver) HighestSigned() uint64 {
	announced := d.highestSigned.Load()
	if r, _ := d.cfg.Ledger.State().RulesAt(announced); announced > 0 && r.NeedsSeal() {
		return announced - 1
	}
	return announced
}

// prefer marks a neighbour as preferred, in the host and in all cores. Only the loop calls it.
func (d *Driver) prefer(p wire.PeerID) {
	d.cfg.Host.Prefer(p)
	d.core.Prefer(p)
}

// preferFromReader does the same as prefer, for the goroutines that read from peers.
func (d *Driver) preferFromReader(p wire.PeerID) {
	if d.cfg.Host.Prefer(p) {
		d.post(func(time.Time) { d.core.Prefer(p) })
	}
}

// WatchArrivals starts or stops the reports of block arrivals at other peers, which are passed to OnReported.
func (d *Driver) WatchArrivals(on bool) {
	d.post(func(now time.Time) { d.core.Watch(now, on) })
}

// SetMemberNames sets the members' peer IDs. The driver needs them because reports of arrivals contain only short
// peer IDs, and the peers need not be neighbours.
func (d *Driver) SetMemberNames(members []wire.PeerID) {
	names := make(map[uint64]wire.PeerID, len(members))
	for _, p := range members {
		names[message.ShortPeerID(p)] = p
	}
	d.post(func(time.Time) { d.core.SetMemberNames(names) })
}

// ErrStopped means that the node stopped before the work was done.
var ErrStopped = errors.New("the node is stopping")

// SetMembers sets the number of members, and the heights of the neighbours' first and last blocks.
func (d *Driver) SetMembers(n int, chains map[wire.PeerID]p2p.Chain) {
	d.post(func(now time.Time) {
		d.memberCount = n
		d.updateReach()
		d.core.SetMembers(n)
		for _, p := range slices.Sorted(maps.Keys(chains)) {
			d.core.PeerBase(now, p, chains[p].Base)
			d.core.PeerTip(now, p, chains[p].Tip)
		}
	})
}
