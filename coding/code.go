package coding

import (
	"fmt"

	"github.com/klauspost/reedsolomon"
)

// Code is an encoded string: data and parity symbols, with one Merkle tree over the data leaves and one over the
// parity leaves.
type Code struct {
	Geometry
	symbols      []byte // data symbols, then parity symbols
	data, parity tree
	root         Hash
}

// New encodes a string of at most Data × Symbol bytes, which it copies.
func New(g Geometry, data []byte) *Code {
	if len(data) > g.Data*g.Symbol {
		panic(fmt.Sprintf("coding: %d bytes do not fit into %d symbols of %d bytes", len(data), g.Data, g.Symbol))
	}
	symbols := make([]byte, g.Symbols()*g.Symbol)
	copy(symbols, data)
	return encode(g, symbols)
}

// encode computes the parity symbols and the trees. Symbols has room for all symbols, and already contains the data
// symbols.
func encode(g Geometry, symbols []byte) *Code {
	shards := g.shards(symbols)
	if err := g.encoder().Encode(shards); err != nil {
		panic(fmt.Sprintf("coding: %d data and %d parity symbols of %d bytes: %v", g.Data, g.Parity, g.Symbol, err)) // the geometry is valid, so this cannot happen
	}
	c := &Code{Geometry: g, symbols: symbols}
	end := g.Data * g.Symbol
	c.data = buildTree(g.leaves(0, symbols[:end]), treeHeight(g.DataLeaves()))
	c.parity = buildTree(g.leaves(g.DataLeaves(), symbols[end:]), treeHeight(g.Leaves()-g.DataLeaves()))
	c.root = rootHash(c.data.root(), c.parity.root())
	return c
}

func (g Geometry) encoder() reedsolomon.Encoder {
	// One goroutine is enough, since callers run other work in parallel.
	e, err := reedsolomon.New(g.Data, g.Parity, reedsolomon.WithLeopardGF16(true), reedsolomon.WithMaxGoroutines(1), reedsolomon.WithWorkAllocator(&workBuffers))
	if err != nil {
		panic(fmt.Sprintf("coding: %d data and %d parity symbols: %v", g.Data, g.Parity, err)) // the geometry is bounded, so this cannot happen
	}
	return e
}

// shards divides a buffer into symbols, as the library expects them.
func (g Geometry) shards(symbols []byte) [][]byte {
	out := make([][]byte, g.Symbols())
	for i := range out {
		start, end := i*g.Symbol, (i+1)*g.Symbol
		out[i] = symbols[start:end:end] // the capacity ends with the symbol, so that the library cannot write into the next one
	}
	return out
}

// Root returns the hash that commits to data and parity.
func (c *Code) Root() Hash { return c.root }

// Bytes returns the data, padded with zeros to whole leaves. The caller must not change the bytes.
func (c *Code) Bytes() []byte { return c.symbols[:c.Data*c.Symbol] }

// Shards returns the bytes of a span and its complete proof. The caller must not change the bytes.
func (c *Code) Shards(s Span) (raw []byte, proof []Hash) {
	t, other := c.data, c.parity
	if c.treeIndex(s.First) == 1 {
		t, other = other, t
	}
	return c.symbols[s.First*c.LeafBytes() : (s.First+s.Leaves)*c.LeafBytes()], proofIn(t, other.root(), s, c.Geometry)
}

// Partial is a code of which only some symbols are known.
type Partial struct {
	geometry Geometry
	symbols  []byte
	known    []uint64 // one bit for each symbol, set if the symbol is known
	proven   []uint64 // one bit for each symbol, set if Put has stored the symbol
	count    int      // number of known symbols
}

// Geometry returns the geometry of the code.
func (p *Partial) Geometry() Geometry { return p.geometry }

// NewPartial returns a Partial without symbols.
func NewPartial(g Geometry) *Partial {
	words := (g.Symbols() + 63) / 64 // of the bit sets
	return &Partial{geometry: g, symbols: make([]byte, g.Symbols()*g.Symbol), known: make([]uint64, words), proven: make([]uint64, words)}
}

// Put stores consecutive whole symbols, whose proof the caller has verified. First is the index of the first symbol.
// Put replaces symbols that Fill has written, but not symbols that Put has stored before.
func (p *Partial) Put(first int, raw []byte) {
	for size := p.geometry.Symbol; len(raw) > 0; first, raw = first+1, raw[size:] {
		if !p.IsProven(first) {
			copy(p.symbols[first*size:], raw[:size])
			p.proven[first/64] |= 1 << (first % 64)
			p.mark(first)
		}
	}
}

// IsProven reports whether Put has stored a symbol.
func (p *Partial) IsProven(i int) bool { return p.proven[i/64]>>(i%64)&1 != 0 }

// Fill copies data to an offset of the string. A symbol written by Fill counts as known only after MarkFilled. Call
// MarkFilled as soon as all data of the symbol has been written.
func (p *Partial) Fill(offset int, raw []byte) {
	size := p.geometry.Symbol
	for len(raw) > 0 {
		n := min(size-offset%size, len(raw))
		if !p.IsProven(offset / size) {
			copy(p.symbols[offset:], raw[:n])
		}
		offset, raw = offset+n, raw[n:]
	}
}

// MarkFilled marks n symbols as known, beginning with the symbol at index first.
func (p *Partial) MarkFilled(first, n int) {
	for i := range n {
		p.mark(first + i)
	}
}

// Has reports whether a symbol is known.
func (p *Partial) Has(i int) bool { return p.known[i/64]>>(i%64)&1 != 0 }

// mark marks a symbol as known.
func (p *Partial) mark(i int) {
	if !p.Has(i) {
		p.known[i/64] |= 1 << (i % 64)
		p.count++
	}
}

// Bytes returns the bytes of a span. All symbols of the span must be known. The caller must not change the bytes.
func (p *Partial) Bytes(s Span) []byte {
	return p.symbols[s.First*p.geometry.LeafBytes() : (s.First+s.Leaves)*p.geometry.LeafBytes()]
}

// Count returns the number of known symbols.
func (p *Partial) Count() int { return p.count }

// Rebuild reconstructs the code, which requires at least Data known symbols. The Partial must not be used afterwards,
// since the code uses its memory. The caller must compare the result's Root with the expected root: they differ if the
// symbols do not belong to one code.
func (p *Partial) Rebuild() (*Code, error) {
	g := p.geometry
	if p.count < g.Data {
		return nil, fmt.Errorf("%d symbols are known: want %d to rebuild the others", p.count, g.Data)
	}
	shards := g.shards(p.symbols)
	missingData := false
	for i := range shards {
		if !p.Has(i) {
			shards[i] = shards[i][:0]
			missingData = missingData || i < g.Data
		}
	}
	if missingData {
		if err := g.encoder().ReconstructData(shards); err != nil {
			return nil, fmt.Errorf("rebuilding %d symbols from %d: %w", g.Data, p.count, err)
		}
	}
	return encode(g, p.symbols), nil
}
