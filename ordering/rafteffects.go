package ordering

import (
	"context"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/ordering/raft"
)

const (
	// maxProposed is the maximum number of valid blocks of one producer that are kept above the ledger. All of them have the height
	// after the ledger's, and an honest leader proposes one in a term. See also dropUnused.
	maxProposed = 32
	// maxChecks is the number of running checks above which those that the core no longer needs end at once. Otherwise they end after
	// checkGrace, since the leader may ask for the same block again.
	maxChecks  = 8
	checkGrace = time.Second
	// maxTimeAhead is how far a block's time may be ahead of this machine's clock. The time of the next block must be later, so
	// that a block with a time in the far future would end the chain. TLS needs clocks that agree this well anyway.
	maxTimeAhead = time.Hour
)

// carryOutAll carries out the core's effects until there are none.
func (r *raftMember) carryOutAll(ctx context.Context) error {
	for effects := r.core.Effects(); len(effects) > 0; effects = r.core.Effects() {
		for _, e := range effects {
			if err := r.carryOut(ctx, e); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *raftMember) carryOut(ctx context.Context, e raft.Effect) error {
	switch e := e.(type) {
	case raft.Send:
		raw := e.Msg.Bytes()
		for _, to := range e.To {
			r.cfg.Send(to, raw)
		}
	case raft.Persist:
		return r.persist(e)
	case raft.CheckBody:
		r.checkBody(ctx, e)
	case raft.Draft:
		r.draftOn = &e.Parent
	case raft.Seal:
		r.blocks.Seal(e.Height, e.ID, e.Seal)
	case raft.Charge:
		r.cfg.Charge(e.Peer, e.Why)
	case raft.Renew:
		r.cfg.Submit(r.renewal(e.Life))
	case raft.Frozen:
		var unsealed []block.ID
		for _, h := range e.Blocks {
			unsealed = append(unsealed, h.Header.ID())
		}
		return r.answerFrozen(chain.Frozen{SignedHeight: e.Lock.Height, SignedID: e.Lock.ID, Term: e.Term, Index: e.Index}, unsealed, nil)
	}
	return nil
}

// renewal returns the transaction that gives this orderer a new life. The leader makes a closing block of it.
func (r *raftMember) renewal(life uint64) *block.Tx {
	rules, key := r.cfg.State().Rules(), r.cfg.Key
	c := chain.SignedChange{Change: chain.Change{Rules: rules.Number, Steps: []chain.Step{{Action: chain.RenewOrderer, Key: key.Public(), Value: life}}}}
	c.Sign(key, rules.Network)
	return c.Tx(key, rules.Network)
}

// persist writes a change of the state, with the blocks of new entries.
func (r *raftMember) persist(p raft.Persist) error {
	var blocks []*block.Block
	for _, e := range p.Update.Entries {
		if e.Header == nil || e.Header.Height <= r.height {
			continue
		}
		// The body of a signed block is deleted only when it is sealed. A ledger that has lost the block fetches it again.
		if b := r.proposed[e.Header.ID()]; b != nil {
			blocks = append(blocks, b)
		} else if e.Header.Height > r.log.State().Lock.Height {
			return fmt.Errorf("the orderer's log has block %s at height %d, which this peer does not have", e.Header.ID().Short(), e.Header.Height)
		}
	}
	r.saving = r.core
	log, height := r.log, r.height
	r.tasks.Go(func() { r.saved <- log.Save(height, p, blocks) })
	return nil
}

func (r *raftMember) persisted(now time.Time) {
	core := r.saving
	r.saving = nil
	if core == r.core { // otherwise this orderer has left its set meanwhile
		core.Persisted(now)
	}
}

// checkBody waits for a proposed block and for its parent, and checks it.
func (r *raftMember) checkBody(ctx context.Context, e raft.CheckBody) {
	id := e.Header.ID()
	stored := r.proposed[id]
	if stored != nil && !r.unchecked[id] || e.Header.Height <= r.height && r.sealedBlock(e.Header.Height) == id {
		r.core.BodyChecked(time.Now(), &e.Header.Header, true)
		return
	}
	if _, running := r.checks[id]; running || e.Header.Height <= r.height {
		return
	}
	fetch := func(ctx context.Context) (*block.Block, error) {
		if stored != nil {
			return stored, nil
		}
		return r.blocks.Proposed(ctx, &e.Header)
	}
	r.beginCheck(ctx, id, check{height: e.Header.Height, header: &e.Header.Header}, fetch, r.checkNext)
}

// endStaleChecks ends the checks that the core no longer needs. Each requests its block from the other orderers at intervals.
func (r *raftMember) endStaleChecks(now time.Time) {
	r.cancelChecks(func(id block.ID, c check) bool {
		return !r.core.Awaits(id) && (len(r.checks) > maxChecks || now.Sub(c.began) >= checkGrace)
	})
}

// checkNext checks a block whose parent the ledger has.
func (r *raftMember) checkNext(b *block.Block) error {
	isEarliest := b.TimeNano == r.cfg.State().Tip.TimeNano+1 // then the parent's time has left the leader no choice
	if ahead := time.Until(b.Time()); ahead > maxTimeAhead && !isEarliest {
		return fmt.Errorf("its time is %v ahead of this machine's clock", ahead)
	}
	return r.cfg.Check(b)
}

func (r *raftMember) bodyChecked(now time.Time, c bodyResult) {
	header := r.checks[c.id].header
	if r.core == nil || !r.endCheck(c) {
		return
	}
	if c.err == nil && r.proposed[c.id] == nil && r.proposedBy(header.Producer) >= maxProposed {
		return // the block is valid, and the core goes on waiting for it
	}
	if c.err == nil {
		r.proposed[c.id] = c.block.Block()
		delete(r.unchecked, c.id)
	} else {
		r.logInvalid(header.Height, header.Producer, c.err)
	}
	r.core.BodyChecked(now, header, c.err == nil)
}

// proposedBy returns the number of a producer's blocks that are kept.
func (r *raftMember) proposedBy(producer block.PublicKey) (n int) {
	for _, b := range r.proposed {
		if b.Producer == producer {
			n++
		}
	}
	return n
}
