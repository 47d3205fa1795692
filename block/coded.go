package block

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"grapevine/coding"
)

// CodedAbove is the maximum size of a body without coding in a network with coding. A smaller body is sent with the
// header, which costs no more than shards.
const CodedAbove = 8 << 10

// maxListedBytes is the maximum number of bytes per transaction in the list: the short ID, a run length of one, and a
// size of up to 1 MiB.
const maxListedBytes = ShortSize + 1 + 3

// ListBytes returns the size of a coded block's list, given the sizes of the transactions.
func ListBytes(sizes []int) int { return len(sizes)*ShortSize + len(appendRuns(nil, sizes)) }

// MaxListBytes returns the maximum size of a coded block's list, given the number of transactions.
func MaxListBytes(txs int) uint64 { return uint64(txs) * maxListedBytes }

// Coded has the shards of a block's list and of its body. The header commits to both Merkle roots.
type Coded struct {
	List, Body *coding.Code
}

// codedParts has the coding of a block, and the corresponding sizes in the header.
type codedParts struct {
	list, body        *coding.Code
	listSize, symbols uint32
}

// Code returns the coding of a block. The block must have passed Check, and its header must have coding.
func (b *Block) Code() Coded {
	c := b.code()
	return Coded{c.list, c.body}
}

func (b *Block) code() codedParts {
	list := b.List()
	layout := coding.Layout{Symbol: coding.SymbolSize(int(b.BodySize))}
	offsets := make([]int, len(b.Txs))
	for i, t := range b.Txs {
		offsets[i] = layout.Add(t.Size())
	}
	bodyGeometry, err := coding.WithLayout(int(b.BodySize), layout.Symbols())
	if err != nil {
		panic(fmt.Sprintf("block: %v", err)) // cannot happen: a Layout is always within the limits
	}
	listGeometry, err := coding.ForBytes(len(list))
	if err != nil {
		panic(fmt.Sprintf("block: the list of %d transactions: %v", len(b.Txs), err)) // cannot happen: the limits of every genesis are lower
	}
	body := b.body
	if body == nil || body.Geometry != bodyGeometry || !b.isPaddedBody(body.Bytes(), offsets) {
		padded := make([]byte, layout.Symbols()*layout.Symbol)
		for i, t := range b.Txs {
			copy(padded[offsets[i]:], t.Bytes())
		}
		body = coding.New(bodyGeometry, padded)
	}
	return codedParts{coding.New(listGeometry, list), body, uint32(len(list)), uint32(layout.Symbols())}
}

// isPaddedBody reports whether raw consists of the transactions at the given offsets, and zeros everywhere else.
func (b *Block) isPaddedBody(raw []byte, offsets []int) bool {
	end := 0
	for i, t := range b.Txs {
		at := offsets[i]
		if !isZero(raw[end:at]) || !bytes.Equal(raw[at:at+t.Size()], t.Bytes()) {
			return false
		}
		end = at + t.Size()
	}
	return isZero(raw[end:])
}

func isZero(raw []byte) bool {
	for _, b := range raw {
		if b != 0 {
			return false
		}
	}
	return true
}

// codedSizes returns the number of symbols in the padded body, and the size of the list.
func (b *Block) codedSizes() (symbols, listSize uint32) {
	layout := coding.Layout{Symbol: coding.SymbolSize(int(b.BodySize))}
	sizes := make([]int, len(b.Txs))
	for i, t := range b.Txs {
		sizes[i] = t.Size()
		layout.Add(sizes[i])
	}
	return uint32(layout.Symbols()), uint32(ListBytes(sizes))
}

// List returns the list to which the header commits. It contains the short IDs, and with coding also the run-length
// encoded sizes of the transactions.
func (b *Block) List() []byte {
	if b.Coding == 0 {
		return b.ShortKey().List(b.TxIDs())
	}
	sizes := make([]int, len(b.Txs))
	for i, t := range b.Txs {
		sizes[i] = t.Size()
	}
	return appendRuns(b.ShortKey().List(b.TxIDs()), sizes)
}

// appendRuns appends the run-length encoding of sizes to out.
func appendRuns(out []byte, sizes []int) []byte {
	for len(sizes) > 0 {
		n := 1
		for n < len(sizes) && sizes[n] == sizes[0] {
			n++
		}
		out = binary.AppendUvarint(out, uint64(n))
		out = binary.AppendUvarint(out, uint64(sizes[0]))
		sizes = sizes[n:]
	}
	return out
}

// List is the decoded list of a coded block.
type List struct {
	Shorts []byte // packed short IDs
	Sizes  []int  // sizes of the transactions in bytes
}

// DecodeList decodes the list of a coded block. The list must have passed CheckList. Then an error means that the producer
// has signed an invalid block.
func (h *Header) DecodeList(raw []byte) (List, error) {
	shorts, rest := raw[:int(h.TxCount)*ShortSize], raw[int(h.TxCount)*ShortSize:h.ListSize]
	l := List{Shorts: shorts, Sizes: make([]int, 0, h.TxCount)}
	total := uint64(0)
	for last := uint64(0); len(rest) > 0; {
		n, size, left, ok := nextRun(rest)
		isValidCount := n > 0 && n <= uint64(int(h.TxCount)-len(l.Sizes))
		isValidSize := size >= TxOverhead && size != last
		if !ok || !isValidCount || !isValidSize {
			return List{}, fmt.Errorf("%w list: bad sizes after transaction %d", ErrMalformed, len(l.Sizes))
		}
		for range n {
			l.Sizes = append(l.Sizes, int(size))
		}
		total += n * size
		last, rest = size, left
	}
	if len(l.Sizes) != int(h.TxCount) || total != uint64(h.BodySize) {
		return List{}, fmt.Errorf("%w list: %d transactions of %d bytes, the header says %d of %d", ErrMalformed, len(l.Sizes), total, h.TxCount, h.BodySize)
	}
	if l.symbols(int(h.BodySize)) != int(h.Symbols) {
		return List{}, fmt.Errorf("%w list: its transactions take %d symbols, the header says %d", ErrMalformed, l.symbols(int(h.BodySize)), h.Symbols)
	}
	return l, nil
}

// nextRun decodes a run of n transactions with the same size. ok is false if the encoding is invalid.
func nextRun(b []byte) (n, size uint64, rest []byte, ok bool) {
	for _, v := range []*uint64{&n, &size} {
		x, used := binary.Uvarint(b)
		isPadded := used > 1 && b[used-1] == 0
		if used <= 0 || isPadded || x > math.MaxUint32 {
			return 0, 0, nil, false
		}
		*v, b = x, b[used:]
	}
	return n, size, b, true
}

// symbols returns the number of symbols in the padded body.
func (l List) symbols(bodySize int) int {
	layout := coding.Layout{Symbol: coding.SymbolSize(bodySize)}
	for _, size := range l.Sizes {
		layout.Add(size)
	}
	return layout.Symbols()
}

// Offsets returns the offsets of the transactions in the padded body.
func (l List) Offsets(h *Header) []int {
	layout := coding.Layout{Symbol: coding.SymbolSize(int(h.BodySize))}
	offsets := make([]int, len(l.Sizes))
	for i, size := range l.Sizes {
		offsets[i] = layout.Add(size)
	}
	return offsets
}

// BodyGeometry returns the geometry of a coded block's body. The header must have passed Check.
func (h *Header) BodyGeometry() coding.Geometry {
	g, err := coding.WithLayout(int(h.BodySize), int(h.Symbols))
	if err != nil {
		panic(fmt.Sprintf("block: the header at height %d was not checked: %v", h.Height, err))
	}
	return g
}

// ListGeometry returns the geometry of a coded block's list. The header must have passed Check.
func (h *Header) ListGeometry() coding.Geometry {
	g, err := coding.ForBytes(int(h.ListSize))
	if err != nil {
		panic(fmt.Sprintf("block: the header at height %d was not checked: %v", h.Height, err))
	}
	return g
}

// DecodePaddedBody decodes the transactions of a padded body. The transactions refer to raw, which must not be modified
// afterwards. DecodePaddedBody does not check that the padding is zero, since Check compares the whole coding.
func (h *Header) DecodePaddedBody(raw []byte) ([]*Tx, error) {
	symbol := coding.SymbolSize(int(h.BodySize))
	txs, at := make([]*Tx, 0, h.TxCount), 0
	for len(txs) < int(h.TxCount) {
		if at < len(raw) && raw[at] == 0 && at%symbol != 0 { // padding, since no transaction begins with a zero byte
			at += symbol - at%symbol
		}
		t, rest, err := DecodeTxPrefix(raw[min(at, len(raw)):])
		if err != nil {
			return nil, fmt.Errorf("padded body, transaction %d: %w", len(txs), err)
		}
		txs, at = append(txs, t), len(raw)-len(rest)
	}
	return txs, nil
}
