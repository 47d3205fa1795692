package proof

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
)

var update = flag.Bool("update", false, "write the vectors in testdata anew, after a new version of the format")

// vector is a proof with what it proves. IDs, keys and bytes are hexadecimal.
type vector struct {
	About   string `json:"about"`
	Genesis string `json:"genesis"` // the bytes of genesis.json
	Proof   string `json:"proof"`
	Tx      string `json:"tx"`
	Kind    uint8  `json:"kind,omitempty"` // left out for a payload
	Sender  string `json:"sender"`
	Payload string `json:"payload"`
	Height  uint64 `json:"height"` // of the transaction's block
	Block   string `json:"block"`  // ID of the transaction's block
	Time    int64  `json:"time"`   // of the transaction's block
	Head    string `json:"head"`   // ID of the head
}

func newVector(about string, g *genesis.Genesis, p *Proof) vector {
	b := p.Block()
	return vector{about, string(g.Bytes()), hex.EncodeToString(p.Encode()), p.Tx.ID().String(), uint8(p.Tx.Kind), p.Tx.Sender.String(), hex.EncodeToString(p.Tx.Payload),
		b.Height, b.ID().String(), b.TimeNano, p.Head.Header.ID().String()}
}

func makeVectors(t *testing.T) []vector {
	t.Helper()
	changed, old := changing(t), newWorld(t, genesis.Genesis{Coding: genesis.ReedSolomon})
	old.extend(3)
	old.extend(2)
	vectors := []vector{
		newVector("one orderer signed the head; the transaction's block is below it", changed.genesis, changed.prove(3, 2, 3)),
		newVector("three of four orderers signed the head, after two changes of the rules", changed.genesis, changed.prove(14, 2, 4)),
		newVector("three of four orderers signed the transaction's own block", changed.genesis, changed.prove(8, 8, 6)),
		newVector("headers of version 2", old.genesis, old.prove(2, 1, 2)),
	}
	old.upgrade()
	old.extend(3)
	old.extend(1)
	vectors = append(vectors, newVector("the network began with headers of version 2, and the history with the block at height 3", old.genesis, old.prove(5, 4, 1)))
	bft := newWorld(t, amendable())
	bft.fourOrderers()
	bft.change(administrator, chain.Step{Action: chain.RemoveOrderer, Key: bft.orderers[3].Public()}, chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT})
	bft.orderers = bft.orderers[:3]
	bft.append(bft.orderers[1].SignTx(bft.genesis.ID(), block.TxFields{Kind: block.KindMarker, Nonce: 1, Expiry: 1000}))
	vectors = append(vectors, newVector("a marker, after a change to BFT with three orderers, whose quorum is two", bft.genesis, bft.prove(3, 3, 0)))
	return slices.Concat(vectors, oddVectors(t, validSignatures, true), writerVectors(t))
}

// holdVectors checks that a file has the vectors, and returns its content.
func holdVectors(t *testing.T, path string, vectors []vector) []byte {
	t.Helper()
	want, err := json.MarshalIndent(vectors, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	want = append(want, '\n')
	if *update {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(raw, want) {
		t.Errorf("the proofs are not those of %s any more: peers of other releases could not verify them", path)
	}
	return raw
}

func TestVectors(t *testing.T) {
	for _, v := range readVectors(t, holdVectors(t, "testdata/vectors.json", makeVectors(t))) {
		g, err := genesis.Parse([]byte(v.Genesis))
		if err != nil {
			t.Fatal(err)
		}
		p, err := Decode(decodeHex(t, v.Proof))
		if err == nil {
			err = p.Verify(chain.AtGenesis(g))
		}
		if err != nil {
			t.Errorf("%s: %v", v.About, err)
		} else if got := newVector(v.About, g, p); got != v {
			t.Errorf("the proof is %+v, want %+v", got, v)
		}
	}
}

// The second implementation, which knows only the text of docs/spec, gets the same result.
func TestSecondImplementation(t *testing.T) {
	testkit.Slow(t)
	raw, err := os.ReadFile("testdata/vectors.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range readVectors(t, raw) {
		t.Run(v.About, func(t *testing.T) {
			t.Parallel()
			p, err := Decode(decodeHex(t, v.Proof))
			if err != nil {
				t.Fatal(err)
			}
			out, err := runPython(t, v.Genesis, p.Text())
			got := vector{About: v.About, Genesis: v.Genesis, Proof: v.Proof}
			if err != nil || json.Unmarshal(out, &got) != nil || got != v {
				t.Errorf("it printed %s, %v", out, err)
			}
			if len(p.TxPath) == 0 { // the block has no other index
				return
			}
			p.Index ^= 1
			if out, err := runPython(t, v.Genesis, apiAnswer(p)); err == nil || !bytes.Contains(out, []byte("invalid proof: ")) {
				t.Errorf("for a proof with another index it printed %s, %v", out, err)
			}
		})
	}
}

// runPython runs the second implementation with the content of its two files.
func runPython(t *testing.T, genesisFile string, proofFile []byte) ([]byte, error) {
	t.Helper()
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("there is no python3")
	}
	dir := t.TempDir()
	genesisPath, proofPath := filepath.Join(dir, "genesis.json"), filepath.Join(dir, "proof.pem")
	if err := errors.Join(os.WriteFile(genesisPath, []byte(genesisFile), 0o600), os.WriteFile(proofPath, proofFile, 0o600)); err != nil {
		t.Fatal(err)
	}
	return exec.CommandContext(t.Context(), python, "testdata/verify.py", genesisPath, proofPath).CombinedOutput()
}

func readVectors(t *testing.T, raw []byte) (vectors []vector) {
	t.Helper()
	if err := json.Unmarshal(raw, &vectors); err != nil || len(vectors) == 0 {
		t.Fatalf("%d vectors, %v", len(vectors), err)
	}
	return vectors
}

func decodeHex(t *testing.T, text string) []byte {
	t.Helper()
	raw, err := hex.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// upgrade appends the change after which all headers have version 3.
func (w *world) upgrade() {
	w.t.Helper()
	w.change(w.orderers[0], chain.Step{Action: chain.AddAdministrator, Key: administrator.Public()},
		chain.Step{Action: chain.RemoveAdministrator, Key: w.orderers[0].Public()}, chain.Step{Action: chain.SetHeaderVersion, Value: block.HeaderVersion3})
}
