package dissemination

import (
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// onAnnounce verifies an announcement: the header's limits, producer and signature, and either the short IDs and the
// prefill, or the Merkle cap. A header that has been verified before is not verified again.
func (d *Driver) onAnnounce(from wire.PeerID, m *message.Announce) error {
	h := &m.Header
	known := d.blocks.get(m.Block.ID)
	first := known == nil
	if !first {
		*h = known.header // the ID does not cover the signature, which may become part of evidence
	}
	if first && d.blocks.refusal(m.Block.ID) != nil { // the producer's fault, not the sender's
		return nil
	}
	if first && !d.loadCommitted(h) {
		switch err := d.checkHeader(h); {
		case errors.Is(err, errUnsettled): // catch-up fetches the block later
			d.credits.unsettled.Store(true)
			return nil
		case err != nil:
			return err
		}
		if h.Coding != 0 {
			d.prepareCoding()
		}
		d.checkAgainstChain(h, m.Block.ID)
	}
	if h.Coding != 0 && !m.HasIDList { // ID list and body arrive as shards
		if err := checkMerkleCap(m); err != nil {
			return err
		}
		d.post(func(l *loop, now time.Time) { l.handleAnnounce(now, from, m, first, nil) })
		return nil
	}
	if err := h.CheckList(m.IDList); err != nil {
		return err
	}
	if h.Coding != 0 {
		if _, err := h.DecodeList(m.IDList); err != nil { // the producer's fault, not the sender's
			d.post(func(l *loop, _ time.Time) { l.handleMalformedPart(h, message.PartIDList, m.IDList, err) })
			return nil
		}
	}
	if err := d.checkPrefill(from, m); err != nil {
		return err
	}
	var matched []*block.Tx
	if first && h.Height > d.cfg.Ledger.Tip().Height {
		matched = d.matchPool(m)
	}
	d.post(func(l *loop, now time.Time) { l.handleAnnounce(now, from, m, first, matched) })
	return nil
}

// matchPool returns the pool's transactions by their index in the ID list of an announcement.
func (d *Driver) matchPool(m *message.Announce) []*block.Tx {
	return d.cfg.Pool.Match(m.Header.ShortKey(), m.IDList[:int(m.Header.TxCount)*block.ShortSize])
}

// checkMerkleCap checks an announcement whose ID list and body arrive as shards.
func checkMerkleCap(m *message.Announce) error {
	if len(m.Prefill) > 0 {
		return fmt.Errorf("%w: an announcement without an ID list, but with %d transactions", wire.ErrMalformed, len(m.Prefill))
	}
	h := &m.Header
	if err := h.BodyGeometry().CheckCap(h.ShardRoot, m.MerkleCap); err != nil {
		return fmt.Errorf("announcement of the block at height %d: %w", h.Height, err)
	}
	return nil
}

// checkPrefill checks prefilled transactions against the short IDs, and their signatures. It removes those that it does not verify.
func (d *Driver) checkPrefill(from wire.PeerID, m *message.Announce) error {
	key := m.Header.ShortKey()
	for i, t := range m.Prefill {
		if index := int(m.PrefillIndexes[i]); key.Short(t.ID()) != block.ShortAt(m.IDList, index) {
			return fmt.Errorf("prefilled transaction %s does not match short ID %d of the block at height %d", t.ID().Short(), index, m.Header.Height)
		}
	}
	if len(m.Prefill) > 0 && m.Header.Height <= d.cfg.Ledger.Tip().Height { // of no use any more, but the core may be behind the ledger
		bytes := sizeOf(m.Prefill)
		d.post(func(l *loop, _ time.Time) { l.core.Unrequested(m.Block.ID, bytes) })
		m.Prefill, m.PrefillIndexes = nil, nil // the sizes stay, for the count of duplicates if the core does not know the block
		return nil
	}
	verified, err := d.verifyNew(m.Prefill)
	d.laneLimits[m.Lane()].spend(from, time.Duration(verified)*prefillCost)
	return err
}

// loadCommitted reports whether the ledger has a header. If so, it replaces h by the ledger's copy, whose signature
// has been verified.
func (d *Driver) loadCommitted(h *block.SignedHeader) bool {
	if h.Height > d.cfg.Ledger.Tip().Height {
		return false
	}
	stored, err := d.cfg.Ledger.Header(h.Height)
	if err != nil || stored.Header != h.Header {
		return false
	}
	*h = stored
	return true
}

// handleAnnounce passes a verified announcement to the core. First means that the header is new. Matched holds the
// pool's transactions by their index in the block.
func (l *loop) handleAnnounce(now time.Time, from wire.PeerID, m *message.Announce, first bool, matched []*block.Tx) {
	if first {
		l.noteSigned(now, &m.Header.Header)
	}
	isReplaced := l.core.ReplacesShards(from, m) && l.core.Displace(now, m.Block.ID) // also a sealed block: the cores keep its seal
	if isReplaced {
		l.drain(now) // the table forgets the block before it is added again
		l.uncountBegun(&m.Header.Header)
		first, matched = true, l.matchPool(m)
	}
	if !l.recordAnnounce(now, from, m, first, matched) {
		return
	}
	l.core.Receive(now, from, m, func(index uint32) int {
		if matched == nil || matched[index] == nil {
			return 0
		}
		return matched[index].Size()
	})
	if !l.core.Known(m.Block.ID) { // the core has ignored the announcement
		if !isReplaced && l.blocks.isAnnounced(m.Block.ID) { // the block was never begun
			l.uncountBegun(&m.Header.Header)
		}
		l.blocks.forget(m.Block.ID)
		return
	}
	l.finality.Announced(m.Block.ID, &m.Header.Header)
	l.prefer(from)
}

// earlyResetInterval is the minimum interval at which headers below the highest one renew the allowance for early shards. Such a header is
// new if a faulty orderer has signed the highest one, but a member may also repeat an old one.
const earlyResetInterval = time.Second

// noteSigned records a verified header that this peer does not have.
func (l *loop) noteSigned(now time.Time, h *block.Header) {
	isHighest := h.Height > l.highestSigned.Load()
	if h.Height > l.cfg.Ledger.Tip().Height {
		l.publisher.announced(h)
	}
	if isHighest {
		l.highestSigner = h.Producer
		l.highestSignedAt.Store(now.UnixNano())
		l.highestSigned.Store(h.Height)
	}
	if isHighest || h.Height > l.cfg.Ledger.Tip().Height && now.Sub(l.earlyResetAt) >= earlyResetInterval {
		l.earlyResetAt = now
		l.credits.resetEarly() // neighbours now send the new block's shards, even if the core ignores a block so far ahead
	}
}

// recordAnnounce stores the parts of the block that an announcement contains, and reports whether to pass the
// announcement to the core.
//
// Shards name their block by its short ID, and a faulty orderer can sign two blocks with the same one. The core and the table must agree
// on the block that it stands for, so the other block is left to catch-up, unless this peer needs it.
func (l *loop) recordAnnounce(now time.Time, from wire.PeerID, m *message.Announce, first bool, matched []*block.Tx) bool {
	switch b := l.blocks.get(m.Block.ID); {
	case b == nil && !first: // the block was forgotten after its header was verified
		return false
	case b == nil:
		if l.contradicts(&m.Header, m.Block.ID) || !l.mayBegin(m.Block.ID, &m.Header.Header) {
			return false
		}
		if m.Header.Coding != 0 && !l.freeShortID(now, m.Block.ID, &m.Header.Header) {
			return false
		}
		if l.makeRoom(now, &m.Block, &m.Header.Header) { // otherwise the ledger may have the block
			l.countBegun(&m.Header.Header)
			l.addAnnounced(now, m, matched)
		}
	case b.coded != nil && l.blocks.coded(m.Block.ShortID()) != b.coded: // a block that this peer spreads has taken the short ID
		return false
	case b.idList != nil && !b.stored:
		const noRequest = 0 // the transactions do not answer a Fetch
		if !l.setTxs(now, from, noRequest, b, m.PrefillIndexes, m.Prefill) {
			m.PrefillIndexes, m.PrefillSizes = nil, nil // the core must not count these transactions as received
		}
	}
	return true
}

// addAnnounced adds a block when its first announcement arrives.
func (l *loop) addAnnounced(now time.Time, m *message.Announce, matched []*block.Tx) {
	h := &m.Header
	var coded *codedBlock
	if h.Coding != 0 && !m.HasIDList {
		coded = newCodedBlock(h, m.Block.ID, m.MerkleCap)
	}
	b := l.blocks.announce(h, m.Block.ID, m.IDList, coded)
	b.begunAt = now
	copy(b.txs, matched)
	_, _ = b.setTxs(m.PrefillIndexes, m.Prefill) // checked by onAnnounce
	if coded != nil {
		b.merkleCap = m.MerkleCap
		l.grantShards(&m.Block)
	}
}
