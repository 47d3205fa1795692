package dissemination

import (
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// If several orderers must sign a block, its header only proposes it. This file has what an orderer needs of proposed
// blocks. Package finality decides which of them is appended.

// Spread checks a block that this peer's orderer has proposed, and sends it to the other orderers. The other peers get
// it at once if its producer has made the last block too, and otherwise with its seal. The block is kept until a block
// is sealed at its height, or until later proposals need its memory. Spread does nothing if this peer disseminates the
// block already.
func (d *Driver) Spread(_ context.Context, b *block.Block) error {
	id := b.ID()
	lacksShards := b.Coding != 0 && d.blocks.coded(message.ShortID(id)) == nil // other peers may wait for them
	pending := d.blocks.get(id)
	isSpreading := pending != nil && !pending.isOthers.Load() && d.blocks.checked(id) != nil
	if isSpreading && !lacksShards {
		return nil
	}

	_, err := d.startProposal(b)
	return err
}

// ErrInvalidProposal means that a proposed block is invalid.
var ErrInvalidProposal = errors.New("invalid proposed block")

// Proposed returns the proposed block with a header, as soon as this peer has it and has checked it by itself. If no
// peer sends the block, this peer requests it from the orderers: the producer may be dead, and the leader has the
// block. The error matches ErrInvalidProposal if the block is invalid.
func (d *Driver) Proposed(ctx context.Context, h *block.SignedHeader) (*block.Block, error) {
	return d.ProposedByID(ctx, h.Height, h.Header.ID())
}

// ProposedByID is like Proposed for a block of which only the ID is known. The height may be a claim.
func (d *Driver) ProposedByID(ctx context.Context, height uint64, id block.ID) (*block.Block, error) {
	timer := time.NewTimer(finality.ProposalTimeout)
	defer timer.Stop()

	// While the block is wanted, this peer admits it, whichever orderer has signed it.
	d.post(func(l *loop, now time.Time) {
		if isMissed := l.finality.Want(id); isMissed {
			l.pullFromOrderers(now)
		}
	})
	defer d.post(func(l *loop, _ time.Time) { l.finality.Unwant(id) })

	for {
		changed := d.blocks.next() // before the tables are read, so that no change is missed
		if refused := d.blocks.refusal(id); refused != nil {
			return nil, fmt.Errorf("%w at height %d: %w", ErrInvalidProposal, height, refused)
		}
		if c := d.blocks.checked(id); c != nil {
			return c.Block, nil
		}
		if b, err := d.cfg.Ledger.Block(height); err == nil && b.ID() == id {
			return b, nil
		}

		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-d.done:
			return nil, ErrStopped
		case <-changed:
		case <-timer.C:
			d.post((*loop).pullFromOrderers)
			timer.Reset(finality.ProposalTimeout)
		}
	}
}

// CheckNext returns an error unless a block is valid as the next block of the ledger, but for its seal. It checks
// everything, by the rules of the block's height, wherever the block comes from. Only a draft of this peer may lack the
// signature of its header. A block that the ledger has is no error.
func (d *Driver) CheckNext(b *block.Block) (err error) {
	// Signatures and shards are expensive, and do not depend on the rules. So an earlier check of this very block is
	// used. It names its rules, and Prepare checks the block again if they have changed.
	c := d.blocks.checked(b.ID())
	isReusable := c != nil && c.Block == b && c.Seal == nil
	if !isReusable {
		isDraft := b.Signature == block.Signature{} && p2p.PeerIDFromKey(b.Producer) == d.cfg.Self
		rules, _ := d.cfg.Ledger.State().RulesAt(b.Height)
		c, err = rules.Check(b, chain.Verified{Header: isDraft, Tx: d.inPool})
		if err != nil {
			return err
		}
	}

	_, err = d.cfg.Ledger.Prepare(c)
	return err
}

// pullFromOrderers requests all proposed blocks from the orderers, unless this peer has just done so for another block.
// Pulls share the lane that carries the votes.
func (l *loop) pullFromOrderers(now time.Time) {
	if now.Sub(l.orderersPulledAt) < finality.ProposalTimeout/2 {
		return
	}
	l.orderersPulledAt = now

	for _, key := range l.cfg.Ledger.State().Rules().Orderers {
		l.core.PullFrom(now, p2p.PeerIDFromKey(key))
	}
}

// PullFromAll asks all neighbours for the blocks above the ledger's tip. An orderer also gets those of which they have
// only the header.
func (d *Driver) PullFromAll() {
	d.post(func(l *loop, now time.Time) {
		for _, p := range l.neighbours {
			l.core.PullFrom(now, p)
		}
	})
}

// refuseProposal records that a proposed block is invalid.
func (l *loop) refuseProposal(h *block.SignedHeader, reason error) {
	if l.blocks.refuse(h.Tip(), reason) {
		l.log.Warn("an orderer proposed an invalid block",
			"height", h.Height, "orderer", p2p.PeerIDFromKey(h.Producer), "err", reason)
	}
}

// admit applies the admission rule to an announcement, and reports whether this peer takes the block. If not, the core
// learns only what the announcement says about its sender.
func (l *loop) admit(now time.Time, from wire.PeerID, m *message.Announce) bool {
	m.Admission = l.finality.Admit(m.Block.ID, &m.Header.Header)
	l.drain(now) // the header may have proven a seal

	if m.Admission == message.Declined {
		l.core.Receive(now, from, m, nil)
		return false
	}
	return true
}

// makeRoom gives up the blocks that are in the way of an admitted one, and reports whether its short ID is free.
//
// Shards name their block by its short ID, and a faulty orderer can sign two blocks with the same one. The core and the
// table must agree on the block that it stands for, so a peer holds only one of these twins.
func (l *loop) makeRoom(now time.Time, b *message.Block, isOwn bool) bool {
	twin := l.blocks.coded(b.ShortID())
	hasTwin := b.Coded() && twin != nil && twin.id != b.ID
	if hasTwin {
		// Only a proposal can be displaced.
		isProposal := twin.header.Height > l.cfg.Ledger.Tip().Height && l.cfg.Ledger.State().Rules().NeedsSeal()
		if !isProposal {
			return isOwn // the table then gives the short ID to the own block
		}

		if !l.beatsTwin(b.ID, twin.id, isOwn) {
			return false
		}
		if !l.displace(now, twin.id) {
			return false
		}
	}

	// The core gives up spare proposals if the block needs their memory.
	for _, id := range l.core.MakeRoom(now, b, l.finality.Spare(b.Height)) {
		l.blocks.uncheck(id)
	}
	l.drain(now)
	return true
}

// beatsTwin reports whether a new block takes the place of its twin. At equal rank, only this peer's own block does.
func (l *loop) beatsTwin(id, twin block.ID, isOwn bool) bool {
	if isOwn {
		return !l.finality.Outranks(twin, id)
	}
	return l.finality.Outranks(id, twin)
}

// displace drops a proposed block, and reports whether that was possible. A sealed block stays, and so does one that
// the core has queued.
func (l *loop) displace(now time.Time, id block.ID) bool {
	if l.blocks.seal(id) != nil {
		return false
	}
	if !l.core.Displace(now, id) {
		return false
	}
	l.blocks.uncheck(id)
	return true
}

// refusedBlock is an invalid proposed block above the tip.
type refusedBlock struct {
	height uint64
	reason error
}

// refuse records an invalid proposed block, and reports whether it is new.
func (t *blockTable) refuse(b block.Tip, reason error) (isNew bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.refused[b.ID].reason != nil {
		return false
	}
	t.refused[b.ID] = refusedBlock{b.Height, reason}
	t.notify()
	return true
}

// refusal returns the reason why a proposed block is invalid, or nil.
func (t *blockTable) refusal(id block.ID) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.refused[id].reason
}

// uncheck marks a block as not checked, so that forget removes it. The core must have given it up: see displace.
func (t *blockTable) uncheck(id block.ID) {
	t.with(id, func(b *pendingBlock) { b.checked = nil })
}

// producerAt returns the key that has signed the ledger's block at a height, or zero if the ledger lacks the block.
func (v *chainView) producerAt(height uint64) block.PublicKey {
	h, _ := v.cfg.Ledger.Header(height)
	return h.Producer
}
