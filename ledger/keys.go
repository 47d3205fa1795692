package ledger

import (
	"encoding/binary"
	"fmt"
	"slices"

	"grapevine/block"
)

// formatVersion is the version of the storage format, which docs/spec/storage.md describes. Each
// change of the format needs a new version.
const formatVersion = 1

// spansVersion is the version of ledgers that have several spans, or were pruned. Software that knows only formatVersion refuses them.
const spansVersion = 2

// partSize is the size of the parts in which bodies are stored. So the ledger can read a transaction
// without reading the whole body of a large block. A part must be smaller than 1 MiB, since Badger
// in memory mode panics if a value has 1 MiB.
const partSize = 256 << 10

const (
	keyMeta = "meta"
	keyTip  = "tip"

	prefixHeader  = 'h'
	prefixBody    = 'b'
	prefixBlockID = 'i'
	prefixTx      = 'x'
	prefixClosing = 'c'
	prefixHistory = 'm'
	prefixSeal    = 's'
	prefixCarried = 'k'
	prefixOldTx   = 'y'
)

// beginsAnew follows the metadata of a span whose first block does not follow the last one of the span before it: see Ledger.Install.
const beginsAnew = 1

const (
	headerKeySize = 1 + 8
	bodyKeySize   = 1 + 8 + 2
	idKeySize     = 1 + 32
	nodeKeySize   = 1 + 1 + 8
	metaSize      = 4 + 32
	tipSize       = 8 + 32
	entrySize     = 8 + 4 + 4 + 4
)

func headerKey(height uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{prefixHeader}, height)
}

func bodyKey(height uint64, part int) []byte {
	k := binary.BigEndian.AppendUint64([]byte{prefixBody}, height)
	return binary.BigEndian.AppendUint16(k, uint16(part))
}

// decodeBodyKey returns the arguments with which bodyKey has returned a key.
func decodeBodyKey(key []byte) (height uint64, part int) {
	return binary.BigEndian.Uint64(key[1:]), int(binary.BigEndian.Uint16(key[9:]))
}

// closingKey is the key of a closing block in the index of closing blocks.
func closingKey(height uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{prefixClosing}, height)
}

// sealKey is the key of the seal of the block at a height.
func sealKey(height uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{prefixSeal}, height)
}

// carriedKey is the key of a part of a carried closing block: see carriedWrites.
func carriedKey(height uint64, part int) []byte {
	k := binary.BigEndian.AppendUint64([]byte{prefixCarried}, height)
	return binary.BigEndian.AppendUint16(k, uint16(part))
}

func nodeKey(level uint8, index uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{prefixHistory, level}, index)
}

func idKey(prefix byte, id block.ID) []byte {
	return append(append(make([]byte, 0, idKeySize), prefix), id[:]...)
}

// describeKey describes a key for error messages.
func describeKey(key []byte) string {
	kind := byte(0)
	if len(key) > 0 {
		kind = key[0]
	}
	switch {
	case kind == prefixHeader && len(key) == headerKeySize:
		return fmt.Sprintf("the header at height %d", binary.BigEndian.Uint64(key[1:]))
	case kind == prefixBody && len(key) == bodyKeySize:
		height, part := decodeBodyKey(key)
		return fmt.Sprintf("part %d of the body at height %d", part, height)
	case kind == prefixBlockID && len(key) == idKeySize:
		return fmt.Sprintf("the index entry of block %x", key[1:])
	case (kind == prefixTx || kind == prefixOldTx) && len(key) == idKeySize:
		return fmt.Sprintf("the index entry of transaction %x", key[1:])
	case kind == prefixClosing && len(key) == headerKeySize:
		return fmt.Sprintf("the index entry of the closing block at height %d", binary.BigEndian.Uint64(key[1:]))
	case kind == prefixSeal && len(key) == headerKeySize:
		return fmt.Sprintf("the seal of the block at height %d", binary.BigEndian.Uint64(key[1:]))
	case kind == prefixCarried && len(key) == bodyKeySize:
		height, part := decodeBodyKey(key)
		return fmt.Sprintf("part %d of the carried closing block at height %d", part, height)
	case kind == prefixHistory && len(key) == nodeKeySize:
		return fmt.Sprintf("node %d of the history at level %d", binary.BigEndian.Uint64(key[2:]), key[1])
	case !slices.ContainsFunc(key, func(b byte) bool { return b < ' ' || b > '~' }): // printable ASCII
		return fmt.Sprintf("the key %q", key)
	}
	return fmt.Sprintf("the key with the bytes %x", key)
}

// partCount returns the number of parts of a body, given its size in bytes.
func partCount(bodySize int) int { return (bodySize + partSize - 1) / partSize }

func metaValue(genesis block.ID, version uint32) []byte {
	return append(binary.BigEndian.AppendUint32(nil, version), genesis[:]...)
}

// decodeMeta returns the format version and the genesis ID. The genesis ID is valid only
// if the version is formatVersion or spansVersion.
func decodeMeta(v []byte) (version uint32, genesis block.ID, err error) {
	if len(v) < metaSize {
		return 0, block.ID{}, fmt.Errorf("metadata has %d bytes, want %d", len(v), metaSize)
	}
	return binary.BigEndian.Uint32(v), block.ID(v[4:metaSize]), nil
}

func tipValue(height uint64, id block.ID) []byte {
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, tipSize), height), id[:]...)
}

func decodeTip(v []byte) (uint64, block.ID, error) {
	if len(v) != tipSize {
		return 0, block.ID{}, fmt.Errorf("tip record has %d bytes, want %d", len(v), tipSize)
	}
	return binary.BigEndian.Uint64(v), block.ID(v[8:]), nil
}

func heightValue(height uint64) []byte { return binary.BigEndian.AppendUint64(nil, height) }

func decodeHeight(v []byte) (uint64, error) {
	if len(v) != 8 {
		return 0, fmt.Errorf("height record has %d bytes, want 8", len(v))
	}
	return binary.BigEndian.Uint64(v), nil
}

// txEntry is a transaction's entry in the index.
type txEntry struct {
	Place
	offset int // offset of the transaction in the body
	size   int // size of the transaction in bytes
}

func (e txEntry) String() string {
	return fmt.Sprintf("height %d, index %d, bytes %d to %d", e.Height, e.Index, e.offset, e.offset+e.size)
}

func (e txEntry) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, e.Height)
	b = binary.BigEndian.AppendUint32(b, uint32(e.Index))
	b = binary.BigEndian.AppendUint32(b, uint32(e.offset))
	return binary.BigEndian.AppendUint32(b, uint32(e.size))
}

func decodeEntry(v []byte) (txEntry, error) {
	if len(v) != entrySize {
		return txEntry{}, fmt.Errorf("index entry has %d bytes, want %d", len(v), entrySize)
	}
	return txEntry{
		Place:  Place{Height: binary.BigEndian.Uint64(v), Index: int(binary.BigEndian.Uint32(v[8:]))},
		offset: int(binary.BigEndian.Uint32(v[12:])),
		size:   int(binary.BigEndian.Uint32(v[16:])),
	}, nil
}
