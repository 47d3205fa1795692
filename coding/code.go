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
