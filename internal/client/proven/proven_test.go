package proven

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"testing"

	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/proof"
)

func TestOnlyAValidProofOfTheWantedResultIsAccepted(t *testing.T) {
	const dir = "../../../docs/spec/testdata/"
	start := chain.AtGenesis(testkit.Must(genesis.Load(dir + "genesis.json")))
	var vectors struct {
		Proofs []struct {
			Hex string `json:"result_proof"`
		}
	}
	testkit.NoError(t, json.Unmarshal(testkit.Must(os.ReadFile(dir+"state.json")), &vectors))
	p := testkit.Must(proof.DecodeResult(testkit.Must(hex.DecodeString(vectors.Proofs[0].Hex))))
	id := p.Tx.ID().Short()
	testkit.Must(verifyResult(p.Encode(), id, start))

	wantRefused := func(what, id string) {
		if _, err := verifyResult(p.Encode(), id, start); err == nil {
			t.Errorf("it accepts %s", what)
		}
	}
	wantRefused("another transaction", "00000000")
	p.Code++
	wantRefused("another code", id)
	p.Tx = nil
	wantRefused("the state alone", id)
}
