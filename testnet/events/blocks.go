package events

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
)

// simBlock is a block of the simulation: sizes without content.
type simBlock struct {
	index  int // number of the block in the plan
	height uint64
	id     block.ID
	parent block.ID
	txs    int     // number of transactions
	bytes  int     // bytes of the body
	at     instant // when it was proposed
	sizes  []int   // bytes of each transaction

	producer *peer
	body     []*block.Tx // users' transactions; nil: the block is a planned one

	header message.Block

	// If there are several orderers:
	signed *block.SignedHeader
	seal   *block.Seal // nil: the block is only proposed
}

// propose makes a peer propose a planned block.
func (w *world) propose(p *peer, index int) {
	if p.alive {
		w.proposeAlone(p, w.plannedBlock(index, p))
		p.applyEffects(w)
	}
}

// proposeAlone makes a peer propose the next block, which needs no seal.
func (w *world) proposeAlone(p *peer, b *simBlock) {
	b.height = uint64(len(w.blocks)) + 1
	var seed [16]byte
	binary.BigEndian.PutUint64(seed[:], w.plan.Seed)
	binary.BigEndian.PutUint64(seed[8:], b.height)
	b.id = sha256.Sum256(seed[:])
	b.header = b.describe()
	w.add(b)
	w.blocks = append(w.blocks, b)
	w.recount()
	p.driver.propose(w, b)
}

// plannedBlock returns the planned block with an index, as newBlock does.
func (w *world) plannedBlock(index int, p *peer) *simBlock {
	b := w.newBlock(p, w.plan.TxCount(index))
	b.index = index
	return b
}

// newBlock returns a block on top of a peer's ledger, without its ID and its description.
func (w *world) newBlock(p *peer, txs int) *simBlock {
	size := int(w.plan.Load.TxSize)
	return &simBlock{
		height: p.tip.Height + 1, parent: p.tip.ID, at: w.now, producer: p,
		txs: txs, bytes: txs * size, sizes: slices.Repeat([]int{size}, txs),
	}
}

// fill gives a new block the first of a pool's transactions, in place of planned ones.
func (b *simBlock) fill(w *world, entries []poolTx) {
	b.body = w.txsOf(entries[:b.txs])
	for i, t := range b.body {
		b.sizes[i] = t.Size()
	}
	b.bytes = txBytes(b.body)
}

// add adds a proposed block. The traffic counts from the first one, unless users' transactions have come before.
func (w *world) add(b *simBlock) {
	w.proposed, w.blocksByID[b.id] = append(w.proposed, b), b
	if len(w.proposed) == 1 && w.users == nil {
		w.resetTraffic()
	}
}

// isPooled says whether a peer's pool has the block's transaction with an index.
func (b *simBlock) isPooled(w *world, p *peer, index int) bool {
	if b.body != nil {
		return p.pool.has(b.body[index])
	}
	return w.plan.Warm(b.index, p.number, index)
}

// poolSize returns the sizes of the block's transactions in a peer's pool.
func (b *simBlock) poolSize(w *world, p *peer) fresh.PoolSize {
	return func(index uint32) int {
		if b.isPooled(w, p, int(index)) {
			return b.sizes[index]
		}
		return 0
	}
}

// inPool compares a coded block with a peer's pool. It returns how many of the block's transactions
// are missing from the pool, and which of the body's symbols the pool has.
func (b *simBlock) inPool(w *world, p *peer) (missing int, has func(symbol int) bool) {
	code := b.header.BodyCode
	have := slices.Repeat([]bool{true}, code.Data)
	layout := coding.Layout{Symbol: code.Symbol}
	for i, size := range b.sizes {
		at := layout.Add(size)
		if b.isPooled(w, p, i) {
			continue
		}
		missing++
		for s := at / code.Symbol; s*code.Symbol < at+size; s++ { // the symbols that the transaction overlaps
			have[s] = false
		}
	}
	return missing, func(symbol int) bool { return have[symbol] }
}

// describe returns the description of the block that protocol messages carry.
func (b *simBlock) describe() message.Block {
	d := message.Block{
		ID: b.id, Height: b.height, Parent: b.parent, Txs: b.txs, BodyBytes: b.bytes,
		IDListBytes: block.ShortSize * b.txs, HeaderBytes: block.SignedHeaderSize,
	}
	if b.signed != nil {
		d.Signer = b.signed.Producer
	}
	if b.bytes <= block.CodedAbove {
		return d
	}
	d.IDListBytes = block.ListBytes(b.sizes)
	layout := coding.Layout{Symbol: coding.SymbolSize(b.bytes)}
	for _, size := range b.sizes {
		layout.Add(size)
	}
	var errs [2]error
	d.IDListCode, errs[0] = coding.ForBytes(d.IDListBytes)
	d.BodyCode, errs[1] = coding.WithLayout(b.bytes, layout.Symbols())
	if err := errors.Join(errs[:]...); err != nil {
		panic(fmt.Sprintf("events: block %d: %v", b.height, err)) // cannot happen: a scenario's blocks have valid sizes
	}
	return d
}
