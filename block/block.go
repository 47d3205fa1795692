package block

import (
	"errors"
	"fmt"

	"grapevine/coding"
)

// Limits are the limits that a network's genesis sets.
type Limits struct {
	MaxTxBytes   int    // maximum size of a transaction
	MaxBodyBytes int    // maximum size of a block's body
	MaxBlockTxs  int    // maximum number of transactions in a block
	MaxLifetime  uint64 // maximum difference between a transaction's expiry height and the height of its block
	Coding       uint8  // erasure coding of bodies with more than CodedAbove bytes: 0 none, 1 Reed–Solomon
	// HeaderVersion is HeaderVersion3 in networks whose rules can change. Zero in other networks, where it follows from
	// Coding.
	HeaderVersion uint8
}

func (l Limits) headerVersion() uint8 {
	switch {
	case l.HeaderVersion != 0:
		return l.HeaderVersion
	case l.Coding == 0:
		return headerUncoded
	}
	return headerCoded
}

// Block is a signed header with its transactions.
type Block struct {
	SignedHeader
	Txs    []*Tx
	id     ID
	body   *coding.Code // the coding from which the transactions were decoded; nil: none
	packed []byte       // contiguous memory with the whole body, to which the transactions refer; nil: the block is not compact
}

// ID returns the ID of the header. It is computed only once.
func (b *Block) ID() ID { return b.id }

// New returns a block with a signed header and transactions. It checks nothing: see Check.
func New(h SignedHeader, txs []*Tx) *Block {
	return &Block{SignedHeader: h, Txs: txs, id: h.Header.ID()}
}

// NewFrom is like New, for transactions that were decoded from the shards of body. If body is the correct coding of
// the transactions, Check does not have to encode them again.
func NewFrom(h SignedHeader, txs []*Tx, body *coding.Code) *Block {
	b := New(h, txs)
	b.body = body
	return b
}

// Compact returns a copy of the block whose transactions are in contiguous memory without other data. So a reference to
// a transaction keeps no more than the block's body in memory. If b is already compact, Compact returns b.
func (b *Block) Compact() *Block {
	if b.packed != nil {
		return b
	}
	c := &Block{SignedHeader: b.SignedHeader, Txs: make([]*Tx, len(b.Txs)), id: b.id, packed: b.Body()}
	txs, rest := make([]Tx, len(b.Txs)), c.packed
	for i, t := range b.Txs {
		txs[i] = *t
		txs[i].setBytes(rest[:t.Size():t.Size()])
		c.Txs[i], rest = &txs[i], rest[t.Size():]
	}
	return c
}

// Draft returns the header for a block with the given parent and transactions. The transactions must not exceed the
// network's limits. It does not set Params and History, which networks with administrators require: an embedded orderer calls
// Node.Draft of package node, which works in every network.
func Draft(genesis ID, l Limits, parent Tip, nowNano int64, producer PublicKey, txs []*Tx) Header {
	return DraftBlock(genesis, l, parent, nowNano, producer, txs).Header
}

// DraftBlock is like Draft, but returns the unsigned block. The block keeps its coding, so that Check and Code do not encode the body
// again.
func DraftBlock(genesis ID, l Limits, parent Tip, nowNano int64, producer PublicKey, txs []*Tx) *Block {
	ids := make([]ID, len(txs))
	size := 0
	for i, t := range txs {
		ids[i] = t.ID()
		size += t.Size()
	}
	h := Header{
		Version:  l.headerVersion(),
		Genesis:  genesis,
		Height:   parent.Height + 1,
		Parent:   parent.ID,
		TimeNano: max(nowNano, parent.TimeNano+1),
		TxCount:  uint32(len(txs)),
		BodySize: uint32(size),
		TxRoot:   TxRoot(ids),
		Closing:  isConfig(txs),
		Producer: producer,
	}
	if h.Closing {
		h.Version = HeaderVersion3
	}
	if l.Coding == 0 || size <= CodedAbove {
		h.ShortHash = ShortListHash(h.ShortKey().List(ids))
		return New(SignedHeader{Header: h}, txs)
	}
	h.Coding = l.Coding
	c := New(SignedHeader{Header: h}, txs).code()
	h.Symbols, h.ListSize, h.ShardRoot, h.ShortHash = c.symbols, c.listSize, c.body.Root(), c.list.Root()
	return NewFrom(SignedHeader{Header: h}, txs, c.body)
}

// WithHeader returns the block with another header. It keeps the body's coding, which does not depend on the header.
func (b *Block) WithHeader(h SignedHeader) *Block { return NewFrom(h, b.Txs, b.body) }

// TxIDs returns the IDs of the block's transactions, in order.
func (b *Block) TxIDs() []ID {
	ids := make([]ID, len(b.Txs))
	for i, t := range b.Txs {
		ids[i] = t.ID()
	}
	return ids
}

// Body returns the concatenated transactions, which must not be modified.
func (b *Block) Body() []byte {
	if b.packed != nil {
		return b.packed
	}
	return b.appendBody(make([]byte, 0, b.BodySize))
}

// Bytes returns the block's canonical encoding: signed header and body.
func (b *Block) Bytes() []byte {
	out := b.AppendTo(make([]byte, 0, b.SignedHeader.Size()+int(b.BodySize)))
	return b.appendBody(append(out, b.Signature[:]...))
}

func (b *Block) appendBody(out []byte) []byte {
	for _, t := range b.Txs {
		out = append(out, t.Bytes()...)
	}
	return out
}

// Decode decodes a block from all of raw, which must not be modified afterwards. It checks only that the number of
// transactions and the size of the body match the header. Check does all other checks.
func Decode(raw []byte) (*Block, error) {
	h, body, err := DecodeSignedHeaderPrefix(raw)
	if err != nil {
		return nil, fmt.Errorf("block: %w", err)
	}
	txs, err := DecodeBody(&h.Header, body)
	if err != nil {
		return nil, err
	}
	return New(h, txs), nil
}

// DecodeBody decodes the body of the block with header h from all of raw.
func DecodeBody(h *Header, raw []byte) ([]*Tx, error) {
	if uint64(len(raw)) != uint64(h.BodySize) {
		return nil, fmt.Errorf("%w body: %d bytes, the header says %d", ErrMalformed, len(raw), h.BodySize)
	}
	if uint64(h.TxCount)*TxOverhead > uint64(len(raw)) {
		return nil, fmt.Errorf("%w body: %d bytes cannot hold %d transactions", ErrMalformed, len(raw), h.TxCount)
	}
	txs := make([]*Tx, 0, h.TxCount)
	for len(raw) > 0 {
		t, rest, err := DecodeTxPrefix(raw)
		if err != nil {
			return nil, fmt.Errorf("body, transaction %d: %w", len(txs), err)
		}
		txs, raw = append(txs, t), rest
	}
	if len(txs) != int(h.TxCount) {
		return nil, fmt.Errorf("%w body: %d transactions, the header says %d", ErrMalformed, len(txs), h.TxCount)
	}
	return txs, nil
}

// ErrRoot is matched if a body does not match the transaction root in the header. This does not prove that the producer
// violated the rules: the peer that sent the body may have changed it.
var ErrRoot = fmt.Errorf("%w transaction root", ErrMalformed)

// Check does the stateless validation of a block. It returns an error if the header is invalid, if the header does not
// commit to the transactions, or if there are duplicate transactions or transactions that exceed the limits. It verifies
// neither signatures nor rules that depend on the chain.
func (b *Block) Check(genesis ID, l Limits) error {
	if err := b.Header.Check(genesis, l); err != nil {
		return err
	}
	ids := b.TxIDs()
	if root := TxRoot(ids); root != b.TxRoot { // this check is first: if the root matches, all further errors are the producer's fault
		return fmt.Errorf("block %s: %w %s, the header says %s", b.id.Short(), ErrRoot, root.Short(), b.TxRoot.Short())
	}
	if len(b.Txs) != int(b.TxCount) {
		return fmt.Errorf("block %s: %w: %d transactions, the header says %d", b.id.Short(), ErrMalformed, len(b.Txs), b.TxCount)
	}
	if b.HasHistory() && b.Closing != isConfig(b.Txs) {
		return fmt.Errorf("block %s: %w: the header has closing = %t, which does not match the kind of its first transaction", b.id.Short(), ErrMalformed, b.Closing)
	}
	seen := make(map[ID]struct{}, len(b.Txs))
	size := 0
	for i, t := range b.Txs {
		if err := t.Check(l); err != nil {
			return fmt.Errorf("block %s: %w", b.id.Short(), err)
		}
		if t.Kind == KindConfig && !b.Closing {
			return fmt.Errorf("block %s: %w: a configuration transaction is not alone", b.id.Short(), ErrMalformed)
		}
		if err := t.CheckExpiry(b.Height, l); err != nil {
			return fmt.Errorf("block %s: %w", b.id.Short(), err)
		}
		if _, duplicate := seen[ids[i]]; duplicate {
			return fmt.Errorf("block %s: %w: transaction %s is in it twice", b.id.Short(), ErrMalformed, ids[i].Short())
		}
		seen[ids[i]] = struct{}{}
		size += t.Size()
	}
	if size != int(b.BodySize) {
		return fmt.Errorf("block %s: %w: body of %d bytes, the header says %d", b.id.Short(), ErrMalformed, size, b.BodySize)
	}
	if err := b.checkCommitments(ids); err != nil {
		return fmt.Errorf("block %s: %w: %w", b.id.Short(), ErrMalformed, err)
	}
	return nil
}

// checkCommitments checks that the header commits to the correct list and coding of the transactions.
func (b *Block) checkCommitments(ids []ID) error {
	if b.Coding == 0 {
		if ShortListHash(b.ShortKey().List(ids)) != b.ShortHash {
			return errors.New("the short-ID list is not the one the header commits to")
		}
		return nil
	}
	symbols, listSize := b.codedSizes()
	if symbols != b.Symbols || listSize != b.ListSize {
		return fmt.Errorf("its transactions take %d symbols and a list of %d bytes, the header says %d and %d", symbols, listSize, b.Symbols, b.ListSize)
	}
	switch c := b.code(); {
	case c.list.Root() != b.ShortHash:
		return errors.New("the list is not the one the header commits to")
	case c.body.Root() != b.ShardRoot:
		return errors.New("the shards are not those the header commits to")
	}
	return nil
}

// ErrExpired is matched if a transaction's expiry height has passed.
var ErrExpired = errors.New("expired")

// CheckExpiry returns an error if the expiry height does not allow a block at the given height to include the
// transaction: it has passed, or is further ahead than the network's limit. Configuration transactions do not expire.
func (t *Tx) CheckExpiry(height uint64, l Limits) error {
	if t.Kind == KindConfig {
		return nil
	}
	if t.Expiry < height {
		return fmt.Errorf("transaction %s: %w: expiry height %d is below %d", t.id.Short(), ErrExpired, t.Expiry, height)
	}
	if t.Expiry-height > l.MaxLifetime {
		return fmt.Errorf("transaction %s: %w: expiry height %d is %d ahead of %d, the network's limit is %d", t.id.Short(), ErrMalformed, t.Expiry, t.Expiry-height, height, l.MaxLifetime)
	}
	return nil
}
