package ordering

import (
	"context"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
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
func (r *Raft) carryOutAll(ctx context.Context) error {
	for {
		effects := r.core.Effects()
		if len(effects) == 0 {
			return nil
		}
		for _, e := range effects {
			if err := r.carryOut(ctx, e); err != nil {
				return err
			}
		}
	}
}

func (r *Raft) carryOut(ctx context.Context, e raft.Effect) error {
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
		return r.answerFrozen(e)
	}
	return nil
}

// renewal returns the transaction that gives this orderer a new life. The leader makes a closing block of it.
func (r *Raft) renewal(life uint64) *block.Tx {
	rules, key := r.cfg.State().Rules(), r.cfg.Key
	c := chain.SignedChange{Change: chain.Change{Rules: rules.Number, Steps: []chain.Step{{Action: chain.RenewOrderer, Key: key.Public(), Value: life}}}}
	c.Sign(key, rules.Network)
	return c.Tx(key, rules.Network)
}

// persist writes a change of the state, with the blocks of new entries.
func (r *Raft) persist(p raft.Persist) error {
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

func (r *Raft) persisted(now time.Time) {
	core := r.saving
	r.saving = nil
	if core == r.core { // otherwise this orderer has left its set meanwhile
		core.Persisted(now)
	}
}

// check is a running check of a proposed block.
type check struct {
	height uint64
	began  time.Time
	cancel context.CancelFunc
}

// bodyResult is the result of a check.
type bodyResult struct {
	header *block.Header
	block  *block.Block // nil: the block is invalid
	err    error
}

// checkBody waits for a proposed block and for its parent, and checks it.
func (r *Raft) checkBody(ctx context.Context, e raft.CheckBody) {
	id := e.Header.ID()
	if r.proposed[id] != nil || e.Header.Height <= r.height && r.sealedBlock(e.Header.Height) == id {
		r.core.BodyChecked(time.Now(), &e.Header.Header, true)
		return
	}
	if _, running := r.checks[id]; running || e.Header.Height <= r.height {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	r.checks[id] = check{e.Header.Height, time.Now(), cancel}
	r.tasks.Go(func() {
		defer cancel()
		b, err := r.blocks.Proposed(ctx, &e.Header)
		if err == nil {
			err = r.checkOnParent(ctx, b)
		}
		result := bodyResult{&e.Header.Header, b, err}
		if err != nil {
			result.block = nil
		}
		if ctx.Err() != nil { // the error is not the block's
			return
		}
		select {
		case r.results <- result:
		case <-ctx.Done():
		}
	})
}

// endStaleChecks ends the checks that the core no longer needs. Each requests its block from the other orderers at intervals.
func (r *Raft) endStaleChecks(now time.Time) {
	for id, c := range r.checks {
		if !r.core.Awaits(id) && (len(r.checks) > maxChecks || now.Sub(c.began) >= checkGrace) {
			c.cancel()
			delete(r.checks, id)
		}
	}
}

// checkOnParent checks a block as soon as the ledger has its parent, and can check it.
func (r *Raft) checkOnParent(ctx context.Context, b *block.Block) error {
	for {
		advanced := r.cfg.Advanced()
		var poll <-chan time.Time
		if r.cfg.State().Tip.Height+1 >= b.Height {
			if r.cfg.CanCheck() == nil {
				// The check may find this peer's own ledger damaged, which is no fault of the block.
				if err := r.checkNext(b); err == nil || r.cfg.CanCheck() == nil {
					return err
				}
			}
			poll = time.After(quorumPollInterval)
		}
		select {
		case <-poll:
		case <-advanced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// checkNext checks a block whose parent the ledger has.
func (r *Raft) checkNext(b *block.Block) error {
	isEarliest := b.TimeNano == r.cfg.State().Tip.TimeNano+1 // then the parent's time has left the leader no choice
	if ahead := time.Until(b.Time()); ahead > maxTimeAhead && !isEarliest {
		return fmt.Errorf("its time is %v ahead of this machine's clock", ahead)
	}
	return r.cfg.Check(b)
}

func (r *Raft) bodyChecked(now time.Time, c bodyResult) {
	id := c.header.ID()
	if _, running := r.checks[id]; !running || r.core == nil || r.cfg.State().Tip.Height >= c.header.Height {
		return // a block is sealed at this height, or the set has ended
	}
	delete(r.checks, id)
	if c.err == nil && r.proposedBy(c.header.Producer) >= maxProposed {
		return // the block is valid, and the core goes on waiting for it
	}
	if c.err == nil {
		r.proposed[id] = c.block
	} else {
		r.cfg.Logger.Warn("an orderer proposed an invalid block", "height", c.header.Height, "orderer", genesis.PeerID(c.header.Producer), "err", c.err)
	}
	r.core.BodyChecked(now, c.header, c.err == nil)
}

// proposedBy returns the number of a producer's blocks that are kept.
func (r *Raft) proposedBy(producer block.PublicKey) (n int) {
	for _, b := range r.proposed {
		if b.Producer == producer {
			n++
		}
	}
	return n
}

// forget ends the checks of blocks up to a height, and deletes the proposed ones.
func (r *Raft) forget(height uint64) {
	for id, c := range r.checks {
		if c.height <= height {
			c.cancel()
			delete(r.checks, id)
		}
	}
	for id, b := range r.proposed {
		if b.Height <= height {
			delete(r.proposed, id)
		}
	}
}
