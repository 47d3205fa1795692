package dissemination

import (
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/dissemination/message"
)

// completeAnnounce adds the block's data to an announcement: the header, the ID list or Merkle cap, and the prefilled
// transactions. It leaves out a transaction whose size is not the one that the core has counted: after a collision of short IDs, this
// peer may have a much larger one than the neighbour has sent.
func (b *pendingBlock) completeAnnounce(m *message.Announce) {
	m.Header = b.header
	if m.HasIDList {
		m.IDList = b.idList
	} else {
		m.MerkleCap = b.merkleCap
	}
	indexes, sizes := m.PrefillIndexes, m.PrefillSizes
	m.PrefillIndexes, m.PrefillSizes = nil, nil // the core still uses these slices
	for i, index := range indexes {
		if t := b.txs[index]; t.Size() == sizes[i] {
			m.PrefillIndexes, m.PrefillSizes, m.Prefill = append(m.PrefillIndexes, index), append(m.PrefillSizes, sizes[i]), append(m.Prefill, t)
		}
	}
}

// matches reports whether a transaction belongs at an index. It compares full IDs if they are verified, and otherwise
// short IDs.
func (b *pendingBlock) matches(index int, id block.ID) bool {
	if b.fullIDs != nil {
		return b.fullIDs[index] == id
	}
	return b.matchesShortID(index, id)
}

// matchesShortID reports whether a transaction has the short ID at an index.
func (b *pendingBlock) matchesShortID(index int, id block.ID) bool {
	return b.key.Short(id) == block.ShortAt(b.idList, index)
}

// errOversized means that transactions which match a block's IDs are larger than its body.
var errOversized = errors.New("its transactions exceed the size of its body")

// setTxs stores transactions by their indexes, and reports whether all of them match. If a mismatch is the sender's
// fault, setTxs also returns an error. So it does with errOversized, which is not.
func (b *pendingBlock) setTxs(indexes []uint32, txs []*block.Tx) (ok bool, err error) {
	for i, t := range txs {
		switch index := int(indexes[i]); {
		case index >= len(b.txs) || !b.matches(index, t.ID()) && !b.matchesShortID(index, t.ID()):
			return false, fmt.Errorf("transaction %s does not belong at index %d of the block at height %d", t.ID().Short(), index, b.header.Height)
		case !b.matches(index, t.ID()): // a collision of short IDs, or a list that the orderer forged
			return false, nil
		case b.txs[index] != nil:
		case b.txBytes+t.Size() > int(b.header.BodySize):
			return false, errOversized
		default:
			b.txs[index], b.txBytes = t.Clone(), b.txBytes+t.Size() // t would keep its whole message in memory
		}
	}
	return true, nil
}

// setMissing stores those transactions that belong at one of the given indexes, and returns their sizes by index.
func (b *pendingBlock) setMissing(missing []uint32, txs []*block.Tx) map[uint32]int {
	byShortID, sizes := map[uint64]uint32{}, map[uint32]int{}
	for _, index := range missing {
		byShortID[block.ShortAt(b.idList, int(index))] = index
	}
	for _, t := range txs {
		if index, isMissing := byShortID[b.key.Short(t.ID())]; isMissing {
			if ok, _ := b.setTxs([]uint32{index}, []*block.Tx{t}); ok { // otherwise a short ID has collided, and the Fetch decides
				sizes[index] = b.txs[index].Size()
			}
		}
	}
	return sizes
}

// countTxs sets txBytes, and reports whether the transactions fit into the body.
func (b *pendingBlock) countTxs() bool {
	b.txBytes = 0
	for _, t := range b.txs {
		if t != nil {
			b.txBytes += t.Size()
		}
	}
	return b.txBytes <= int(b.header.BodySize)
}
