package spectest

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"grapevine/coding"
	"grapevine/internal/test/testkit"
)

// filler returns bytes that follow from a seed.
func filler(seed string, size int) (b []byte) {
	for sum := sha256.Sum256([]byte(seed)); len(b) < size; sum = sha256.Sum256(sum[:]) {
		b = append(b, sum[:]...)
	}
	return b[:size]
}

// field is the Galois field, with the polynomial and the basis that the specification states.
type field struct {
	polynomial uint32
	basis      []uint32
}

func specifiedField(t *testing.T) field {
	body, _ := section(readPages()["blocks.md"], "The code")
	var numbers []uint32
	for _, text := range regexp.MustCompile(`0x[0-9A-F]+`).FindAllString(body, -1) {
		numbers = append(numbers, uint32(testkit.Must(strconv.ParseUint(text, 0, 32))))
	}
	if len(numbers) != 17 {
		t.Fatalf("docs/spec/blocks.md has %d numbers for the field, want the polynomial and a basis of 16", len(numbers))
	}
	return field{numbers[0], numbers[1:]}
}

// element is the specification's φ.
func (f field) element(number int) (e uint32) {
	for i, b := range f.basis {
		e ^= b * uint32(number>>i&1)
	}
	return e
}

func (f field) times(a, b uint32) (product uint32) {
	for ; b > 0; b >>= 1 {
		product ^= a * (b & 1)
		a = a<<1 ^ f.polynomial*(a>>15)
	}
	return product
}

// inverse returns a to the power of 2^16 − 2.
func (f field) inverse(a uint32) uint32 {
	result := uint32(1)
	for range 15 {
		a = f.times(a, a)
		result = f.times(result, a)
	}
	return result
}

// The formula in the specification gives the parity that the library computes by FFT, with more parity than data and with less.
func TestParityFollowsTheFormula(t *testing.T) {
	f := specifiedField(t)
	for _, size := range []int{1, 2048, 4096, 9000, 11_000} {
		g := testkit.Must(coding.ForBytes(size))
		code := coding.New(g, filler("parity", size))
		parity, _ := code.Shards(coding.Span{First: g.DataLeaves(), Leaves: g.Leaves() - g.DataLeaves()})
		for j := range g.Parity {
			low := j%32 + j%2*64 // another position in each symbol
			at := func(symbols []byte, i int) uint32 {
				return f.element(int(symbols[i*g.Symbol+low]) | int(symbols[i*g.Symbol+low+32])<<8)
			}
			var sum uint32
			for i, m := 0, g.Parity; i < g.Data; i++ {
				sum ^= f.times(f.times(at(code.Bytes(), i), f.element((m+i)/m)), f.inverse(f.element((m+i)^j)))
			}
			if sum != at(parity, j) {
				t.Fatalf("%d data and %d parity symbols: the formula gives %#x for parity symbol %d, the code has %#x", g.Data, g.Parity, sum, j, at(parity, j))
			}
		}
	}
}

// codeVector describes the code of a part of a block.
type codeVector struct {
	SymbolSize    int          `json:"symbol_size"`
	DataSymbols   int          `json:"data_symbols"`
	ParitySymbols int          `json:"parity_symbols"`
	FirstParity   string       `json:"first_parity_symbol"`
	Root          string       `json:"code_root"`
	Cap           string       `json:"merkle_cap"`
	Spans         []spanVector `json:"spans"`
}

type spanVector struct {
	First  int    `json:"first"`
	Leaves int    `json:"leaves"`
	Proof  string `json:"complete_proof"`
}

func hexOfHashes(hashes ...coding.Hash) string {
	var b bytes.Buffer
	for _, h := range hashes {
		b.Write(h[:])
	}
	return hex.EncodeToString(b.Bytes())
}

func describeCode(c *coding.Code) codeVector {
	parity, _ := c.Shards(coding.Span{First: c.DataLeaves(), Leaves: 1})
	v := codeVector{c.Symbol, c.Data, c.Parity, hex.EncodeToString(parity[:c.Symbol]), hexOfHashes(c.Root()), hexOfHashes(c.MerkleCap()...), nil}
	for _, first := range slices.Compact([]int{0, c.DataLeaves() - 1, c.DataLeaves()}) {
		for level := range 3 {
			if s, ok := c.Span(first, level); ok && (level == 0 || s.Leaves > 1) {
				_, proof := c.Shards(s)
				v.Spans = append(v.Spans, spanVector{s.First, s.Leaves, hexOfHashes(proof...)})
			}
		}
	}
	return v
}
