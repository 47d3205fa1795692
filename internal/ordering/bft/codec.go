package bft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"

	"grapevine/block"
)

// docs/spec/ordering.md specifies the encoding of messages, and docs/spec/storage.md that of a State.

// messageTag is the first byte of a message, which tells it from one of package raft.
const messageTag = 2

// IsMessage reports whether raw claims to be a message of this protocol.
func IsMessage(raw []byte) bool { return len(raw) > 0 && raw[0] == messageTag }

// Bytes returns the canonical encoding.
func (m *Message) Bytes() []byte {
	b := appendBool(m.Vote.appendTo([]byte{messageTag}), m.Repeated)
	if m.Kind.isSigned() {
		b = append(b, m.Signature[:]...)
	}
	b = m.Certificate.appendTo(b)
	for _, x := range m.Changes {
		b = append(binary.BigEndian.AppendUint32(append(b, x.Signer), x.Prepared), x.Signature[:]...)
	}
	return b
}

// Decode decodes a message. No correct orderer sends one that it refuses.
func Decode(raw []byte) (*Message, error) {
	if !IsMessage(raw) {
		return nil, fmt.Errorf("%w ordering message: it does not begin with %d", block.ErrMalformed, messageTag)
	}
	r := reader{rest: raw[1:]}
	m := &Message{Vote: r.vote(), Repeated: r.bool()}
	if m.Kind.isSigned() {
		m.Signature = r.signature()
	}
	m.Certificate = r.certificate()
	for len(r.rest) > 0 && r.err == nil && len(m.Changes) < block.MaxSigners {
		m.Changes = append(m.Changes, Change{Signer: r.take(1)[0], Prepared: r.uint32(), Signature: r.signature()})
	}
	err := r.end()
	if err == nil && !m.isWellFormed() {
		err = errors.New("its fields do not fit its kind")
	}
	if err != nil {
		return nil, fmt.Errorf("%w ordering message: %w", block.ErrMalformed, err)
	}
	return m, nil
}

// isWellFormed checks all that needs no state.
func (m *Message) isWellFormed() bool {
	x, hasBlock := m.Certificate, m.Kind >= Propose
	isInRange := m.Kind < kinds && m.Round <= maxRound
	hasItsIDs := m.Block.IsZero() != hasBlock && m.Parent.IsZero() == (m.Kind == Wish)
	hasStrayPrepared := m.Kind != RoundChange && m.Prepared != 0
	hasStrayChanges := m.Kind != Propose && m.Changes != nil
	if !isInRange || !hasItsIDs || hasStrayPrepared || hasStrayChanges {
		return false
	}
	switch m.Kind {
	case RoundChange:
		isUnprepared := x == nil && m.Prepared == 0
		provesPrepared := x != nil && x.Round < m.Round && x.Round+1 == m.Prepared
		return m.Round > 0 && (isUnprepared || provesPrepared)
	case Propose:
		for i, change := range m.Changes {
			isUnsorted := i > 0 && change.Signer <= m.Changes[i-1].Signer
			if change.Prepared > m.Round || isUnsorted {
				return false
			}
		}
		changesFit := m.Round > 0 || m.Changes == nil
		certificateFits := x == nil || (x.Round < m.Round && x.Block == m.Block)
		return changesFit && certificateFits
	case Sign:
		return m.Round == 0 && (x == nil || x.Block == m.Block)
	}
	return x == nil
}

// appendTo appends the encoding of a certificate, which may be nil.
func (x *Certificate) appendTo(b []byte) []byte {
	if x == nil {
		return binary.BigEndian.AppendUint64(b, 0)
	}
	b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, x.Signers), x.Round)
	b = append(b, x.Block[:]...)
	for _, s := range x.Signatures {
		b = append(b, s[:]...)
	}
	return b
}

// AppendTo appends the canonical encoding.
func (s *State) AppendTo(b []byte) []byte {
	b = append(binary.BigEndian.AppendUint32(appendBool(b, s.Frozen), s.Rules), s.Set[:]...)
	b = append(binary.BigEndian.AppendUint64(b, s.Height), s.Parent[:]...)
	b = append(binary.BigEndian.AppendUint32(b, s.Round), s.Voted[:]...)
	return s.Decided.appendTo(s.Prepared.appendTo(b))
}

// DecodeStatePrefix decodes the state at the start of raw, and returns the remaining bytes.
func DecodeStatePrefix(raw []byte) (State, []byte, error) {
	r := reader{rest: raw}
	s := State{
		Frozen: r.bool(), Rules: r.uint32(), Set: r.id(), Height: r.uint64(), Parent: r.id(), Round: r.uint32(), Voted: r.id(),
		Prepared: r.certificate(), Decided: r.certificate(),
	}
	return s, r.rest, r.err
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// reader decodes fields in order. After an error it returns zeros.
type reader struct {
	rest []byte
	err  error
}

func (r *reader) take(n int) []byte {
	if r.err == nil && len(r.rest) < n {
		r.err = errors.New("it ends within a field")
	}
	if r.err != nil {
		return make([]byte, n)
	}
	field := r.rest[:n]
	r.rest = r.rest[n:]
	return field
}

// end returns an error unless all bytes have been decoded.
func (r *reader) end() error {
	if r.err == nil && len(r.rest) > 0 {
		return fmt.Errorf("%d bytes follow its end", len(r.rest))
	}
	return r.err
}

func (r *reader) uint32() uint32             { return binary.BigEndian.Uint32(r.take(4)) }
func (r *reader) uint64() uint64             { return binary.BigEndian.Uint64(r.take(8)) }
func (r *reader) id() block.ID               { return block.ID(r.take(32)) }
func (r *reader) signature() block.Signature { return block.Signature(r.take(64)) }

func (r *reader) bool() bool {
	b := r.take(1)[0]
	if b > 1 {
		r.err = fmt.Errorf("a flag is %d", b)
	}
	return b == 1
}

func (r *reader) vote() Vote {
	return Vote{Kind: Kind(r.take(1)[0]), Height: r.uint64(), Parent: r.id(), Round: r.uint32(), Block: r.id(), Prepared: r.uint32()}
}

func (r *reader) certificate() *Certificate {
	signers := r.uint64()
	if signers == 0 {
		return nil
	}
	x := &Certificate{Signers: signers, Round: r.uint32(), Block: r.id()}
	for range bits.OnesCount64(signers) {
		if x.Signatures = append(x.Signatures, r.signature()); r.err != nil {
			return nil
		}
	}
	return x
}
