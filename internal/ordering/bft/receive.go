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

	// A Prepare that arrives after the seal decides nothing, but shows in the status that its sender votes.
	isLatePrepare := m.Height > c.heard[key] && c.isForSealed(m.Vote)
	if isLatePrepare && c.verifySender(from, m) {
		c.heard[key] = m.Height
	}

	isInSet := c.self >= 0
	switch {
	case m.Kind == Wish && m.Height > c.height+1 && isInSet:
		// Rule farWishes: a wish counts however far ahead it is, since the leader may make blocks faster than this ledger
		// appends them. If the wish is of a later term, this one is over anyway.
		c.noteWish(from, m.Round)

	case m.Height > c.height:
		c.keepForNextHeight(key, m)

	case !isInSet:
		// This orderer has no part in the current height.

	case m.Kind == Wish:
		// Rule lateWishes: a wish also counts if it names an earlier height of the term.
		if m.Height == c.height || m.Height >= c.term.height {
			c.noteWish(from, m.Round)
			c.owesAnswer = c.owesAnswer || m.Repeated
		}

	case m.Height == c.height && m.Parent == c.parent.ID:
		c.accept(from, m)
		c.owesAnswer = c.owesAnswer || m.Repeated
	}
}

// keepForNextHeight keeps a message of an orderer that is one block ahead. It cannot be verified yet, since that block
// may change the set.
func (c *Core) keepForNextHeight(key block.PublicKey, m *Message) {
	// Rule heightWindow: messages are kept for two heights only, which bounds the memory.
	if m.Height > c.height+1 {
		return
	}

	if c.next[key] == nil {
		c.next[key] = new([kinds]*Message)
	}
	old := c.next[key][m.Kind]
	if old == nil || old.Round <= m.Round {
		c.next[key][m.Kind] = m
	}
}

// receiveKept handles the messages that keepForNextHeight has kept, after the ledger has grown.
func (c *Core) receiveKept(senders []block.PublicKey) {
	kept := c.next
	c.next = map[block.PublicKey]*[kinds]*Message{}

	for _, key := range senders {
		if kept[key] == nil {
			continue
		}
		for _, m := range kept[key] {
			if m != nil {
				c.Receive(key, m)
			}
		}
	}
}

// accept handles a message about the next height.
func (c *Core) accept(from int, m *Message) {
	// Only a round's leader proposes, and only it needs the RoundChanges.
	if m.Kind == Propose && from != c.leader(m.Round) {
		return
	}
	if m.Kind == RoundChange && c.self != c.leader(m.Round) {
		return
	}

	// The sender's first message of a round counts. A second one can only prove an equivocation.
	s := &c.instance.slots[m.Kind][from]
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

	// The Commits in a repeated Sign decide too. Each sender has at most one such certificate verified at a height.
	bringsDecision := m.Kind == Sign && m.Certificate != nil && c.instance.decided == nil
	if bringsDecision && s.proof == unverified {
		s.proof = c.judge(from, c.verifyCertificate(Commit, m.Certificate))
		if s.proof == valid {
			c.instance.decided = m.Certificate
		}
	}
}

// verifySender verifies the signature of a message, if it has one.
func (c *Core) verifySender(from int, m *Message) bool {
	isAuthentic := !m.Kind.isSigned() || c.cfg.Verify(c.set.Orderers[from], &m.Vote, m.Signature)
	return c.judge(from, isAuthentic) == valid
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
	if v.Kind < Prepare {
		return
	}
	if known := c.instance.quorums[v.Kind]; known != nil && known.Round >= v.Round {
		return
	}

	slots := c.instance.slots[v.Kind]
	var signers uint64
	for i, s := range slots {
		if s.Message != nil && s.Vote == v {
			signers |= 1 << i
		}
	}
	if bits.OnesCount64(signers) < c.quorum {
		return
	}

	certificate := &Certificate{Round: v.Round, Block: v.Block, Signers: signers}
	for i, s := range slots {
		if signers&(1<<i) != 0 {
			certificate.Signatures = append(certificate.Signatures, s.Signature)
		}
	}
	c.instance.quorums[v.Kind] = certificate

	// Rule commitPhase: only Commits decide. The next leader may never learn of a mere quorum of Prepares.
	if c.instance.decided == nil && v.Kind == Commit {
		c.instance.decided = certificate
	}
}

// current returns an orderer's valid RoundChange or Propose for this orderer's round, or nil. Such a message can pass
// on 2n signatures. So they are verified here, and not on arrival: only a quorum can cause another round.
func (c *Core) current(k Kind, from int) *Message {
	s := &c.instance.slots[k][from]
	if s.Message == nil || s.Round != c.state.Round || !c.isCurrent(&c.state) {
		return nil
	}

	if s.proof == unverified {
		isValid := s.Certificate == nil || c.verifyCertificate(Prepare, s.Certificate)
		if isValid && k == Propose {
			isValid = c.isJustified(s.Message)
		}
		s.proof = c.judge(from, isValid)
	}

	if s.proof == invalid {
		return nil
	}
	return s.Message
}

// isJustified applies rule 3, Justification: it reports whether a proposal is safe after the earlier rounds. It does
// not verify the proposal's certificate.
func (c *Core) isJustified(m *Message) bool {
	if m.Round == 0 {
		return true
	}

	// Rule changeQuorum: only a quorum of RoundChanges is sure to include a correct orderer that has committed a decided
	// block. Decode has checked that their signers differ.
	if len(m.Changes) < c.quorum {
		return false
	}

	var highest uint32 // as in Vote.Prepared: one more than a round, or zero
	for _, change := range m.Changes {
		v := Vote{Kind: RoundChange, Height: c.height, Parent: c.parent.ID, Round: m.Round, Prepared: change.Prepared}
		if !c.verifyPassedOn(int(change.Signer), &v, change.Signature) {
			return false
		}
		highest = max(highest, change.Prepared)
	}

	// Rule repeatPrepared: a new block is allowed only if none of them has a certificate.
	if m.Certificate == nil {
		return highest == 0
	}

	// Rule highestPrepared: the repeated block has the highest certificate, since a lower one may precede a decision.
	return m.Certificate.Round+1 >= highest
}

// verifyCertificate reports whether a quorum has signed a Prepare or Commit at the next height. It compares the votes
// with those that their signers have sent.
func (c *Core) verifyCertificate(k Kind, x *Certificate) bool {
	if len(x.Signatures) < c.quorum {
		return false
	}

	v := Vote{Kind: k, Height: c.height, Parent: c.parent.ID, Round: x.Round, Block: x.Block}
	signers := x.Signers
	for _, signature := range x.Signatures {
		signer := bits.TrailingZeros64(signers)
		signers &= signers - 1 // clears that bit
		if !c.verifyPassedOn(signer, &v, signature) {
			return false
		}

		// An orderer that splits the others sends each of them only one vote. Its other vote shows in a certificate.
		if c.contradicts(signer, v) {
			c.accuse(signer, v, signature)
		}
	}
	return true
}

// verifyPassedOn verifies a signature in a certificate or justification. Rule verifyQuorums: each one is verified, since
// the connection authenticates only the orderer that passes it on.
func (c *Core) verifyPassedOn(signer int, v *Vote, s block.Signature) bool {
	return signer < len(c.set.Orderers) && c.cfg.Verify(c.set.Orderers[signer], v, s)
}
