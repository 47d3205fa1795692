package dissemination

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// onFetchReply verifies the signatures of received transactions. Later the loop checks the transactions against the
// block's short IDs.
func (d *Driver) onFetchReply(from wire.PeerID, m *message.FetchReply) error {
	if !d.peers.credits.spend(from, sizeOf(m.Txs)+len(m.IDs)*len(block.ID{})) {
		return errUnrequested
	}
	if !d.blocks.expectsReply(m.Block, from, m.RequestID) {
		d.post(func(l *loop, _ time.Time) { l.core.Unrequested(m.Block, sizeOf(m.Txs)) })
		return nil
	}
	if _, err := d.verifyNew(m.Txs); err != nil {
		d.post(func(l *loop, now time.Time) { l.core.RequestFailed(now, from, m.RequestID, m.Block) })
		return err
	}
	d.post(func(l *loop, now time.Time) { l.handleFetchReply(now, from, m) })
	return nil
}

// setTxs stores transactions by index, and reports whether all of them match the block. If not, the core handles the
// request as failed.
func (l *loop) setTxs(now time.Time, from wire.PeerID, requestID uint32, b *pendingBlock, indexes []uint32, list []*block.Tx) bool {
	ok, err := b.setTxs(indexes, list)
	if errors.Is(err, errOversized) {
		l.handleOversized(now, b)
	} else if err != nil {
		l.charge(from, err)
	}
	if !ok {
		l.core.RequestFailed(now, from, requestID, b.id)
	}
	return ok
}

// handleOversized handles a block whose transactions exceed its body. A short ID may have matched another transaction. If the full IDs
// have ruled that out, the block is invalid.
func (l *loop) handleOversized(now time.Time, b *pendingBlock) {
	if b.fullIDs == nil {
		l.core.BodyMismatched(now, b.id)
		return
	}
	l.core.Rejected(now, b.id)
	l.finality.Faulty(&b.header, nil, fmt.Errorf("the orderer signed block %s: %w", b.id, errOversized))
}

// handleFetchReply stores transactions from a reply, whose signatures have been verified, and passes the reply to the
// core.
func (l *loop) handleFetchReply(now time.Time, from wire.PeerID, m *message.FetchReply) {
	b := l.blocks.get(m.Block)
	if b == nil || b.idList == nil { // the block was forgotten meanwhile, and perhaps announced again without its ID list
		return
	}
	if b.stored {
		l.core.Receive(now, from, m, nil)
		return
	}
	if !l.setTxs(now, from, m.RequestID, b, m.Indexes, m.Txs) {
		return
	}
	l.prefer(from)
	l.core.Receive(now, from, m, func(index uint32) int { // the pool may have received the transaction meanwhile
		if t := b.txs[index]; l.cfg.Pool.Has(t.ID()) {
			return t.Size()
		}
		return 0
	})
}

// matchLate gives transactions that have just entered the pool to the blocks that lack them.
func (l *loop) matchLate(now time.Time, added []*block.Tx) {
	l.inflow.isFetching.Store(l.core.MatchLate(now, func(id block.ID, missing []uint32) fresh.PoolSize {
		var sizes map[uint32]int
		if b := l.blocks.get(id); b != nil && b.idList != nil && !b.stored {
			sizes = b.setMissing(missing, added)
		}
		return func(index uint32) int { return sizes[index] }
	}))
}

// verifyFullIDs verifies a block's full IDs against its header, and replaces transactions that match only the short
// ID.
func (l *loop) verifyFullIDs(now time.Time, x effect.VerifyFullIDs) {
	b := l.blocks.get(x.Block)
	if block.TxRoot(x.IDs) != b.header.TxRoot {
		l.charge(x.From, fmt.Errorf("the ID list of the block at height %d is not the one that its header commits to", b.header.Height))
		l.core.FullIDsForged(now, x)
		return
	}
	b.fullIDs = x.IDs
	for i, id := range b.fullIDs {
		if t := b.txs[i]; t == nil || t.ID() != id {
			b.txs[i], _ = l.cfg.Pool.Get(id) // nil if the pool lacks the transaction
		}
	}
	if !b.countTxs() {
		l.handleOversized(now, b)
		return
	}
	l.core.FullIDsVerified(now, x.Block, func(index uint32) int {
		if t := b.txs[index]; t != nil {
			return t.Size()
		}
		return 0
	})
}

// assemble builds a block from its transactions, and checks it.
func (l *loop) assemble(now time.Time, id block.ID) {
	b := l.blocks.get(id)
	complete := block.New(b.header, slices.Clone(b.txs))
	checked, err := l.view.check(complete, chain.Verified{Header: true, Tx: alwaysVerified})
	switch {
	case errors.Is(err, block.ErrRoot):
		b.fullIDs = nil
		l.core.BodyMismatched(now, id)
		return
	case err != nil:
		l.core.Rejected(now, id)
		l.handleInvalid(chain.InvalidBlock(complete), err)
		return
	}
	l.blocks.addChecked(checked)
	l.core.BodyVerified(now, id)
}

// mayServe reports whether a requester accepts the transactions at some indexes. Until the block is checked, they may contradict the ID list
// that a faulty orderer has signed, and the requester would penalize this peer for them.
func (b *pendingBlock) mayServe(indexes []uint32) bool {
	return !slices.ContainsFunc(indexes, func(i uint32) bool {
		return int(i) >= len(b.txs) || b.txs[i] == nil || b.fullIDs != nil && !b.matchesShortID(int(i), b.txs[i].ID())
	})
}

func idsOf(list []*block.Tx) []block.ID {
	ids := make([]block.ID, len(list))
	for i, t := range list {
		ids[i] = t.ID()
	}
	return ids
}
