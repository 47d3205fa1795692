package bft

import (
	"encoding/binary"

	"grapevine/block"
)

// Kind is the type of a message.
type Kind uint8

// The kinds of messages, in the order in which they are sent.
const (
	Wish Kind = iota
	RoundChange
	Propose
	Prepare
	Commit
	Sign
	kinds
)

// String returns the name of the kind.
func (k Kind) String() string {
	return [kinds]string{"Wish", "RoundChange", "Propose", "Prepare", "Commit", "Sign"}[k]
}

// isSigned reports whether messages of the kind have a signature. The connection authenticates the others, and nobody passes them on.
func (k Kind) isSigned() bool { return k != Wish && k != Propose }

// maxRound is the highest round. It leaves room for arithmetic.
const maxRound = 1 << 30

// Vote is what a message asserts. Fields that its kind does not use are zero.
type Vote struct {
	Kind   Kind
	Height uint64
	Parent block.ID // not in a Wish, which also counts at later heights
	Round  uint32   // not in a Sign
	Block  block.ID // not in a Wish or RoundChange
	// Prepared is one more than the round of the sender's certificate, in a RoundChange. Zero means that it has none.
	Prepared uint32
}

// voteSize is the size of an encoded Vote.
const voteSize = 1 + 8 + 32 + 4 + 32 + 4

func (v *Vote) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(append(b, byte(v.Kind)), v.Height)
	b = binary.BigEndian.AppendUint32(append(b, v.Parent[:]...), v.Round)
	return binary.BigEndian.AppendUint32(append(b, v.Block[:]...), v.Prepared)
}

// Signed returns what the signature of a vote covers. A Sign is part of a seal, and covers only the block's ID.
func (v *Vote) Signed() (block.Domain, []byte) {
	if v.Kind == Sign {
		return block.DomainSeal, v.Block[:]
	}
	return block.DomainVote, v.appendTo(make([]byte, 0, voteSize))
}

// Certificate is a quorum of Prepares or Commits. The message or State that contains it determines their kind, height and parent.
type Certificate struct {
	Round      uint32
	Block      block.ID
	Signers    uint64            // the bit 1<<i for the orderer with index i
	Signatures []block.Signature // in the order of the bits
}

// Change is an orderer's RoundChange for the round of the proposal that contains it.
type Change struct {
	Signer    uint8
	Prepared  uint32
	Signature block.Signature
}

// Message is a message between orderers. It must not be modified.
type Message struct {
	Vote
	Signature block.Signature
	// Repeated means that the sender is waiting, and has sent the message before.
	Repeated bool
	// Certificate has Prepares in a RoundChange or Propose, and Commits in a repeated Sign. It may be nil.
	Certificate *Certificate
	// Changes justify a Propose above round 0. They are in ascending order of their signers.
	Changes []Change
}
