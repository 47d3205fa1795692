package ordering

import (
	"fmt"
	"math"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/ordering/clearance"
	"grapevine/ordering/raft"
	"grapevine/ordering/wal"
)

// follow tells the core about the blocks that the ledger has appended. A closing block ends the set.
func (r *raftMember) follow(now time.Time, state *chain.State) {
	for r.core != nil && r.height < state.Tip.Height {
		h, err := r.cfg.Header(r.height + 1)
		var seal *block.Seal
		if err == nil {
			seal, err = r.cfg.Seal(r.height + 1)
		}
		if err != nil { // the ledger has continued at a snapshot, or has deleted the block: join makes another core
			r.core = nil
			break
		}
		r.height++
		r.core.Appended(now, &h.Header, seal)
		r.forget(r.height)
		if !h.Closing {
			continue
		}
		r.draftOn = nil
		r.forget(math.MaxUint64)
		rules, _ := state.RulesAt(h.Height + 1)
		if r.takesPart(rules) {
			r.core.Begin(now, newSet(rules, h.Tip()))
			isProvenNew := r.cfg.IsCurrent != nil && r.facts(clearance.Raft, state, h.Height).HadNoTurn
			if s := r.core.Status(now); s.Halted == "" || s.Renewing && !isProvenNew {
				continue
			}
			r.stateInvalid = true // the set is new, so that join can begin with a new state
		}
		r.core = nil
	}
	if r.core == nil {
		r.height, r.draftOn = state.Tip.Height, nil
		r.forget(math.MaxUint64) // join reads the blocks in the log again
	}
}

func newSet(rules *chain.Rules, start block.Tip) raft.Set {
	set := raft.Set{Orderers: rules.Orderers, Threshold: rules.Threshold, Start: start, Lives: make([]uint64, len(rules.Orderers))}
	for i, key := range rules.Orderers {
		set.Lives[i] = rules.Lives[key]
	}
	return set
}

// logAhead is why an orderer takes no part if its log is still ahead of the ledger after catching up.
const logAhead = "orderer.wal is ahead of the chain that the other peers have: start a peer that has the later blocks; if they are of a branch that the administrators have left out, start this orderer once with --reset-lock"

// joinsLater is the remedy for an orderer that takes no part in its set.
const joinsLater = "it takes part again after the next change of the network's rules; if the other orderers are too few for that, start it once with --reset-lock, or the administrators replace it with peer chain recover"

// reset ends the part of a halted orderer in its set, at the operator's word, so that join begins with a new state. The word only
// holds for what the orderer did before its start. So it ends as soon as the orderer has caught up, and has found no fault in its
// state.
func (r *raftMember) reset(now time.Time, rules *chain.Rules) {
	if !r.cfg.Reset || !r.caughtUp || r.saving != nil {
		return
	}
	switch {
	case r.core == nil:
		r.cfg.Reset = r.takesPart(rules)
	case r.log.State().Frozen: // the operator cannot take back what the orderer has promised the administrators
		r.cfg.Reset = false
	case r.core.Status(now).Halted != "":
		r.core, r.stateInvalid = nil, true
	case r.core.MemoryChecked():
		r.cfg.Reset = false
	}
}

// join creates the core if the rules name this orderer as one of several. If the orderer's state is lost, the core begins a new life, and
// asks the other orderers for a block that names it.
func (r *raftMember) join(now time.Time, state *chain.State) error {
	if r.core != nil || r.saving != nil {
		return nil
	}
	r.absent = ""
	if !r.takesPart(state.Rules()) {
		r.noteOutsider(state)
		return nil
	}
	start, err := r.startOfSet(state)
	if err != nil {
		return err
	}
	// The base of a log is a sealed block of its set, or the one before the set.
	if r.log != nil && r.log.State().Group != start.ID && r.log.State().Base.Tip.Height > state.Tip.Height {
		switch {
		case !r.caughtUp:
			r.absent = ledgerBehind
			return nil
		case !r.cfg.Reset:
			r.absent = logAhead
			return nil
		}
		r.stateInvalid = true
	}
	facts := r.facts(clearance.Raft, state, start.Height)
	// A log that waits for a renewal is kept, unless the orderer was removed meanwhile: it takes part in a later set without one.
	facts.HasRecord = r.log != nil && !r.stateInvalid && !(r.log.State().Outside && clearance.Decide(facts) == clearance.Begin)
	action := clearance.Decide(facts)
	switch action {
	case clearance.Wait:
		r.absent = notCaughtUp
		return nil
	case clearance.Forget:
		r.cfg.Reset = false
		r.cfg.Logger.Warn("the orderer forgets what it has signed and voted, at the operator's word", "log", r.cfg.Log)
	}
	isLost := action == clearance.Renew
	if action != clearance.Continue {
		if err := r.resetLog(state, start, isLost); err != nil {
			return err
		}
	}
	if err := r.createCore(now, state, start, isLost); err != nil {
		return err
	}
	for from, m := range r.early {
		r.core.Receive(now, from, m)
	}
	clear(r.early)
	r.unspread, r.unchecked = r.log.Blocks(state.Tip.Height), map[block.ID]bool{}
	for _, b := range r.unspread {
		r.proposed[b.ID()], r.unchecked[b.ID()] = b, true
	}
	return nil
}

// noteOutsider creates the log of a peer that is not one of several orderers, as soon as it knows that it is not. The log has the
// state of a former orderer. So the peer knows after a restart that it has signed nothing in a later set.
func (r *raftMember) noteOutsider(state *chain.State) {
	rules := state.Rules()
	isObsolete := r.log != nil && r.log.State().Outside && r.isProvenCurrent() // it waits for a renewal in a set that has ended
	if r.log != nil && !isObsolete || r.noted || !r.caughtUp || r.mayBeOld || !rules.Amendable() {
		return
	}
	r.noted = true
	start, err := r.startOfSet(state)
	switch first := (raft.State{Life: rules.Lives[r.cfg.Key.Public()], Group: start.ID, Base: raft.Base{Tip: start}}); {
	case err != nil:
	case isObsolete:
		err = r.log.Reset(first)
	default:
		err = r.createLog(rules.Network, first)
	}
	if err != nil { // if it becomes an orderer after a restart, it needs a new life
		r.cfg.Logger.Info("cannot save that this peer has signed nothing", "err", err)
	}
}

// resetLog replaces the log. If the orderer's state is lost, the new log says so to the next process. Otherwise it keeps what
// raft.State.Reset keeps, and the blocks.
func (r *raftMember) resetLog(state *chain.State, start block.Tip, isLost bool) error {
	if r.log == nil {
		return r.createLog(state.Rules().Network, raft.State{Outside: isLost})
	}
	old := r.log.State()
	first := old.Reset(start)
	if isLost {
		first.Life, first.Outside = 0, true
	}
	r.stateInvalid = false
	return r.log.Reset(first)
}

// createLog creates the log of an orderer that has none, with a first state.
func (r *raftMember) createLog(network block.ID, first raft.State) error {
	log, err := wal.Create(r.cfg.Log, network, first)
	if err != nil {
		return err
	}
	r.log, r.stateInvalid = log, false
	return r.beginLog()
}

// sealedBlock returns the ID of the block at a height of the ledger, or zero if the ledger has skipped or deleted it. The ledger reports
// other errors itself.
func (r *raftMember) sealedBlock(height uint64) block.ID {
	tip, _ := r.tipAt(height)
	return tip.ID
}

// createCore creates the core in the set that begins after start.
func (r *raftMember) createCore(now time.Time, state *chain.State, start block.Tip, isLost bool) error {
	key, network := r.cfg.Key, state.Rules().Network
	cfg := raft.Config{
		Network: network, Self: key.Public(), Seed: r.cfg.Seed + uint64(now.UnixNano()), // an earlier process with this seed must not have chosen the same life
		Sign: func(id block.ID) block.Signature { return key.Sign(block.DomainSeal, network, id[:]) },
		Verify: func(by block.PublicKey, id block.ID, s block.Signature) bool {
			return sig.Verify(by, block.DomainSeal, network, id[:], s)
		},
		SealedBlock: r.sealedBlock, CanCheck: func() bool { return r.cfg.CanCheck() == nil && r.cfg.MayLead() }, Pending: r.hasEligible,
		MaxIdle: minIdle + 2*r.drafter.cutterConfig.Timeout,
	}
	r.cfg.Seed++
	stored, set := raft.Disk{State: r.log.State(), Ledger: state.Tip, Lost: isLost}, newSet(state.Rules(), start)
	for _, b := range r.log.Blocks(state.Tip.Height) {
		stored.Blocks = append(stored.Blocks, b.SignedHeader)
	}
	hasJustBegun := !isLost && start == state.Tip && start.Height > 0 && stored.State.Group != start.ID && stored.State.Base.Tip != start
	if hasJustBegun { // the core learns from the closing block which orderer stands for election at once
		closing, err := r.cfg.Header(start.Height)
		if err != nil {
			return fmt.Errorf("reading the header at height %d: %w", start.Height, err)
		}
		stored.Ledger = block.Tip{Height: start.Height - 1, ID: closing.Parent, TimeNano: start.TimeNano - 1} // the ledger may lack it
		r.core = raft.New(now, cfg, raft.Set{Start: start}, stored)
		r.core.Appended(now, &closing.Header, nil)
		r.core.Begin(now, set)
	} else {
		r.core = raft.New(now, cfg, set, stored)
	}
	r.height = state.Tip.Height
	if r.leaving {
		r.core.HandOver(now)
	}
	return nil
}
