package ordering

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/mempool"
	"grapevine/ordering/raft"
	"grapevine/ordering/wal"
)

// Blocks spreads proposed blocks, and appends sealed ones.
type Blocks interface {
	// Spread checks a proposed block, keeps it until a block is sealed at its height, and sends it to all peers. It is called
	// again for a block that gets no seal.
	Spread(ctx context.Context, b *block.Block) error
	// Proposed returns the proposed block with a header, as soon as this peer has it and has checked it. If no peer sends it,
	// it is requested from its producer. Unless ctx is done, an error means that the block is invalid.
	Proposed(ctx context.Context, h *block.SignedHeader) (*block.Block, error)
	// Seal appends a proposed block whose parent is the tip, as soon as this peer has it, and sends the seal to other peers.
	Seal(h uint64, id block.ID, s *block.Seal)
}

// RaftConfig configures a Raft. All functions are required, but for CanCheck, MayLead and KnownHeight.
type RaftConfig struct {
	Key    sig.Key
	Pool   *mempool.Pool // for each block, the caller must call Pool.Committed after the ledger has appended the block
	Cutter CutterConfig
	// Log is the path of the file in which the orderer stores its state: see package wal. If it is empty, the state is only in
	// memory.
	Log string
	// New is the operator's confirmation that the key has signed and voted nothing in this network yet.
	New bool
	// Reset is the operator's confirmation that no other node has the key, and that the peers know all blocks that it has
	// signed. If the orderer's state is lost, it then takes part in its set again, as soon as Wait has returned nil.
	Reset bool

	// State returns the state of the chain. Header and Seal return the header and the seal of one of its blocks. Advanced
	// returns a channel that is closed when the ledger appends the next block.
	State    func() *chain.State
	Header   func(height uint64) (block.SignedHeader, error)
	Seal     func(height uint64) (*block.Seal, error)
	Advanced func() <-chan struct{}
	// Check returns an error if the ledger would not accept a block as its next one.
	Check func(*block.Block) error
	// CanCheck returns an error, with cause and remedy, while Check may miss that a transaction has been committed before. Meanwhile
	// the orderer neither leads nor confirms blocks. Nil means that Check is always complete.
	CanCheck func() error
	// MayLead reports whether this peer is healthy enough to lead. While it is not, a leader hands over, and the orderer does not stand for
	// election. It still confirms and signs blocks. Nil means that it may always lead.
	MayLead func() bool
	// Wait returns nil as soon as this peer has caught up with the others after its start, as SoloConfig.Wait does.
	Wait func(now time.Time, height uint64) error
	// KnownHeight returns the height that the chain had when the others answered: see StartupQuorum.KnownHeight. Nil or zero means
	// the ledger's height when Wait returned nil.
	KnownHeight func() uint64

	// Send sends a message to another orderer, or loses it. It never blocks.
	Send func(to block.PublicKey, msg []byte) bool
	// Submit sends a transaction to all pools, or loses it. It never blocks.
	Submit func(*block.Tx)
	// Charge lowers the score of another orderer that has sent something invalid: see p2p.Host.Charge.
	Charge func(peer block.PublicKey, why string)

	Seed   uint64       // determines all random choices; zero means a random seed
	Logger *slog.Logger // nil discards the log lines
}

// maxQueuedMessages is the length of the queue of messages from other orderers. If it is full, messages are lost. Raft sends them
// again.
const maxQueuedMessages = 256

// Raft is one of several orderers. It drives a raft.Core, which agrees with the other orderers on each block. Every peer may run
// a Raft if blocks can change the orderers. It does nothing until the rules name its key and others. While the rules name one
// orderer, a Solo makes the blocks.
type Raft struct {
	cfg      RaftConfig
	messages chan message
	results  chan bodyResult
	saved    chan error
	freezes  chan freezing
	handOver chan struct{}
	left     chan struct{} // closed when the orderer has handed over
	ended    chan struct{} // closed when Run ends
	status   atomic.Pointer[RaftStatus]

	// Owned by Run.
	tasks   sync.WaitGroup
	blocks  Blocks
	drafter *drafter
	log     *wal.Log   // nil: there is none
	core    *raft.Core // nil: this orderer takes no part in a set
	saving  *raft.Core // the core whose Persist is being written; nil: none
	height  uint64     // of the last block that the core knows to be in the ledger
	draftOn *block.Tip // the parent of the block that the core wants to propose; nil: none
	// proposed has the valid blocks above height. The core may put them into its log at any time.
	proposed map[block.ID]*block.Block
	checks   map[block.ID]check
	// unspread has the blocks that the log had at the start, and whose parents the ledger lacks, in ascending order.
	unspread []*block.Block
	// unsealed is the next block in the log at the last look of spreadUnsealed, and respreadAt is the time of the next look.
	unsealed   block.ID
	respreadAt time.Time
	// early has the last message of each orderer that has arrived while core was nil: this peer may be about to join the set.
	early map[block.PublicKey]*raft.Message
	// caughtUpAt is the height that the chain had when enough peers had answered this process. No earlier process with this key can have
	// taken part in a set that begins above it.
	caughtUpAt uint64
	caughtUp   bool
	// stateInvalid means that the core has halted because of the state in log, or that the log only says that the state is lost.
	stateInvalid bool
	noted        bool       // noteOutsider has tried to create the log
	absent       string     // why core is nil, although the rules name this orderer
	leaving      bool       // HandOver has been called
	frozen       []freezing // requests that the core has not answered
}

type message struct {
	from block.PublicKey
	msg  *raft.Message
}

// NewRaft returns an orderer, and opens its log if there is one. The caller must call Close.
func NewRaft(cfg RaftConfig) (*Raft, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Seed == 0 {
		cfg.Seed = rand.Uint64()
	}
	if cfg.CanCheck == nil {
		cfg.CanCheck = func() error { return nil }
	}
	if cfg.MayLead == nil {
		cfg.MayLead = func() bool { return true }
	}
	state := cfg.State()
	drafter, err := newDrafter(cfg.Key, cfg.Pool, cfg.Cutter, cfg.Check, state.Rules())
	if err != nil {
		return nil, err
	}
	r := &Raft{
		cfg: cfg, drafter: drafter, height: state.Tip.Height,
		messages: make(chan message, maxQueuedMessages), results: make(chan bodyResult), saved: make(chan error, 1), freezes: make(chan freezing),
		handOver: make(chan struct{}), left: make(chan struct{}), ended: make(chan struct{}),
		proposed: map[block.ID]*block.Block{}, checks: map[block.ID]check{}, early: map[block.PublicKey]*raft.Message{},
	}
	r.status.Store(&RaftStatus{Absent: notCaughtUp}) // until Run has begun
	if cfg.Log == "" {
		return r, nil
	}
	r.log, err = wal.Open(cfg.Log, state.Rules().Network)
	if errors.Is(err, wal.ErrNone) {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	if r.log.Torn() > 0 {
		cfg.Logger.Info("the orderer's last write was interrupted, and is dropped", "log", cfg.Log, "bytes", r.log.Torn())
	}
	stored := r.log.State()
	r.stateInvalid = stored.Lost()
	return r, nil
}

// VerifyRaftLog checks the log of one of several orderers without changing it, and returns the height of the last block that the
// orderer has signed. If there is no file, the error matches fs.ErrNotExist.
func VerifyRaftLog(path string, network block.ID) (signed uint64, err error) {
	state, err := wal.Verify(path, network)
	return state.Lock.Height, err
}

// Close closes the log. It must not be called during Run.
func (r *Raft) Close() error {
	if r.log == nil {
		return nil
	}
	return r.log.Close()
}

// Receive handles a message from another peer, and never blocks. An error means that no honest peer sends such a message.
func (r *Raft) Receive(from block.PublicKey, msg []byte) error {
	if !r.cfg.State().Rules().IsOrderer(from) {
		return nil // one of the two peers is behind
	}
	m, err := raft.Decode(msg)
	if err != nil {
		return err
	}
	select {
	case r.messages <- message{from, m}:
	default:
	}
	return nil
}

// HandOver prepares a planned stop: if this orderer leads, another one becomes the leader. HandOver returns when that has
// happened, or when ctx is done.
func (r *Raft) HandOver(ctx context.Context) {
	select {
	case r.handOver <- struct{}{}:
	case <-r.ended:
		return
	case <-ctx.Done():
		return
	}
	select {
	case <-r.left:
	case <-r.ended:
	case <-ctx.Done():
	}
}

// Run orders transactions with the other orderers until ctx is done or an error occurs. If ctx is done, it returns the cause of
// the cancellation. Run may be called once.
func (r *Raft) Run(ctx context.Context, blocks Blocks) error {
	ctx, cancel := context.WithCancel(ctx)
	defer r.tasks.Wait()
	defer cancel()
	defer close(r.ended)
	r.blocks = blocks
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		// Get the channels before the state is read, so that no change is missed.
		advanced, changed := r.cfg.Advanced(), r.cfg.Pool.Changed()
		now := time.Now()
		if err := r.step(ctx, now); err != nil {
			return err
		}
		if r.draftOn == nil {
			changed = nil
		}
		var due <-chan time.Time
		if at := r.deadline(now); !at.IsZero() {
			timer.Reset(time.Until(at))
			due = timer.C
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-advanced:
		case <-changed:
		case <-due:
		case m := <-r.messages:
			r.receive(time.Now(), m)
		case c := <-r.results:
			r.bodyChecked(time.Now(), c)
		case err := <-r.saved:
			if err != nil {
				return err
			}
			r.persisted(time.Now())
		case f := <-r.freezes:
			r.freeze(time.Now(), f)
		case <-r.handOver:
			r.leaving = true
			if r.core != nil {
				r.core.HandOver(time.Now())
			}
		}
	}
}

// step does everything that can be done now.
func (r *Raft) step(ctx context.Context, now time.Time) error {
	state := r.cfg.State()
	if !r.caughtUp && r.cfg.Wait(now, state.Tip.Height) == nil {
		r.caughtUp, r.caughtUpAt = true, state.Tip.Height
		if r.cfg.KnownHeight != nil {
			r.caughtUpAt = min(r.caughtUpAt, cmp.Or(r.cfg.KnownHeight(), r.caughtUpAt))
		}
	}
	r.follow(now, state)
	r.reset(now, state.Rules())
	if err := r.join(now, state); err != nil {
		return err
	}
	if r.core != nil {
		if at := r.core.Deadline(); !at.IsZero() && !now.Before(at) {
			r.core.Tick(now)
		}
		if err := r.carryOutAll(ctx); err != nil {
			return err
		}
		r.endStaleChecks(now)
		r.dropUnused()
		r.spreadStored(ctx)
		r.spreadUnsealed(ctx, now)
		if err := r.draft(ctx, now, state); err != nil {
			return err
		}
	}
	r.updateStatus(now, state)
	return nil
}

// deadline returns when step has to be called again, even if nothing happens. Zero means never.
func (r *Raft) deadline(now time.Time) (next time.Time) {
	earlier := func(at time.Time) {
		if !at.IsZero() && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	if !r.caughtUp || r.status.Load().cannotCheck {
		earlier(now.Add(quorumPollInterval))
	}
	if r.core != nil {
		earlier(r.core.Deadline())
	}
	if at := r.drafter.deadline(); now.Before(at) { // afterwards, only a change of the pool can bring a block
		earlier(at)
	}
	return next
}

func (r *Raft) receive(now time.Time, m message) {
	if r.core == nil {
		r.early[m.from] = m.msg // at most one for each orderer
		return
	}
	r.core.Receive(now, m.from, m.msg)
}

// draft proposes the next block, if the core wants to propose one, and there are enough transactions.
func (r *Raft) draft(ctx context.Context, now time.Time, state *chain.State) error {
	r.drafter.pause()
	if !r.core.Leads() {
		r.draftOn = nil // the core asks again when it leads again
	}
	if r.draftOn == nil || r.draftOn.ID != state.Tip.ID || r.cfg.CanCheck() != nil {
		return nil
	}
	r.drafter.setRules(state.Rules())
	b, err := r.drafter.next(now, state)
	if err != nil {
		return r.draftFailed(ctx, state.Tip, err)
	}
	if b == nil {
		return nil
	}
	r.draftOn = nil
	r.proposed[b.ID()] = b
	if !r.core.Propose(now, b.SignedHeader) {
		delete(r.proposed, b.ID())
		return r.carryOutAll(ctx)
	}
	r.spread(ctx, b)
	return r.carryOutAll(ctx)
}

// maxCommitTime is how long the ledger may take to publish a block that its checks already know.
const maxCommitTime = time.Second

// draftFailed returns the error of a draft on a parent, or nil if the ledger has appended another leader's block meanwhile.
func (r *Raft) draftFailed(ctx context.Context, parent block.Tip, err error) error {
	timeout := time.After(maxCommitTime)
	for {
		advanced := r.cfg.Advanced()
		if r.cfg.State().Tip != parent {
			return nil
		}
		select {
		case <-advanced:
		case <-timeout:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// minIdle is how long a leader may propose nothing while transactions wait, beyond the time for which it collects them.
const minIdle = 4 * time.Second

// hasEligible reports whether the pool has a transaction that the next block may include.
func (r *Raft) hasEligible() bool {
	size := r.cfg.State().Rules().Limits.MaxBodyBytes
	return len(r.cfg.Pool.Select(time.Time{}, r.height+1, 1, size, size)) > 0
}

// spreadStored spreads the blocks that the log had at the start, each when the ledger has its parent. Other peers may need them, or
// may have lost them in a power failure.
func (r *Raft) spreadStored(ctx context.Context) {
	for len(r.unspread) > 0 && r.unspread[0].Height <= r.height+1 {
		if b := r.unspread[0]; r.proposed[b.ID()] != nil {
			r.spread(ctx, b)
		}
		r.unspread[0], r.unspread = nil, r.unspread[1:]
	}
}

// spread sends a proposed block to all peers.
func (r *Raft) spread(ctx context.Context, b *block.Block) {
	r.tasks.Go(func() {
		if err := r.blocks.Spread(ctx, b); err != nil && ctx.Err() == nil {
			r.cfg.Logger.Error("cannot propose a block", "height", b.Height, "id", b.ID(), "err", err)
		}
	})
}
