package bft

import (
	"math/bits"

	"grapevine/block"
)

// slot has the newest message of one kind from one orderer. Its own signature has been verified.
type slot struct {
	*Message
	proof validity // of the signatures that the message passes on
}

type validity uint8

const (
	unverified validity = iota
	valid
	invalid
)

// Receive handles a decoded message from another orderer. The connection must have authenticated the sender.
func (c *Core) Receive(key block.PublicKey, m *Message) {
	from := c.set.index(key)
	if from < 0 || from == c.self {
		return
	}
	if m.Height > c.heard[key] && c.isForSealed(m.Vote) && c.verifySender(from, m) {
		c.heard[key] = m.Height
	}
	switch {
	case m.Kind == Wish && m.Height > c.height+1 && c.self >= 0:
		// The leader may make blocks faster than this ledger appends them. If the wish is of a later term, this one is over anyway.
		c.noteWish(from, m.Round)
	case m.Height > c.height:
		c.keepForNextHeight(key, m)
	case c.self < 0:
	case m.Kind == Wish:
		if m.Height == c.height || m.Height >= c.term.height {
			c.noteWish(from, m.Round)
			c.owesAnswer = c.owesAnswer || m.Repeated
		}
	case m.Height == c.height && m.Parent == c.parent.ID:
		c.accept(from, m)
		c.owesAnswer = c.owesAnswer || m.Repeated
	}
}

// keepForNextHeight keeps a message of an orderer that is one block ahead. It cannot be verified yet, since that block may change the set.
func (c *Core) keepForNextHeight(key block.PublicKey, m *Message) {
	if m.Height > c.height+1 {
		return
	}
	if c.next[key] == nil {
		c.next[key] = new([kinds]*Message)
	}
	if old := &c.next[key][m.Kind]; *old == nil || (*old).Round <= m.Round {
		*old = m
	}
}

// accept handles a message about the next height.
func (c *Core) accept(from int, m *Message) {
	if m.Kind == Propose && from != c.leader(m.Round) || m.Kind == RoundChange && c.self != c.leader(m.Round) {
		return
	}
	s := &c.now.slots[m.Kind][from]
	switch {
	case s.Message == nil || s.Round < m.Round:
		if !c.verifySender(from, m) {
			return
		}
		*s = slot{Message: m}
		c.count(m.Vote)
	case c.contradicts(from, m.Vote) && c.verifySender(from, m):
		c.accuse(from, m.Vote, m.Signature)
	}
	if m.Kind == Sign && m.Certificate != nil && c.now.decided == nil && s.proof == unverified {
		if s.proof = c.judge(from, c.verifyCertificate(Commit, m.Certificate)); s.proof == valid {
			c.now.decided = m.Certificate
		}
	}
}

// verifySender verifies the signature of a message, if it has one.
func (c *Core) verifySender(from int, m *Message) bool {
	return c.judge(from, !m.Kind.isSigned() || c.cfg.Verify(c.set.Orderers[from], &m.Vote, m.Signature)) == valid
}

// judge penalizes the sender of a message that is not valid.
func (c *Core) judge(from int, isValid bool) validity {
	if isValid {
		return valid
	}
	c.emit(Penalize{c.set.Orderers[from], "an ordering message with an invalid signature, certificate or justification"})
	return invalid
}

// count records a quorum if a Prepare, Commit or Sign has one now.
func (c *Core) count(v Vote) {
	if known := c.now.quorums[v.Kind]; v.Kind < Prepare || known != nil && known.Round >= v.Round {
		return
	}
	var signers uint64
	for i, s := range c.now.slots[v.Kind] {
		if s.Message != nil && s.Vote == v {
			signers |= 1 << i
		}
	}
	if bits.OnesCount64(signers) < c.quorum {
		return
	}
	x := &Certificate{Round: v.Round, Block: v.Block, Signers: signers}
	for ; signers != 0; signers &= signers - 1 {
		x.Signatures = append(x.Signatures, c.now.slots[v.Kind][bits.TrailingZeros64(signers)].Signature)
	}
	c.now.quorums[v.Kind] = x
	if c.now.decided == nil && v.Kind == Commit {
		c.now.decided = x
	}
}

// current returns an orderer's valid RoundChange or Propose for this orderer's round, or nil. Such a message can pass on 2n signatures.
// So they are verified here, and not on arrival: only a quorum can cause another round.
func (c *Core) current(k Kind, from int) *Message {
	s := &c.now.slots[k][from]
	if s.Message == nil || s.Round != c.state.Round || !c.isCurrent(&c.state) {
		return nil
	}
	if s.proof == unverified {
		isValid := (s.Certificate == nil || c.verifyCertificate(Prepare, s.Certificate)) && (k != Propose || c.isJustified(s.Message))
		s.proof = c.judge(from, isValid)
	}
	if s.proof == invalid {
		return nil
	}
	return s.Message
}

// isJustified reports whether a proposal is safe after the earlier rounds. It does not verify the proposal's certificate.
func (c *Core) isJustified(m *Message) bool {
	if m.Round == 0 {
		return true
	}
	if len(m.Changes) < c.quorum {
		return false
	}
	var highest uint32
	for _, x := range m.Changes {
		v := Vote{Kind: RoundChange, Height: c.height, Parent: c.parent.ID, Round: m.Round, Prepared: x.Prepared}
		if !c.verifyPassedOn(int(x.Signer), &v, x.Signature) {
			return false
		}
		highest = max(highest, x.Prepared)
	}
	if m.Certificate == nil {
		return highest == 0
	}
	return m.Certificate.Round+1 >= highest
}

// verifyCertificate reports whether a quorum has signed a Prepare or Commit at the next height. It compares the votes with those
// that their signers have sent.
func (c *Core) verifyCertificate(k Kind, x *Certificate) bool {
	if len(x.Signatures) < c.quorum {
		return false
	}
	v, signers := Vote{Kind: k, Height: c.height, Parent: c.parent.ID, Round: x.Round, Block: x.Block}, x.Signers
	for _, s := range x.Signatures {
		signer := bits.TrailingZeros64(signers)
		if !c.verifyPassedOn(signer, &v, s) {
			return false
		}
		if c.contradicts(signer, v) { // an orderer that splits the others sends each of them only one vote
			c.accuse(signer, v, s)
		}
		signers &= signers - 1
	}
	return true
}

func (c *Core) verifyPassedOn(signer int, v *Vote, s block.Signature) bool {
	return signer < len(c.set.Orderers) && c.cfg.Verify(c.set.Orderers[signer], v, s)
}
