package bft

import (
	"time"

	"grapevine/block"
)

// own returns this orderer's current message of a kind, without its signature. The result ok is false if there is none.
func (c *Core) own(k Kind) (m Message, ok bool) {
	s := &c.synced // a vote leaves only after the sync
	m.Vote = Vote{Kind: k, Height: c.height, Parent: c.parent.ID}
	switch {
	case k == Wish:
		m.Parent, m.Round = block.ID{}, c.term.wishes[c.self]
		return m, m.Round > 0
	case k == Propose && c.now.proposal != nil:
		return *c.now.proposal, c.now.decided == nil
	case !c.isCurrent(s):
		return m, false
	case k == RoundChange && s.Round > 0 && s.Decided == nil && !s.Frozen:
		if m.Round, m.Certificate = s.Round, s.Prepared; s.Prepared != nil {
			m.Prepared = s.Prepared.Round + 1
		}
		return m, m.Prepared <= m.Round // otherwise the round has had its proposal
	case k == Prepare && !s.Voted.IsZero():
		m.Round, m.Block = s.Round, s.Voted
	case k == Commit && s.Prepared != nil:
		m.Round, m.Block = s.Prepared.Round, s.Prepared.Block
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
		if !ok || own.Vote == c.now.sent[k] {
			continue
		}
		m := new(own)
		if k.isSigned() {
			m.Signature = c.cfg.Sign(&m.Vote)
		}
		c.now.sent[k], c.now.slots[k][c.self], isNew = m.Vote, slot{m, valid}, true
		c.count(m.Vote)
		c.send(m)
		if m.Kind == Sign {
			c.emit(PartialSeal{c.height, m.Block, &block.Seal{Kind: block.SealByOrderers, Signers: 1 << c.self, Signatures: []block.Signature{m.Signature}}})
		}
	}
	return isNew
}

func (c *Core) send(m *Message) {
	if m.Kind != RoundChange {
		c.emit(Send{c.others, m})
	} else if leader := c.leader(m.Round); leader != c.self {
		c.emit(Send{c.set.Orderers[leader : leader+1], m})
	}
}

// repeat sends all current messages again, at intervals while this orderer is busy. An idle orderer does so when another one repeats
// its messages: its own may have been lost, and its pool may refuse the transactions for which the others wait.
func (c *Core) repeat(now time.Time) {
	isBusy, isAsked := !c.now.since.IsZero(), c.owesAnswer
	c.owesAnswer = false
	switch {
	case isBusy && !now.Before(c.repeatAt):
		c.repeatAt = now.Add(repeatInterval)
	case !isBusy && isAsked && !now.Before(c.answerAt):
		c.answerAt = now.Add(repeatInterval / 2)
	default:
		return
	}
	for k := range kinds {
		if _, ok := c.own(k); !ok {
			continue
		}
		m := *c.now.slots[k][c.self].Message
		m.Repeated = isBusy
		if k == Sign {
			m.Certificate = c.state.Decided
		}
		c.send(&m)
	}
	if body := c.state.Body(); c.Holds(body) {
		c.emit(Spread{body})
	}
	if p := c.now.proposal; p != nil && p.Block != c.state.Body() && c.Holds(p.Block) {
		c.emit(Spread{p.Block})
	}
}
