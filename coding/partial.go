package coding

import "fmt"

// Partial is a code of which only some symbols are known. Its memory follows the bytes that have been written: a header can declare a
// code of many megabytes whose symbols never arrive.
type Partial struct {
	geometry Geometry
	symbols  []byte   // all symbols; nil until a quarter of them has been written
	early    []byte   // what has been written until then
	writes   []write  // where these bytes belong
	known    []uint64 // one bit for each symbol, set if the symbol is known
	proven   []uint64 // one bit for each symbol, set if Put has stored the symbol
	count    int      // number of known symbols
}

// write is a part of Partial.early.
type write struct{ offset, size int }

// Expect says that the caller is about to write so many bytes. It is optional, and saves copying them again.
func (p *Partial) Expect(bytes int) {
	if p.symbols == nil && 4*(len(p.early)+bytes) >= p.geometry.Symbols()*p.geometry.Symbol {
		p.allocate()
	}
}

// store writes bytes at an offset of the code.
func (p *Partial) store(offset int, raw []byte) {
	p.Expect(len(raw))
	if p.symbols != nil {
		copy(p.symbols[offset:], raw)
		return
	}
	p.early = append(p.early, raw...)
	if last := len(p.writes) - 1; last >= 0 && p.writes[last].offset+p.writes[last].size == offset {
		p.writes[last].size += len(raw)
	} else {
		p.writes = append(p.writes, write{offset, len(raw)})
	}
}

// allocate allocates all symbols, unless it has done so.
func (p *Partial) allocate() {
	if p.symbols == nil {
		p.symbols = p.replay(0, p.geometry.Symbols()*p.geometry.Symbol)
		p.early, p.writes = nil, nil
	}
}

// replay returns a copy of the code's bytes from one offset to another, before all symbols are allocated.
func (p *Partial) replay(from, to int) []byte {
	out, raw := make([]byte, to-from), p.early
	for _, w := range p.writes {
		if first := max(w.offset, from); first < min(w.offset+w.size, to) {
			copy(out[first-from:], raw[first-w.offset:w.size])
		}
		raw = raw[w.size:]
	}
	return out
}

// Geometry returns the geometry of the code.
func (p *Partial) Geometry() Geometry { return p.geometry }

// NewPartial returns a Partial without symbols.
func NewPartial(g Geometry) *Partial {
	words := (g.Symbols() + 63) / 64 // of the bit sets
	return &Partial{geometry: g, known: make([]uint64, words), proven: make([]uint64, words)}
}

// Put stores consecutive whole symbols, whose proof the caller has verified. First is the index of the first symbol.
// Put replaces symbols that Fill has written, but not symbols that Put has stored before.
func (p *Partial) Put(first int, raw []byte) {
	for size := p.geometry.Symbol; len(raw) > 0; first, raw = first+1, raw[size:] {
		if !p.IsProven(first) {
			p.store(first*size, raw[:size])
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
			p.store(offset, raw[:n])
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
	from, to := s.First*p.geometry.LeafBytes(), (s.First+s.Leaves)*p.geometry.LeafBytes()
	if p.symbols == nil {
		return p.replay(from, to)
	}
	return p.symbols[from:to]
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
	p.allocate()
	hasData := true
	for i := range g.Data {
		hasData = hasData && p.Has(i)
	}
	if !hasData {
		shards := g.shards(p.symbols)
		for i := range shards {
			if !p.Has(i) {
				shards[i] = shards[i][:0]
			}
		}
		if err := g.encoder().ReconstructData(shards); err != nil {
			return nil, fmt.Errorf("rebuilding %d symbols from %d: %w", g.Data, p.count, err)
		}
	}
	return encode(g, p.symbols), nil
}
