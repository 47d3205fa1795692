package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
)

var update = flag.Bool("update", false, "write testdata/vectors.json anew, after a new version of the format")

// world is a chain with one orderer.
type world struct {
	t      testing.TB
	start  *chain.State
	states []*chain.State // by height
	blocks []chain.Sealed // by height - 1
	raw    []byte         // genesis.json
	nodes  map[[2]uint64]block.ID
}

var orderer, administrator = sig.NewKey([32]byte{1}), sig.NewKey([32]byte{50})

// newWorld returns a chain of six blocks, of which the third changes the rules.
func newWorld(t testing.TB) *world {
	t.Helper()
	g, err := genesis.New(genesis.Genesis{
		ChainID: "archives", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(orderer.Public())}, Admission: genesis.Admission{Type: "open"},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	w := &world{t: t, start: chain.AtGenesis(g), raw: g.Bytes(), nodes: map[[2]uint64]block.ID{}}
	w.states = []*chain.State{w.start}
	for height := range uint64(6) {
		txs := []*block.Tx{orderer.SignTx(g.ID(), block.TxFields{Nonce: height, Expiry: 100, Payload: []byte("payload")})}
		if height == 2 {
			c := chain.SignedChange{Change: chain.Change{Steps: []chain.Step{{Action: chain.SetMaxBlockTxs, Value: 9}}}}
			c.Sign(administrator, g.ID())
			txs = []*block.Tx{c.Tx(orderer, g.ID())}
		}
		w.append(block.New(orderer.SignHeader(w.states[height].Draft(int64(height+1), orderer.Public(), txs)), txs))
	}
	return w
}

func (w *world) append(b *block.Block) {
	w.t.Helper()
	s := w.states[len(w.states)-1]
	c, err := s.Rules().Check(b, chain.Verified{})
	if err == nil {
		s, err = s.Apply(c, func(block.ID) (uint64, error) { return 0, nil })
	}
	if err != nil {
		w.t.Fatal(err)
	}
	for _, n := range s.HistoryNodes() {
		w.nodes[[2]uint64{uint64(n.Level), n.Index}] = n.Hash
	}
	w.states, w.blocks = append(w.states, s), append(w.blocks, chain.Sealed{Block: b})
}

// write returns an archive with the blocks between two heights, both inclusive.
func (w *world) write(first, last uint64) []byte {
	w.t.Helper()
	h := Header{Network: w.start.Rules().Network, First: first}
	if first > 1 {
		var closing []chain.Sealed
		for _, b := range w.blocks[:first-1] {
			if b.Closing {
				closing = append(closing, b)
			}
		}
		var err error
		if h.Before, err = w.states[len(w.blocks)].Snapshot(chain.SealedHeader{SignedHeader: w.blocks[first-2].SignedHeader}, closing, func(level uint8, index uint64) (block.ID, error) {
			return w.nodes[[2]uint64{uint64(level), index}], nil
		}); err != nil {
			w.t.Fatal(err)
		}
	}
	var b bytes.Buffer
	a, err := NewWriter(&b, h)
	if err != nil {
		w.t.Fatal(err)
	}
	for _, s := range w.blocks[first-1 : last] {
		if err := a.Add(s); err != nil {
			w.t.Fatal(err)
		}
	}
	if err := a.Close(); err != nil {
		w.t.Fatal(err)
	}
	return b.Bytes()
}

// read reads a whole archive. The error is nil if its end is right.
func read(raw []byte) (r *Reader, blocks []chain.Sealed, err error) {
	if r, err = NewReader(bytes.NewReader(raw)); err != nil {
		return nil, nil, err
	}
	for {
		b, err := r.Next()
		if errors.Is(err, io.EOF) {
			return r, blocks, nil
		}
		if err != nil {
			return r, blocks, err
		}
		blocks = append(blocks, b)
	}
}

// An archive leads from the state before its first block to the one after its last block, with the genesis alone.
func TestArchives(t *testing.T) {
	w := newWorld(t)
	for first := uint64(1); first <= 6; first++ {
		for last := first; last <= 6; last++ {
			raw := w.write(first, last)
			r, blocks, err := read(raw)
			if err != nil || len(blocks) != int(last-first+1) || blocks[0].ID() != w.blocks[first-1].ID() {
				t.Fatalf("blocks %d to %d: it has %d blocks, %v", first, last, len(blocks), err)
			}
			s, err := r.Begin(w.start)
			if err != nil {
				t.Fatalf("blocks %d to %d: %v", first, last, err)
			}
			if s.Tip != w.states[first-1].Tip || s.Rules().Number != w.states[first-1].Rules().Number {
				t.Errorf("blocks %d to %d: it begins after %+v", first, last, s.Tip)
			}
			end, err := ReadEnd(bytes.NewReader(raw), int64(len(raw)))
			if want := blocks[len(blocks)-1].Tip(); err != nil || end.Height != want.Height || end.ID != want.ID {
				t.Errorf("blocks %d to %d: the end is %+v, %v", first, last, end, err)
			}
		}
	}
}

// An archive with any other bit, or without its last bytes, is refused.
func TestLargeDamagedArchives(t *testing.T) {
	w := newWorld(t)
	for _, raw := range [][]byte{w.write(1, 2), w.write(5, 6)} {
		for i := range raw {
			raw[i] ^= 1 << (i % 8)
			if _, _, err := read(raw); err == nil {
				t.Errorf("an archive with another bit of byte %d of %d is read", i, len(raw))
			}
			raw[i] ^= 1 << (i % 8)
			if _, _, err := read(raw[:i]); err == nil || errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, ErrDamaged) {
				t.Errorf("for the first %d of %d bytes the error is %v", i, len(raw), err)
			}
		}
		if _, _, err := read(append(raw, 0)); !errors.Is(err, ErrDamaged) {
			t.Errorf("for an archive with another byte at its end the error is %v", err)
		}
		if _, err := ReadEnd(bytes.NewReader(raw), int64(len(raw)-1)); !errors.Is(err, ErrDamaged) {
			t.Errorf("for an archive without its last byte ReadEnd says %v", err)
		}
	}
}

func TestRefusedArchives(t *testing.T) {
	w := newWorld(t)
	rehashed := func(raw []byte, edit func([]byte)) []byte {
		raw = slices.Clone(raw)
		edit(raw)
		end := len(raw) - sha256.Size - len(magic)
		sum := sha256.Sum256(raw[:end])
		return append(append(raw[:end], sum[:]...), magic...)
	}
	for words, raw := range map[string][]byte{
		"not an archive":           []byte("hello"),
		"archive version 2":        []byte("GVA\x02" + strings.Repeat("x", 99)),
		"begins at height 2":       rehashed(w.write(1, 1), func(b []byte) { b[43] = 2 }),
		"begins at height 0":       rehashed(w.write(1, 1), func(b []byte) { b[43] = 0 }),
		"does not follow":          rehashed(w.write(1, 2), func(b []byte) { b[4] ^= 1 }),
		"match the hash at":        rehashed(w.write(1, 2), func(b []byte) { b[len(b)-37] ^= 1 }),
		"a field of 4278190":       rehashed(w.write(1, 2), func(b []byte) { b[48] = 255 }),
		"damaged archive: it ends": w.write(1, 2)[:100],
	} {
		if _, _, err := read(raw); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("the error is %v, want %q in it", err, words)
		}
	}
	r, _, err := read(w.write(5, 6))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.Begin(chain.New(&chain.Rules{})); err == nil || !strings.Contains(err.Error(), "belongs to the network") {
		t.Errorf("in another network the error is %v", err)
	}
	r.First = 4
	if _, err := r.Begin(w.start); err == nil || !strings.Contains(err.Error(), "its chain summary ends at height 4") {
		t.Errorf("with a snapshot at another height the error is %v", err)
	}
	a, err := NewWriter(io.Discard, Header{Network: w.start.Rules().Network, First: 1})
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Add(w.blocks[1]); err == nil {
		t.Error("a writer takes the second block as the first")
	}
}

// vector is an archive with its content. Bytes and IDs are hexadecimal.
type vector struct {
	Genesis string   `json:"genesis"` // the bytes of genesis.json
	Archive string   `json:"archive"`
	First   uint64   `json:"first"` // height of the first block
	Blocks  []string `json:"blocks"`
}

func TestVectors(t *testing.T) {
	const path = "testdata/vectors.json"
	w := newWorld(t)
	var made []vector
	for _, heights := range [][2]uint64{{1, 3}, {5, 6}} {
		v := vector{Genesis: string(w.raw), Archive: hex.EncodeToString(w.write(heights[0], heights[1])), First: heights[0]}
		for _, b := range w.blocks[heights[0]-1 : heights[1]] {
			v.Blocks = append(v.Blocks, b.ID().String())
		}
		made = append(made, v)
	}
	want, err := json.MarshalIndent(made, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	want = append(want, '\n')
	if *update {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if raw, err := os.ReadFile(path); err != nil || !bytes.Equal(raw, want) {
		t.Errorf("archives are not those of %s any more, so that other releases cannot read them: %v", path, err)
	}
}

func FuzzReader(f *testing.F) {
	w := newWorld(f)
	f.Add(w.write(1, 2))
	f.Add(w.write(5, 6))
	f.Fuzz(func(t *testing.T, raw []byte) { _, _, _ = read(raw) })
}
