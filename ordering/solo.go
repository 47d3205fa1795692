package ordering

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/ordering/clearance"
	"grapevine/mempool"
)

// SoloConfig configures a Solo.
type SoloConfig struct {
	Key    sig.Key       // the private key of an orderer
	Lock   *Lock         // required; owned by Run
	Pool   *mempool.Pool // required; for each block, the caller must call Pool.Committed after the ledger has appended the block
	Cutter CutterConfig
	// Peers is the result of dissemination.Driver.Peers. If it is nil, the orderer does not pace its blocks by the
	// other peers.
	Peers Peers

	// State returns the state of the chain: its tip, and the rules for the next block. If State is nil, Genesis and Tip
	// are required, and the rules never change.
	State   func() *chain.State
	Genesis *genesis.Genesis
	Tip     func() block.Tip

	// Advanced returns a channel that is closed when the ledger appends the next block. Await waits until the ledger has
	// reached a height. Both are required.
	Advanced func() <-chan struct{}
	Await    func(ctx context.Context, height uint64, stop <-chan struct{}) error
	// Check returns an error if the ledger would not accept an unsigned block as its next block: see
	// ReplicaConfig.Check. If Check is nil, the block is checked by itself, and only the pool prevents
	// duplicate transactions. The pool does not know the transactions of blocks for which Pool.Committed
	// was not called.
	Check func(*block.Block) error
	// Wait returns the reason why the orderer must not sign yet, or nil if it may sign. The
	// argument height is the height of the ledger, or of the lock if that is higher. Usually Wait
	// calls StartupQuorum.Wait. If it is nil, the orderer may sign at once.
	Wait func(now time.Time, height uint64) error
	// Reset makes the orderer set its lock to the ledger's tip when Wait has returned nil, if the
	// ledger is ahead of the lock. By setting it, the operator confirms that the lock is an old
	// copy, and that no other node has the key. It also gives up a lock in an abandoned branch.
	Reset bool
	// Logger receives the log lines. Nil discards them.
	Logger *slog.Logger
}

// Solo is the orderer of a network with one orderer. If blocks can change the orderers, every peer may run a Solo: it signs
// blocks only while the rules name its key alone.
type Solo struct {
	cfg        SoloConfig
	drafter    *drafter
	status     orderingStatus        // the current status; only changes are logged
	mayStart   bool                  // SoloConfig.Wait has returned nil
	waitLog    waitLog               // decides when to log that the orderer waits for other peers
	notSigning atomic.Pointer[error] // the reason why the orderer signs nothing; nil: the orderer signs
}

// NewSolo returns an orderer. It returns an error if the lock belongs to another network, or if
// SoloConfig.State is nil and the genesis does not name the key as the orderer's.
func NewSolo(cfg SoloConfig) (*Solo, error) {
	var rules *chain.Rules
	if cfg.State == nil {
		rules = chain.FromGenesis(cfg.Genesis)
		if key := cfg.Key.Public(); !rules.IsOrderer(key) {
			return nil, fmt.Errorf("key %s is not the orderer's: it is that of %s, and the genesis names %s",
				key, genesis.PeerID(key), rules.OrdererIDs())
		}
		cfg.State = func() *chain.State { return chain.New(rules).WithTip(cfg.Tip()) }
	} else {
		rules = cfg.State().Rules()
	}

	if err := cfg.Lock.state.checkNetwork(cfg.Lock.path, rules.Network); err != nil {
		return nil, err
	}

	// The trace shows that the key has signed, even if the lock is lost later. It may be missing, since the turn may have
	// begun with an earlier release, or in another home.
	if cfg.Lock.Height() > 0 {
		if err := leaveTrace(cfg.Lock.path); err != nil {
			return nil, err
		}
	}

	// A reset treats the lock of an abandoned branch as lost, so that Wait gets the ledger's height, and not the lock's.
	if cfg.Reset {
		isOfAnotherBranch := cfg.Lock.isAbandoned(cfg.State()) || cfg.Lock.blocksAppointment(cfg.State(), cfg.Key.Public())
		if isOfAnotherBranch {
			cfg.Lock = LostLock(cfg.Lock.path, rules.Network)
		}
	}

	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	when := newSchedule(cfg.Cutter, cfg.Pool, cfg.Peers, cfg.Logger)
	drafter, err := newDrafter(cfg.Key, cfg.Pool, cfg.Cutter, when, cfg.Check, rules)
	if err != nil {
		return nil, err
	}

	s := &Solo{cfg: cfg, drafter: drafter}
	if cfg.Wait == nil {
		s.cfg.Wait = func(time.Time, uint64) error { return nil }
	} else {
		s.setNotSigning("it has just started")
	}
	return s, nil
}

// Run produces blocks until ctx is done or an error occurs. If ctx is done, it returns the cause of
// the cancellation. It passes each signed block to propose, which must return when the block is
// durable in this node's ledger. Then Run waits until the ledger's tip has reached the block too. After
// a restart, the first block may be one that was already proposed before.
func (s *Solo) Run(ctx context.Context, propose func(context.Context, *block.Block) error) error {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	defer s.closeLock()

	for {
		// Get the channels before the state is read, so that no change is missed.
		advanced := s.cfg.Advanced()
		changed := s.cfg.Pool.Changed()

		now := time.Now()
		b, err := s.nextBlock(now)
		if err != nil {
			return err
		}
		if b != nil {
			if err := s.propose(ctx, b, propose); err != nil {
				return err
			}
			continue
		}

		// There is nothing to propose. Wait for whatever may change that.
		if s.status == notOrderer {
			changed = nil // only a block can make this peer the orderer
		}
		var due <-chan time.Time // nil: there is no deadline
		deadline := s.drafter.deadline()
		if !s.mayStart {
			timer.Reset(quorumPollInterval)
			due = timer.C
		} else if !deadline.IsZero() && now.Before(deadline) {
			timer.Reset(time.Until(deadline)) // fires at once if the deadline has passed meanwhile
			due = timer.C
		}

		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-advanced:
		case <-changed:
		case <-s.drafter.peersChanged():
		case <-due:
		}
	}
}

// closeLock ends the writes to the lock. A failure loses nothing, since the next start reads the lock's log as well.
func (s *Solo) closeLock() {
	if err := s.cfg.Lock.closeLog(); err != nil {
		s.cfg.Logger.Info("the orderer's lock remains a log, which earlier releases cannot read",
			"lock", s.cfg.Lock.path, "err", err)
	}
}

// nextBlock returns the signed block to propose now, or nil if there is none.
func (s *Solo) nextBlock(now time.Time) (*block.Block, error) {
	state := s.cfg.State()
	tip := state.Tip
	rules := state.Rules()
	key := s.cfg.Key.Public()

	s.drafter.setRules(rules)
	s.drafter.follow(now, state)
	s.drafter.publishLimit(len(rules.Orderers) == 1 && rules.IsOrderer(key))
	s.drafter.pause() // no deadline, unless the orderer can sign

	// Wait is called before this peer is the orderer, so that it can sign as soon as the rules name it.
	waitsFor := s.cfg.Wait(now, max(tip.Height, s.cfg.Lock.Height()))
	s.mayStart = waitsFor == nil

	turnBegins := state.SoloSince(key)
	if turnBegins == 0 {
		s.setStatus(notOrderer, tip)
		return nil, nil
	}
	if waitsFor != nil {
		s.setWaiting(now, tip.Height, waitsFor)
		return nil, nil
	}
	if s.waitLog.warned {
		s.waitLog.warned = false
		s.cfg.Logger.Info("orderer may sign: enough peers have answered")
	}

	isAppointedByTip := turnBegins > 1 && turnBegins == tip.Height+1
	status, err := s.reconcileLock(state, isAppointedByTip)
	if err != nil {
		return nil, err
	}
	s.setStatus(status, tip)

	switch status {
	case proposeAgain:
		return s.cfg.Lock.Block(), nil
	case canSign:
		return s.signNext(now, state, isAppointedByTip)
	}
	return nil, nil
}

// reconcileLock compares the lock with the ledger, and raises a lock that is behind if that is allowed.
func (s *Solo) reconcileLock(state *chain.State, isAppointedByTip bool) (orderingStatus, error) {
	if s.cfg.Lock.isAbandoned(state) {
		return lockAbandoned, nil
	}
	status := s.cfg.Lock.statusAt(state.Tip)
	if status != lockBehind {
		return status, nil
	}

	// A newly appointed orderer's lock is behind because others have ordered meanwhile. That is harmless, unless the home
	// shows that an earlier process has already signed on top of the appointment.
	beginsNow := isAppointedByTip && !s.cfg.Lock.hasBegunTurn(state.Tip)
	return s.raiseLock(state.Tip, beginsNow)
}

// signNext returns a new signed block if one is due, and otherwise nil.
func (s *Solo) signNext(now time.Time, state *chain.State, isAppointedByTip bool) (*block.Block, error) {
	b, err := s.drafter.next(now, state)
	if b == nil || err != nil {
		return nil, err
	}

	if isAppointedByTip {
		if err := s.cfg.Lock.beginTurn(state.Tip); err != nil {
			return nil, err
		}
	}

	// The signature leaves only when the lock has the block. After a crash the orderer then proposes the same block again.
	if err := s.cfg.Lock.advance(b.Block()); err != nil {
		return nil, err
	}
	return b.Block(), nil
}

// raiseLock sets a lock that is behind the ledger to the tip, if the orderer's turn begins only now, or if the operator
// vouches for it.
func (s *Solo) raiseLock(tip block.Tip, beginsNow bool) (orderingStatus, error) {
	facts := clearance.Facts{Protocol: clearance.Solo, HadNoTurn: beginsNow, CaughtUp: true, Reset: s.cfg.Reset}
	if clearance.Decide(facts) == clearance.Refuse {
		return lockBehind, nil
	}

	if err := s.cfg.Lock.reset(tip); err != nil {
		return lockBehind, err
	}
	if beginsNow {
		s.cfg.Logger.Info("this peer is the orderer now", "from_height", tip.Height+1)
	} else {
		s.cfg.Logger.Warn("the orderer's lock is set to the ledger's tip",
			"lock", s.cfg.Lock.path, "height", tip.Height, "id", tip.ID)
	}
	return canSign, nil
}

// propose proposes b, and waits until the ledger has reached the height of b. If the ledger then has
// another block at this height, nextBlock detects it by the status of the lock.
func (s *Solo) propose(ctx context.Context, b *block.Block, propose func(context.Context, *block.Block) error) error {
	if err := propose(ctx, b); err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return fmt.Errorf("proposing block %d, %s: %w", b.Height, b.ID().Short(), err)
	}
	return s.cfg.Await(ctx, b.Height, nil)
}

// orderingStatus says whether the orderer signs blocks, and if not, why. Most values are the result of a comparison of the
// orderer's lock with the ledger.
type orderingStatus uint8

const (
	canSign       orderingStatus = iota + 1 // the lock matches the ledger: the orderer signs the next block
	proposeAgain                            // the lock's block is the next one: the orderer proposes it again
	lockAhead                               // the ledger is behind the lock, and has to catch up
	lockBehind                              // the ledger has blocks above the lock's height
	lockConflict                            // the ledger and the lock have different blocks at one height
	lockAbandoned                           // see Lock.isAbandoned
	waitsForPeers                           // SoloConfig.Wait has returned an error
	notOrderer                              // the network's rules name another orderer, or several
)

// quorumPollInterval is how often SoloConfig.Wait is called while it returns an error.
const quorumPollInterval = 250 * time.Millisecond

// statusAt compares the lock with a ledger that has the given tip.
func (l *Lock) statusAt(tip block.Tip) orderingStatus {
	s := &l.state
	switch {
	case s.height == tip.Height && s.id == tip.ID:
		return canSign
	case s.height == tip.Height:
		return lockConflict
	case s.height < tip.Height:
		return lockBehind
	case s.height > tip.Height+1 || s.block == nil:
		return lockAhead
	case s.block.CheckParent(tip) != nil:
		return lockConflict
	}
	return proposeAgain
}

// isAbandoned reports whether the lock's block is not below the tip, and follows rules that the chain has replaced
// without that block. No block by the current rules is evidence together with it.
func (l *Lock) isAbandoned(s *chain.State) bool {
	b := l.state.block
	if b == nil {
		return false
	}
	isOutsideChain := b.Height >= s.Tip.Height && l.state.id != s.Tip.ID
	return isOutsideChain && b.Params < s.Rules().Number
}

// blocksAppointment reports whether the tip appoints a key, and the lock was set to another block that is not below it.
// Such a lock has no block, so only the operator can tell that its branch is abandoned.
func (l *Lock) blocksAppointment(s *chain.State, key block.PublicKey) bool {
	isAppointed := s.Tip.Height > 0 && s.SoloSince(key) > s.Tip.Height
	isOutsideChain := l.state.height >= s.Tip.Height && l.state.id != s.Tip.ID
	return isAppointed && l.state.block == nil && isOutsideChain
}

// Ready returns the reason why the orderer signs nothing, or nil if it signs. It is safe to call Ready during Run.
func (s *Solo) Ready() error {
	if err := s.notSigning.Load(); err != nil {
		return *err
	}
	return nil
}

// setWaiting sets the status waitsForPeers, and logs the reason if waitLog allows it.
func (s *Solo) setWaiting(now time.Time, height uint64, reason error) {
	s.status = waitsForPeers
	s.setNotSigning("%w", reason)
	if level, log := s.waitLog.shouldLog(now, height, reason.Error()); log {
		s.cfg.Logger.Log(context.Background(), level, "orderer signs nothing yet", "why", reason)
	}
}

// setNotSigning sets the error that Ready returns.
func (s *Solo) setNotSigning(format string, args ...any) {
	err := fmt.Errorf("the orderer signs nothing: "+format, args...)
	s.notSigning.Store(&err)
}

// setStatus sets the status. If it has changed, setStatus logs it and updates the result of Ready.
func (s *Solo) setStatus(status orderingStatus, tip block.Tip) {
	if status == s.status {
		return
	}
	isFirst := s.status == 0
	s.status = status
	s.notSigning.Store(nil)

	log := s.cfg.Logger.With("lock", s.cfg.Lock.path, "lock_height", s.cfg.Lock.Height(), "lock_id", s.cfg.Lock.ID(),
		"height", tip.Height, "id", tip.ID)
	switch status {
	case notOrderer:
		rules := s.drafter.rules
		s.setNotSigning("since height %d the network has other orderers: %s", tip.Height+1, rules.OrdererIDs())
		switch {
		case isFirst: // this peer has not been the only orderer since its start
		case rules.IsOrderer(s.cfg.Key.Public()):
			log.Info("this peer is one of several orderers now", "orderers", rules.OrdererIDs())
		default:
			log.Info("orderer signs nothing: the network has other orderers now", "orderers", rules.OrdererIDs())
		}
	case proposeAgain:
		log.Info("proposing the locked block again")
	case lockAhead:
		s.setNotSigning("its lock is at height %d, ahead of the ledger's %d: it waits to catch up from peers; "+
			"if none has these blocks, put the ledger back, or replace this orderer with peer chain recover",
			s.cfg.Lock.Height(), tip.Height)
		log.Warn("orderer signs nothing: its lock is ahead of the ledger; it continues when the ledger has caught up from peers")
	case lockBehind:
		s.setNotSigning("its lock is at height %d, behind the ledger's %d: its home is an old copy, "+
			"or another node has this key: make sure that no other node has the key, then start with --reset-lock",
			s.cfg.Lock.Height(), tip.Height)
		log.Error("orderer signs nothing: the ledger has blocks that its lock does not know of, so the lock is an old copy or another node has this key; make sure that no other node has the key, then start with --reset-lock")
	case lockAbandoned:
		s.setNotSigning("its lock is at height %d, in a branch that the administrators have left out: "+
			"start it once with --reset-lock", s.cfg.Lock.Height())
		log.Error("orderer signs nothing: its lock is in a branch that the administrators have left out; start it once with --reset-lock")
	case lockConflict:
		s.setNotSigning("its lock and the ledger have different blocks at height %d: stop the other node that has this key",
			min(s.cfg.Lock.Height(), tip.Height))
		log.Error("orderer signs nothing: its lock and the ledger have different blocks at one height, so two nodes have this key or the lock is not this chain's; stop the other node")
	}
}
