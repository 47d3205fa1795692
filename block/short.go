package block

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/bits"

	"grapevine/coding"
)

// ShortSize is the size of a short ID in bytes (as in BIP 152). If a block has 10,000 transactions and a pool 100,000, there
// is a collision in one of 281,000 blocks.
const ShortSize = 6

const (
	domainShortKey  = "grapevine short key 1\x00"
	domainShortList = "grapevine short list 1\x00"
)

// SipKey is a key for SipHash.
type SipKey struct{ K0, K1 uint64 }

// ShortKey returns the key for the short IDs of the block.
func (h *Header) ShortKey() SipKey {
	b := make([]byte, 0, len(domainShortKey)+32+8+32)
	b = append(b, domainShortKey...)
	b = append(b, h.Parent[:]...)
	b = binary.BigEndian.AppendUint64(b, h.Height)
	b = append(b, h.TxRoot[:]...)
	return NewSipKey(sha256.Sum256(b))
}

// NewSipKey returns the key that the first 16 bytes of a hash contain.
func NewSipKey(hash ID) SipKey {
	return SipKey{binary.LittleEndian.Uint64(hash[:]), binary.LittleEndian.Uint64(hash[8:])}
}

// Short returns the short ID of a transaction. It has 48 bits.
func (k SipKey) Short(id ID) uint64 { return k.Sum64(id) & (1<<48 - 1) }

// List returns the packed short IDs of a block's transactions.
func (k SipKey) List(ids []ID) []byte {
	out := make([]byte, 0, len(ids)*ShortSize)
	for _, id := range ids {
		var b [8]byte
		binary.LittleEndian.PutUint64(b[:], k.Short(id))
		out = append(out, b[:ShortSize]...)
	}
	return out
}

// ShortAt returns the i-th short ID of a packed list.
func ShortAt(list []byte, i int) uint64 {
	var b [8]byte
	copy(b[:ShortSize], list[i*ShortSize:])
	return binary.LittleEndian.Uint64(b[:])
}

// ShortListHash returns the hash of a packed list of short IDs. A header without coding contains this hash.
func ShortListHash(list []byte) ID {
	return sha256.Sum256(append([]byte(domainShortList), list...))
}

// CheckList checks that the header commits to a list. The header must have passed Check. If the header does not commit to
// the list, the error matches ErrList. With coding, a list that passes may still be invalid: see DecodeList.
func (h *Header) CheckList(list []byte) error {
	if len(list) != h.ListBytes() {
		return fmt.Errorf("%w: %d bytes for %d transactions, want %d", ErrList, len(list), h.TxCount, h.ListBytes())
	}
	hashDiffers := h.Coding == 0 && ShortListHash(list) != h.ShortHash
	rootDiffers := h.Coding != 0 && coding.New(h.ListGeometry(), list).Root() != h.ShortHash
	if hashDiffers || rootDiffers {
		return fmt.Errorf("%w: not the one that the header commits to", ErrList)
	}
	return nil
}

// ErrList is matched if a header does not commit to a list. This is the fault of the peer that sent the list, and not of the
// producer.
var ErrList = fmt.Errorf("%w list of short IDs", ErrMalformed)

// ListBytes returns the size of the list.
func (h *Header) ListBytes() int {
	if h.Coding == 0 {
		return int(h.TxCount) * ShortSize
	}
	return int(h.ListSize)
}

// Sum64 returns the SipHash-2-4 of the ID (Aumasson and Bernstein 2012, §2). The input is the four words of the ID and a word
// with the length.
func (k SipKey) Sum64(id ID) uint64 {
	v0 := k.K0 ^ 0x736f6d6570736575
	v1 := k.K1 ^ 0x646f72616e646f6d
	v2 := k.K0 ^ 0x6c7967656e657261
	v3 := k.K1 ^ 0x7465646279746573
	round := func() {
		v0 += v1
		v1 = bits.RotateLeft64(v1, 13) ^ v0
		v0 = bits.RotateLeft64(v0, 32)
		v2 += v3
		v3 = bits.RotateLeft64(v3, 16) ^ v2
		v0 += v3
		v3 = bits.RotateLeft64(v3, 21) ^ v0
		v2 += v1
		v1 = bits.RotateLeft64(v1, 17) ^ v2
		v2 = bits.RotateLeft64(v2, 32)
	}
	absorb := func(m uint64) {
		v3 ^= m
		round()
		round()
		v0 ^= m
	}
	for i := 0; i < len(id); i += 8 {
		absorb(binary.LittleEndian.Uint64(id[i:]))
	}
	absorb(uint64(len(id)) << 56)
	v2 ^= 0xff
	for range 4 {
		round()
	}
	return v0 ^ v1 ^ v2 ^ v3
}
