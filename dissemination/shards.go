package dissemination

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/coding"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// onShards passes shards to the core. Those of a known block are verified and stored first.
func (d *Driver) onShards(from wire.PeerID, m *message.Shards) error {
	if m.Bytes == 0 { // a refusal
		d.toCore(from, m)
		return nil
	}
	c := d.blocks.coded(m.ShortBlockID)
	if c == nil {
		d.delayUselessShards(from, m)
		d.post(func(l *loop, now time.Time) { l.handleEarlyShards(now, from, m) })
		return nil
	}
	partial, isVerified, err := c.addShards(m)
	if !isVerified {
		d.delayUselessShards(from, m)
	}
	if err != nil {
		return d.blameShards(c, err)
	}
	d.post(func(l *loop, now time.Time) {
		if l.blocks.coded(m.ShortBlockID) == c && c.isCurrent(m.Part, partial) {
			l.receiveShards(now, from, c, m, isVerified)
			return
		}
		l.recheckShards(now, effect.Recheck{From: from, Msg: m}) // the block was forgotten or rebuilt meanwhile
	})
	return nil
}

// delayUselessShards applies the rate limit to shards that add nothing to a block. They are no offence: an honest neighbour cannot know
// which blocks this peer has declined, has no room for, or has completed.
func (d *Driver) delayUselessShards(from wire.PeerID, m *message.Shards) {
	d.laneLimits[wire.Shards].wait(from, uselessShardsCost+time.Duration(m.Bytes)*time.Second/bytesPerSec)
}

// handleEarlyShards passes shards of an unknown block to the core, unless the block has been announced meanwhile.
func (l *loop) handleEarlyShards(now time.Time, from wire.PeerID, m *message.Shards) {
	if l.blocks.coded(m.ShortBlockID) != nil {
		l.recheckShards(now, effect.Recheck{From: from, Msg: m})
		return
	}
	l.core.Receive(now, from, m, nil)
}

// blameShards returns the sender's fault for an error of addShards, or nil if the sender is not to blame.
func (p *parts) blameShards(c *codedBlock, err error) error {
	if errors.Is(err, coding.ErrShort) { // the proof relies on shards that have not arrived
		p.unproven.Add(1)
	} else if !errors.Is(err, errTwin) {
		return fmt.Errorf("shards of the block at height %d: %w", c.header.Height, err)
	}
	return nil
}

// receiveShards passes shards of a known block to the core. Bytes that have not been verified are removed, so that only this peer's own
// copy can be relayed. If it must not be relayed again, the request to relay it is removed too.
func (l *loop) receiveShards(now time.Time, from wire.PeerID, c *codedBlock, m *message.Shards, isVerified bool) {
	if !isVerified {
		m.Data, m.Proof = nil, nil
	}
	if isRepeat := m.ViaStripe > 0 || m.Relay && m.Striped; !isVerified && isRepeat && (c.dropped() || !l.mayRepeat(m.Bytes)) {
		m.ViaStripe, m.Striped = 0, m.Striped && !m.Relay
	}
	l.core.Receive(now, from, m, nil)
}

// mayRepeat counts shards that this peer has already and is asked to relay, and reports whether it may. A faulty parent can ask for
// that. Neighbours of release 0.4.0 penalize this peer for more than four of the largest bodies between two new blocks.
func (l *loop) mayRepeat(bytes int) bool {
	if l.repeatedBytes+bytes > l.cfg.Ledger.State().Rules().MaxBodyBytes() {
		return false
	}
	l.repeatedBytes += bytes
	return true
}

// postIfCurrent posts an event about a coded block. The event is dropped if the block has been forgotten or replaced
// meanwhile.
func (e *env) postIfCurrent(c *codedBlock, f event) {
	e.post(func(l *loop, now time.Time) {
		if l.blocks.coded(message.ShortID(c.id)) == c {
			f(l, now)
		}
	})
}

// onGetShards passes a request to the core. If the block's code is no longer in memory, the block is encoded again
// first, provided that the ledger still has the block in memory.
func (d *Driver) onGetShards(from wire.PeerID, m *message.GetShards) {
	if !d.server.hasAnswerRoom(from) { // the refusal is sent here, without work for the loop
		d.send(from, &message.Shards{ShortBlockID: m.ShortBlockID, Part: m.Part, Span: coding.Span{Leaves: 1}})
		return
	}
	if c := d.blocks.coded(m.ShortBlockID); c != nil {
		if c.dropped() {
			d.server.encodeAgain(from, c)
		}
		d.laneLimits[m.Lane()].wait(from, time.Duration(c.countHeld(m.Part, m.Leaves))*leafCost)
	}
	d.toCore(from, m)
}

// encodeAgain restores the code of a stored block, within the rate limit of the peer that needs it.
func (sv *server) encodeAgain(by wire.PeerID, c *codedBlock) {
	sv.diskReadLimit.wait(by, diskReadInterval)
	c.restore(sv.cfg.Ledger)
	sv.blocks.cacheCode(c)
}

// recheckShards verifies shards that arrived before their block was known.
func (l *loop) recheckShards(now time.Time, x effect.Recheck) {
	c := l.blocks.coded(x.Msg.ShortBlockID)
	if c == nil || x.Msg.Data == nil { // receiveShards has removed the bytes
		return
	}
	if _, isVerified, err := c.addShards(x.Msg); err == nil {
		l.receiveShards(now, x.From, c, x.Msg, isVerified)
	} else if err := l.blameShards(c, err); err != nil {
		l.charge(x.From, err)
	}
}

// sendShards sends shards of the core. On a slow link this peer may still be sending a block of its own when the code has left the
// memory. Then the shards wait until another goroutine has encoded the block again.
func (l *loop) sendShards(now time.Time, x effect.Send, m *message.Shards) {
	c := l.blocks.coded(m.ShortBlockID)
	if m.Bytes == 0 || c == nil || !c.isOwn || len(c.waiting) == 0 && !c.dropped() {
		l.attachAndSend(now, x.To, m)
		return
	}
	if c.waiting = append(c.waiting, x); len(c.waiting) > 1 {
		return
	}
	l.rebuilder.running.Go(func() {
		l.server.encodeAgain(l.cfg.Self, c)
		l.postIfCurrent(c, func(l *loop, now time.Time) {
			for _, x := range c.waiting {
				l.attachAndSend(now, x.To, x.Msg.(*message.Shards))
			}
			c.waiting = nil
		})
	})
}

// attachAndSend adds data and proof to shards, and sends them. If this peer does not have the shards, it sends a refusal.
func (l *loop) attachAndSend(now time.Time, to []wire.PeerID, m *message.Shards) {
	out := *m // a copy, since the core may send m again with another proof
	c := l.blocks.coded(m.ShortBlockID)
	out.IDExtension = l.view.idExtension(c)
	if m.Bytes > 0 && m.Data == nil { // neither a refusal, nor relayed unchanged
		if c == nil || !c.attach(&out) {
			out = message.Shards{ShortBlockID: m.ShortBlockID, Part: m.Part, Span: m.Span}
		}
	}
	l.sendToAll(now, to, &out)
}

// idExtension returns message.Shards.IDExtension for a block, which may be nil. Whatever the sender of relayed shards has put there is replaced.
func (v *chainView) idExtension(c *codedBlock) uint64 {
	if c == nil {
		return 0
	}
	if r, _ := v.cfg.Ledger.State().RulesAt(c.header.Height); !r.BFT {
		return 0
	}
	return message.IDExtension(c.id)
}

// rebuilder rebuilds ID lists and bodies, each in its own goroutine. Rebuilding takes some milliseconds per MiB, and the
// verification of the signatures takes ten times as long.
type rebuilder struct {
	*env
	view    *chainView
	pushed  *pushedTxs
	running sync.WaitGroup // its goroutines, and those that encode a block again
}

// rebuild rebuilds a part of a block, and passes the result to the core.
func (rb *rebuilder) rebuild(c *codedBlock, part message.Part) {
	code, matches, usedPool, err := c.rebuild(part)
	switch {
	case errors.Is(err, errDropped):
	case err != nil:
		panic(fmt.Sprintf("dissemination: the core has miscounted the shards of part %d at height %d: %v", part, c.header.Height, err))
	case !matches && usedPool: // a transaction from the pool has the same short ID as the block's transaction
		rb.postIfCurrent(c, func(l *loop, now time.Time) { l.core.BodyMismatched(now, c.id) })
	case !matches: // the shards match the signed root
		rb.post(func(l *loop, now time.Time) {
			l.core.Rejected(now, c.id)
			l.finality.Faulty(&c.header, nil, fmt.Errorf("the orderer signed block %s, whose shards are not a valid code", c.id))
		})
	case part == message.PartBody:
		rb.checkRebuilt(c, code)
	default:
		rb.fillFromPool(c, code)
	}
}

// fillFromPool decodes a rebuilt ID list, fills the body with transactions from the pool, and passes the result to the core.
func (rb *rebuilder) fillFromPool(c *codedBlock, code *coding.Code) {
	list, err := c.header.DecodeList(code.Bytes())
	if err != nil {
		rb.post(func(l *loop, now time.Time) {
			l.core.Rejected(now, c.id)
			l.handleMalformedPart(&c.header, message.PartIDList, code.Bytes(), err)
		})
		return
	}
	matched := rb.cfg.Pool.Match(c.header.ShortKey(), list.Shorts)
	if slices.Contains(matched, nil) { // the missing transactions may be waiting for their group
		rb.pushed.flush()
		matched = rb.cfg.Pool.Match(c.header.ShortKey(), list.Shorts)
	}
	partial, missing, pooled := c.addPoolTxs(list, matched)
	rb.postIfCurrent(c, func(l *loop, now time.Time) {
		if partial != nil && !c.isCurrent(message.PartBody, partial) { // a failed rebuild has discarded the whole body meanwhile
			missing, pooled = len(list.Sizes), func(int) bool { return false }
		}
		l.core.IDListDecoded(now, c.id, missing, pooled)
	})
}

// checkRebuilt checks a block whose body has been rebuilt, and passes the result to the core.
func (rb *rebuilder) checkRebuilt(c *codedBlock, code *coding.Code) {
	var checked *chain.Checked
	var err error
	txs := c.takeMatched()
	if txs != nil { // this saves decoding and hashing them again; only the body can show that the block is invalid
		checked, err = rb.view.check(block.NewFrom(c.header, txs, code), chain.Verified{Header: true, Tx: alwaysVerified})
	}
	if txs == nil || err != nil {
		if txs, err = c.header.DecodePaddedBody(code.Bytes()); err == nil {
			checked, err = rb.view.check(block.NewFrom(c.header, txs, code), chain.Verified{Header: true, Tx: rb.inPool})
		}
	}
	if err != nil {
		rb.post(func(l *loop, now time.Time) {
			l.core.Rejected(now, c.id)
			if errors.Is(err, chain.ErrSignature) {
				l.handleInvalid(chain.InvalidBlock(block.New(c.header, txs)), err)
			} else { // the evidence is the encoded body, since it may be impossible to decode any transactions from it
				l.handleMalformedPart(&c.header, message.PartBody, code.Bytes(), err)
			}
		})
		return
	}
	checked = checked.Compact() // frees the code, which is larger than the body
	rb.postIfCurrent(c, func(l *loop, now time.Time) {
		b := l.blocks.get(c.id)
		if b == nil || b.stored {
			return
		}
		b.txs = checked.Block.Txs
		l.blocks.addChecked(checked)
		l.core.BodyVerified(now, c.id)
	})
}
