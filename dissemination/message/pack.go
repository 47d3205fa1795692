package message

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// packIndexes encodes ascending indexes as the differences between them.
func packIndexes(indexes []uint32) []byte {
	out := make([]byte, 0, len(indexes)+4) // most differences have one byte
	last := uint32(0)
	for _, index := range indexes {
		out = binary.AppendUvarint(out, uint64(index-last))
		last = index
	}
	return out
}

// unpackIndexes decodes the output of packIndexes: ascending indexes below limit.
func unpackIndexes(b []byte, limit int) ([]uint32, error) {
	if len(b) == 0 {
		return nil, nil
	}
	out := make([]uint32, 0, min(len(b), limit))
	last := uint64(0)
	r := reader{b: b}
	for len(r.b) > 0 {
		difference := r.number(uint64(limit))
		isRepeated := difference == 0 && len(out) > 0
		if r.malformed || isRepeated {
			return nil, malformed("indexes that are not ascending")
		}
		if last += difference; last >= uint64(limit) {
			return nil, malformed("index %d, want below %d", last, limit)
		}
		out = append(out, uint32(last))
	}
	return out, nil
}

// PackTxs returns the concatenated bytes of the transactions.
func PackTxs(txs []*block.Tx) []byte {
	size := 0
	for _, t := range txs {
		size += t.Size()
	}
	out := make([]byte, 0, size)
	for _, t := range txs {
		out = append(out, t.Bytes()...)
	}
	return out
}

// unpackTxs decodes concatenated transactions. Each transaction must be within the network's limits. The result refers
// to b, which must not change afterwards.
func unpackTxs(b []byte, l block.Limits) ([]*block.Tx, error) {
	txs := make([]*block.Tx, 0, min(len(b)/block.TxOverhead, l.MaxBlockTxs))
	for len(b) > 0 {
		t, rest, err := block.DecodeTxPrefix(b)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", wire.ErrMalformed, err)
		}
		if err := t.Check(l); err != nil {
			return nil, fmt.Errorf("%w: %w", wire.ErrMalformed, err)
		}
		txs, b = append(txs, t), rest
	}
	return txs, nil
}

// hashSize is the size of a block's or transaction's ID, and of a node of a Merkle tree.
const hashSize = sha256.Size

func packIDs[T ~[hashSize]byte](ids []T) []byte {
	out := make([]byte, 0, len(ids)*hashSize)
	for _, id := range ids {
		out = append(out, id[:]...)
	}
	return out
}

func unpackIDs[T ~[hashSize]byte](b []byte) ([]T, error) {
	if len(b)%hashSize != 0 {
		return nil, malformed("%d bytes of IDs or hashes", len(b))
	}
	ids := make([]T, 0, len(b)/hashSize)
	for ; len(b) > 0; b = b[hashSize:] {
		ids = append(ids, T(b[:hashSize]))
	}
	return ids, nil
}

func packHashes(hashes []uint64) []byte {
	out := make([]byte, 0, len(hashes)*8)
	for _, h := range hashes {
		out = binary.LittleEndian.AppendUint64(out, h)
	}
	return out
}

// unpackHashes decodes hashes, which must be in strictly ascending order, and between low and high.
func unpackHashes(b []byte, low, high uint64) ([]uint64, error) {
	if len(b)%8 != 0 || low > high {
		return nil, malformed("%d bytes of hashes from %x to %x", len(b), low, high)
	}
	out := make([]uint64, 0, len(b)/8)
	for ; len(b) > 0; b = b[8:] {
		h := binary.LittleEndian.Uint64(b)
		if h < low || h > high || (len(out) > 0 && h <= out[len(out)-1]) {
			return nil, malformed("hash %x out of order or bounds", h)
		}
		out = append(out, h)
	}
	return out, nil
}

func unpackID(b []byte) (block.ID, error) {
	if len(b) != hashSize {
		return block.ID{}, malformed("ID of %d bytes", len(b))
	}
	return block.ID(b), nil
}

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", wire.ErrMalformed, fmt.Sprintf(format, args...))
}
