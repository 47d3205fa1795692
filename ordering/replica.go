package ordering

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/deadline"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/ordering/clearance"
	"grapevine/ordering/internal/logfile"
	"grapevine/ordering/raft"
	"grapevine/ordering/wal"
)

// Replica is one of several orderers. It drives the core of the protocol that the rules name, BFT or Raft, and switches
// when they change. Every peer may run a Replica if blocks can change the orderers. It does nothing until the rules
// name its key and others. While the rules name one orderer, a Solo makes the blocks.
type Replica struct {
	cfg      ReplicaConfig
	inbox    *inbox
	results  chan bodyResult // of the checks of proposed blocks
	saved    chan error      // the result of the running write to the log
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

	// caughtUpAt is the height that the chain had when enough peers had answered this process. No earlier process with
	// this key can have taken part in a set that begins above it.
	caughtUpAt uint64
	caughtUp   bool
	waitsFor   error // why it has not caught up
	waitLog    waitLog
	mayBeOld   bool   // ReplicaConfig.IsCurrent has confirmed no block yet
	checkedAt  uint64 // the height for which it was last called

	leaving bool       // HandOver has been called
	frozen  []freezing // requests that the core has not answered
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
	cfg = cfg.withDefaults()
	cfg.New = cfg.New && !hasTrace(cfg.Log) // a key is no longer new once a log has been written

	when := newSchedule(cfg.Cutter, cfg.Pool, cfg.Peers, cfg.Logger)
	drafter, err := newDrafter(cfg.Key, cfg.Pool, cfg.Cutter, when, cfg.Check, cfg.State().Rules())
	if err != nil {
		return nil, err
	}
	cfg.RoundTimeout, err = roundTimeout(cfg.RoundTimeout, drafter.cutterConfig.Timeout)
	if err != nil {
		return nil, err
	}

	r := &Replica{
		cfg:      cfg,
		inbox:    newInbox(),
		results:  make(chan bodyResult),
		saved:    make(chan error, 1),
		freezes:  make(chan freezing),
		handOver: make(chan struct{}),
		stepDown: make(chan struct{}),
		left:     make(chan struct{}),
		ended:    make(chan struct{}),
		drafter:  drafter,
		proposed: map[block.ID]*block.Block{},
		checks:   map[block.ID]check{},
		mayBeOld: cfg.IsCurrent != nil,
	}
	r.status.Store(&ReplicaStatus{Absent: notCaughtUp}) // until Run has begun
	return r, r.openMember()
}

// openMember creates the member of the protocol that has written the log. Without a log it is Raft's, which the first
// step replaces if the rules name BFT.
func (r *Replica) openMember() error {
	m := newRaftMember(r)
	r.member = m
	if r.cfg.Log == "" {
		return nil
	}

	votes, err := openVoteLog(r.cfg.Log, r.cfg.State().Rules().Network)
	switch {
	case errors.Is(err, logfile.ErrNone):
		return nil
	case errors.Is(err, logfile.ErrOtherMagic):
		if err := m.open(); err != nil {
			return err
		}
	case err != nil:
		return err
	default:
		r.logTorn(votes.file.Torn)
		r.member = newBFTMember(r, votes, &votes.state)
	}

	// The last process may have ended right after its first write, before it recorded that the key is no longer new.
	return r.beginLog()
}

// logTorn logs the size of a write that a crash has interrupted, if there was one.
func (r *Replica) logTorn(bytes int) {
	if bytes > 0 {
		r.cfg.Logger.Info("the orderer's last write was interrupted, and is dropped", "log", r.cfg.Log, "bytes", bytes)
	}
}

// VerifyLog checks the log of one of several orderers without changing it, and returns the height of the last block
// that the orderer may have signed. If there is no file, the error matches fs.ErrNotExist.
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

// Run orders transactions with the other orderers until ctx is done or an error occurs. If ctx is done, it returns the
// cause of the cancellation. Run may be called once.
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
		advanced := r.cfg.Advanced()
		changed := r.cfg.Pool.Changed()

		now := time.Now()
		if err := r.step(ctx, now); err != nil {
			return err
		}

		// Wait for the next event. A nil channel switches its case off.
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
		r.mayBeOld = !r.cfg.IsCurrent(now, state.Tip)
		r.checkedAt = state.Tip.Height
	}
	if !r.caughtUp {
		r.checkCaughtUp(now, state.Tip.Height)
	}

	// Both protocols use one file, so the switch waits until Raft's last write has ended.
	old, isRaft := r.member.(*raftMember)
	if isRaft && state.Rules().BFT && old.saving == nil {
		if err := r.switchToBFT(old, state); err != nil {
			return err
		}
	}

	if err := r.member.step(ctx, now, state); err != nil {
		return err
	}
	r.updateStatus(now, state)
	return nil
}

// checkCaughtUp ends the wait after the start, or notes why it lasts. Height is that of the ledger.
func (r *Replica) checkCaughtUp(now time.Time, height uint64) {
	// A confirmed block replaces the reports of other peers, except before a reset: see ReplicaConfig.Reset.
	if r.isProvenCurrent() && !r.cfg.Reset {
		r.waitsFor = nil
	} else {
		r.waitsFor = r.cfg.Wait(now, height)
	}
	if r.waitsFor != nil {
		return
	}

	r.caughtUp = true
	r.caughtUpAt = height

	// The chain may have grown since the peers answered. A set that has begun meanwhile is new.
	if r.cfg.KnownHeight != nil {
		if known := r.cfg.KnownHeight(); known > 0 {
			r.caughtUpAt = min(height, known)
		}
	}
}

// deadline returns when step has to be called again, even if nothing happens. Zero means never.
func (r *Replica) deadline(now time.Time) time.Time {
	next := r.member.deadline()

	// No channel reports that Wait or CanCheck has another answer, so they are polled.
	if !r.caughtUp || r.status.Load().cannotCheck {
		next = deadline.Earliest(next, now.Add(quorumPollInterval))
	}

	// Once the drafter's deadline has passed, only a change of the pool can bring a block.
	if at := r.drafter.deadline(); now.Before(at) {
		next = deadline.Earliest(next, at)
	}
	return next
}

// switchToBFT replaces Raft after the block that has ended it. The first write of BFT replaces Raft's log. So a log of
// Raft shows that this home has never voted by BFT, unless it only says that an earlier state is lost.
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

// isProvenCurrent reports whether ReplicaConfig.IsCurrent has confirmed a block, which shows more than the reports of
// other peers.
func (r *Replica) isProvenCurrent() bool { return r.cfg.IsCurrent != nil && !r.mayBeOld }

// facts returns what this process knows, apart from its log, about its part in the set that begins after a height.
func (r *Replica) facts(p clearance.Protocol, state *chain.State, start uint64) clearance.Facts {
	// A set is new if it began after this process. For a key that may have voted before, the heights that peers report do
	// not show that: the set has to begin with the confirmed block, or later.
	isNewSet := start > r.caughtUpAt
	if r.cfg.IsCurrent != nil {
		isNewSet = !r.mayBeOld && start >= r.checkedAt
	}

	return clearance.Facts{
		Protocol:    p,
		DeclaredNew: r.cfg.New,
		Height:      state.Tip.Height,
		HasWitness:  r.cfg.DropWitness != nil,
		HadNoTurn:   r.caughtUp && isNewSet,
		CaughtUp:    r.caughtUp,
		Reset:       r.cfg.Reset,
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
