package dissemination

import (
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// rangeReply is a partly received answer to a GetRange. The fields below the blank line are used only by the goroutine
// that reads that peer's catch-up lane.
type rangeReply struct {
	requestID uint32
	upto      uint64         // last requested height
	pages     *snapshotPages // the earlier pages of the requested chain summary; nil: blocks are requested
	isOld     bool           // the blocks or the summary are below the ledger's first block
	txIDs     bool           // transaction IDs are requested in place of blocks
	dropped   bool           // the rest of the answer is ignored

	used int    // size of the earlier blocks
	next uint64 // height of the current block, whose chunks arrive now or next
	size int    // size of the current block
	buf  []byte // received part of the current block
}

// rangeReplies holds the answers in progress: at most one for each peer, which is the answer to the last request.
type rangeReplies struct{ perPeer[*rangeReply] }

// add records that a peer is to answer a request. Pages are the earlier pages of the requested chain summary, or nil. IsOld is described at
// rangeReply.
func (r *rangeReplies) add(from wire.PeerID, m *message.GetRange, pages *snapshotPages, isOld bool) {
	reply := &rangeReply{requestID: m.RequestID, upto: m.Upto, next: m.From, isOld: isOld, txIDs: m.TxIDs}
	if m.Snapshot {
		reply.pages, reply.next = pages, m.Upto
	}
	r.set(from, reply)
}

// discard drops the received part of an answer, and makes onChunk ignore the data in the rest of the answer.
func (r *rangeReplies) discard(from wire.PeerID, requestID uint32) {
	r.update(from, func(reply **rangeReply) {
		if *reply != nil && (*reply).requestID == requestID {
			*reply = &rangeReply{requestID: requestID, dropped: true}
		}
	})
}

// onChunk joins the chunks of a range's blocks, and checks each complete block. Chunks that do not belong to the last
// request are dropped, since an earlier request may have timed out.
func (d *Driver) onChunk(from wire.PeerID, m *message.Chunk) error {
	if !d.peers.credits.spend(from, len(m.Data)) {
		return errUnrequested
	}
	reply := d.peers.rangeReplies.get(from)
	if reply == nil || reply.requestID != m.RequestID {
		return nil
	}
	if m.Last {
		d.peers.rangeReplies.forget(from)
	}
	isOversized := !reply.dropped && m.Size > 0 && m.Height == reply.next && m.Size > reply.room(d.view.maxSealedBytes(m.Height))
	if isOversized { // it costs no memory, and is requested again: missing blocks may raise the limit
		d.peers.rangeReplies.discard(from, m.RequestID)
		d.post(func(l *loop, _ time.Time) { l.core.RangeUnsettled(from, m.RequestID, m.Height) })
	}
	if m.Size == 0 || reply.dropped || isOversized { // the chunk has no data, or its data is ignored
		d.toCore(from, m)
		return nil
	}
	handle, err := d.addChunk(from, reply, m)
	if err != nil {
		d.peers.rangeReplies.discard(from, m.RequestID)
		d.post(func(l *loop, now time.Time) { l.core.RangeFailed(now, from, m.RequestID) })
		if errors.Is(err, errOtherRules) {
			return nil
		}
		return err
	}
	// The core gets the chunk, then the block or the page of a chain summary if it is complete, and then the end of the answer.
	chunk := *m
	chunk.Data, chunk.Last = nil, false
	d.toCore(from, &chunk)
	if handle != nil {
		d.post(handle)
	}
	if m.Last {
		d.toCore(from, &message.Chunk{RequestID: m.RequestID, Last: true, Tip: m.Tip, Base: m.Base})
	}
	return nil
}

// maxSealedBytes returns the size of the largest block with its seal that the known rules allow at a height.
func (v *chainView) maxSealedBytes(height uint64) int {
	r, _ := v.cfg.Ledger.State().RulesAt(height)
	return block.SignedHeaderSize + max(r.Limits.MaxBodyBytes, block.MaxConfigTxBytes) + block.MaxSealSize
}

// addChunk adds a chunk to its block or page. If that is then complete and valid, addChunk returns the event that passes it to the core.
func (d *Driver) addChunk(from wire.PeerID, r *rangeReply, m *message.Chunk) (event, error) {
	raw, err := r.add(m)
	if err != nil || raw == nil {
		return nil, err
	}
	if r.pages != nil && r.isOld {
		pages, err := d.view.addOldPage(r.pages, raw, m.Height)
		return func(l *loop, _ time.Time) { l.handleOldSnapshot(from, m.RequestID, pages) }, err
	}
	if r.pages != nil {
		pages, err := r.pages.add(raw, m.Height)
		return func(l *loop, now time.Time) { l.handleSnapshotPage(now, from, m.RequestID, pages) }, err
	}
	if r.txIDs {
		list, err := d.view.checkTxList(raw, m.Height)
		return func(l *loop, now time.Time) {
			l.handleOldBlock(now, m.RequestID, &oldBlock{from: from, height: m.Height, list: list}, len(list.IDs)*len(block.ID{}))
		}, err
	}
	if r.isOld {
		c, err := d.view.checkOldBlock(raw, m.Height)
		return func(l *loop, now time.Time) {
			l.handleOldBlock(now, m.RequestID, &oldBlock{from: from, height: m.Height, checked: c}, int(c.Block.BodySize))
		}, err
	}
	b, err := d.checkRangeBlock(raw, m.Height)
	if errors.Is(err, errUnsettled) {
		return func(l *loop, _ time.Time) { l.core.RangeUnsettled(from, m.RequestID, m.Height) }, nil
	}
	if err != nil || b == nil {
		return nil, err
	}
	return func(l *loop, now time.Time) { l.handleRangeBlock(now, from, m.RequestID, b) }, nil
}

// room returns the maximum size of the next item, given that of a block.
func (r *rangeReply) room(maxBlock int) int {
	if r.pages != nil {
		return 3*catchup.MaxSnapshotPage + maxBlock
	}
	if r.used > 0 {
		return min(catchup.MaxBytes-r.used, maxBlock)
	}
	return maxBlock
}

// add adds a chunk, and returns the bytes of the block or page if they are complete.
func (r *rangeReply) add(m *message.Chunk) ([]byte, error) {
	if m.Offset == 0 && len(r.buf) == 0 {
		r.size = m.Size
	}
	switch {
	case m.Height != r.next || m.Size != r.size || m.Offset != len(r.buf) || len(m.Data) == 0:
		return nil, fmt.Errorf("%w: chunk at %d of the block at height %d out of order", wire.ErrMalformed, m.Offset, m.Height)
	case m.Height > r.upto:
		return nil, fmt.Errorf("%w: chunk of the block at height %d, beyond the requested height %d", wire.ErrMalformed, m.Height, r.upto)
	}
	r.buf = append(r.buf, m.Data...) // grows with the received data, not with the claimed size
	if len(r.buf) < r.size {
		return nil, nil
	}
	raw := r.buf
	r.buf, r.used = nil, r.used+len(raw)
	r.next++
	return raw, nil
}

// checkRangeBlock decodes and checks a block that was sent for a height. It returns nil if the block is of no use, and the sender is
// not to blame. The error matches errUnsettled if missing blocks below this one have to be committed first.
func (d *Driver) checkRangeBlock(raw []byte, height uint64) (*chain.Checked, error) {
	b, seal, err := block.DecodeSealed(raw)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	if b.Height != height {
		return nil, fmt.Errorf("%w: block at height %d sent as height %d", wire.ErrMalformed, b.Height, height)
	}
	if seal != nil && seal.Kind == block.SealByAdministrators {
		return d.checkRecovered(b, seal)
	}
	checked, err := d.view.check(b, chain.Verified{Tx: d.inPool})
	if r, _ := d.cfg.Ledger.State().RulesAt(b.Height); err == nil && r.NeedsSeal() {
		if seal == nil {
			return nil, fmt.Errorf("%w: the block at height %d without its seal", wire.ErrMalformed, b.Height)
		}
		return checked.WithSeal(seal)
	}
	if errors.Is(err, block.ErrUnsupported) && seal != nil {
		d.view.reportOutdated(&b.Header, seal, err)
	}
	if errors.Is(err, errUnsettled) || errors.Is(err, chain.ErrHeader) {
		return nil, err
	}
	d.view.checkAgainstChain(&b.SignedHeader, b.ID())
	if errors.Is(err, block.ErrRoot) {
		return nil, err
	}
	if err != nil { // the producer's fault, not the sender's
		d.post(func(l *loop, _ time.Time) { l.handleInvalid(chain.InvalidBlock(b), err) })
		return nil, nil
	}
	return checked, nil
}

// handleRangeBlock passes a valid block of a range to the core.
func (l *loop) handleRangeBlock(now time.Time, from wire.PeerID, requestID uint32, c *chain.Checked) {
	b := c.Block
	if l.contradicts(&b.SignedHeader, b.ID()) {
		return
	}
	if l.core.RangeBlock(now, from, requestID, message.Describe(&b.Header)) {
		l.blocks.addChecked(c) // the block may also be in progress as a proposed one, without its seal
		l.prefer(from)
	}
}
