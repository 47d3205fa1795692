package malicious

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
	"reflect"

	"grapevine/block"
)

// internal/ordering/bft/codec.go describes the messages of BFT. As with Raft, each one that the member varies is compared with its
// encoding here.

// bftTag is the first byte of a message. The second one is its kind.
const bftTag = 2

const (
	wish uint8 = iota
	roundChange
	propose
	prepare
	commit
	sign
)

var bftKinds = []string{"bft.Wish", "bft.RoundChange", "bft.Propose", "bft.Prepare", "bft.Commit", "bft.Sign"}

type bftVote struct {
	Kind     uint8
	Height   uint64
	Parent   block.ID
	Round    uint32
	Block    block.ID
	Prepared uint32
}

type bftCertificate struct {
	Signers    uint64 // zero: there is no certificate
	Round      uint32
	Block      block.ID
	Signatures []block.Signature
}

type bftChange struct {
	Signer    uint8
	Prepared  uint32
	Signature block.Signature
}

type bftMessage struct {
	Vote        bftVote
	Repeated    bool
	Signature   block.Signature
	Certificate bftCertificate
	Changes     []bftChange
}

func isBFT(data []byte) bool { return len(data) > 1 && data[0] == bftTag }

func (v bftVote) isSigned() bool { return v.Kind != wish && v.Kind != propose }

// fitted returns a vote without the fields that its kind does not use.
func (v bftVote) fitted() bftVote {
	if v.Kind == wish {
		v.Parent = block.ID{}
	}
	if v.Kind < propose {
		v.Block = block.ID{}
	}
	if v.Kind != roundChange {
		v.Prepared = 0
	}
	if v.Kind == sign {
		v.Round = 0
	}
	return v
}

// signVote returns the member's signature of a vote.
func (p *parser) signVote(v bftVote) block.Signature {
	if v.Kind == sign {
		return p.key.Sign(block.DomainSeal, p.network, v.Block[:])
	}
	return p.key.Sign(block.DomainVote, p.network, appendBinary(nil, v.fitted()))
}

// encode leaves out what the kind does not use, so that a change of the kind can be well-formed.
func (m *bftMessage) encode() []byte {
	kind, x := m.Vote.Kind, m.Certificate
	b := appendBinary(appendBinary([]byte{bftTag}, m.Vote.fitted()), m.Repeated)
	if m.Vote.isSigned() {
		b = append(b, m.Signature[:]...)
	}
	if kind == wish || kind == prepare || kind == commit {
		x.Signers = 0
	}
	if b = appendBinary(b, x.Signers); x.Signers != 0 {
		signatures := make([]block.Signature, bits.OnesCount64(x.Signers))
		copy(signatures, x.Signatures)
		b = appendBinary(appendBinary(appendBinary(b, x.Round), x.Block), signatures)
	}
	if kind == propose {
		b = appendBinary(b, m.Changes)
	}
	return b
}

// decodeBFTMessage decodes a well-formed message.
func decodeBFTMessage(b []byte) *bftMessage {
	m := &bftMessage{}
	b = takeBinary(takeBinary(b[1:], &m.Vote), &m.Repeated)
	if m.Vote.isSigned() {
		b = takeBinary(b, &m.Signature)
	}
	x := &m.Certificate
	if b = takeBinary(b, &x.Signers); x.Signers != 0 {
		x.Signatures = make([]block.Signature, bits.OnesCount64(x.Signers))
		b = takeBinary(takeBinary(takeBinary(b, &x.Round), &x.Block), x.Signatures)
	}
	m.Changes = make([]bftChange, len(b)/binary.Size(bftChange{}))
	takeBinary(b, m.Changes)
	return m
}

func (p *parser) addBFT(f field) {
	m := decodeBFTMessage(f.bytes)
	if !bytes.Equal(m.encode(), f.bytes) {
		panic(fmt.Sprintf("the generator does not know the format of this message of BFT: %x", f.bytes))
	}
	if m.Vote.Kind < propose { // for a change of the kind
		m.Vote.Block = p.tip.ID
	}
	if m.Vote.Kind == wish {
		m.Vote.Parent = p.tip.ID
	}
	changed := func() {
		if p.sign {
			m.Signature = p.signVote(m.Vote)
		}
		f.setBytes(m.encode())
	}
	p.addStruct(place{"bft.", f.depth, changed}, reflect.ValueOf(&m.Vote).Elem())
	p.addReflected(place{"bft.", f.depth, changed}, "Repeated", reflect.ValueOf(&m.Repeated).Elem())
	if m.Certificate.Signers != 0 {
		p.addStruct(place{"certificate.", f.depth + 1, changed}, reflect.ValueOf(&m.Certificate).Elem())
	}
	p.addList(place{"changes.", f.depth + 1, changed}, "Changes", reflect.ValueOf(&m.Changes).Elem())
}

// bftSamples returns a signed message of each kind, for the height after a block. The member also sends them in networks without BFT.
func (p *parser) bftSamples(tip block.Tip) (samples []*bftMessage) {
	for kind := range sign + 1 {
		v := bftVote{Kind: kind, Height: tip.Height + 1, Parent: tip.ID, Round: 1, Block: tip.ID}
		samples = append(samples, &bftMessage{Vote: v, Signature: p.signVote(v)})
	}
	return samples
}
