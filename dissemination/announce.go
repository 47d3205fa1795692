package dissemination

import (
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txroute"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// onAnnounce verifies an announcement: the header's limits, producer and signature, and either the short IDs and the
// prefill, or the Merkle cap. A header that has been verified before is not verified again.
func (d *Driver) onAnnounce(from wire.PeerID, m *message.Announce) error {
	h := &m.Header
	known := d.blocks.get(m.Block.ID)
	first := known == nil

	// The header.
	switch {
	case !first:
		*h = known.header // the ID does not cover the signature, which may become part of evidence
	case d.blocks.refusal(m.Block.ID) != nil:
		return nil // the producer's fault, not the sender's
	default:
		err := d.checkNewHeader(h, m.Block.ID)
		if errors.Is(err, errUnsettled) {
			return nil // catch-up fetches the block later
		}
		if err != nil {
			return err
		}
	}

	// If the ID list and the body arrive as shards, only the Merkle cap follows.
	isCoded := h.Coding != 0
	if isCoded && !m.HasIDList {
		if err := checkMerkleCap(m); err != nil {
			return err
		}
		d.post(func(l *loop, now time.Time) { l.handleAnnounce(now, from, m, first) })
		return nil
	}

	// The ID list. If it matches the header but is malformed, that is the producer's fault, not the sender's.
	if err := h.CheckList(m.IDList); err != nil {
		return err
	}
	if isCoded {
		if _, err := h.DecodeList(m.IDList); err != nil {
			d.post(func(l *loop, _ time.Time) { l.handleMalformedList(m, err) })
			return nil
		}
	}

	// The prefilled transactions.
	if err := d.checkPrefill(from, m); err != nil {
		return err
	}
	d.post(func(l *loop, now time.Time) { l.handleAnnounce(now, from, m, first) })
	return nil
}

// checkNewHeader verifies the header of a block that is not in progress, unless the ledger has it.
func (d *Driver) checkNewHeader(h *block.SignedHeader, id block.ID) error {
	if d.view.loadCommitted(h) {
		return nil
	}
	if err := d.view.checkHeader(h); err != nil {
		return err
	}

	if h.Coding != 0 {
		d.prepareCoding()
	}
	d.view.lastVerified.Store(h.Height)
	d.view.checkAgainstChain(h, id)
	return nil
}

// handleMalformedList handles a signed ID list that cannot be decoded, unless this peer would decline the block anyway.
func (l *loop) handleMalformedList(m *message.Announce, err error) {
	if l.finality.Admit(m.Block.ID, &m.Header.Header) != message.Declined {
		l.handleMalformedPart(&m.Header, message.PartIDList, m.IDList, err)
	}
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
		index := int(m.PrefillIndexes[i])
		if key.Short(t.ID()) != block.ShortAt(m.IDList, index) {
			return fmt.Errorf("prefilled transaction %s does not match short ID %d of the block at height %d", t.ID().Short(), index, m.Header.Height)
		}
	}

	// The transactions of a committed block are of no use. The core still gets the announcement, since it may be behind the ledger.
	isUseless := len(m.Prefill) > 0 && m.Header.Height <= d.cfg.Ledger.Tip().Height
	if isUseless {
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
func (v *chainView) loadCommitted(h *block.SignedHeader) bool {
	if h.Height > v.cfg.Ledger.Tip().Height {
		return false
	}

	stored, err := v.cfg.Ledger.Header(h.Height)
	if err != nil || stored.Header != h.Header {
		return false
	}
	*h = stored
	return true
}

// handleAnnounce passes a verified announcement to the core. First means that the header is new.
func (l *loop) handleAnnounce(now time.Time, from wire.PeerID, m *message.Announce, first bool) {
	if l.gossipLog != nil {
		isDuplicate := l.core.Known(m.Block.ID) || m.Block.Height <= l.cfg.Ledger.Tip().Height
		l.gossipLog.announced(now, from, m, isDuplicate)
	}

	if first && l.cfg.Ledger.State().Rules().IsOrderer(m.Header.Producer) { // a block may have removed it since the header's check
		l.noteSigned(&m.Header.Header)
	}

	isNew := !l.blocks.isAnnounced(m.Block.ID)
	isReplaced := l.core.ReplacesShards(from, m)
	if isNew && !first {
		return // the block was forgotten after its header was verified
	}
	needsAdmission := isNew || isReplaced
	if needsAdmission && !l.admit(now, from, m) {
		return
	}

	// An ID list takes the place of shards. That also holds for a sealed block, since the cores keep its seal.
	if isReplaced && l.core.Displace(now, m.Block.ID) {
		l.drain(now) // the table forgets the block before it is added again
		isNew = true
	}

	matched, ok := l.recordAnnounce(now, from, m)
	if !ok {
		return
	}
	l.core.Receive(now, from, m, func(index uint32) int {
		if matched == nil || matched[index] == nil {
			return 0
		}
		return matched[index].Size()
	})

	switch {
	case !l.core.Known(m.Block.ID): // the core has ignored the announcement
		l.blocks.forget(m.Block.ID)
	case isNew: // anybody can repeat a known header
		l.finality.Hold(m.Block.ID, &m.Header.Header, m.Admission)
		l.prefer(from)
	}
}

// noteSigned records a verified header that this peer does not have.
func (l *loop) noteSigned(h *block.Header) {
	if h.Height > l.cfg.Ledger.Tip().Height {
		l.publisher.with(func(c *txroute.Core, now time.Time) { c.Announced(now, p2p.PeerIDFromKey(h.Producer), h.Height) })
	}
	if h.Height > l.view.highestSigned.Load() {
		l.highestSigner = h.Producer
		l.view.highestSigned.Store(h.Height)
	}
}

// recordAnnounce stores the parts of the block that an announcement contains, and reports whether to pass the
// announcement to the core. For a new block it returns the pool's transactions by their index.
func (l *loop) recordAnnounce(now time.Time, from wire.PeerID, m *message.Announce) (matched []*block.Tx, ok bool) {
	b := l.blocks.get(m.Block.ID)
	switch {
	case b == nil:
		if l.contradicts(&m.Header, m.Block.ID) || !l.makeRoom(now, &m.Block, false) {
			return nil, false
		}
		if l.core.HasRoom(&m.Block) { // otherwise the ledger may have the block
			matched = l.addAnnounced(m)
		}

	case b.coded != nil && l.blocks.coded(m.Block.ShortID()) != b.coded: // a block that this peer spreads has taken the short ID
		return nil, false

	case b.idList != nil && !b.stored:
		const noRequest = 0 // the transactions do not answer a Fetch
		if !l.setTxs(now, from, noRequest, b, m.PrefillIndexes, m.Prefill) {
			m.PrefillIndexes, m.PrefillSizes = nil, nil // the core must not count these transactions as received
		}
		return nil, l.core.Known(m.Block.ID) // they may have shown that the block is invalid
	}
	return matched, true
}

// addAnnounced adds a block when its first announcement arrives, and returns the pool's transactions by their index.
func (l *loop) addAnnounced(m *message.Announce) (matched []*block.Tx) {
	h := &m.Header
	var coded *codedBlock
	if h.Coding != 0 && !m.HasIDList {
		coded = newCodedBlock(h, m.Block.ID, m.MerkleCap)
	}

	b := l.blocks.announce(h, m.Block.ID, m.IDList, coded)
	b.isOthers.Store(m.Admission == message.Private)
	if coded != nil {
		b.merkleCap = m.MerkleCap
		l.repeatedBytes = 0
		return nil
	}

	l.inflow.isFetching.Store(true) // before the search, so that no transaction arrives unnoticed
	matched = l.cfg.Pool.Match(b.key, m.IDList[:len(b.txs)*block.ShortSize])
	copy(b.txs, matched)
	if !b.countTxs() { // short IDs have matched other transactions
		clear(b.txs)
		b.txBytes = 0
		matched = nil
	}

	fits, _ := b.setTxs(m.PrefillIndexes, m.Prefill) // onAnnounce has checked all but the size
	if !fits {
		m.PrefillIndexes, m.PrefillSizes = nil, nil
	}
	return matched
}
