package bft

import (
	"time"

	"grapevine/block"
)

// own returns this orderer's current message of a kind, without its signature. The result ok is false if there is none.
func (c *Core) own(k Kind) (m Message, ok bool) {
	m.Vote = Vote{Kind: k, Height: c.height, Parent: c.parent.ID}

	// Wishes and proposals are not signed, and wait for no sync.
	if k == Wish {
		m.Parent = block.ID{}
		m.Round = c.term.wishes[c.self]
		return m, m.Round > 0
	}
	if k == Propose && c.instance.proposal != nil {
		return *c.instance.proposal, c.instance.decided == nil
	}

	// Rules syncChange, syncPrepare, syncCommit and syncSign: a signed message follows from the synced state. Otherwise
	// this orderer could forget it in a crash, and contradict it afterwards.
	s := &c.synced
	if !c.isCurrent(s) {
		return m, false
	}

	switch {
	case k == RoundChange && s.Round > 0 && s.Decided == nil && !s.Frozen:
		m.Round = s.Round
		m.Certificate = s.Prepared
		if s.Prepared != nil {
			m.Prepared = s.Prepared.Round + 1
		}
		// A certificate of this very round shows that the round has had its proposal.
		return m, m.Prepared <= m.Round
	case k == Prepare && !s.Voted.IsZero():
		m.Round = s.Round
		m.Block = s.Voted
	case k == Commit && s.Prepared != nil:
		m.Round = s.Prepared.Round
		m.Block = s.Prepared.Block
	case k == Sign && s.Decided != nil:
		m.Block = s.Decided.Block
	default:
		return m, false
	}
	return m, true
}

// sendNew sends the messages that this orderer has not sent yet, and counts them. It reports whether there were any.
func (c *Core) sendNew() (isNew bool) {
	for k := range kinds {
		own, ok := c.own(k)
		if !ok || own.Vote == c.instance.sent[k] {
			continue
		}
		isNew = true

		m := new(own)
		if k.isSigned() {
			m.Signature = c.cfg.Sign(&m.Vote)
		}

		c.instance.sent[k] = m.Vote
		c.instance.slots[k][c.self] = slot{m, valid}
		c.count(m.Vote)

		c.send(m)
		if m.Kind == Sign {
			part := &block.Seal{Kind: block.SealByOrderers, Signers: 1 << c.self, Signatures: []block.Signature{m.Signature}}
			c.emit(PartialSeal{c.height, m.Block, part})
		}
	}
	return isNew
}

// send sends a RoundChange to its round's leader, and any other message to all other orderers.
func (c *Core) send(m *Message) {
	if m.Kind != RoundChange {
		c.emit(Send{c.others, m})
	} else if leader := c.leader(m.Round); leader != c.self {
		c.emit(Send{c.set.Orderers[leader : leader+1], m})
	}
}

// repeat sends all current messages and their blocks again when that is due, since any of them may have been lost.
func (c *Core) repeat(now time.Time) {
	isBusy := !c.instance.since.IsZero()
	isAsked := c.owesAnswer
	c.owesAnswer = false

	switch {
	case isBusy && !now.Before(c.repeatAt):
		// Rule repeatMessages: a busy orderer repeats at intervals.
		c.repeatAt = now.Add(repeatInterval)
	case !isBusy && isAsked && !now.Before(c.answerAt):
		// Rule answerRepeated: an idle one answers a repeated message. It may never become busy, since its pool may
		// refuse the transactions for which the others wait.
		c.answerAt = now.Add(repeatInterval / 2)
	default:
		return
	}

	for k := range kinds {
		if _, ok := c.own(k); !ok {
			continue
		}
		m := *c.instance.slots[k][c.self].Message
		m.Repeated = isBusy // an answer asks for no answer

		// Rule signWithCommits: a repeated Sign proves the decision, since a faulty orderer may have sent its Commit to
		// only some of the others.
		if k == Sign {
			m.Certificate = c.state.Decided
		}
		c.send(&m)
	}

	stored := c.state.Body()
	if c.Holds(stored) {
		c.emit(Spread{stored})
	}
	if p := c.instance.proposal; p != nil && p.Block != stored && c.Holds(p.Block) {
		c.emit(Spread{p.Block})
	}
}
