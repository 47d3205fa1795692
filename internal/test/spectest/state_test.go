package spectest

import (
	"bytes"
	"encoding/hex"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
	"grapevine/proof"
)

// resultOf is the example's application.
func resultOf(tx *block.Tx) (code uint32, data []byte) {
	return uint32(len(tx.Payload)), tx.Payload[:len(tx.Payload)/4]
}

// outcomeAt returns the outcome of a block, and the leaves of its results root.
func (e *example) outcomeAt(height uint64) (_ certificate.Outcome, leaves []block.ID) {
	b := e.blocks[height-1]
	for _, tx := range b.Txs {
		code, data := resultOf(tx)
		leaves = append(leaves, certificate.ResultID(tx.ID(), code, data))
	}
	state := certificate.State{Height: height, Block: b.ID(), Hash: filler("state", 20)}
	return certificate.Outcome{State: state, Results: block.TxRoot(leaves)}, leaves
}

func (e *example) signatures(s certificate.Statement, signers ...int) certificate.Signatures {
	signatures := certificate.Signatures{}
	for _, name := range orderers(signers...) {
		signatures[keyOf(name).Public()] = s.Sign(keyOf(name), e.genesis.ID())
	}
	return signatures
}

// resultProof proves the second transaction of a block, as a peer does whose chain ends at tip.
func (e *example) resultProof(height, tip uint64, signers ...int) *proof.Result {
	b := e.blocks[height-1]
	outcome, leaves := e.outcomeAt(height)
	code, data := resultOf(b.Txs[1])
	return &proof.Result{
		Closing: slices.DeleteFunc(slices.Clone(e.blocks[:tip]), func(b chain.Sealed) bool { return !b.Closing }),
		Header:  b.Header, StateHash: outcome.State.Hash, ResultsRoot: outcome.Results,
		Signatures: e.signatures(certificate.OfOutcome(outcome), signers...),
		Tx:         b.Txs[1], Index: 1, Path: block.TxInclusionProof(1, leaves), Code: code, Data: data,
	}
}

// resultProofs returns valid proofs, and proofs that each break one rule. It checks that the code refuses those for that reason.
func (e *example) resultProofs(t *testing.T) (list []map[string]any) {
	add := func(about, refusal string, raw []byte) {
		p, err := proof.DecodeResult(raw)
		if err == nil {
			err = p.Verify(chain.AtGenesis(e.genesis))
		}
		if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s: %v, want %q", about, err, refusal)
		}
		list = append(list, map[string]any{"about": about, "valid": refusal == "", "result_proof": hex.EncodeToString(raw)})
	}
	changed := func(change func(*proof.Result)) []byte {
		p := e.resultProof(1, 1, 1, 2, 3)
		change(p)
		return p.Encode()
	}

	first := e.resultProof(1, 1, 1, 2, 3)
	entries := slices.Collect(slices.Chunk(certificate.Signatures(first.Signatures).Bytes(), 96))

	add("by the orderers of the genesis", "", first.Encode())
	add("by later orderers, on a chain that ends with a recovery", "", e.resultProof(1, 7, 5, 6, 7).Encode())
	add("of the state alone", "", changed(func(p *proof.Result) { p.Tx = nil }))
	add("two of four orderers have signed", "3 must sign", e.resultProof(1, 1, 1, 2).Encode())
	add("a signer twice", "do not ascend", bytes.Replace(first.Encode(), entries[1], entries[0], 1))
	add("a quorum and a stranger", "1 of its 4 signatures", e.resultProof(1, 1, 1, 2, 3, 7).Encode())
	add("a former orderer completes the quorum", "1 of its 3 signatures", e.resultProof(1, 5, 1, 2, 3).Encode())
	add("by orderers of older rules than the block's", "names the rules", e.resultProof(4, 1, 1, 2, 3).Encode())
	add("of a marker", "only a payload", e.resultProof(4, 4, 1, 2, 3, 4).Encode())
	add("another code", "inclusion proof", changed(func(p *proof.Result) { p.Code = 0 }))
	add("no data", "inclusion proof", changed(func(p *proof.Result) { p.Data = nil }))
	add("another state", "3 of its 3 signatures", changed(func(p *proof.Result) { p.StateHash[0]++ }))
	return list
}

func TestStateVectors(t *testing.T) {
	e := newExample()
	outcome, _ := e.outcomeAt(1)
	var results []map[string]any
	for _, tx := range e.blocks[0].Txs {
		code, data := resultOf(tx)
		results = append(results, map[string]any{"code": code, "data": hex.EncodeToString(data)})
	}

	manifest := certificate.Manifest{State: outcome.State, Descriptor: []byte("\x00\x00\x00\x03\x00\x00\x00\x04hashmetadata")}
	var chunks []string
	for _, chunk := range [][]byte{filler("first", 40), filler("second", 7)} {
		manifest.Chunks = append(manifest.Chunks, certificate.ChunkOf(chunk))
		chunks = append(chunks, hex.EncodeToString(chunk))
	}

	certify := func(s certificate.Statement) string { return hex.EncodeToString(e.signatures(s, 5, 6, 7).Bytes()) }
	hold(t, "state.json", toJSON(map[string]any{
		"outcome": map[string]any{
			"height": 1, "app_hash": hex.EncodeToString(outcome.State.Hash), "results": results,
			"bytes": hex.EncodeToString(outcome.Bytes()), "digest": outcome.Digest(), "signatures": certify(certificate.OfOutcome(outcome)),
		},
		"manifest": map[string]any{
			"descriptor": hex.EncodeToString(manifest.Descriptor), "chunks": chunks,
			"bytes": hex.EncodeToString(manifest.Bytes()), "hash": manifest.Hash(), "signatures": certify(certificate.OfSnapshot(manifest.Hash())),
		},
		"proofs": e.resultProofs(t),
	}))
}
