package block

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"grapevine/coding"
)

// Maximum sizes of encoded headers, in bytes. These are the sizes of version 3.
const (
	HeaderSize       = codedHeaderSize + 32 + 1
	SignedHeaderSize = HeaderSize + 64
)

// The versions of headers. In a network whose rules can change, all headers have version HeaderVersion3. In other networks
// with coding all headers have version 2, and in other networks without coding version 1. Such a network can change to
// HeaderVersion3 by a closing block, which already has this version.
const (
	headerUncoded     = 1
	headerCoded       = 2
	HeaderVersion3    = 3
	uncodedHeaderSize = 222
	codedHeaderSize   = uncodedHeaderSize + 8
)

// flagClosing is the bit of Header.Closing in the byte of flags.
const flagClosing = 1

// MaxHeight is the greatest height that JSON readers with double-precision numbers represent exactly.
const MaxHeight = 1<<53 - 1

// Header is the header of a block. The producer signs it, and its hash is the block ID. docs/spec/formats.md describes the fields
// in the same order.
type Header struct {
	Version   uint8
	Genesis   ID
	Params    uint32
	Height    uint64
	Parent    ID
	TimeNano  int64
	TxCount   uint32
	BodySize  uint32
	TxRoot    ID
	ShortHash ID
	Coding    uint8
	ShardRoot ID
	Symbols   uint32 // number of symbols in the padded body; zero without coding
	ListSize  uint32 // size of the list in bytes; zero without coding
	History   ID     // root of the History of all blocks below; zero before version 3
	Closing   bool   // the block has a configuration transaction, and the next block has other rules
	Producer  PublicKey
}

// SignedHeader is a header with its producer's signature.
type SignedHeader struct {
	Header
	Signature Signature
}

// HasHistory reports whether the header's version has the field History, by which it commits to all blocks below it. Only such
// a header can set Closing and Params.
func (h *Header) HasHistory() bool { return h.Version >= HeaderVersion3 }

// AppendTo appends the canonical encoding to b.
func (h *Header) AppendTo(b []byte) []byte {
	b = append(b, h.Version)
	b = append(b, h.Genesis[:]...)
	b = binary.BigEndian.AppendUint32(b, h.Params)
	b = binary.BigEndian.AppendUint64(b, h.Height)
	b = append(b, h.Parent[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(h.TimeNano))
	b = binary.BigEndian.AppendUint32(b, h.TxCount)
	b = binary.BigEndian.AppendUint32(b, h.BodySize)
	b = append(b, h.TxRoot[:]...)
	b = append(b, h.ShortHash[:]...)
	b = append(b, h.Coding)
	b = append(b, h.ShardRoot[:]...)
	if h.Version >= headerCoded {
		b = binary.BigEndian.AppendUint32(b, h.Symbols)
		b = binary.BigEndian.AppendUint32(b, h.ListSize)
	}
	if h.HasHistory() {
		b = append(b, h.History[:]...)
		b = append(b, h.flags())
	}
	return append(b, h.Producer[:]...)
}

func (h *Header) flags() byte {
	if h.Closing {
		return flagClosing
	}
	return 0
}

// Size returns the size of the encoded header.
func (h *Header) Size() int {
	switch h.Version {
	case headerUncoded:
		return uncodedHeaderSize
	case headerCoded:
		return codedHeaderSize
	}
	return HeaderSize
}

// Size returns the size of the encoded header with its signature.
func (s *SignedHeader) Size() int { return s.Header.Size() + len(s.Signature) }

// Bytes returns the canonical encoding.
func (h *Header) Bytes() []byte { return h.AppendTo(make([]byte, 0, HeaderSize)) }

// ID returns the SHA-256 of the canonical encoding.
func (h *Header) ID() ID { return sha256.Sum256(h.Bytes()) }

// Time returns the header's time.
func (h *Header) Time() time.Time { return time.Unix(0, h.TimeNano) }

// Bytes returns the canonical encoding of header and signature.
func (s *SignedHeader) Bytes() []byte {
	return append(s.AppendTo(make([]byte, 0, SignedHeaderSize)), s.Signature[:]...)
}

// DecodeHeader decodes a header from all of b.
func DecodeHeader(b []byte) (Header, error) {
	size, err := headerSize(b)
	if err != nil {
		return Header{}, err
	}
	if len(b) != size {
		return Header{}, fmt.Errorf("%w header: %d bytes, want %d", ErrMalformed, len(b), size)
	}
	h := Header{
		Version:   b[0],
		Genesis:   ID(b[1:33]),
		Params:    binary.BigEndian.Uint32(b[33:]),
		Height:    binary.BigEndian.Uint64(b[37:]),
		Parent:    ID(b[45:77]),
		TimeNano:  int64(binary.BigEndian.Uint64(b[77:])),
		TxCount:   binary.BigEndian.Uint32(b[85:]),
		BodySize:  binary.BigEndian.Uint32(b[89:]),
		TxRoot:    ID(b[93:125]),
		ShortHash: ID(b[125:157]),
		Coding:    b[157],
		ShardRoot: ID(b[158:190]),
		Producer:  PublicKey(b[size-32:]),
	}
	if h.Version >= headerCoded {
		h.Symbols, h.ListSize = binary.BigEndian.Uint32(b[190:]), binary.BigEndian.Uint32(b[194:])
	}
	if h.HasHistory() {
		if b[230] > flagClosing {
			return Header{}, fmt.Errorf("%w header: flags are %#x, want 0 or %d", ErrMalformed, b[230], flagClosing)
		}
		h.History, h.Closing = ID(b[198:230]), b[230] == flagClosing
	}
	return h, nil
}

// headerSize returns the size of the header at the start of b.
func headerSize(b []byte) (int, error) {
	switch {
	case len(b) == 0:
		return 0, fmt.Errorf("%w header: no bytes", ErrMalformed)
	case b[0] == headerUncoded:
		return uncodedHeaderSize, nil
	case b[0] == headerCoded:
		return codedHeaderSize, nil
	case b[0] == HeaderVersion3:
		return HeaderSize, nil
	}
	return 0, fmt.Errorf("%w header version %d: this software reads versions %d to %d", ErrUnsupported, b[0], headerUncoded, HeaderVersion3)
}

// DecodeSignedHeader decodes a signed header from all of b.
func DecodeSignedHeader(b []byte) (SignedHeader, error) {
	h, rest, err := DecodeSignedHeaderPrefix(b)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%w signed header: %d bytes follow its end", ErrMalformed, len(rest))
	}
	return h, err
}

// DecodeSignedHeaderPrefix decodes the signed header at the start of b, and returns the rest.
func DecodeSignedHeaderPrefix(b []byte) (SignedHeader, []byte, error) {
	size, err := headerSize(b)
	if err != nil {
		return SignedHeader{}, nil, err
	}
	end := size + len(Signature{})
	if len(b) < end {
		return SignedHeader{}, nil, fmt.Errorf("%w signed header: %d bytes, want %d", ErrMalformed, len(b), end)
	}
	h, err := DecodeHeader(b[:size])
	return SignedHeader{Header: h, Signature: Signature(b[size:end])}, b[end:], err
}

// Check does the stateless validation of a header. It does not verify the signature. In headers of version 3 it checks
// neither Params nor History, which depend on the chain.
func (h *Header) Check(genesis ID, l Limits) error {
	invalid := func(format string, args ...any) error {
		return fmt.Errorf("header at height %d: %w: %s", h.Height, ErrMalformed, fmt.Sprintf(format, args...))
	}
	maxBodyBytes := l.MaxBodyBytes
	if h.Closing {
		maxBodyBytes = MaxConfigTxBytes
	}
	switch {
	case h.Version != l.headerVersion() && !(h.Closing && h.Version == HeaderVersion3): // a closing block can begin version 3
		return invalid("version %d, the network's is %d", h.Version, l.headerVersion())
	case h.Genesis != genesis:
		return invalid("it belongs to network %s, not %s", h.Genesis.Short(), genesis.Short())
	case h.Params != 0 && !h.HasHistory():
		return invalid("parameters' number is %d, want 0", h.Params)
	case h.Height == 0 || h.Height > MaxHeight:
		return invalid("height must be 1 to %d", uint64(MaxHeight))
	case h.TimeNano <= 0:
		return invalid("time %d is not after 1970", h.TimeNano)
	case h.TxCount == 0:
		return invalid("no transactions")
	case uint64(h.TxCount) > uint64(l.MaxBlockTxs):
		return invalid("%d transactions, the network's limit is %d", h.TxCount, l.MaxBlockTxs)
	case h.Closing && h.TxCount != 1:
		return invalid("%d transactions, a closing block has only its configuration transaction", h.TxCount)
	case uint64(h.BodySize) > uint64(maxBodyBytes):
		return invalid("body of %d bytes, the network's limit is %d", h.BodySize, maxBodyBytes)
	case uint64(h.BodySize) < uint64(h.TxCount)*TxOverhead:
		return invalid("body of %d bytes cannot hold %d transactions", h.BodySize, h.TxCount)
	}
	if err := h.checkCoding(l); err != nil {
		return invalid("%v", err)
	}
	return nil
}

// checkCoding returns an error if the network uses another coding for a body of this size, or if no body of this size can
// have the geometry in the header.
func (h *Header) checkCoding(l Limits) error {
	want := uint8(0)
	if l.Coding != 0 && h.BodySize > CodedAbove {
		want = l.Coding
	}
	switch {
	case h.Coding != want:
		return fmt.Errorf("coding %d of a body of %d bytes, want %d", h.Coding, h.BodySize, want)
	case want == 0 && !h.ShardRoot.IsZero():
		return errors.New("a shard root without coding")
	case want == 0 && (h.Symbols != 0 || h.ListSize != 0):
		return fmt.Errorf("%d symbols and a list of %d bytes without coding", h.Symbols, h.ListSize)
	case want == 0:
		return nil
	}
	if _, err := coding.WithLayout(int(h.BodySize), int(h.Symbols)); err != nil {
		return err
	}
	if minimum, maximum := uint64(h.TxCount)*ShortSize, uint64(h.TxCount)*maxListedBytes; uint64(h.ListSize) < minimum || uint64(h.ListSize) > maximum {
		return fmt.Errorf("a list of %d bytes for %d transactions, want %d to %d", h.ListSize, h.TxCount, minimum, maximum)
	}
	return nil
}

// CheckParent returns an error unless the header can follow the given tip: the height, the parent's ID and the time must
// match.
func (h *Header) CheckParent(parent Tip) error {
	switch {
	case h.Height != parent.Height+1:
		return fmt.Errorf("header at height %d does not follow height %d", h.Height, parent.Height)
	case h.Parent != parent.ID:
		return fmt.Errorf("header at height %d has the parent %s, but the block at height %d is %s", h.Height, h.Parent.Short(), parent.Height, parent.ID.Short())
	case h.TimeNano <= parent.TimeNano:
		return fmt.Errorf("header at height %d has time %d, not after its parent's %d", h.Height, h.TimeNano, parent.TimeNano)
	}
	return nil
}

// Tip is the last block of a chain. The tip of an empty chain has height 0, the genesis ID and time 0.
type Tip struct {
	Height   uint64
	ID       ID
	TimeNano int64
}

// Tip returns the tip of the chain that ends with this header.
func (h *Header) Tip() Tip { return Tip{Height: h.Height, ID: h.ID(), TimeNano: h.TimeNano} }
