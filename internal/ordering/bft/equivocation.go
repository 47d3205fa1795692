package bft

import (
	"errors"
	"fmt"

	"grapevine/block"
)

// Equivocation reports that an orderer has signed Prepares or Commits for two blocks in one round. Its key is stolen,
// or runs twice, or its home is an old copy. The core reports an orderer at most once for each height, and continues.
//
// Two proposals are no equivocation, since a leader does not sync them. Two Signs are no proof, since they do not cover
// a height.
type Equivocation struct {
	Orderer    block.PublicKey
	Votes      [2]Vote
	Signatures [2]block.Signature
}

const equivocationVersion = 1

// Bytes returns the canonical encoding, which is the proof.
func (e *Equivocation) Bytes() []byte {
	b := append([]byte{equivocationVersion}, e.Orderer[:]...)
	for i := range e.Votes {
		b = append(e.Votes[i].appendTo(b), e.Signatures[i][:]...)
	}
	return b
}

// VerifyEquivocation decodes and verifies a proof. Verify is as in Config.
func VerifyEquivocation(raw []byte, verify func(block.PublicKey, *Vote, block.Signature) bool) (*Equivocation, error) {
	r := reader{rest: raw}
	version := r.take(1)[0]
	e := &Equivocation{Orderer: block.PublicKey(r.id())}
	for i := range e.Votes {
		e.Votes[i] = r.vote()
		e.Signatures[i] = r.signature()
	}

	switch err := r.end(); {
	case err != nil:
		return nil, fmt.Errorf("%w proof of an equivocation: %w", block.ErrMalformed, err)
	case version != equivocationVersion:
		return nil, fmt.Errorf("%w proof of an equivocation, version %d: this software reads version %d: upgrade it", block.ErrUnsupported, version, equivocationVersion)
	case !conflict(e.Votes[0], e.Votes[1]):
		return nil, errors.New("the votes of the proof do not contradict each other")
	case !verify(e.Orderer, &e.Votes[0], e.Signatures[0]) || !verify(e.Orderer, &e.Votes[1], e.Signatures[1]):
		return nil, errors.New("the orderer has not signed both votes of the proof in this network")
	}
	return e, nil
}

// conflict reports whether no correct orderer signs both votes.
func conflict(a, b Vote) bool {
	areForTwoBlocks := a.Block != b.Block
	a.Block = b.Block
	return areForTwoBlocks && a == b && (a.Kind == Prepare || a.Kind == Commit)
}

// contradicts reports whether a vote conflicts with one that its signer has sent, unless the signer has been reported
// at this height.
func (c *Core) contradicts(signer int, v Vote) bool {
	s := c.instance.slots[v.Kind][signer]
	isAccused := c.instance.accused&(1<<signer) != 0
	return s.Message != nil && conflict(s.Vote, v) && !isAccused
}

// accuse reports a verified vote for which contradicts is true.
func (c *Core) accuse(signer int, v Vote, signature block.Signature) {
	s := c.instance.slots[v.Kind][signer]
	c.instance.accused |= 1 << signer
	c.emit(Equivocation{c.set.Orderers[signer], [2]Vote{s.Vote, v}, [2]block.Signature{s.Signature, signature}})
}
