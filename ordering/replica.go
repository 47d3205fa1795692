package ordering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/deadline"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/ordering/clearance"
	"grapevine/mempool"
	"grapevine/ordering/internal/logfile"
	"grapevine/ordering/raft"
	"grapevine/ordering/wal"
)

// Blocks spreads proposed blocks, and appends sealed ones.
type Blocks interface {
	// Spread checks a proposed block, keeps it until a block is sealed at its height, and sends it to all peers. It is called
	// again for a block that gets no seal.
	Spread(ctx context.Context, b *block.Block) error
	// Proposed returns the proposed block with a header, as soon as this peer has it. If no peer sends it, it is requested from
	// its producer. Unless ctx is done, an error means that the block is invalid. Only ReplicaConfig.Check shows that it is valid.
	Proposed(ctx context.Context, h *block.SignedHeader) (*block.Block, error)
	// Seal appends a proposed block whose parent is the tip, as soon as this peer has it, and sends the seal to other peers.
	Seal(h uint64, id block.ID, s *block.Seal)
}

// ReplicaConfig configures a Replica. All functions are required, but for CanCheck, MayLead, KnownHeight, IsCurrent and HandOverTxs. Raft does
// not call CommittedAt, Fetch, HandOverTxs and ShareTxs.
type ReplicaConfig struct {
	Key    sig.Key
	Pool   *mempool.Pool // for each block, the caller must call Pool.Committed after the ledger has appended the block
	Cutter CutterConfig
	Peers  Peers // as in SoloConfig; may be nil
	// RoundTimeout is the least time for which the orderers of BFT wait for a block before they replace the leader. They wait longer
	// while the network is slow. They also replace a leader that leaves a transaction out for twice the time-out.
	// Zero means 1 s, or Cutter.Timeout plus 700 ms if that is set.
	RoundTimeout time.Duration
	// Log is the path of the file in which the orderer stores its state. If it is empty, the state is only in memory.
	Log string
	// New is the operator's confirmation that the key has signed and voted nothing in this network yet. It counts only while the
	// chain is empty. It also ends when Log is first written, which a file beside Log records.
	New bool
	// DropWitness is set if the home has a witness: proof that the key was generated for it, and has never voted. An orderer of BFT then
	// needs no marker. The function deletes the witness durably. It is called when Log exists, and before the first vote leaves.
	DropWitness func() error
	// Reset is the operator's confirmation that no other node has the key, and that the peers know all blocks that it has
	// signed. If the orderer's state is lost, it then takes part in its set again, as soon as Wait has returned nil.
	Reset bool

	// State returns the state of the chain. Header and Seal return the header and the seal of one of its blocks. Advanced
	// returns a channel that is closed when the ledger appends the next block.
	State    func() *chain.State
	Header   func(height uint64) (block.SignedHeader, error)
	Seal     func(height uint64) (*block.Seal, error)
	Advanced func() <-chan struct{}
	// Check returns an error if the ledger would not accept a block as its next one. It is the only check before a signature, and must
	// be complete by itself, by the rules of the block's height: see dissemination.Driver.CheckNext. A draft of this orderer may be unsigned.
	Check func(*block.Block) error
	// CommittedAt returns the height of the block that includes a transaction, or 0.
	CommittedAt func(block.ID) (uint64, error)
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
	// IsCurrent is set if the key may have voted before. It reports whether no earlier process can have signed above a block, which the
	// heights of most peers cannot show. Until it has done so, no set of orderers counts as new.
	IsCurrent func(now time.Time, tip block.Tip) bool

	// Send sends a message to another orderer, or loses it. It never blocks.
	Send func(to block.PublicKey, msg []byte) bool
	// Submit sends a transaction to all pools, or loses it. It never blocks.
	Submit func(*block.Tx)
	// HandOverTxs sends waiting transactions to another orderer, which passes them to Pool.Owe. It never blocks. Without it, a leader may be
	// replaced for a transaction that it has not seen.
	HandOverTxs func(to block.PublicKey, txs []*block.Tx)
	// ShareTxs gives the other orderers the waiting transactions that they lack.
	ShareTxs func()
	// Fetch is like Blocks.Proposed for a block of which only the ID is known.
	Fetch func(ctx context.Context, height uint64, id block.ID) (*block.Block, error)
	// Charge lowers the score of another orderer that has sent something invalid: see p2p.Host.Charge.
	Charge func(peer block.PublicKey, why string)

	Seed   uint64       // determines all random choices, together with the time; zero means a random seed
	Logger *slog.Logger // nil discards the log lines
}

// Replica is one of several orderers. It drives the core of the protocol that the rules name, BFT or Raft, and switches when they
// change. Every peer may run a Replica if blocks can change the orderers. It does nothing until the rules name its key and others. While
// the rules name one orderer, a Solo makes the blocks.
type Replica struct {
	cfg      ReplicaConfig
	inbox    *inbox
	results  chan bodyResult
	saved    chan error
	freezes  chan freezing
	handOver chan struct{}
	stepDown chan struct{}
	left     chan struct{} // closed when the orderer has handed over
	ended    chan struct{} // closed when Run ends
	status   atomic.Pointer[ReplicaStatus]

	// Owned by Run.
	member   member
	tasks    sync.WaitGroup
	blocks   Blocks
	drafter  *drafter
	proposed map[block.ID]*block.Block // blocks above the ledger, which the core may have stored at any time
	checks   map[block.ID]check
	// caughtUpAt is the height that the chain had when enough peers had answered this process. No earlier process with this key can have
	// taken part in a set that begins above it.
	caughtUpAt uint64
	caughtUp   bool
	waitsFor   error // why it has not caught up
	waitLog    waitLog
	mayBeOld   bool       // ReplicaConfig.IsCurrent has confirmed no block yet
	checkedAt  uint64     // the height for which it was last called
	leaving    bool       // HandOver has been called
	frozen     []freezing // requests that the core has not answered
}

// member connects the core of one protocol to its Replica.
type member interface {
	// step does everything that can be done now.
	step(ctx context.Context, now time.Time, state *chain.State) error
	// deadline returns when step is due, or zero. WatchesPool reports whether it is also due when the pool changes.
	deadline() time.Time
	watchesPool() bool
	receive(now time.Time, m message)
	bodyChecked(now time.Time, c bodyResult)
	persisted(now time.Time)
	// freeze begins to freeze the orderer. A later step answers the requests.
	freeze(now time.Time) error
	resign(now time.Time)
	report(now time.Time, state *chain.State, old *ReplicaStatus) *ReplicaStatus
	close() error
}

// message is a message of one of the protocols.
type message struct {
	from block.PublicKey
	raft *raft.Message
	bft  *bft.Message
}

// NewReplica returns an orderer, and opens its log if there is one. The caller must call Close.
func NewReplica(cfg ReplicaConfig) (*Replica, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.Seed = cmp.Or(cfg.Seed, rand.Uint64())
	if cfg.CanCheck == nil {
		cfg.CanCheck = func() error { return nil }
	}
	if cfg.MayLead == nil {
		cfg.MayLead = func() bool { return true }
	}
	cfg.New = cfg.New && !hasTrace(cfg.Log)
	drafter, err := newDrafter(cfg.Key, cfg.Pool, cfg.Cutter, newSchedule(cfg.Cutter, cfg.Pool, cfg.Peers, cfg.Logger), cfg.Check, cfg.State().Rules())
	if err != nil {
		return nil, err
	}
	if cfg.RoundTimeout, err = roundTimeout(cfg.RoundTimeout, drafter.cutterConfig.Timeout); err != nil {
		return nil, err
	}
	r := &Replica{
		cfg: cfg, drafter: drafter, mayBeOld: cfg.IsCurrent != nil,
		inbox: newInbox(), results: make(chan bodyResult), saved: make(chan error, 1), freezes: make(chan freezing),
		handOver: make(chan struct{}), stepDown: make(chan struct{}), left: make(chan struct{}), ended: make(chan struct{}),
		proposed: map[block.ID]*block.Block{}, checks: map[block.ID]check{},
	}
	r.status.Store(&ReplicaStatus{Absent: notCaughtUp}) // until Run has begun
	m := newRaftMember(r)
	r.member = m
	if cfg.Log == "" {
		return r, nil
	}
	votes, err := openVoteLog(cfg.Log, cfg.State().Rules().Network)
	switch {
	case errors.Is(err, logfile.ErrNone):
		return r, nil
	case errors.Is(err, logfile.ErrOtherMagic):
		err = m.open()
	case err == nil:
		r.logTorn(votes.file.Torn)
		r.member = newBFTMember(r, votes, &votes.state)
	}
	if err == nil { // the last process may have ended right after its first write
		err = r.beginLog()
	}
	return r, err
}

// logTorn logs the size of a write that a crash has interrupted, if there was one.
func (r *Replica) logTorn(bytes int) {
	if bytes > 0 {
		r.cfg.Logger.Info("the orderer's last write was interrupted, and is dropped", "log", r.cfg.Log, "bytes", bytes)
	}
}

// VerifyLog checks the log of one of several orderers without changing it, and returns the height of the last block that the
// orderer may have signed. If there is no file, the error matches fs.ErrNotExist.
func VerifyLog(path string, network block.ID) (signed uint64, err error) {
	votes, err := readVoteLog(path, network)
	if errors.Is(err, logfile.ErrOtherMagic) {
		state, err := wal.Verify(path, network)
		return state.Lock.Height, err
	}
	if err == nil {
		signed, _ = votes.state.Lock()
	}
	return signed, err
}

// Close closes the log. It must not be called during Run.
func (r *Replica) Close() error { return r.member.close() }

// Receive handles a message from another peer, and never blocks. An error means that no honest peer sends such a message.
func (r *Replica) Receive(from block.PublicKey, msg []byte) (err error) {
	rules := r.cfg.State().Rules()
	if !rules.IsOrderer(from) {
		return nil // one of the two peers is behind
	}
	m := message{from: from}
	if bft.IsMessage(msg) {
		m.bft, err = bft.Decode(msg)
	} else {
		m.raft, err = raft.Decode(msg)
	}
	if err != nil {
		return err
	}
	r.inbox.add(m, len(rules.Orderers))
	return nil
}

// HandOver prepares a planned stop: if this orderer leads, another one becomes the leader. HandOver returns when that has
// happened, or when ctx is done.
func (r *Replica) HandOver(ctx context.Context) {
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
func (r *Replica) Run(ctx context.Context, blocks Blocks) error {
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
		if !r.member.watchesPool() {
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
		case <-r.drafter.peersChanged():
		case <-due:
		case m := <-r.inbox.messages:
			r.inbox.release(m)
			r.member.receive(time.Now(), m)
		case c := <-r.results:
			r.member.bodyChecked(time.Now(), c)
		case err := <-r.saved:
			if err != nil {
				return err
			}
			r.member.persisted(time.Now())
		case f := <-r.freezes:
			r.freeze(time.Now(), f)
		case <-r.stepDown:
			if m, ok := r.member.(*bftMember); ok {
				m.continueStepDown()
			}
		case <-r.handOver:
			r.leaving = true
			r.member.resign(time.Now())
		}
	}
}

// step does everything that can be done now.
func (r *Replica) step(ctx context.Context, now time.Time) error {
	state := r.cfg.State()
	r.drafter.follow(now, state)
	r.drafter.pause() // until the member asks for a draft
	if r.mayBeOld && state.Tip.Height > r.checkedAt {
		r.mayBeOld, r.checkedAt = !r.cfg.IsCurrent(now, state.Tip), state.Tip.Height
	}
	switch {
	case r.caughtUp:
	case r.isProvenCurrent() && !r.cfg.Reset:
		r.waitsFor = nil
	default:
		r.waitsFor = r.cfg.Wait(now, state.Tip.Height)
	}
	if !r.caughtUp && r.waitsFor == nil {
		r.caughtUp, r.caughtUpAt = true, state.Tip.Height
		if r.cfg.KnownHeight != nil {
			r.caughtUpAt = min(r.caughtUpAt, cmp.Or(r.cfg.KnownHeight(), r.caughtUpAt))
		}
	}
	if m, ok := r.member.(*raftMember); ok && state.Rules().BFT && m.saving == nil {
		if err := r.switchToBFT(m, state); err != nil {
			return err
		}
	}
	if err := r.member.step(ctx, now, state); err != nil {
		return err
	}
	r.updateStatus(now, state)
	return nil
}

// deadline returns when step has to be called again, even if nothing happens. Zero means never.
func (r *Replica) deadline(now time.Time) time.Time {
	next := r.member.deadline()
	if !r.caughtUp || r.status.Load().cannotCheck {
		next = deadline.Earliest(next, now.Add(quorumPollInterval))
	}
	if at := r.drafter.deadline(); now.Before(at) { // afterwards, only a change of the pool can bring a block
		next = deadline.Earliest(next, at)
	}
	return next
}

// switchToBFT replaces Raft after the block that has ended it. The first write of BFT replaces Raft's log. So a log of Raft shows that
// this home has never voted by BFT, unless it only says that an earlier state is lost.
func (r *Replica) switchToBFT(old *raftMember, state *chain.State) error {
	var first *bft.State
	if old.log != nil && !old.log.State().Outside {
		first = &bft.State{}
	}
	r.forget(math.MaxUint64)
	r.answerAll(freezeResult{err: errSetEnded})
	r.member = newBFTMember(r, newVoteLog(r.cfg.Log, state.Rules().Network), first)
	return old.close()
}

// isProvenCurrent reports whether ReplicaConfig.IsCurrent has confirmed a block, which shows more than the reports of other peers.
func (r *Replica) isProvenCurrent() bool { return r.cfg.IsCurrent != nil && !r.mayBeOld }

// facts returns what this process knows, apart from its log, about its part in the set that begins after a height.
func (r *Replica) facts(p clearance.Protocol, state *chain.State, start uint64) clearance.Facts {
	isNewSet := start > r.caughtUpAt
	if r.cfg.IsCurrent != nil {
		isNewSet = !r.mayBeOld && start >= r.checkedAt
	}
	return clearance.Facts{
		Protocol: p, DeclaredNew: r.cfg.New, Height: state.Tip.Height, HasWitness: r.cfg.DropWitness != nil,
		HadNoTurn: r.caughtUp && isNewSet, CaughtUp: r.caughtUp, Reset: r.cfg.Reset,
	}
}

// takesPart reports whether rules name this orderer as one of several.
func (r *Replica) takesPart(rules *chain.Rules) bool {
	return len(rules.Orderers) > 1 && rules.IsOrderer(r.cfg.Key.Public())
}

// startOfSet returns the last block before the current set of orderers.
func (r *Replica) startOfSet(state *chain.State) (block.Tip, error) {
	closing := state.ChangedAt()
	if len(closing) == 0 {
		return block.Tip{ID: state.Rules().Network}, nil
	}
	return r.tipAt(closing[len(closing)-1])
}

// tipAt returns the block at a height of the ledger.
func (r *Replica) tipAt(height uint64) (block.Tip, error) {
	if height == 0 {
		return block.Tip{ID: r.cfg.State().Rules().Network}, nil
	}
	h, err := r.cfg.Header(height)
	if err != nil {
		return block.Tip{}, fmt.Errorf("reading the header at height %d: %w", height, err)
	}
	return h.Tip(), nil
}
