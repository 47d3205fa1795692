package ordering

import (
	"context"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/text/logline"
	"grapevine/ordering/raft"
	"grapevine/ordering/wal"
)

// raftMember drives a raft.Core.
type raftMember struct {
	*Replica
	log     *wal.Log   // nil: there is none
	core    *raft.Core // nil: this orderer takes no part in a set
	saving  *raft.Core // the core whose Persist is being written; nil: none
	height  uint64     // of the last block that the core knows to be in the ledger
	draftOn *block.Tip // the parent of the block that the core wants to propose; nil: none
	// unspread has the blocks that the log had at the start, and whose parents the ledger lacks, in ascending order.
	unspread []*block.Block
	// unchecked has the blocks that the log had at the start, until this process has found them valid.
	unchecked map[block.ID]bool
	// unsealed is the next block in the log at the last look of spreadUnsealed, and respreadAt is the time of the next look.
	unsealed   block.ID
	respreadAt time.Time
	// early has the last message of each orderer that has arrived while core was nil: this peer may be about to join the set.
	early map[block.PublicKey]*raft.Message
	// stateInvalid means that the core has halted because of the state in log, or that the log only says that the state is lost.
	stateInvalid bool
	noted        bool   // noteOutsider has tried to create the log
	absent       string // why core is nil, although the rules name this orderer
}

func newRaftMember(r *Replica) *raftMember {
	return &raftMember{Replica: r, height: r.cfg.State().Tip.Height, early: map[block.PublicKey]*raft.Message{}}
}

// open opens the existing log.
func (r *raftMember) open() (err error) {
	if r.log, err = wal.Open(r.cfg.Log, r.cfg.State().Rules().Network); err != nil {
		return err
	}
	r.logTorn(r.log.Torn())
	stored := r.log.State()
	r.stateInvalid = stored.Lost()
	return nil
}

func (r *raftMember) close() error {
	if r.log == nil {
		return nil
	}
	return r.log.Close()
}

func (r *raftMember) step(ctx context.Context, now time.Time, state *chain.State) error {
	if state.Rules().BFT { // the switch waits for a write
		r.core, r.draftOn = nil, nil
		return nil
	}
	r.follow(now, state)
	r.reset(now, state.Rules())
	if err := r.join(now, state); err != nil || r.core == nil {
		return err
	}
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
	return r.draft(ctx, now, state)
}

func (r *raftMember) deadline() time.Time {
	if r.core == nil {
		return time.Time{}
	}
	return r.core.Deadline()
}

func (r *raftMember) watchesPool() bool { return r.draftOn != nil }

func (r *raftMember) receive(now time.Time, m message) {
	switch {
	case m.raft == nil: // the sender has the block that ends Raft, and repeats its message
	case r.core == nil:
		r.early[m.from] = m.raft // at most one for each orderer
	default:
		r.core.Receive(now, m.from, m.raft)
	}
}

// draft proposes the next block, if the core wants to propose one, and there are enough transactions.
func (r *raftMember) draft(ctx context.Context, now time.Time, state *chain.State) error {
	if !r.core.Leads() {
		r.draftOn = nil // the core asks again when it leads again
	}
	if r.draftOn == nil || r.draftOn.ID != state.Tip.ID {
		return nil
	}
	draft, err := r.nextDraft(ctx, now, state)
	if draft == nil {
		return err
	}
	b := draft.Block()
	r.draftOn = nil
	r.proposed[b.ID()] = b
	if r.core.Propose(now, b.SignedHeader) {
		r.spread(ctx, b)
	} else {
		delete(r.proposed, b.ID())
	}
	return r.carryOutAll(ctx)
}

// minIdle is how long a leader may propose nothing while transactions wait, beyond the time for which it collects them.
const minIdle = 4 * time.Second

// hasEligible reports whether the pool has a transaction that the next block may include.
func (r *raftMember) hasEligible() bool {
	if r.drafter.spacing.LeaderMayWait(time.Now()) {
		return false
	}
	size := r.cfg.State().Rules().Limits.MaxBodyBytes
	return len(r.cfg.Pool.Select(time.Time{}, r.height+1, 1, size, size)) > 0
}

// spreadStored spreads the blocks that the log had at the start, each when the ledger has its parent. Other peers may need them, or
// may have lost them in a power failure.
func (r *raftMember) spreadStored(ctx context.Context) {
	for len(r.unspread) > 0 && r.unspread[0].Height <= r.height+1 {
		if b := r.unspread[0]; r.proposed[b.ID()] != nil {
			r.spread(ctx, b)
		}
		r.unspread[0], r.unspread = nil, r.unspread[1:]
	}
}

func (r *raftMember) resign(now time.Time) {
	if r.core != nil {
		r.core.HandOver(now)
	}
}

func (r *raftMember) freeze(now time.Time) error {
	switch {
	case r.core == nil:
		return errTakesNoPart
	case !r.core.KnowsLock():
		return fmt.Errorf("this orderer does not know what it has signed: %s", r.core.Status(now).Halted)
	}
	r.core.Freeze(now)
	return nil
}

// report returns the status, and logs repairs and leaders.
func (r *raftMember) report(now time.Time, state *chain.State, old *ReplicaStatus) *ReplicaStatus {
	next := &ReplicaStatus{Absent: r.absent}
	if r.core == nil {
		return next
	}
	switch next.Status = r.core.Status(now); {
	case next.Halted == "":
		r.noteProgress(now, old, next)
	case r.cfg.Reset:
		next.Absent = next.Halted + "; " + resetsSoon
	case next.Renewing:
		next.Absent = next.Halted + "; it takes part again when the other orderers have sealed a block that says so, which takes up to some minutes; if they are too few for that, start it once with --reset-lock, or the administrators replace it with peer chain recover"
	default:
		next.Absent = next.Halted + "; " + joinsLater
	}
	if next.Repaired != old.Repaired && next.Repaired != "" {
		r.cfg.Logger.Warn("the orderer has repaired its Raft log", "height", state.Tip.Height, "why", next.Repaired)
	}
	if next.Leader != old.Leader && next.Leader != (block.PublicKey{}) {
		r.cfg.Logger.Info(logline.LeaderKnown, "height", state.Tip.Height, "leader", genesis.PeerID(next.Leader), "term", next.Term, "orderers", len(next.Orderers)+1)
	}
	return next
}
