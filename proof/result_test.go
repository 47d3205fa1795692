package proof

import (
	"bytes"
	"encoding/json"
	"slices"
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
	"grapevine/internal/test/testkit"
)

// someResult returns a proof for block 1, by the four orderers that block 2 names. The specification's vectors have invalid ones.
func someResult(t testing.TB) (*world, *Result) {
	w := newWorld(t, amendable())
	w.extend(3)
	w.fourOrderers()

	b := w.blocks[0]
	var leaves []block.ID
	for _, tx := range b.Txs {
		leaves = append(leaves, certificate.ResultID(tx.ID(), 5, []byte("data")))
	}
	p := &Result{
		Closing: w.blocks[1:], Header: b.Header, StateHash: []byte("state"), ResultsRoot: block.TxRoot(leaves), Signatures: certificate.Signatures{},
		Tx: b.Txs[1], Index: 1, Path: block.TxInclusionProof(1, leaves), Code: 5, Data: []byte("data"),
	}
	for _, key := range w.orderers {
		p.Signatures[key.Public()] = certificate.OfOutcome(p.outcome()).Sign(key, w.genesis.ID())
	}
	testkit.NoError(t, p.Verify(chain.AtGenesis(w.genesis)))
	return w, p
}

func TestEveryByteOfAResultProofCounts(t *testing.T) {
	w, p := someResult(t)
	start := chain.AtGenesis(w.genesis)
	provesAResult := func(raw []byte) bool {
		p, err := DecodeResult(raw)
		return err == nil && p.Tx != nil && p.Verify(start) == nil
	}

	raw := p.Encode()
	if !provesAResult(raw) || provesAResult(append(p.Encode(), 0)) {
		t.Fatal("the proof is refused, or accepted with a further byte")
	}
	for i := range raw {
		flipped := bytes.Clone(raw)
		flipped[i] ^= 1 << (i % 8)
		if provesAResult(flipped) || provesAResult(raw[:i]) {
			t.Errorf("it is accepted with byte %d flipped, or cut there", i)
		}
	}
}

func TestKindsOfProofsAreNotConfused(t *testing.T) {
	w, p := someResult(t)
	answer := testkit.Must(json.Marshal(map[string][]byte{"result_proof": p.Encode()}))
	quoted := bytes.ReplaceAll(p.Text(), []byte("\n"), []byte("\r\n> "))
	for _, text := range [][]byte{p.Text(), answer, quoted} {
		if got, err := ParseResultText(text); err != nil || !bytes.Equal(got.Encode(), p.Encode()) {
			t.Errorf("%.40q: %v", text, err)
		}
		if _, err := ParseText(text); err == nil {
			t.Errorf("%.40q is read as a transaction's proof", text)
		}
	}

	other := w.prove(1, 1, 1)
	for _, text := range [][]byte{other.Text(), apiAnswer(other), slices.Concat(other.Text(), p.Text())} {
		if _, err := ParseResultText(text); err == nil {
			t.Errorf("%.40q is read as a result proof", text)
		}
	}
}

func FuzzDecodeResult(f *testing.F) {
	w, valid := someResult(f)
	f.Add(valid.Encode())
	f.Fuzz(func(t *testing.T, raw []byte) {
		p, err := DecodeResult(raw)
		if err != nil {
			return
		}
		if !bytes.Equal(p.Encode(), raw) {
			t.Error("it has a second encoding")
		}
		if p.Verify(chain.AtGenesis(w.genesis)) == nil && p.Digest() != valid.Digest() {
			t.Error("it proves an outcome that nobody has signed")
		}
	})
}
