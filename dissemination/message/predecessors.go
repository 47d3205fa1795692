package message

import (
	"encoding/binary"
	"slices"

	"grapevine/block"
)

// Since protocol version 22, pending transactions travel with their predecessors: see block.Tx.Predecessor. Their list
// has one of these bytes for each transaction. It is empty if no transaction has a predecessor.
const (
	followsNothing  = 0
	followsPrevious = 1 // the transaction before it in the message
	followsNamed    = 2 // the ID comes next
)

// followsWhat returns the byte for the transaction at an index.
func followsWhat(txs []*block.Tx, i int) byte {
	switch {
	case !hasPredecessor(txs[i]):
		return followsNothing
	case i > 0 && txs[i].Predecessor() == txs[i-1].ID():
		return followsPrevious
	}
	return followsNamed
}

func hasPredecessor(t *block.Tx) bool { return t.Predecessor() != block.ID{} }

func packPredecessors(txs []*block.Tx) []byte {
	if !slices.ContainsFunc(txs, hasPredecessor) {
		return nil
	}

	out := make([]byte, 0, len(txs)+hashSize)
	for i, t := range txs {
		follows := followsWhat(txs, i)
		out = append(out, follows)
		if id := t.Predecessor(); follows == followsNamed {
			out = append(out, id[:]...)
		}
	}
	return out
}

// unpackPending decodes transactions, and the list of their predecessors.
func unpackPending(packedTxs, predecessors []byte, l block.Limits) ([]*block.Tx, error) {
	txs, err := unpackTxs(packedTxs, l)
	if err != nil || len(predecessors) == 0 {
		return txs, err
	}

	rest := predecessors
	for i := 0; i < len(txs) && len(rest) > 0; i++ {
		follows := rest[0]
		rest = rest[1:]

		switch {
		case follows == followsPrevious && i > 0:
			txs[i] = txs[i].WithPredecessor(txs[i-1].ID())
		case follows == followsNamed && len(rest) >= hashSize:
			txs[i] = txs[i].WithPredecessor(block.ID(rest))
			rest = rest[hashSize:]
		}
	}

	// This also finds unknown bytes, and a list of the wrong length.
	if !slices.Equal(packPredecessors(txs), predecessors) {
		return nil, malformed("%d bytes that are not the predecessors of %d transactions", len(predecessors), len(txs))
	}
	return txs, nil
}

// WithoutPredecessors returns the message as peers below protocol version 22 read it.
func (m *Txs) WithoutPredecessors() *Txs {
	plain := *m
	plain.Txs = make([]*block.Tx, len(m.Txs))
	for i, t := range m.Txs {
		plain.Txs[i] = t.WithPredecessor(block.ID{})
	}
	return &plain
}

// lengthSize is the size of the length that precedes the predecessors of a sliced batch. Its first byte is zero, with
// which no transaction begins.
const lengthSize = 4

// PackBatch returns the bytes that an origin cuts into slices: the predecessors, if there are any, and the transactions.
func PackBatch(txs []*block.Tx) []byte {
	predecessors := packPredecessors(txs)
	if len(predecessors) == 0 {
		return PackTxs(txs)
	}

	length := binary.BigEndian.AppendUint32(nil, uint32(len(predecessors)))
	return slices.Concat(length, predecessors, PackTxs(txs))
}

func unpackBatch(b []byte, l block.Limits) ([]*block.Tx, error) {
	if len(b) < lengthSize || b[0] != 0 {
		return unpackTxs(b, l)
	}

	length := int(binary.BigEndian.Uint32(b))
	b = b[lengthSize:]
	if length == 0 || length > len(b) {
		return nil, malformed("%d bytes of predecessors in a batch of %d", length, len(b))
	}
	return unpackPending(b[length:], b[:length], l)
}
