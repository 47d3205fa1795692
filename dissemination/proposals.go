package dissemination

import (
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p"
)

// If several orderers must sign a block, its header only proposes it. This file has what an orderer needs of proposed blocks. Package
// finality decides which of them is appended.

// Spread checks a block that this peer's orderer has proposed, and sends it to all peers. The block is kept until a block is sealed at
// its height. Spread does nothing if this peer disseminates the block already.
func (d *Driver) Spread(_ context.Context, b *block.Block) error {
	id := b.ID()
	lacksShards := b.Coding != 0 && d.blocks.coded(message.ShortID(id)) == nil // other peers may wait for them
	if d.blocks.isAnnounced(id) && d.blocks.checked(id) != nil && !lacksShards {
		return nil
	}
	_, err := d.startProposal(b)
	return err
}

// proposalTimeout is the time after which an orderer requests a proposed block that no announcement has brought (a guess: several
// round trips). It requests the block again after the same time.
const proposalTimeout = 300 * time.Millisecond

// ErrInvalidProposal means that a proposed block is invalid.
var ErrInvalidProposal = errors.New("invalid proposed block")

// Proposed returns the proposed block with a header, as soon as this peer has it and has checked it by itself. If no peer sends the
// block, this peer requests it from the orderers: the producer may be dead, and the leader has the block. The error matches
// ErrInvalidProposal if the block is invalid.
func (d *Driver) Proposed(ctx context.Context, h *block.SignedHeader) (*block.Block, error) {
	return d.ProposedByID(ctx, h.Height, h.Header.ID())
}

// ProposedByID is like Proposed for a block of which only the ID is known. The height may be a claim.
func (d *Driver) ProposedByID(ctx context.Context, height uint64, id block.ID) (*block.Block, error) {
	timer := time.NewTimer(proposalTimeout)
	defer timer.Stop()
	isWanted := false
	defer func() {
		if isWanted {
			d.post(func(l *loop, _ time.Time) { l.finality.Unwant(id) })
		}
	}()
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
			isWanted = true
			d.post(func(l *loop, now time.Time) {
				l.finality.Want(id)
				l.pullFromOrderers(now)
			})
			timer.Reset(proposalTimeout)
		}
	}
}

// pullFromOrderers requests all proposed blocks from the orderers, unless this peer has just done so. A new leader may wait for a block of
// each faulty orderer, and pulls for all of them would fill the lane that carries its votes.
func (l *loop) pullFromOrderers(now time.Time) {
	if now.Sub(l.orderersPulledAt) < proposalTimeout/2 {
		return
	}
	l.orderersPulledAt = now
	for _, key := range l.cfg.Ledger.State().Rules().Orderers {
		l.core.PullFrom(now, p2p.PeerIDFromKey(key))
	}
}

// refuseProposal records that a proposed block is invalid.
func (l *loop) refuseProposal(h *block.SignedHeader, reason error) {
	if l.blocks.refuse(h.Header.ID(), reason) {
		l.log.Warn("an orderer proposed an invalid block", "height", h.Height, "orderer", p2p.PeerIDFromKey(h.Producer), "err", reason)
	}
}

// maxBegun is how often a peer begins to fetch and relay a proposed block of one orderer at one height: twice as many as it keeps. An
// invalid block frees its room. Without this limit a faulty orderer could make honest ones fill the lane that carries their votes.
const maxBegun = 8

// proposer is an orderer at a height.
type proposer struct {
	key    block.PublicKey
	height uint64
}

// Each new height has room for more proposals, and a faulty leader sets the rate of heights. So with BFT a peer also limits the rate of an
// orderer's blocks that it begins in vain. Otherwise its relays and requests would build up a backlog on the lanes to honest neighbours. A
// correct orderer loses at most one block in a round (guesses).
const (
	lostBlockInterval = 500 * time.Millisecond
	lostBlockBurst    = 2 * maxBegun * lostBlockInterval
)

// mayBegin reports whether an announced block is within maxBegun and lostBlockInterval. A block that this peer needs is exempt from the
// latter. It is exempt from maxBegun only at the next height: a later one is not recorded as invalid, since its rules are not settled.
func (l *loop) mayBegin(id block.ID, h *block.Header) bool {
	next, isFew := l.cfg.Ledger.Tip().Height+1, l.begun[proposer{h.Producer, h.Height}] < maxBegun
	if h.Height < next || isFew && !l.lostBlocks.exceeded(p2p.PeerIDFromKey(h.Producer)) {
		return true
	}
	return (isFew || h.Height == next) && l.finality.Needs(id, h)
}

// countBegun counts a new block for mayBegin.
func (l *loop) countBegun(h *block.Header) {
	if l.cfg.Ledger.State().Rules().NeedsSeal() {
		l.begun[proposer{h.Producer, h.Height}]++
	}
}

// uncountBegun undoes countBegun for a block that has won, was ignored, or is begun again in another form. Any neighbour can cause the last once.
func (l *loop) uncountBegun(h *block.Header) {
	if p := (proposer{h.Producer, h.Height}); l.begun[p] > 0 {
		l.begun[p]--
	}
}

// countLost counts the blocks that have lost against an accepted one, for mayBegin.
func (l *loop) countLost(accepted *block.Block) {
	if l.blocks.isAnnounced(accepted.ID()) { // otherwise catch-up has brought it
		l.uncountBegun(&accepted.Header)
	}
	for p, lost := range l.begun {
		if p.height > accepted.Height {
			continue
		}
		if delete(l.begun, p); lost > 0 && l.cfg.Ledger.State().Rules().BFT {
			l.lostBlocks.spend(p2p.PeerIDFromKey(p.key), time.Duration(lost)*lostBlockInterval)
		}
	}
}

// makeRoom reports whether the core would add a new block, if necessary in place of other proposed ones. While the core has many, it may
// have to give up all those of the block's orderer at that height.
func (l *loop) makeRoom(now time.Time, b *message.Block, h *block.Header) bool {
	for i := 0; i < maxBegun && !l.core.HasRoom(b); i++ {
		if other, ok := l.finality.Displaces(b.ID, h); !ok || !l.displace(now, other) {
			return false
		}
		l.drain(now) // the finality core forgets the other block
	}
	return l.core.HasRoom(b)
}

// displace drops a proposed block, and reports whether that was possible. A sealed block stays, and so does one that the core has queued.
func (l *loop) displace(now time.Time, id block.ID) bool {
	if l.blocks.seal(id) != nil || l.hasTurn(now, id) || !l.core.Displace(now, id) {
		return false
	}
	l.blocks.uncheck(id)
	return true
}

// turnStep is how long a needed block keeps its room, for each block that its orderer has begun at its height (a guess: a few round trips).
const turnStep = 500 * time.Millisecond

// hasTurn reports whether a needed block is too new to make room. If two needed blocks could displace each other at any time, neither would
// arrive, and each announcement would be relayed. The turns grow until a block fits into one.
func (l *loop) hasTurn(now time.Time, id block.ID) bool {
	b := l.blocks.get(id)
	if b == nil || !l.finality.Needs(id, &b.header.Header) {
		return false
	}
	return now.Sub(b.begunAt) < time.Duration(l.begun[proposer{b.header.Producer, b.header.Height}])*turnStep
}

// twin returns another block above the tip whose shards have the short ID of a block, or nil.
func (l *loop) twin(id block.ID) *codedBlock {
	if c := l.blocks.coded(message.ShortID(id)); c != nil && c.id != id && c.header.Height > l.cfg.Ledger.Tip().Height {
		return c
	}
	return nil
}

// freeShortID reports whether the short ID of an announced block is free. A block that this peer needs displaces its twin: the other
// orderers may have decided on it, and lack this one's signature.
func (l *loop) freeShortID(now time.Time, id block.ID, h *block.Header) bool {
	if c := l.twin(id); c != nil {
		return l.finality.Needs(id, h) && l.displace(now, c.id)
	}
	return l.blocks.coded(message.ShortID(id)) == nil
}

// makeRoomForOwn makes room for a block that this peer spreads. It returns false if this peer needs a twin of the block.
func (l *loop) makeRoomForOwn(now time.Time, b *message.Block, h *block.Header) bool {
	if c := l.twin(b.ID); c != nil && b.Coded() && l.cfg.Ledger.State().Rules().NeedsSeal() {
		if l.finality.Needs(c.id, &c.header.Header) || !l.displace(now, c.id) {
			return false
		}
	}
	if !l.core.Known(b.ID) && !l.core.HasRoom(b) { // a faulty orderer can have this one propose any number of blocks at a height
		l.finality.Want(b.ID)
		l.makeRoom(now, b, h)
		l.finality.Unwant(b.ID)
	}
	return true
}

// maxRefused is the number of invalid proposed blocks that are remembered. An orderer waits only for the latest ones.
const maxRefused = 256

// refuse records an invalid proposed block, and reports whether it is new.
func (t *blockTable) refuse(id block.ID, reason error) (isNew bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.refused[id] != nil {
		return false
	}
	if len(t.refused) >= maxRefused {
		clear(t.refused)
	}
	t.refused[id] = reason
	t.notify()
	return true
}

// refusal returns the reason why a proposed block is invalid, or nil.
func (t *blockTable) refusal(id block.ID) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.refused[id]
}

// uncheck marks a block as not checked, so that forget removes it. The core must have given it up: see displace.
func (t *blockTable) uncheck(id block.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if b := t.byID[id]; b != nil {
		b.checked = nil
	}
}
