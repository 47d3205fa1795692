package protocol

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// candidate is a whole block that is valid by itself, and will be appended to the chain.
type candidate struct {
	block   message.Block
	via     arrival.Via
	from    wire.PeerID        // empty if this peer has produced the block
	offered []fresh.ProposedTx // of a block that only the orderers have got: see Offer

	completedAt time.Time // when this peer first had the whole block; zero: unknown
}

// commitQueue holds candidates until they have been appended to the chain, in order of height. The driver keeps the block of each
// candidate. It may drop a checked block above the tip only if Displace allows that, or together with RulesChanged or SnapshotInstalled.
type commitQueue struct {
	next       uint64               // lowest height that has no candidate yet
	waiting    map[uint64]candidate // candidates that wait for a missing block below them, by height
	committing []candidate          // candidates that the driver is appending, ascending by height
}

// occupied reports whether a height has a block, in the chain or in the queue.
func (l *commitQueue) occupied(height uint64) bool {
	_, waiting := l.waiting[height]
	return waiting || height < l.next
}

// has reports whether a block is a candidate.
func (l *commitQueue) has(id block.ID) bool {
	for _, c := range l.waiting {
		if c.block.ID == id {
			return true
		}
	}
	return slices.ContainsFunc(l.committing, func(c candidate) bool { return c.block.ID == id })
}

// push adds a candidate, unless its height is occupied, and returns the candidates that can be appended now.
func (l *commitQueue) push(c candidate) []candidate {
	if l.occupied(c.block.Height) {
		return nil
	}
	l.waiting[c.block.Height] = c
	before := len(l.committing)
	for c, ok := l.waiting[l.next]; ok; c, ok = l.waiting[l.next] { // until the next height is missing
		delete(l.waiting, l.next)
		l.next++
		l.committing = append(l.committing, c)
	}
	return l.committing[before:]
}

// pop removes the first candidate that is being appended.
func (l *commitQueue) pop() candidate {
	c := l.committing[0]
	l.committing = l.committing[1:]
	return c
}

// Displace forgets a block to make room for another one, and reports whether it has. A block in the commit queue stays, even if its
// announced copy is incomplete: catch-up may have brought it.
func (p *Peer) Displace(now time.Time, id block.ID) bool {
	if p.commits.has(id) {
		return false
	}
	p.Rejected(now, id)
	return true
}

// HasRoom reports whether the core would add a new block.
func (p *Peer) HasRoom(b *message.Block) bool { return p.fresh.HasRoom(b) }

// MakeRoom displaces spare blocks, in their order, until the memory suffices for a new block. It returns those that it has displaced.
func (p *Peer) MakeRoom(now time.Time, b *message.Block, spare []block.ID) (displaced []block.ID) {
	for _, id := range spare {
		if !p.Known(b.ID) && !p.fresh.Fits(b) && p.Displace(now, id) {
			displaced = append(displaced, id)
		}
	}
	return displaced
}

// SetMaxBodyBytes sets the size of the largest body that the network's rules allow. The memory for blocks above the tip follows from it.
func (p *Peer) SetMaxBodyBytes(n int) { p.fresh.SetMaxBodyBytes(n) }

// dropCandidates removes everything that could lead to an Append above a tip.
func (p *Peer) dropCandidates(tip block.Tip) {
	p.commits = commitQueue{next: tip.Height + 1, waiting: map[uint64]candidate{}}
	clear(p.seals.unsealed)
	p.appends.Drain()
}
