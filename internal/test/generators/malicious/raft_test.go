package malicious

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"

	"grapevine/block"
)

// The messages of Raft have a format of their own, which ordering/raft/message.go describes. Every message that the member
// varies is compared with its encoding here, so that the two cannot drift apart.

// raftKindOffset is the offset of the kind, after the version and the group. Kind 0 is a signature.
const raftKindOffset = 33

type raftSignature struct {
	Height    uint64
	ID        block.ID
	Signature block.Signature
	Flags     uint8
}

type raftHead struct {
	Term, LogTerm, Index, Commit, RejectHint uint64
	Flags                                    uint8
}

type raftEntry struct {
	EntryTerm uint64
	Data      []byte // a signed header, or a zero byte
}

type raftMessage struct {
	Kind    uint8
	Head    raftHead
	Entries []raftEntry
	Base    []byte // of a snapshot: height, ID and time
}

const raftSnapshotKind = 9

func (m *raftMessage) encode() []byte {
	b := appendBinary(appendBinary([]byte{m.Kind}, m.Head), uint16(len(m.Entries)))
	for _, e := range m.Entries {
		b = append(appendBinary(b, e.EntryTerm), e.Data...)
	}
	if m.Kind == raftSnapshotKind {
		b = append(b, m.Base...)
	}
	return b
}

// decodeRaftMessage decodes a well-formed message from its kind on.
func decodeRaftMessage(b []byte) *raftMessage {
	m := &raftMessage{Kind: b[0]}
	var count uint16
	b = takeBinary(takeBinary(b[1:], &m.Head), &count)
	for range count {
		var e raftEntry
		b = takeBinary(b, &e.EntryTerm)
		size := 1
		if b[0] != 0 {
			size = block.SignedHeaderSize
		}
		e.Data, b = b[:size], b[size:]
		m.Entries = append(m.Entries, e)
	}
	m.Base = b
	return m
}

func (p *parser) addOrdering(f field) {
	if isBFT(f.bytes) {
		p.addBFT(f)
		return
	}
	version, group, rest := f.bytes[:1], block.ID(f.bytes[1:raftKindOffset]), f.bytes[raftKindOffset:]
	var encode func() []byte
	at := place{"raft.", f.depth, func() { f.setBytes(slices.Concat(version, group[:], encode())) }}
	p.addReflected(place{at.prefix, at.depth + 1, at.changed}, "Group", reflect.ValueOf(&group).Elem())
	if rest[0] == 0 {
		var s raftSignature
		takeBinary(rest[1:], &s)
		encode = func() []byte { return appendBinary([]byte{0}, s) }
		p.addStruct(place{at.prefix, at.depth, func() {
			if p.sign {
				s.Signature = p.key.Sign(block.DomainSeal, p.network, s.ID[:])
			}
			at.changed()
		}}, reflect.ValueOf(&s).Elem())
	} else {
		m := decodeRaftMessage(rest)
		encode = m.encode
		if m.Kind != raftSnapshotKind { // so that a change of the kind can make a snapshot
			m.Base = appendBinary(nil, p.tip)
		}
		p.addStruct(at, reflect.ValueOf(m).Elem())
	}
	if !bytes.Equal(encode(), rest) {
		panic(fmt.Sprintf("the generator does not know the format of this message between orderers: %x", f.bytes))
	}
}

func appendBinary(b []byte, v any) []byte {
	b, err := binary.Append(b, binary.BigEndian, v)
	if err != nil {
		panic(err)
	}
	return b
}

func takeBinary(b []byte, v any) []byte {
	n, err := binary.Decode(b, binary.BigEndian, v)
	if err != nil {
		panic(err)
	}
	return b[n:]
}
