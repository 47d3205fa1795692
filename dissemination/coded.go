package dissemination

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
)

// codedBlock holds the data of a coded block that this peer has received or encoded. The loop and the goroutines that
// read from peers share it.
type codedBlock struct {
	header block.SignedHeader
	id     block.ID
	isOwn  bool // this peer has proposed the block

	waiting []effect.Send // owned by the loop; shards to send when the block has been encoded again

	mu         sync.Mutex
	parts      [2]codedPart // guarded by mu; by message.Part
	hasPoolTxs bool         // guarded by mu; the body has transactions from the pool
	matched    []*block.Tx  // guarded by mu; the pool's transactions, if it has one for each short ID; see takeMatched
}

// codedPart is the ID list or the body of a block. As soon as the part is complete, code is set and the other fields
// are nil.
type codedPart struct {
	partial  *coding.Partial
	verifier *coding.Verifier
	code     *coding.Code
}

// newCodedBlock returns the codedBlock of an announced block, without any shards. The Merkle cap has been verified.
func newCodedBlock(h *block.SignedHeader, id block.ID, merkleCap []coding.Hash) *codedBlock {
	list, body := h.ListGeometry(), h.BodyGeometry()
	return &codedBlock{header: *h, id: id, parts: [2]codedPart{
		{partial: coding.NewPartial(list), verifier: coding.NewVerifier(list, h.ShortHash, nil)},
		{partial: coding.NewPartial(body), verifier: coding.NewVerifier(body, h.ShardRoot, merkleCap)},
	}}
}

// encodedBlock returns the codedBlock of a block that this peer proposes.
func encodedBlock(b *block.Block) *codedBlock {
	c := &codedBlock{header: b.SignedHeader, id: b.ID(), isOwn: true}
	code := b.Code()
	c.parts = [2]codedPart{{code: code.List}, {code: code.Body}}
	return c
}

// merkleCap returns the Merkle cap of a complete block's body.
func (c *codedBlock) merkleCap() []coding.Hash {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.parts[message.PartBody].code.MerkleCap()
}

// errTwin means that shards belong to another block with the same short ID, which is the fault of its producer.
var errTwin = errors.New("shards of another block with the same short ID")

// addShards verifies shards and stores the new ones. It returns the partial code that contains the shards, or nil if
// the part is complete. Shards that are stored already are not verified again: isVerified is false then.
func (c *codedBlock) addShards(m *message.Shards) (partial *coding.Partial, isVerified bool, err error) {
	if m.IDExtension != 0 && m.IDExtension != message.IDExtension(c.id) {
		return nil, false, errTwin
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	g := c.header.ListGeometry()
	if m.Part == message.PartBody {
		g = c.header.BodyGeometry()
	}
	if err := g.Check(m.Span); err != nil {
		return nil, false, err
	}
	if want := m.Span.Leaves * g.LeafBytes(); len(m.Data) != want { // so no span is larger than a message allows
		return nil, false, fmt.Errorf("%w: %d bytes for %d leaves, want %d", coding.ErrWrong, len(m.Data), m.Span.Leaves, want)
	}
	p := &c.parts[m.Part]
	if p.partial == nil || p.isProven(m.Span) {
		return p.partial, false, nil
	}
	if err := p.verifier.Verify(m.Span, m.Data, m.Proof); err != nil {
		return nil, false, err
	}
	p.partial.Put(m.Span.First*g.Leaf, m.Data)
	return p.partial, true, nil
}

// isProven reports whether all leaves of a span are stored and verified.
func (p *codedPart) isProven(span coding.Span) bool {
	symbolsPerLeaf := p.partial.Geometry().Leaf
	for symbol := span.First * symbolsPerLeaf; symbol < (span.First+span.Leaves)*symbolsPerLeaf; symbol++ {
		if !p.partial.IsProven(symbol) {
			return false
		}
	}
	return true
}

// countHeld returns how many of some leaves this peer can send. All of them count if the block is stored.
func (c *codedBlock) countHeld(part message.Part, leaves []message.Run) (count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := &c.parts[part]
	for _, r := range leaves {
		if p.partial == nil {
			count += r.Count
			continue
		}
		for leaf := r.First; leaf < min(r.First+r.Count, p.partial.Geometry().Leaves()); leaf++ {
			if p.isProven(coding.Span{First: leaf, Leaves: 1}) {
				count++
			}
		}
	}
	return count
}

// isCurrent reports whether shards that were stored in partial are still valid. A failed rebuild discards them.
func (c *codedBlock) isCurrent(part message.Part, partial *coding.Partial) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.parts[part].partial == partial || c.parts[part].code != nil
}

// attach adds data and proof to an outgoing message, and reports whether this peer has the shards.
func (c *codedBlock) attach(m *message.Shards) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := &c.parts[m.Part]
	switch {
	case p.code != nil:
		m.Data, m.Proof = p.code.Shards(m.Span)
	case p.partial == nil || !p.isProven(m.Span):
		return false
	default:
		m.Data, m.Proof = slices.Clone(p.partial.Bytes(m.Span)), p.verifier.Proof(m.Span) // a rebuild may overwrite the parity
	}
	m.Proof = m.Proof[:min(m.Hashes, len(m.Proof))] // the core omits hashes that the receiver already has
	return true
}

// rebuild reconstructs a part from its shards, and reports whether the result matches the root in the header. If the
// result does not match, the shards are discarded. UsedPool means that some of the data came from the pool.
func (c *codedBlock) rebuild(part message.Part) (code *coding.Code, matches, usedPool bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, root := &c.parts[part], c.header.ShortHash
	if part == message.PartBody {
		root, usedPool = c.header.ShardRoot, c.hasPoolTxs
	}
	if p.code != nil {
		return p.code, true, usedPool, nil
	}
	if p.partial == nil {
		return nil, false, usedPool, errDropped
	}
	if code, err = p.partial.Rebuild(); err != nil {
		return nil, false, usedPool, err
	}
	matches = block.ID(code.Root()) == root
	if matches {
		*p = codedPart{code: code}
	} else {
		p.partial = coding.NewPartial(code.Geometry) // the verifier stays, since the hashes that it knows are still valid
		c.hasPoolTxs = false
	}
	return code, matches, usedPool, nil
}

// errDropped means that a block's shards are no longer in memory, since the ledger has the block.
var errDropped = errors.New("the block's shards are no longer in memory")

// addPoolTxs copies transactions that the pool has matched into the body. It returns the body's partial code, the
// number of missing transactions, and a function that reports whether the pool has filled a symbol completely.
func (c *codedBlock) addPoolTxs(list block.List, matched []*block.Tx) (partial *coding.Partial, missing int, pooled func(symbol int) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	partial = c.parts[message.PartBody].partial
	if partial == nil { // the body is complete already
		return nil, 0, func(int) bool { return true }
	}
	fits := func(i int) bool { return matched[i] != nil && matched[i].Size() == list.Sizes[i] }
	bytes := 0
	for i := range matched {
		if fits(i) {
			bytes += list.Sizes[i]
		}
	}
	partial.Expect(bytes)
	offsets, g := list.Offsets(&c.header.Header), partial.Geometry()
	filled := slices.Repeat([]bool{true}, g.Data) // by symbol
	for i, t := range matched {
		if fits(i) {
			partial.Fill(offsets[i], t.Bytes())
			c.hasPoolTxs = true
			continue
		}
		missing++
		end := offsets[i] + list.Sizes[i]
		for symbol := offsets[i] / g.Symbol; symbol*g.Symbol < end; symbol++ { // the symbols that contain a part of the transaction
			filled[symbol] = false
		}
	}
	for symbol, ok := range filled {
		if ok {
			partial.MarkFilled(symbol, 1)
		}
	}
	if missing == 0 {
		c.matched = matched
	}
	return partial, missing, func(symbol int) bool { return filled[symbol] }
}

// takeMatched returns the transactions with which the pool has filled the whole body, or nil. They may be others than the block's.
func (c *codedBlock) takeMatched() (txs []*block.Tx) {
	c.mu.Lock()
	defer c.mu.Unlock()
	txs, c.matched = c.matched, nil
	return txs
}

// drop frees the memory of a stored block's shards, with keepCode only if they are incomplete. Restore encodes the block again.
func (c *codedBlock) drop(keepCode bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !keepCode || c.parts[message.PartBody].code == nil {
		c.parts, c.matched = [2]codedPart{}, nil
	}
}

// restore encodes the block again, provided that the ledger still has the block in memory. It takes milliseconds, and so the loop must
// not call it.
func (c *codedBlock) restore(l interface{ Recent(uint64) *block.Block }) {
	b := l.Recent(c.header.Height)
	if !c.dropped() || b == nil || b.ID() != c.id {
		return
	}
	code := b.Code() // without the lock, for which the loop may wait
	c.mu.Lock()
	defer c.mu.Unlock()
	c.parts = [2]codedPart{{code: code.List}, {code: code.Body}}
}

// dropped reports whether drop has freed the code's memory.
func (c *codedBlock) dropped() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	body := &c.parts[message.PartBody]
	return body.code == nil && body.partial == nil
}

// prepareCoding builds the tables of package coding in the background. They take 8 MiB or more, and so the driver builds them only
// when this peer is about to need them. Without them, the first coded block would have to wait. The program peer builds them earlier.
func (e *env) prepareCoding() {
	if !e.preparesCoding.Swap(true) {
		close(e.needsCoding)
	}
}

func (e *env) buildCodingTables(ctx context.Context) error {
	select {
	case <-e.needsCoding:
		coding.Prepare()
	case <-ctx.Done():
	}
	return nil
}

// prepareCodingIfNeeded calls prepareCoding as soon as the next block may be so large that it has coding.
func (e *env) prepareCodingIfNeeded() {
	if e.preparesCoding.Load() || e.limits().Coding == 0 {
		return
	}
	if _, bytes, _ := e.cfg.Pool.Pending(); bytes > block.CodedAbove/2 {
		e.prepareCoding()
	}
}
