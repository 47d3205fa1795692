package raft

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/block"
)

// signatures contains the valid signatures of unsealed blocks, by height and by the index of the signer.
type signatures struct {
	orderers int
	heights  map[uint64][]signature // an entry without an ID is missing
	latest   []signature            // by signer: that with the greatest height, also of sealed blocks
	reported uint64                 // height of the last Seal effect
}

func newSignatures(orderers int) *signatures {
	return &signatures{orderers: orderers, heights: map[uint64][]signature{}, latest: make([]signature, orderers)}
}

func (v *signatures) add(signer int, s signature) {
	if v.heights[s.Height] == nil {
		v.heights[s.Height] = make([]signature, v.orderers)
	}
	v.heights[s.Height][signer] = s
	if s.Height >= v.latest[signer].Height {
		v.latest[signer] = s
	}
}

// forget deletes the signatures of blocks up to a height.
func (v *signatures) forget(height uint64) {
	maps.DeleteFunc(v.heights, func(h uint64, _ []signature) bool { return h <= height })
}

// count returns the number of signatures of a block.
func (v *signatures) count(b Lock) int {
	n := 0
	for _, signed := range v.heights[b.Height] {
		if signed.ID == b.ID {
			n++
		}
	}
	return n
}

// seal returns the seal of a block, with all signatures or only as many as necessary. It returns nil if signatures are missing.
func (v *signatures) seal(b Lock, threshold int, all bool) *block.Seal {
	s := &block.Seal{Kind: block.SealByOrderers}
	for i, signed := range v.heights[b.Height] {
		if signed.ID == b.ID && (all || len(s.Signatures) < threshold) {
			s.Signers |= 1 << i
			s.Signatures = append(s.Signatures, signed.signature)
		}
	}
	if len(s.Signatures) < threshold {
		return nil
	}
	return s
}

// chooseLock sets the lock of a write to the last committed block, if this orderer may sign that block: the block has to
// descend from the last signed block. A signature also covers the blocks below, so that only the last one is signed.
func (c *Core) chooseLock(w *write) {
	tip := c.signable(w)
	if c.repairs.due != 0 || tip.Height <= c.lock.Height || tip.Height <= c.sealed.Height || !c.gate.hasChecked(&c.chain) {
		return
	}
	if signed, known := c.chain.at(c.lock.Height); signed != c.lock && !c.cfg.off.has(signOneBranch|signCommitted) {
		if known {
			c.repairs.schedule(proposeLock, "Raft has committed block %s at height %d, where this orderer has signed block %s", signed.ID.Short(), signed.Height, c.lock.ID.Short())
		}
		return
	}
	w.lock = Lock{tip.Height, tip.ID}
}

// signable returns the last block that this orderer may sign.
func (c *Core) signable(w *write) block.Tip {
	tip := c.chain.tip()
	if c.cfg.off.has(signCommitted) && w.ready != nil {
		for _, raw := range w.ready.Entries {
			if e := fromRaft(raw); e.Header != nil {
				tip = e.Header.Tip()
			}
		}
	}
	return tip
}

// sign signs the block of the lock and sends the signature to all orderers.
func (c *Core) sign(now time.Time) {
	s := signature{Lock: c.lock, signature: c.cfg.Sign(c.lock.ID)}
	if c.memory.first == 0 {
		c.memory.first = s.Height
	}
	c.votes.add(c.self, s)
	c.sendSignature(s, c.others()...)
	c.timer.resendAt = now.Add(c.cfg.ElectionTimeout / 2)
	c.checkSeal(s.Lock)
}

func (c *Core) sendSignature(s signature, to ...block.PublicKey) {
	if len(to) > 0 {
		c.add(Send{To: to, Msg: &Message{group: c.set.Start.ID, signature: &s}})
	}
}

// others returns the other orderers.
func (c *Core) others() []block.PublicKey {
	return slices.DeleteFunc(slices.Clone(c.set.Orderers), func(key block.PublicKey) bool { return key == c.cfg.Self })
}

// resend sends the last signature again while its block is not sealed: it may have been lost, and so may those of others.
func (c *Core) resend(now time.Time) {
	c.timer.resendAt = now.Add(c.cfg.ElectionTimeout / 2)
	c.ask(now)
	if c.lock.Height <= c.sealed.Height {
		return
	}
	s := signature{Lock: c.lock, signature: c.cfg.Sign(c.lock.ID), resend: true}
	c.votes.add(c.self, s)
	c.sendSignature(s, c.others()...)
	c.checkSeal(s.Lock)
}

// receiveSignature handles another orderer's signature.
func (c *Core) receiveSignature(from int, s signature) {
	key := c.set.Orderers[from]
	switch {
	case s.reminder:
		c.remind(from, s)
		return
	case s.resend:
		c.answer(from, s.Height)
	}
	if s.ID.IsZero() || s.Height <= c.sealed.Height || s.Height > c.sealed.Height+maxSignedAhead {
		return
	}
	if known := c.votes.heights[s.Height]; known != nil && known[from].Lock == s.Lock && known[from].signature == s.signature {
		return
	}
	if !c.cfg.Verify(key, s.ID, s.signature) {
		c.add(Charge{key, "an invalid signature of a block"})
		return
	}
	if known := c.votes.heights[s.Height]; known != nil && !known[from].ID.IsZero() && known[from].ID != s.ID {
		c.add(Charge{key, fmt.Sprintf("signatures of two blocks at height %d, %s and %s", s.Height, known[from].ID.Short(), s.ID.Short())})
	}
	c.votes.add(from, s)
	c.checkSeal(s.Lock)
}

// checkSeal reports the seal of a block, once, as soon as there are enough signatures.
func (c *Core) checkSeal(b Lock) {
	if b.Height <= c.sealed.Height || b.Height < c.votes.reported {
		return
	}
	closing := c.chain.closed() && c.chain.tip().ID == b.ID
	if b.Height == c.votes.reported && !closing {
		return
	}
	if seal := c.votes.seal(b, c.set.Threshold, closing); seal != nil {
		c.votes.reported = b.Height
		c.add(Seal{Height: b.Height, ID: b.ID, Seal: seal})
	}
}
